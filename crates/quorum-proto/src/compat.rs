//! The API of earlier releases, as adapters onto [`PeerFrame`].

#![allow(deprecated, reason = "the adapters are deprecated too")]

use crate::decoder::{DecodeError, Decoder, LastHandshake};
use crate::frame::PeerFrame;
use crate::handshake::{Handshake, Hello, MembersSum};
use alloc::vec::Vec;
use zab_core::{DiskMark, Message, Notification};

/// One frame of a peer port.
#[deprecated(note = "use `PeerFrame`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// A handshake, first from the side that dialled.
    Hello(Hello),
    /// A message of the quorum port.
    Message(Message),
    /// A notification of the election port.
    Notification(Notification),
}

impl Decoder {
    /// The next frame, or `None` until more bytes come. Skips member lists, which are only hints.
    ///
    /// # Errors
    /// When the bytes are not a frame.
    #[deprecated(note = "use `Decoder::next_frame`")]
    #[doc(hidden)]
    #[expect(
        clippy::should_implement_trait,
        reason = "an iterator cannot go on after `None`"
    )]
    pub fn next(&mut self) -> Result<Option<Frame>, DecodeError> {
        while let Some(frame) = self.next_frame()? {
            return Ok(Some(match frame {
                PeerFrame::Handshake(handshake) => {
                    self.last_handshake = LastHandshake(handshake.members_sum, handshake.mark);
                    Frame::Hello(handshake.hello)
                }
                PeerFrame::Message(message) => Frame::Message(
                    message
                        .try_into()
                        .or(Err(DecodeError::Payload("message")))?,
                ),
                PeerFrame::Notification(notification) => Frame::Notification(notification),
                PeerFrame::Members(_) | PeerFrame::MembersWanted => continue,
            }));
        }
        Ok(None)
    }

    /// The checksum in the handshake that [`Decoder::next`] returned.
    #[deprecated(note = "use `Handshake::members_sum`")]
    #[doc(hidden)]
    pub fn members_sum(&self) -> Option<MembersSum> {
        self.last_handshake.0
    }

    /// The mark in the handshake that [`Decoder::next`] returned.
    #[deprecated(note = "use `Handshake::mark`")]
    #[doc(hidden)]
    pub fn mark(&self) -> DiskMark {
        self.last_handshake.1
    }
}

/// Appends a handshake of version 2 or 3.
#[deprecated(note = "use `PeerFrame::encode`")]
#[doc(hidden)]
pub fn encode_greeting(hello: &Hello, members: MembersSum, mark: DiskMark, out: &mut Vec<u8>) {
    let handshake = Handshake {
        members_sum: Some(members),
        mark,
        ..Handshake::new(*hello)
    };
    PeerFrame::Handshake(handshake).encode(out);
}

/// Appends a handshake of version 1.
#[deprecated(note = "use `PeerFrame::encode`")]
#[doc(hidden)]
pub fn encode_hello(hello: &Hello, out: &mut Vec<u8>) {
    PeerFrame::Handshake(Handshake::new(*hello)).encode(out);
}

/// Appends a message of the quorum port.
#[deprecated(note = "use `PeerFrame::encode`")]
#[doc(hidden)]
pub fn encode_message(message: &Message, out: &mut Vec<u8>) {
    PeerFrame::Message(message.clone().into()).encode(out);
}

/// Appends a notification of the election port.
#[deprecated(note = "use `PeerFrame::encode`")]
#[doc(hidden)]
pub fn encode_notification(notification: &Notification, out: &mut Vec<u8>) {
    PeerFrame::Notification(*notification).encode(out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PortKind;
    use zk_types::ServerId;

    #[test]
    fn the_released_api_reads_what_it_writes() {
        let hello = Hello {
            sender: ServerId(2),
            storage: 7,
            recipient: ServerId(3),
            port: PortKind::Quorum,
        };
        let (sum, pong) = (MembersSum(9), Message::Pong { round: 3 });
        let mut wire = Vec::new();
        encode_greeting(&hello, sum, DiskMark::New, &mut wire);
        encode_message(&pong, &mut wire);
        let mut decoder = Decoder::new(PortKind::Quorum, 100);
        decoder.push(&wire);
        assert_eq!(decoder.next(), Ok(Some(Frame::Hello(hello))));
        assert_eq!(
            (decoder.members_sum(), decoder.mark()),
            (Some(sum), DiskMark::New)
        );
        assert_eq!(decoder.next(), Ok(Some(Frame::Message(pong))));
        assert_eq!(decoder.next(), Ok(None));
    }
}
