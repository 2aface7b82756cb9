//! Admits one process for each server id.
//!
//! The links of a new process are held if it is a member, if another process of its server is
//! connected, or if it has moved to an address that is unknown here. This server then *calls back*:
//! it dials its own address for that id, and admits the process that answers there. If none does, a
//! connected process stays for as long as it sends.
//!
//! Quorums intersect only if each id has one promise and one log. If two processes were admitted:
//!
//! 1. An operator clones server 3 with its disk, and both processes run.
//! 2. The original promises epoch e to server 1, and the clone promises e to server 2.
//! 3. Each candidate has two promises out of three, so epoch e has two leaders.
//!
//! Callbacks make this unlikely, but cannot rule it out: see the consequences in ADR 0017.

use super::{Effect, Links, PeerPort, Purpose};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use quorum_proto::{Handshake, Process};
use zab_core::LinkId;
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, ServerId, mutant};

/// A contested callback waits for a tick, in which a follower answers two pings. It ends
/// before a held link's handshake times out.
const CALLBACK_MIN: Duration = Duration::from_secs(1);
const CALLBACK_MAX: Duration = Duration::from_secs(4);

/// A held link carries only notifications, or a learner's first message.
const HELD_BYTES_MAX: usize = 16 << 10;

/// Any id may connect as a future member. Beyond this many, the non-members without a link are
/// forgotten.
const ADMITTED_MAX: usize = 256;

/// The processes that run as the other servers.
#[derive(Clone)]
pub(super) struct Processes {
    pub(super) incarnation: u64,
    /// Whether a peer has called this process back, or dialled its quorum port. Only those links
    /// prove that its listed address works: votes may also go to where its own come from.
    was_dialled: bool,
    callback_timeout: Duration,
    admitted: BTreeMap<ServerId, Process>,
    /// The incarnation that last ran beside the one at its server's address. It must answer there
    /// itself to be admitted.
    clones: BTreeMap<ServerId, u64>,
    callbacks: BTreeMap<ServerId, Callback>,
    pub(super) held: BTreeMap<LinkId, Held>,
}

#[derive(Clone)]
struct Callback {
    link: LinkId,
    until: Instant,
    /// The process that caused the callback. It may abandon its link before the callback ends.
    candidate: Process,
    incumbent: Incumbent,
    /// The link on which this server already followed that server. A later one may lead to the
    /// candidate itself.
    leader_link: Option<LinkId>,
}

/// What the admitted process has done since a callback began.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Incumbent {
    Silent,
    HasSent,
}

/// What claim a process has to the id in its handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Admitted,
    New(Contest),
    /// Its link was held, and the callback has not admitted it.
    Lost,
    /// The same, but the callback was made for another process, which has won. This is probably the
    /// winner's dead predecessor. A clone dials again, and is reported then.
    Replaced,
}

/// What stands against admitting a new process if nobody answers the callback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contest {
    /// Nothing: it is admitted.
    None,
    /// Another process is connected under its id, and stays if it still sends.
    Connected,
    /// It has lost a callback before, or has moved to an address that is unknown here.
    MustAnswer,
}

#[derive(Clone)]
pub(super) struct Held {
    handshake: Handshake,
    bytes: usize,
}

impl Processes {
    pub(super) fn new(incarnation: u64, tick: Duration) -> Processes {
        Processes {
            incarnation,
            was_dialled: false,
            callback_timeout: tick.clamp(CALLBACK_MIN, CALLBACK_MAX),
            admitted: BTreeMap::new(),
            clones: BTreeMap::new(),
            callbacks: BTreeMap::new(),
            held: BTreeMap::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.callbacks.is_empty() {
            return None;
        }
        self.callbacks.values().map(|callback| callback.until).min()
    }
}

impl Links {
    /// Whether the link asks which process listens at a server's address.
    pub fn is_callback(&self, link: LinkId) -> bool {
        self.processes.callbacks.values().any(|it| it.link == link)
    }

    /// Whether any callback is open; for oracles.
    #[doc(hidden)]
    pub fn has_callback(&self) -> bool {
        !self.processes.callbacks.is_empty()
    }

    pub(super) fn confirm_reachability(&mut self) {
        if !core::mem::replace(&mut self.processes.was_dialled, true) {
            self.report_reachability();
        }
    }

    pub(super) fn report_reachability(&mut self) {
        let is_confirmed = self.processes.was_dialled;
        mutant!("undialled-server-elected", is_confirmed = true);
        let input = ZabInput::Reachability { is_confirmed };
        self.effects.push_back(Effect::Zab(input));
    }

    /// The process that was last admitted as `server`.
    pub(super) fn process(&self, server: ServerId) -> Option<&Process> {
        self.processes.admitted.get(&server)
    }

