//! Compares the messages between servers with the sender's disk: a server promises, acknowledges and claims only facts
//! that its disk would remember.

mod claims;
mod leaders;
mod outside;
mod silence;
mod stalled;
mod support;
#[cfg(test)]
mod tests;

use self::claims::{
    acknowledged, histories_are_stated_as_they_are, promised, shared_records_stay,
    streamed_in_order, told, voted,
};
use self::leaders::Leaders;
use self::outside::Outside;
use self::silence::Silence;
use self::stalled::Stalled;
use self::support::Support;
use crate::chains::is_marker;
use crate::collections::SortedMap;
use crate::durability::Durability;
use crate::failover::Failover;
use crate::image::{DurableStanding, Image};
use crate::peer_frames::{Reader, Said};
use crate::quorum_model::Known;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::{ConnNumber, Micros, Port, Side};
use sim_script::names::{server_name, zxid_name};
use std::collections::VecDeque;
use zk_types::ServerId;

/// Bytes that one server is about to send to another.
pub struct Sending<'b> {
    /// The place of the bytes in the order of events.
    pub order: u64,
    pub time: Micros,
    pub conn: ConnNumber,
    pub port: Port,
    /// The end that sends.
    pub side: Side,
    pub from: usize,
    pub to: usize,
    pub bytes: &'b [u8],
    /// The last record that the sender has applied.
    pub applied: &'b dyn Fn() -> u64,
    /// The last record that the sender's log will have, while writes to it are under way.
    pub unwritten: &'b dyn Fn() -> Option<u64>,
    /// How long the sender's disk has been busy with one write to the log that all others do without.
    pub stalled: &'b dyn Fn() -> Micros,
    /// The number of the sender's start.
    pub incarnation: usize,
    /// The sender's tick, and how long it lets a peer be silent.
    pub patience: (Micros, Micros),
}

/// A server's disk.
pub struct Holding<'i> {
    pub image: &'i Image,
    /// Whether rot may hide records of the disk.
    pub is_corrupt: bool,
}

/// A ping that was answered.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    pub leader: usize,
    pub learner: usize,
    /// When the ping was sent, in the order of all events.
    pub asked: u64,
    /// When its answer was sent.
    pub answered: u64,
    /// The members that the leader went by then.
    pub known: Known,
}

/// One link between two servers; the learner dials.
#[derive(Clone, Debug, Default)]
struct Link {
    /// Who dialled an election port.
    voter: Option<usize>,
    /// The ends of a quorum link: who was dialled, and who dialled.
    ends: Option<(usize, usize)>,
    readers: [Reader; 2],
    /// The epoch that the leader told.
    epoch: Option<u32>,
    /// Whether a follower feeds an observer over the link.
    is_of_master: bool,
    /// The last record that the learner has or was sent.
    sent: u64,
    /// Where the plan ends, once it was told.
    target: Option<u64>,
    /// The last record that the learner acknowledged.
    acked: Option<u64>,
    /// Whether the learner was told that it is up to date.
    is_serving: bool,
    /// Unanswered rounds of pings, with the time of the ping.
    pings: VecDeque<(u64, u64)>,
    silence: Silence,
}

/// The links, and messages that may be sent only once.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    links: SortedMap<ConnNumber, Link>,
    /// By storage: the last epoch promised to a leader that may count the promise.
    counted: SortedMap<u64, u32>,
    /// By zxid: when the leader first had the record in its log, or sent the record.
    proposed: SortedMap<u64, Micros>,
    leaders: Leaders,
    /// By leader: the last record sent to an observer.
    observed: SortedMap<usize, u64>,
    outside: Outside,
    stalled: Stalled,
    pub support: Support,
    pub failover: Failover,
    /// How many messages there were.
    pub messages: u64,
    /// In the order of their answers.
    pub rounds: Vec<Round>,
    /// Who took a snapshot of another server, and when.
    pub snapshots: Vec<(usize, Micros)>,
}

