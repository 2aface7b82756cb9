//! Superseded API, as adapters onto `step` and `poll`.
#![expect(deprecated, reason = "this module defines the deprecated API")]

use crate::entry::{Entry, Seen, kerberos_answer, kerberos_parts};
use crate::{Event, Recorded, Recorder, ReplayError, for_each_event};
use replica::{
    Command, ConnId, Input, KerberosAnswer, KerberosToken, Notice, Output, PeerKerberosAnswer,
    PeerKerberosToken, Replica, RestoreStep, io,
};
use std::path::Path;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

/// A recorded input or output.
#[derive(Debug)]
#[deprecated(note = "use `Event`")]
pub enum Lent<'a> {
    /// An input, and when it came.
    Input(Instant, WallTime, Input<'a>),
    /// An output of the start or of the previous input.
    Output(Seen),
}

/// Shows the inputs and outputs recorded in the directory `run`, in order.
///
/// # Errors
/// If the recording cannot be read.
#[deprecated(note = "use `for_each_event`")]
#[doc(hidden)]
pub fn lend(run: &Path, mut visit: impl FnMut(Lent<'_>)) -> Result<(), ReplayError> {
    for_each_event(run, |event| match event {
        Event::Input(now, wall, input) => {
            if let Ok(input) = input.try_into() {
                visit(Lent::Input(now, wall, input));
            }
        }
        Event::Output(seen) => visit(Lent::Output(seen)),
    })
}

/// Repeats the recorded call of a deprecated method. `None` if the entry is not such a call.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the deprecated API never grows"
)]
pub(crate) fn repeat_call(replica: &mut Replica, entry: Entry<'_>) -> Option<()> {
    match entry {
        Entry::Certified(conn, subject) => replica.client_certified(ConnId(conn), subject),
        Entry::Kerberos(conn, token, name) => {
            replica.kerberos_answered(ConnId(conn), &kerberos_answer(token, name));
        }
        Entry::PeerKerberos(link, answer) => replica.peer_kerberos_answered(LinkId(link), answer),
        Entry::Commanded(command) => replica.command(command),
        Entry::Restored(steps) => {
            replica.restore(&postcard::from_bytes::<Vec<RestoreStep>>(steps).ok()?);
        }
        _ => return None,
    }
    Some(())
}

impl Recorded {
    /// See [`Replica::handle`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn handle(&mut self, now: Instant, wall: WallTime, input: Input<'_>) {
        let input = io::Input::from(input);
        self.record_input(now, wall, &input);
        self.replica
            .handle(now, wall, input.try_into().expect("it came in this form"));
    }

    /// See [`Replica::poll_output`].
    #[deprecated(note = "use `poll`")]
    #[doc(hidden)]
    pub fn poll_output(&mut self) -> Option<Output> {
        let output = self.replica.poll_output().map(io::Output::from);
        self.record_output(output.as_ref());
        output.map(|output| output.try_into().expect("it came in this form"))
    }

    /// See [`Replica::poll_notice`].
    #[deprecated(note = "use `poll`")]
    #[doc(hidden)]
    pub fn poll_notice(&mut self) -> Option<Notice> {
        let notice = self.replica.poll_notice()?;
        if let Some(recorder) = &mut self.recorder {
            recorder.notice(&notice);
        }
        Some(notice)
    }

    /// See [`Replica::poll_kerberos`].
    #[deprecated(note = "use `poll`")]
    #[doc(hidden)]
    pub fn poll_kerberos(&mut self) -> Option<KerberosToken> {
        self.replica.poll_kerberos()
    }

    /// See [`Replica::poll_peer_kerberos`].
    #[deprecated(note = "use `poll`")]
    #[doc(hidden)]
    pub fn poll_peer_kerberos(&mut self) -> Option<PeerKerberosToken> {
        self.replica.poll_peer_kerberos()
    }

    /// See [`Replica::client_certified`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn client_certified(&mut self, conn: ConnId, subject: &str) {
        if let Some(recorder) = &mut self.recorder {
            recorder.certified(conn, subject);
        }
        self.replica.client_certified(conn, subject);
    }

    /// See [`Replica::client_encrypted`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn client_encrypted(&mut self, conn: ConnId) {
        self.replica.client_encrypted(conn);
    }

    /// See [`Replica::kerberos_answered`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn kerberos_answered(&mut self, conn: ConnId, answer: &KerberosAnswer) {
        if let Some(recorder) = &mut self.recorder {
            recorder.kerberos(conn, answer);
        }
        self.replica.kerberos_answered(conn, answer);
    }

    /// See [`Replica::peer_kerberos_answered`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn peer_kerberos_answered(&mut self, link: LinkId, answer: PeerKerberosAnswer) {
        if let Some(recorder) = &mut self.recorder {
            recorder.peer_kerberos(link, &answer);
        }
        self.replica.peer_kerberos_answered(link, answer);
    }

    /// See [`Replica::command`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn command(&mut self, command: Command) {
        if let Some(recorder) = &mut self.recorder {
            recorder.commanded(command);
        }
        self.replica.command(command);
    }

    /// See [`Replica::restore`].
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn restore(&mut self, steps: &[RestoreStep]) {
        if let Some(recorder) = &mut self.recorder {
            recorder.restored(steps);
        }
        self.replica.restore(steps);
    }
}

