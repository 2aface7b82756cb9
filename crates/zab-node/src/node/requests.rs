//! The path of a request: to the leader, into the log, and back to the caller.
//!
//! The leader tells a follower the zxid of its request before it sends the record. So the log holds nothing but
//! commands, and a record from before a restart cannot be mistaken for a new request.

use super::io::{Output, RequestError, RequestId};
use super::machine::{StateMachine, decode};
use super::{Node, Work, members};
use crate::reconfiguration::{
    ReadinessCheck, ReadinessChecks, has_synced_quorum, needs_readiness_check,
};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zab_core::io::Input as ZabInput;
use zab_core::{Role, SyncTag, Zab};
use zk_types::{Bytes, MemberAddress, ServerId, Zxid};

/// A request that a node forwards to its leader. Nodes send this to each other, so new variants go at the end.
#[derive(Serialize, Deserialize)]
pub(super) enum Proposal {
    Command(#[serde(with = "zk_types::blob")] Bytes),
    /// With the host, the quorum port and the election port.
    AddMember(ServerId, String, u16, u16),
    RemoveMember(ServerId),
}

/// A proposal that has reached the leader.
pub(super) struct Submission {
    from: ServerId,
    tag: u64,
    proposal: Proposal,
}

/// The zxid assigned to a proposal, or why it was rejected.
type Answer = Result<Zxid, RequestError>;

/// The requests under way at this node. Tags are not reused while the process runs.
#[derive(Default)]
pub(super) struct Requests {
    last_tag: u64,
    /// Proposals that the leader has not answered.
    forwarded: BTreeMap<u64, RequestId>,
    pub(super) proposed: BTreeMap<Zxid, RequestId>,
    pub(super) reads: BTreeMap<u64, RequestId>,
    pub(super) readiness: ReadinessChecks<Submission>,
}

impl<M: StateMachine> Node<M> {
    pub(super) fn submit(&mut self, id: RequestId, command: &M::Command) {
        match postcard::to_allocvec(command) {
            Ok(bytes) if bytes.len() <= self.settings.command_bytes_max => {
                self.forward(id, Proposal::Command(bytes.into()));
            }
            Ok(_) => self.fail(id, RequestError::TooLarge),
            Err(_) => self.fail(id, RequestError::InvalidCommand),
        }
    }

    pub(super) fn forward(&mut self, id: RequestId, proposal: Proposal) {
        let Some(tag) = self.admit(id) else {
            return;
        };
        self.requests.forwarded.insert(tag, id);
        self.work.push_back(match self.role {
            Role::Leading { .. } => Work::Propose(Submission {
                from: self.settings.me,
                tag,
                proposal,
            }),
            Role::Following { .. }
            | Role::Looking
            | Role::LeadingPrepare { .. }
            | Role::FollowingPrepare { .. } => {
                let bytes = encode(tag, &proposal);
                Work::Zab(ZabInput::ToLeader { bytes })
            }
        });
    }

    pub(super) fn read(&mut self, id: RequestId) {
        if let Some(tag) = self.admit(id) {
            self.requests.reads.insert(tag, id);
            let tag = SyncTag(tag);
            self.work.push_back(Work::Zab(ZabInput::Sync { tag }));
        }
    }

    /// Returns a tag for a new request, or fails the request.
    fn admit(&mut self, id: RequestId) -> Option<u64> {
        let requests = &self.requests;
        let count = requests.forwarded.len() + requests.proposed.len() + requests.reads.len();
        if self.leader().is_none() {
            self.fail(id, RequestError::NoLeader);
            return None;
        }
        if count >= self.settings.requests_max {
            self.fail(id, RequestError::Busy);
            return None;
        }
        self.requests.last_tag += 1;
        Some(self.requests.last_tag)
    }

    /// A follower's proposal, or the leader's answer.
    pub(super) fn on_message(&mut self, from: ServerId, bytes: &[u8]) {
        let Ok((tag, body)) = postcard::take_from_bytes(bytes) else {
            return;
        };
        if self.leader() == Some(from) {
            let answer = decode(body).unwrap_or(Err(RequestError::OutcomeUnknown));
            self.on_answer(tag, answer);
        } else if let Ok(proposal) = decode(body) {
            self.work.push_back(Work::Propose(Submission {
                from,
                tag,
                proposal,
            }));
        } else {
            let bytes = encode(tag, &Answer::Err(RequestError::InvalidCommand));
            let answer = ZabInput::ToLearner { to: from, bytes };
            self.work.push_back(Work::Zab(answer));
        }
    }

    pub(super) fn on_submission(&mut self, submission: Submission) {
        match self.requests.readiness.queue_of(submission.from) {
            Some(queue) => queue.push(submission),
            None => self.propose(submission, None),
        }
    }

