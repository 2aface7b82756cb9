//! A violation of a rule, with the details that explain it.

use crate::rule::Rule;
pub use crate::wrong_result::Expected;
use sim_environment::Micros;
use sim_model::wire::{Exchange, Frame, FrameKind};
use sim_script::names::{client_name, server_name};
use sim_script::scenario::Verdict;
use std::cmp::Ordering;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub verdict: Verdict,
    pub rule: Rule,
    /// The behaviour that violates the rule.
    pub seen: String,
    /// The servers and clients concerned, as the failure report names them: `s1`, `c2`.
    pub who: Vec<String>,
    /// The roles of those servers in the protocol at that time, as far as known.
    pub roles: Box<[&'static str]>,
    /// The transactions concerned.
    pub zxids: Vec<u64>,
    /// For a wrong result. It is boxed, because every check returns a `Result` of this size.
    pub expected: Option<Box<Expected>>,
    /// Whether the check of the whole history has found it, so that the last step is not at fault.
    pub is_found_afterwards: bool,
    /// Where its report ends, if it was found afterwards. `None` if the final state is at fault.
    pub offence: Option<Offence>,
}

/// The moment at which a rule was violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offence {
    pub time: Micros,
    pub act: Act,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// A client received the reply with this xid, or else the reply to its handshake.
    Reply(Option<i32>),
    /// A client received a watch event.
    WatchEvent,
    /// The first server applied the latest of the transactions concerned.
    Transaction,
    /// Anything else that a server or client did.
    Step,
}

impl Violation {
    pub fn server(mut self, server: usize) -> Self {
        self.who.push(server_name(server));
        self
    }

    pub fn client(mut self, client: usize) -> Self {
        self.who.push(client_name(client));
        self
    }

    pub fn at(mut self, zxid: u64) -> Self {
        self.zxids.push(zxid);
        self
    }

    pub(crate) fn by(mut self, act: Act, time: Micros) -> Self {
        self.offence = Some(Offence { time, act });
        self
    }

    pub(crate) fn by_step(self, time: Micros) -> Self {
        self.by(Act::Step, time)
    }

    pub(crate) fn by_reply(self, exchange: &Exchange<'_>) -> Self {
        self.by(Act::Reply(Some(exchange.xid)), exchange.time)
    }

    pub(crate) fn by_frame(self, frame: &Frame) -> Self {
        let act = match frame.what {
            FrameKind::Reply { xid, .. } => Act::Reply(Some(xid)),
            FrameKind::Connected { .. } => Act::Reply(None),
            FrameKind::Event { .. } => Act::WatchEvent,
            FrameKind::Connect { .. } | FrameKind::Request { .. } => Act::Step,
        };
        self.by(act, frame.time)
    }

    pub(crate) fn by_frame_if_known(self, frame: Option<&Frame>) -> Self {
        match frame {
            Some(frame) => self.by_frame(frame),
            None => self,
        }
    }

    /// The rule's id and name.
    pub fn short(&self) -> &'static str {
        self.rule.title()
    }

    /// What similar failures share, whatever their seed: the rule, the roles of the servers and
    /// clients concerned, the order of the transactions concerned, and any expected result.
    pub fn signature(&self) -> String {
        let mut roles: Vec<&str> = if self.roles.is_empty() {
            let kind = |who: &String| {
                if who.starts_with('c') {
                    "client"
                } else {
                    "server"
                }
            };
            self.who.iter().map(kind).collect()
        } else {
            self.roles.to_vec()
        };
        roles.sort();
        let relations: Vec<&str> = self.zxids.windows(2).map(relation).collect();
        let mut parts = vec![
            self.short().to_owned(),
            roles.join(" "),
            relations.join(" "),
        ];
        parts.extend(self.expected.as_deref().map(Expected::describe));
        parts.retain(|part| !part.is_empty());
        parts.join(" / ")
    }
}

/// The order of two zxids, in words.
fn relation(pair: &[u64]) -> &'static str {
    let (first, second) = (pair[0], pair[1]);
    match (first >> 32).cmp(&(second >> 32)) {
        Ordering::Less => "earlier epoch",
        Ordering::Greater => "later epoch",
        Ordering::Equal => match first.cmp(&second) {
            Ordering::Less => "before",
            Ordering::Equal => "same",
            Ordering::Greater => "after",
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_script::names::zxid_name;

    #[test]
    fn failures_of_one_cause_share_a_signature_across_servers() {
        let violation = |server, zxid| {
            Rule::CommitSurvival
                .violated("seen".to_owned())
                .server(server)
                .at(zxid)
                .at(zxid + 1)
        };
        let signature = violation(0, 0x1_0000_0002).signature();
        assert_eq!(signature, "S22 commit survival / server / before");
        assert_eq!(violation(2, 0x7_0000_0009).signature(), signature);
        assert_ne!(violation(0, 0x1_ffff_ffff).signature(), signature);
    }

    #[test]
    fn zxids_are_named_by_epoch_and_counter() {
        assert_eq!(zxid_name(0x2_0000_0005), "2.5");
    }
}