    fn is_admitted(&self, server: ServerId, process: &Process) -> bool {
        self.process(server)
            .is_some_and(|known| known.incarnation == process.incarnation)
    }

    pub(super) fn links_from(&self, server: ServerId) -> impl Iterator<Item = LinkId> {
        let links = self
            .links
            .iter()
            .filter(move |(_, link)| link.sender() == Some(server));
        links.map(|(id, _)| *id)
    }

    /// The addresses that this server has for `server`, if `process` is at none of them, and has
    /// moved or has waited to be added.
    pub(super) fn expected_elsewhere(&self, server: ServerId, process: &Process) -> Option<&str> {
        let invited = self.joining.invited_at(server);
        let known = invited.or_else(|| self.addresses.current.get(&server))?;
        let is_stated = |address| process.address.split('|').any(|stated| stated == address);
        // A moved server looks like a copy until an operator gives this server its new address.
        // Without this check:
        // 1. A copy of a member starts at another address, while the member is down.
        // 2. Nobody answers the callback, so the copy is admitted.
        // 3. It votes without what the member has promised and acknowledged since it was copied.
        // Likewise, anybody could wait under the next free id for an operator to add another host.
        let is_doubtful = process.has_moved || self.joining.was_refused(server, process);
        let is_elsewhere = is_doubtful && !known.is_empty() && !known.split('|').any(is_stated);
        mutant!("copy-of-a-member-admitted", is_elsewhere = false);
        is_elsewhere.then_some(known)
    }

    fn must_answer(&self, server: ServerId, process: &Process) -> bool {
        // If a refused clone were forgotten, it would dial again and again, and be admitted as soon
        // as its original stopped answering, for example during a restart.
        let is_clone = self.processes.clones.get(&server) == Some(&process.incarnation);
        mutant!("refused-clone-forgotten", is_clone = false);
        is_clone || self.expected_elsewhere(server, process).is_some()
    }

    /// The link on which this server follows the admitted process of `server`. A leader sends on no
    /// other.
    ///
    /// If only accepted links counted:
    ///
    /// 1. A clone of the leader connects to a follower, and the callback fails.
    /// 2. The leader seems disconnected or silent, because it sends on a link that the follower
    ///    dialled.
    /// 3. The follower admits the clone while it still follows the original.
    fn leader_link(&self, server: ServerId) -> Option<LinkId> {
        mutant!("clone-of-the-leader-admitted", return None);
        self.process(server)?;
        let (id, _) = self.links.iter().find(|(_, link)| {
            link.has_message
                && matches!(link.purpose, Purpose::QuorumOut { to, .. } if to == server)
        })?;
        Some(*id)
    }

    fn is_connected(&self, server: ServerId) -> bool {
        self.links_from(server).next().is_some() || self.leader_link(server).is_some()
    }

    fn contest(&self, server: ServerId, process: &Process) -> Contest {
        if self.must_answer(server, process) {
            Contest::MustAnswer
        } else if self.is_connected(server) {
            Contest::Connected
        } else {
            Contest::None
        }
    }

    pub(super) fn claim(&self, handshake: &Handshake) -> Claim {
        let (server, process) = (handshake.hello.sender, &handshake.process);
        // A removed server's id may have been given to another machine.
        let is_replaced = self.joining.was_refused(server, process)
            && self.expected_elsewhere(server, process).is_some();
        if self.is_admitted(server, process) && !is_replaced {
            Claim::Admitted
        } else {
            Claim::New(self.contest(server, process))
        }
    }

    pub(super) fn hold(&mut self, now: Instant, id: LinkId, handshake: &Handshake) {
        self.call_back(now, handshake.hello.sender, &handshake.process);
        let (handshake, bytes) = (handshake.clone(), 0);
        self.processes.held.insert(id, Held { handshake, bytes });
    }

    fn call_back(&mut self, now: Instant, server: ServerId, process: &Process) {
        let (until, incumbent) = match self.processes.callbacks.get(&server).cloned() {
            None => {
                let timeout = match self.contest(server, process) {
                    Contest::None => CALLBACK_MIN,
                    Contest::Connected | Contest::MustAnswer => self.processes.callback_timeout,
                };
                (now + timeout, Incumbent::Silent)
            }
            Some(pending) => {
                // The server may have restarted again. The pending callback would then time out,
                // and admit the dead process. The live one would be refused as its clone. Scenario:
                // `a-server-restarts-during-its-callback`.
                let is_newer = pending.candidate.incarnation != process.incarnation
                    && !self.must_answer(server, process);
                mutant!("dead-process-wins-the-callback", is_newer = false);
                if !is_newer {
                    return;
                }
                self.close(pending.link);
                (pending.until, pending.incumbent)
            }
        };
        let callback = Callback {
            link: self.dial(Purpose::Callback { to: server }, server, PeerPort::Election),
            until,
            candidate: process.clone(),
            incumbent,
            leader_link: self.leader_link(server),
        };
        self.processes.callbacks.insert(server, callback);
    }