impl Peers {
    /// Checks what is about to be sent.
    pub fn sent(&mut self, sending: &Sending<'_>, disks: &mut Durability) -> Result<(), Violation> {
        let link = self.links.entry(sending.conn).or_default();
        match (sending.side, sending.port) {
            (Side::Dialler, Port::Election) => link.voter = Some(sending.from),
            (Side::Dialler, Port::Quorum) => link.ends = Some((sending.to, sending.from)),
            (Side::Dialler, Port::Client) | (Side::Accepter, _) => {}
        }
        let Ok(frames) = link.readers[sending.side.index()].push(sending.bytes) else {
            let seen = format!(
                "{} sends bytes that are no frame",
                server_name(sending.from)
            );
            return Err(Rule::LegalMessages.violated(seen).server(sending.from));
        };
        self.messages += u64::try_from(frames.len()).expect("few frames");
        frames
            .into_iter()
            .try_for_each(|said| self.judge(said, sending, disks))
    }

    fn judge(
        &mut self,
        said: Said,
        sending: &Sending<'_>,
        disks: &mut Durability,
    ) -> Result<(), Violation> {
        let link = self.links.get_mut(&sending.conn).expect("it sends");
        let holding = disks.holding(sending.from);
        match said {
            Said::LeaderInfo { epoch } => {
                link.epoch = Some(epoch);
                let rules = disks.quorums.rules_of(sending.from);
                let votes = rules.iter().any(|rule| rule.votes(sending.to));
                link.is_of_master = !votes && self.leaders.is_led_by_another(epoch, sending.from);
                promised(epoch, sending, &holding)
            }
            Said::AckEpoch { segments, counted } => {
                link.sent = segments.last().copied().unwrap_or_default();
                let Some(epoch) = link.epoch else {
                    let seen = format!("{} promises what nobody asked for", name(sending));
                    return Err(violation(Rule::LegalMessages, seen, sending));
                };
                promised(epoch, sending, &holding)?;
                histories_are_stated_as_they_are(&segments, sending, &holding)?;
                if counted {
                    self.leaders.supported(sending.to, epoch, sending.from);
                    self.promised_once(epoch, sending, &disks.holding(sending.from))?;
                }
                Ok(())
            }
            Said::Trunc { to: last } => {
                link.sent = last;
                shared_records_stay(last, sending, disks)?;
                disks.ordered_to_keep(sending.to, last);
                Ok(())
            }
            Said::Snap { zxid: last } => {
                link.sent = last;
                disks.ordered_to_keep(sending.to, 0);
                Ok(())
            }
            Said::SnapDone { last } => {
                link.sent = last;
                self.snapshots.push((sending.from, sending.time));
                Ok(())
            }
            Said::Proposal { zxid, chain } => {
                let before = std::mem::replace(&mut link.sent, zxid);
                let (epoch, is_of_master) = (link.epoch, link.is_of_master);
                streamed_in_order(before, zxid, epoch, sending)?;
                disks.sent_to(sending.to, zxid);
                if !disks.quorums.had_vote(sending.from, sending.to) {
                    let last = self.observed.entry(sending.from).or_default();
                    *last = zxid.max(*last);
                }
                self.proposed.entry(zxid).or_insert(sending.time);
                disks.chains.histories_match(sending.from, zxid, chain)?;
                match epoch.filter(|epoch| u64::from(*epoch) == zxid >> 32) {
                    Some(epoch) if !is_marker(zxid) && !is_of_master => {
                        self.leaders.proposes(epoch, zxid, sending, disks)
                    }
                    Some(_) | None => Ok(()),
                }
            }
            Said::NewLeader { epoch, target } => {
                link.target = Some(target);
                if link.epoch != Some(epoch) || target != link.sent {
                    let seen = format!("{} announces epoch {epoch} too early", name(sending));
                    return Err(violation(Rule::LegalMessages, seen, sending).at(target));
                }
                promised(epoch, sending, &holding)?;
                if link.is_of_master {
                    return Ok(());
                }
                disks.leads(sending.from, true);
                self.leaders.announces(epoch, sending, disks)
            }
            Said::Ack { zxid } => {
                let is_first = acknowledged(link, zxid, sending, &holding)?;
                self.leaders
                    .acknowledged(sending.to, link.epoch, sending.from);
                if is_first {
                    self.outside.follows(sending.to, sending.from);
                    let led = (sending.to, link.epoch.unwrap_or_default());
                    self.failover.follows(sending.from, sending.conn, led);
                    disks.synchronised(sending.from);
                }
                Ok(())
            }
            Said::UpToDate { committed } => {
                link.is_serving = true;
                told(link, committed, sending, disks)
            }
            Said::Commit { zxid } => told(link, zxid, sending, disks),
            Said::Ping { round, committed } => {
                link.pings.push_back((round, sending.order));
                if let Some(epoch) = link.epoch.filter(|_| link.is_serving) {
                    link.silence.is_noticed(sending)?;
                    if !link.is_of_master {
                        if self.stalled.is_noticed(sending)? {
                            Rule::StalledLeader.checked();
                        }
                        self.outside.is_noticed(epoch, sending)?;
                    }
                }
                told(link, committed, sending, disks)
            }
            Said::Pong { round } => {
                while let Some((asked, order)) = link.pings.pop_front_if(|(at, _)| *at <= round) {
                    if asked == round {
                        self.rounds.push(Round {
                            leader: sending.to,
                            learner: sending.from,
                            asked: order,
                            answered: sending.order,
                            known: disks.quorums.known(sending.to),
                        });
                    }
                }
                Ok(())
            }
            Said::Heartbeat { timeout_ms } => {
                self.failover
                    .heartbeat(sending.conn, sending.from, timeout_ms * 1_000);
                Ok(())
            }
            Said::Notification(notification) => voted(&notification, sending, &holding),
            Said::Other => Ok(()),
        }
    }

