//! Compares the messages between servers with the sender's disk: a server promises, acknowledges and claims only facts
//! that its disk would remember.

mod claims;
mod leaders;
#[cfg(test)]
mod tests;

use self::claims::{
    acknowledged, check_voter_state, histories_are_stated_as_they_are, promised,
    shared_records_stay, streamed_in_order, told, voted,
};
use self::leaders::Leaders;
use crate::chains::is_marker;
use crate::collections::{SortedMap, SortedSet};
use crate::durability::{DAMAGED, Durability};
use crate::failover::Failover;
use crate::image::{DurableStanding, Image};
use crate::peer_frames::{Reader, Said};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::{ConnNumber, Micros, Side};
use sim_script::names::{server_name, zxid_name};

/// Bytes that one server is about to send to another.
pub struct Sending<'b> {
    pub time: Micros,
    pub conn: ConnNumber,
    /// The end that sends.
    pub side: Side,
    pub from: usize,
    pub to: usize,
    pub bytes: &'b [u8],
    /// The last record that the sender has applied.
    pub applied: &'b dyn Fn() -> u64,
    /// The last record that the sender's log will have, while writes to it are under way.
    pub unwritten: &'b dyn Fn() -> Option<u64>,
    /// The number of the sender's start.
    pub incarnation: usize,
}

/// A server's disk.
pub struct Holding<'i> {
    pub image: &'i Image,
    /// Whether rot may hide records of the disk.
    pub is_corrupt: bool,
}

impl Holding<'_> {
    /// Records a check of `rule`, or an excuse if damage may hide the evidence.
    pub fn can_verify(&self, rule: Rule) -> bool {
        if self.is_corrupt {
            rule.excused(DAMAGED);
        } else {
            rule.checked();
        }
        !self.is_corrupt
    }
}

/// One link between two servers; the learner dials.
#[derive(Clone, Debug, Default)]
struct Link {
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
}

/// The links, and messages that may be sent only once.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    links: SortedMap<ConnNumber, Link>,
    /// By storage: the last epoch promised to a leader that may count the promise.
    counted: SortedMap<u64, u32>,
    /// By zxid: when the leader first had the record in its log, or sent the record.
    proposed: SortedMap<u64, Micros>,
    /// The zxids of configuration records.
    pub config_records: SortedSet<u64>,
    leaders: Leaders,
    /// By leader: the last record sent to an observer.
    observed: SortedMap<usize, u64>,
    pub failover: Failover,
    /// How many messages there were.
    pub messages: u64,
    /// Who took a snapshot of another server, and when.
    pub snapshots: Vec<(usize, Micros)>,
    /// By server: the zxid of the newest snapshot that it was offered.
    pub(crate) offered: SortedMap<usize, u64>,
}

impl Peers {
    /// Returns the messages that the bytes complete.
    pub fn parse(&mut self, sending: &Sending<'_>) -> Result<Vec<Said>, Violation> {
        let link = self.links.entry(sending.conn).or_default();
        let Ok(frames) = link.readers[sending.side.index()].push(sending.bytes) else {
            let seen = format!(
                "{} sends bytes that are no frame",
                server_name(sending.from)
            );
            return Err(Rule::LegalMessages.violated(seen).server(sending.from));
        };
        self.messages += u64::try_from(frames.len()).expect("few frames");
        Ok(frames)
    }

    /// Checks a message that is about to be sent.
    pub fn judge(
        &mut self,
        said: &Said,
        sending: &Sending<'_>,
        disks: &mut Durability,
    ) -> Result<(), Violation> {
        let link = self.links.get_mut(&sending.conn).expect("it sends");
        let holding = disks.holding(sending.from);
        Rule::LegalMessages.checked();
        match *said {
            Said::LeaderInfo { epoch } => {
                link.epoch = Some(epoch);
                let rules = disks.quorums.rules_of(sending.from);
                let votes = rules.iter().any(|rule| rule.votes(sending.to));
                link.is_of_master = !votes && self.leaders.is_led_by_another(epoch, sending.from);
                promised(epoch, sending, &holding)
            }
            Said::AckEpoch {
                ref segments,
                counted,
            } => {
                link.sent = segments.last().copied().unwrap_or_default();
                let Some(epoch) = link.epoch else {
                    let seen = format!("{} promises what nobody asked for", name(sending));
                    return Err(violation(Rule::LegalMessages, seen, sending));
                };
                promised(epoch, sending, &holding)?;
                histories_are_stated_as_they_are(segments, sending, &holding)?;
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
                let offered = self.offered.entry(sending.to).or_default();
                *offered = last.max(*offered);
                link.sent = last;
                disks.ordered_to_keep(sending.to, 0);
                Ok(())
            }
            Said::SnapDone { last } => {
                link.sent = last;
                self.snapshots.push((sending.from, sending.time));
                Ok(())
            }
            Said::Proposal {
                zxid,
                chain,
                is_config,
                ..
            } => {
                if is_config {
                    self.config_records.insert(zxid);
                }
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
                    let epoch = link.epoch.unwrap_or_default();
                    self.failover
                        .follows(sending.from, sending.conn, sending.to, epoch);
                    disks.synchronised(sending.from);
                }
                Ok(())
            }
            Said::UpToDate { committed } => {
                link.is_serving = true;
                told(link, committed, sending, disks)
            }
            Said::Commit { zxid: committed } | Said::Ping { committed, .. } => {
                told(link, committed, sending, disks)
            }
            Said::Heartbeat { timeout_ms } => {
                self.failover
                    .heartbeat(sending.conn, sending.from, timeout_ms * 1_000);
                Ok(())
            }
            Said::Notification(notification) => voted(&notification, sending, &holding),
            Said::FollowerInfo { standing } => check_voter_state(standing, sending, &holding),
            Said::Pong { .. }
            | Said::SnapWant
            | Said::Readmitted
            | Said::Sync { .. }
            | Said::SyncDone { .. }
            | Said::Other => Ok(()),
        }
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
                "{} promises epoch {epoch}, although it lost data",
                name(sending)
            );
            return Err(violation(Rule::Abstention, seen, sending));
        }
        Rule::SinglePromise.checked();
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
    pub fn observers_learn_commits(
        &mut self,
        leader: usize,
        committed: u64,
    ) -> Result<(), Violation> {
        let Some(sent) = self.observed.remove(&leader) else {
            return Ok(());
        };
        Rule::ObserverStream.checked();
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
        let late_starts = zk_types::Zxid::LATE_FIRST_COUNTERS.map(|it| marker + u64::from(it));
        let first = late_starts
            .into_iter()
            .filter(|start| *start <= last)
            .fold(first, u64::max);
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