    /// Records the process of an admitted sender.
    pub(super) fn record_process(&mut self, server: ServerId, process: &Process) {
        if self.process(server) == Some(process) {
            return;
        }
        let mut admitted = core::mem::take(&mut self.processes.admitted);
        if admitted.len() >= ADMITTED_MAX {
            admitted.retain(|id, _| {
                self.newest.get(*id).is_some() || self.links_from(*id).next().is_some()
            });
        }
        admitted.insert(server, process.clone());
        self.processes.admitted = admitted;
        self.has_address_change = true;
        self.are_first_members_stale = true;
    }

    /// Counts the bytes on a held link, or notes that an admitted process still sends.
    pub(super) fn note_bytes(&mut self, id: LinkId, count: usize) {
        if self.processes.callbacks.is_empty() {
            return;
        }
        if let Some(held) = self.processes.held.get_mut(&id) {
            held.bytes += count;
            if held.bytes > HELD_BYTES_MAX {
                self.reject(id, "it sends too much before it is admitted".into());
            }
        } else {
            let sender = self.links.get(&id).and_then(super::Link::sender);
            for (server, callback) in &mut self.processes.callbacks {
                if sender == Some(*server) || callback.leader_link == Some(id) {
                    callback.incumbent = Incumbent::HasSent;
                }
            }
        }
    }

    pub(super) fn on_callback_reply(&mut self, now: Instant, server: ServerId, reply: &Handshake) {
        // A wrong address can lead to an unrelated server, which decides nothing.
        if reply.hello.sender == server && self.check_history(reply).is_ok() {
            if let Some(callback) = self.processes.callbacks.get(&server)
                && reply.process.incarnation != callback.candidate.incarnation
            {
                self.processes
                    .clones
                    .insert(server, callback.candidate.incarnation);
            }
            self.end_callback(now, server, Some(&reply.process));
        } else {
            self.effects.push_back(Effect::Refused {
                to: server,
                port: PeerPort::Election,
            });
            self.on_callback_failed(now, server);
        }
    }

    /// A contested callback runs to its end, which gives the connected process time to send, and
    /// paces the retries.
    pub(super) fn on_callback_failed(&mut self, now: Instant, server: ServerId) {
        if let Some(callback) = self.processes.callbacks.get(&server)
            && self.contest(server, &callback.candidate) == Contest::None
        {
            let candidate = callback.candidate.clone();
            self.end_callback(now, server, Some(&candidate));
        }
    }

    pub(super) fn end_unanswered_callbacks(&mut self, now: Instant) {
        while let Some((&server, callback)) = self
            .processes
            .callbacks
            .iter()
            .find(|(_, callback)| callback.until <= now)
        {
            let candidate = callback.candidate.clone();
            let wins = match self.contest(server, &candidate) {
                // If an answer were required, a voter that cannot be dialled could never complete a
                // quorum.
                Contest::None => true,
                // A crashed process can leave its connections open, so they alone prove nothing.
                Contest::Connected => callback.incumbent == Incumbent::Silent,
                Contest::MustAnswer => false,
            };
            self.end_callback(now, server, wins.then_some(&candidate));
        }
    }

    fn end_callback(&mut self, now: Instant, server: ServerId, winner: Option<&Process>) {
        let Some(callback) = self.processes.callbacks.remove(&server) else {
            return;
        };
        self.close(callback.link);
        if let Some(winner) = winner {
            self.joining.forget_refusal(server, winner);
        }
        if let Some(winner) = winner.filter(|winner| !self.is_admitted(server, winner)) {
            // Otherwise the previous process could go on voting and acknowledging under this id.
            let superseded: Vec<LinkId> = self.links_from(server).collect();
            for link in superseded {
                self.disconnect(now, link);
            }
            self.record_process(server, winner);
        }
        let held = self
            .processes
            .held
            .extract_if(.., |_, held| held.handshake.hello.sender == server);
        let held: Vec<(LinkId, Held)> = held.collect();
        for (id, Held { handshake, .. }) in held {
            if self.claim(&handshake) == Claim::Admitted {
                self.on_handshake(now, id, &handshake);
                self.decode(now, id, &[]);
            } else if self.is_admitted(server, &callback.candidate) {
                self.admit(now, id, &handshake, Claim::Replaced);
            } else {
                self.admit(now, id, &handshake, Claim::Lost);
            }
        }
    }
}