    /// A server has read bytes. Returns their sender if they came to an election port. In the other direction, such a
    /// link carries only authentication packets.
    pub fn heard(&mut self, (conn, side): (ConnNumber, Side), time: Micros) -> Option<usize> {
        let link = self.links.get_mut(&conn)?;
        if side == Side::Dialler {
            link.silence.ends(time);
            if let Some((leader, learner)) = link.ends {
                self.support.heard(leader, learner, time);
            }
        }
        link.voter.filter(|_| side == Side::Dialler)
    }

    /// A leader reports that it refused a server with a promise of a later epoch.
    pub fn turned_away(&mut self, leader: usize, (learner, epoch): (ServerId, u32), time: Micros) {
        self.outside.turned_away(leader, (learner, epoch), time);
    }

    /// A promise that counts is given once.
    fn promised_once(
        &mut self,
        epoch: u32,
        sending: &Sending<'_>,
        holding: &Holding<'_>,
    ) -> Result<(), Violation> {
        let standing = holding.image.promise.map(|promise| promise.standing);
        if !matches!(
            standing,
            Some(DurableStanding::Fresh | DurableStanding::Member)
        ) {
            let seen = format!(
                "{} promises epoch {epoch}, being {standing:?}",
                name(sending)
            );
            return Err(violation(Rule::Abstention, seen, sending));
        }
        let storage = holding.image.storage_id.unwrap_or_default();
        let before = self.counted.insert(storage, epoch);
        match before.filter(|before| *before >= epoch) {
            Some(before) => {
                let seen = format!(
                    "{} promises epoch {epoch} and had promised {before}",
                    name(sending)
                );
                Err(violation(Rule::SinglePromise, seen, sending))
            }
            None => Ok(()),
        }
    }

    /// A leader has taken a step, after which everything up to `committed` is known to be committed.
    pub fn observers_learn_commits(&self, leader: usize, committed: u64) -> Result<(), Violation> {
        let sent = self.observed.get(&leader).copied().unwrap_or_default();
        if sent <= committed {
            return Ok(());
        }
        let seen = format!(
            "{} sent {} to an observer, and {} is the last committed record",
            server_name(leader),
            zxid_name(sent),
            zxid_name(committed)
        );
        Err(Rule::ObserverStream.violated(seen).server(leader).at(sent))
    }

    /// A leader of an epoch has a log up to `last`. Learners may receive these records later, because a leader sends
    /// only a limited number of bytes ahead of acknowledgements.
    pub fn leads_with(&mut self, epoch: u32, last: u64, time: Micros) {
        let marker = u64::from(epoch) << 32;
        if last <= marker {
            return;
        }
        let known = self.proposed.range(marker..=last).next_back();
        let first = known.map_or(marker, |(zxid, _)| *zxid) + 1;
        for zxid in first..=last {
            self.proposed.insert(zxid, time);
        }
    }

    /// When a leader first had a proposal.
    pub fn proposed_at(&self, zxid: u64) -> Option<Micros> {
        self.proposed.get(&zxid).copied()
    }
}

fn name(sending: &Sending<'_>) -> String {
    server_name(sending.from)
}

fn violation(rule: Rule, seen: String, sending: &Sending<'_>) -> Violation {
    rule.violated(seen).server(sending.from)
}