impl Recorder {
    /// Records an input, before the replica has it.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn input(&mut self, now: Instant, wall: WallTime, input: &Input<'_>) {
        let copy = match *input {
            Input::ClientConnected { conn, ip, port } => Input::ClientConnected { conn, ip, port },
            Input::ClientBytes { conn, bytes } => Input::ClientBytes { conn, bytes },
            Input::ClientSent { conn, bytes } => Input::ClientSent { conn, bytes },
            Input::ClientClosed { conn } => Input::ClientClosed { conn },
            Input::PeerConnected { link } => Input::PeerConnected { link },
            Input::PeerBytes { link, bytes } => Input::PeerBytes { link, bytes },
            Input::PeerClosed { link } => Input::PeerClosed { link },
            Input::BatchEnd => Input::BatchEnd,
            Input::Timeout => Input::Timeout,
            Input::Gauges { descriptors } => Input::Gauges { descriptors },
            Input::PeerAccepted { link, port } => Input::PeerAccepted { link, port },
            Input::DiskDone { id, ref bytes } => Input::DiskDone {
                id,
                bytes: bytes.clone(),
            },
        };
        self.record_input(now, wall, &copy.into());
    }

    /// Records an output.
    #[deprecated(note = "use `record_output`")]
    #[doc(hidden)]
    pub fn output(&mut self, output: &Output) {
        self.record_output(&output.clone().into());
    }

    /// Records a notice.
    #[deprecated(note = "use `record_output`")]
    #[doc(hidden)]
    pub fn notice(&mut self, notice: &Notice) {
        self.record_output(&io::Output::Notice(notice.clone()));
    }

    /// Records the subject of a client's certificate.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn certified(&mut self, conn: ConnId, subject: &str) {
        self.push(&Entry::Certified(conn.0, subject));
    }

    /// Records a Kerberos answer for a client.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn kerberos(&mut self, conn: ConnId, answer: &KerberosAnswer) {
        let (token, name) = kerberos_parts(answer);
        self.push(&Entry::Kerberos(conn.0, token, name));
    }

    /// Records a Kerberos answer for another server.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn peer_kerberos(&mut self, link: LinkId, answer: &PeerKerberosAnswer) {
        self.push(&Entry::PeerKerberos(link.0, answer.clone()));
    }

    /// Records an operator's command.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn commanded(&mut self, command: Command) {
        self.push(&Entry::Commanded(command));
    }

    /// Records a batch of restore operations.
    #[deprecated(note = "use `record_input`")]
    #[doc(hidden)]
    pub fn restored(&mut self, steps: &[RestoreStep]) {
        let steps = postcard::to_allocvec(steps).expect("encoding into a Vec cannot fail");
        self.push(&Entry::Restored(&steps));
    }
}