    /// Resumes a reconfiguration whose new voters have been pinged (see [`ReadinessCheck`]). Returns whether there was one.
    pub(super) fn finish_readiness_check(&mut self) -> bool {
        let (zab, readiness) = (&self.zab, &mut self.requests.readiness);
        let answered = |round| zab.synced_learners(round);
        let Some(check) = readiness.take_finished(self.now, self.settings.me, zab, answered) else {
            return false;
        };
        for later in check.later.into_iter().rev() {
            self.work.push_front(Work::Propose(later));
        }
        self.propose(check.request, Some(check.round));
        true
    }

    /// Answers a proposal as the leader, and appends it unless it is rejected. `round` is that of its readiness check.
    fn propose(&mut self, submission: Submission, round: Option<u64>) {
        let Submission { from, tag, .. } = submission;
        let next = self.zab.next_zxid().ok_or(RequestError::NoLeader);
        let accepted = next.and_then(|zxid| {
            Ok((
                zxid,
                self.validate(&submission.proposal, round.unwrap_or(0))?,
            ))
        });
        let (answer, input) = match accepted {
            Ok((_, ZabInput::ProposeMembers { members, .. }))
                if round.is_none() && needs_readiness_check(self.zab.members(), &members) =>
            {
                let check = ReadinessCheck {
                    members,
                    round: self.zab.next_ping_round(),
                    deadline: self.now + self.settings.tick(),
                    via: from,
                    request: submission,
                    later: Vec::new(),
                };
                self.requests.readiness.begin(from, check);
                return self.step_zab(ZabInput::PingLearners);
            }
            Ok((zxid, input)) => (Ok(zxid), Some(input)),
            Err(error) => (Err(error), None),
        };
        if from == self.settings.me {
            self.on_answer(tag, answer);
        } else {
            let bytes = encode(tag, &answer);
            self.step_zab(ZabInput::ToLearner { to: from, bytes });
        }
        if let Some(input) = input {
            self.step_zab(input);
        }
    }

    /// Validates a proposal, and converts it to a protocol input. Only learners that answered ping `round` count as ready.
    fn validate(&self, proposal: &Proposal, round: u64) -> Result<ZabInput, RequestError> {
        let me = self.settings.me;
        match *proposal {
            // In the log, an undecodable command would stop every node for good.
            Proposal::Command(ref payload) => match decode::<M::Command>(payload) {
                Ok(_) => Ok(ZabInput::Propose {
                    payload: payload.clone(),
                }),
                Err(_) => Err(RequestError::InvalidCommand),
            },
            Proposal::AddMember(server, ref host, quorum_port, election_port) => {
                let address = MemberAddress {
                    host: host.clone(),
                    quorum_port,
                    election_port,
                };
                reconfigure(&self.zab, me, server, Some(address), round)
            }
            Proposal::RemoveMember(server) => reconfigure(&self.zab, me, server, None, round),
        }
    }

    fn on_answer(&mut self, tag: u64, answer: Answer) {
        match (self.requests.forwarded.remove(&tag), answer) {
            (Some(id), Ok(zxid)) => drop(self.requests.proposed.insert(zxid, id)),
            (Some(id), Err(error)) => self.fail(id, error),
            (None, _) => {}
        }
    }

    /// The term is over, so its leader will answer nothing more.
    pub(super) fn abandon_requests(&mut self) {
        self.requests.readiness.clear();
        self.work.retain(|work| !matches!(work, Work::Propose(..)));
        let proposed = core::mem::take(&mut self.requests.proposed).into_values();
        let forwarded = core::mem::take(&mut self.requests.forwarded).into_values();
        for id in proposed.chain(forwarded) {
            self.fail(id, RequestError::OutcomeUnknown);
        }
        for id in core::mem::take(&mut self.requests.reads).into_values() {
            self.fail(id, RequestError::NoLeader);
        }
    }

    fn fail(&mut self, id: RequestId, error: RequestError) {
        self.outputs.push_back(Output::Failed { id, error });
    }
}

/// Proposes the members in force with `server` at `address`, or without it.
fn reconfigure(
    zab: &Zab,
    me: ServerId,
    server: ServerId,
    address: Option<MemberAddress>,
    round: u64,
) -> Result<ZabInput, RequestError> {
    if zab.pending_members().is_some() {
        return Err(RequestError::Busy);
    }
    let mut addresses = members::to_addresses(zab.members_to_change());
    match address {
        Some(address) => addresses.insert(server, address),
        None => addresses.remove(&server),
    };
    let members = members::from_addresses(&addresses).map_err(|_| RequestError::InvalidMembers)?;
    if !has_synced_quorum((zab.members(), &members), me, &zab.synced_learners(round)) {
        return Err(RequestError::NoQuorum);
    }
    let payload = Bytes::from(Vec::new());
    Ok(ZabInput::ProposeMembers { members, payload })
}

fn encode(tag: u64, body: &impl Serialize) -> Bytes {
    let bytes = postcard::to_allocvec(&(tag, body));
    bytes.expect("our own messages are encodable").into()
}
