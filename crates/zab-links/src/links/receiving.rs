//! Passes received bytes through authentication and the decoder, and routes the frames.

use super::authentication::Received;
use super::waiting::Heard;
use super::{Effect, HANDSHAKE_BYTES_MAX, Link, Links, PeerKerberosToken, Purpose, Rejection};
use auth::PeerKerberosAnswer;
use quorum_proto::PeerFrame;
use zab_core::LinkId;
use zab_core::io::Input as ZabInput;
use zk_types::Instant;

impl Links {
    /// Bytes came over a link.
    pub fn on_bytes(&mut self, now: Instant, id: LinkId, bytes: &[u8]) {
        let received = self.auth.on_bytes(id, bytes);
        self.on_received(now, id, received);
    }

    /// The next token for the Kerberos library.
    pub fn poll_kerberos(&mut self) -> Option<PeerKerberosToken> {
        self.auth.poll_token()
    }

    /// Keeps an answer of the Kerberos library until [`Links::resume_authentication`].
    pub fn on_kerberos(&mut self, link: LinkId, answer: PeerKerberosAnswer) {
        self.auth.on_answer(link, answer);
    }

    /// Continues the exchanges that the Kerberos library has answered.
    pub fn resume_authentication(&mut self, now: Instant) {
        while let Some((id, received)) = self.auth.next_answered() {
            self.on_received(now, id, received);
        }
    }

    fn on_received(&mut self, now: Instant, id: LinkId, received: Received<'_>) {
        match received {
            Received::Frames(bytes) => self.on_frame_bytes(now, id, &bytes),
            Received::Exchange(send) => self.send_at_once(id, send),
            Received::Authenticated {
                send,
                rest,
                has_credentials,
            } => {
                if let Some(link) = self.links.get_mut(&id) {
                    link.is_authenticated |= has_credentials;
                }
                self.send_at_once(id, send);
                self.send_handshake(now, id);
                self.on_frame_bytes(now, id, &rest);
            }
            Received::Rejected { send, why } => {
                self.send_at_once(id, send);
                self.reject(id, Rejection::Other(why));
            }
        }
    }

    fn on_frame_bytes(&mut self, now: Instant, id: LinkId, bytes: &[u8]) {
        self.note_bytes(id, bytes.len());
        if !self.links.get(&id).is_some_and(Link::awaits_handshake) {
            return self.decode(now, id, bytes);
        }
        let (head, rest) = bytes.split_at(bytes.len().min(HANDSHAKE_BYTES_MAX));
        self.decode(now, id, head);
        if rest.is_empty() {
            return;
        }
        if self.links.get(&id).is_some_and(Link::awaits_handshake)
            && !self.processes.held.contains_key(&id)
        {
            return self.reject(id, "its handshake is too long".into());
        }
        self.decode(now, id, rest);
    }

    pub(super) fn decode(&mut self, now: Instant, id: LinkId, mut bytes: &[u8]) {
        let mut is_partial = !bytes.is_empty();
        while let Some(link) = self.links.get_mut(&id) {
            if self.processes.held.contains_key(&id) {
                return link.decoder.push(bytes);
            }
            let protocol = link.protocol();
            // A message changes nothing that was looked up above, so a run of them needs one look.
            let frame = loop {
                match link.decoder.next_frame_in(&mut bytes) {
                    Ok(Some(PeerFrame::Message(message))) if let Some(protocol) = protocol => {
                        if !link.has_message && link.recipient().is_some() {
                            self.joining.unlisted_until = None;
                        }
                        (is_partial, link.has_message) = (false, true);
                        self.effects.push_back(Effect::Zab(ZabInput::Message {
                            link: protocol,
                            message,
                        }));
                    }
                    Ok(Some(frame)) => break frame,
                    Ok(None) => {
                        if is_partial
                            && let Purpose::QuorumOut { protocol, .. }
                            | Purpose::QuorumIn { protocol, .. } = link.purpose
                        {
                            let input = ZabInput::Receiving { link: protocol };
                            self.effects.push_back(Effect::Zab(input));
                        }
                        return;
                    }
                    Err(error) => return self.reject(id, self.wording.undecodable(error)),
                }
            };
            is_partial = false;
            if let Err(why) = self.on_frame(now, id, frame) {
                return self.reject(id, why);
            }
        }
    }

    /// Handles any frame but a message on an admitted quorum link.
    #[inline(never)]
    fn on_frame(&mut self, now: Instant, id: LinkId, frame: PeerFrame) -> Result<(), Rejection> {
        let link = self
            .links
            .get(&id)
            .expect("a link that sent a frame exists");
        match (link.purpose, frame) {
            (
                Purpose::ElectionIn { from: None } | Purpose::QuorumIn { from: None, .. },
                PeerFrame::Handshake(handshake),
            ) => self.on_handshake(now, id, &handshake),
            (Purpose::Callback { to }, PeerFrame::Handshake(reply)) => {
                self.close(id);
                self.note_outline(to, &reply);
                self.on_callback_reply(now, to, &reply);
            }
            (Purpose::Inquiry { to }, PeerFrame::Handshake(reply)) => {
                self.close(id);
                self.on_inquiry_reply(to, &reply);
            }
            (Purpose::AddressCheck { to, .. }, PeerFrame::Handshake(reply)) => {
                self.on_address_check_reply(id, to, &reply);
            }
            (Purpose::ElectionIn { from: Some(_) }, PeerFrame::Notification(notification))
                if self.joining.suppresses(now, &notification) => {}
            (Purpose::ElectionIn { from: Some(from) }, PeerFrame::Notification(notification)) => {
                self.note_heard(now, from, Heard::Notification(notification));
                self.effects
                    .push_back(Effect::Zab(ZabInput::Notification { from, notification }));
            }
            (
                Purpose::ElectionOut { .. }
                | Purpose::QuorumOut { .. }
                | Purpose::Announcement { .. },
                PeerFrame::Handshake(reply),
            ) => self.on_reply(now, id, &reply),
            (_, PeerFrame::Members(voters)) => self.on_members(now, id, voters)?,
            (_, PeerFrame::MembersWanted) => self.on_members_wanted(id)?,
            (_, PeerFrame::Handshake(_)) => return Err("an unexpected handshake".into()),
            (_, PeerFrame::Notification(_)) => {
                return Err("an unexpected notification".into());
            }
            (_, PeerFrame::Message(_)) => return Err("an unexpected message".into()),
            (_, _) => return Err("an unexpected frame".into()),
        }
        Ok(())
    }
}
