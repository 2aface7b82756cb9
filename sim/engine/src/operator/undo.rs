//! Runs `vivarium backup --from`, a point-in-time backup, on a copy of a random server's disk. The
//! result is checked against the *ledger*, the oracles' list of committed records.

use super::{Operator, note};
use crate::handle::Handle;
use crate::operator::refound::after_power_loss;
use replica::{Moment, PastState, Replayed, StoredState};
use sim_model::txn;
use sim_oracles::ledger::Ledger;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use wal::{Directory, Disk, DiskOp, File};
use zk_types::{Record, RecordBody, WallTime, Zxid};
use znode_tree::TreeConfig;

impl Operator {
    pub(super) fn back_up_a_past_moment(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let rng = &mut self.rng;
        let server = rng.index(cx.ensemble.hosts.len());
        let disk = &cx.ensemble.hosts[server].disk;
        let entries = cx.ensemble.oracles.ledger.entries();
        if disk.lies().is_some() || entries.is_empty() {
            return Ok(());
        }
        let mut copy = after_power_loss(disk, rng);
        // Prefers recent records, because most older ones have been purged.
        let age = rng.log_uniform(1, u64::try_from(entries.len()).expect("small") + 1);
        let age = usize::try_from(age).expect("small");
        let record = &entries[entries.len().saturating_sub(age)].record;
        let moment = match (rng.below(4), time_of(record)) {
            (0, _) => Moment::Latest,
            (1, Some(time)) => Moment::Time(WallTime(time)),
            _ => Moment::Zxid(record.zxid),
        };
        let (config, version) = (TreeConfig::new([1, 2]), copy.durable_version());
        let mut records = Vec::new();
        let keep = &mut |record: &Record| records.push(record.clone());
        let Ok(past) = Replayed::read(&mut copy, &config, moment, keep) else {
            return Ok(());
        };
        let violation = |what: &str| {
            let moment = match moment {
                Moment::Zxid(zxid) => format!("zxid {zxid}"),
                Moment::Time(time) => format!("time {}", time.0),
                Moment::Latest | _ => "the latest state".to_owned(),
            };
            let seen = format!("a backup of {moment} from {} {what}", server_name(server));
            Rule::PointInTimeBackup.violated(seen).server(server)
        };
        Rule::PointInTimeBackup.checked();
        if copy.durable_version() != version {
            return Err(violation("changes the disk"));
        }
        check_without_manifest(&mut copy, &config).map_err(violation)?;
        let is_logged = records.contains(record);
        let past = match past.state {
            Ok(past) => past,
            // If the clock stepped back, a record's time may lie outside the time range of the log.
            Err(_) if is_logged && !matches!(moment, Moment::Time(_)) => {
                return Err(violation("is refused, although the log has that moment"));
            }
            Err(_) => {
                cx.env.count("operator: moment out of reach");
                return Ok(());
            }
        };
        let zxid = past.state.tree.last_zxid();
        check_moment(moment, zxid, &records).map_err(violation)?;
        let is_committed = check_state(&past, &cx.ensemble.oracles.ledger, cx.ensemble.hosts.len())
            .map_err(violation)?;
        let mut file = Vec::new();
        let Ok(_) = past.state.write_snapshot(&mut |part| {
            file.extend(part);
            Ok::<_, !>(())
        });
        let backup =
            StoredState::read_snapshot(&file, config).map_err(|_| violation("is unreadable"))?;
        if is_committed {
            cx.env.count("operator: past moment backed up");
            let text = format!("has a backup of {zxid} from a data directory");
            note(text, cx.env);
            self.backups.add(backup.tree);
        }
        Ok(())
    }
}

/// Without the manifest, a backup of the latest state is refused or ends where it does with it. It
/// may also be a leader's snapshot that was not installed yet.
fn check_without_manifest<D: Disk>(disk: &mut D, config: &TreeConfig) -> Result<(), &'static str> {
    let read = |disk: &mut D| Replayed::read(disk, config, Moment::Latest, &mut |_| {}).ok();
    let Some(Ok(listed)) = read(disk)
        .filter(|it| it.damage.is_empty())
        .map(|it| it.state)
    else {
        return Ok(());
    };
    let (directory, name) = (Directory::Log, "manifest".to_owned());
    let file = File { directory, name };
    let unlisted = disk
        .run(&DiskOp::Remove { file })
        .ok()
        .and_then(|_| read(disk));
    let Some(Ok(found)) = unlisted
        .filter(|it| it.unknown_end.is_none())
        .map(|it| it.state)
    else {
        return Ok(());
    };
    let (last, expected) = (found.state.tree.last_zxid(), listed.state.tree.last_zxid());
    if last < expected {
        Err("ends too early without the manifest")
    } else if last > expected && found.committed < last {
        Err("has truncated records without the manifest")
    } else {
        Ok(())
    }
}

/// A backup ends with the last record that is not after its moment.
fn check_moment(moment: Moment, zxid: Zxid, records: &[Record]) -> Result<(), &'static str> {
    let is_after = |record: &Record| match moment {
        Moment::Zxid(until) => record.zxid > until,
        Moment::Time(until) => time_of(record).is_some_and(|time| time > until.0),
        Moment::Latest | _ => false,
    };
    let last = records.iter().find(|record| record.zxid == zxid);
    let next = records.iter().find(|record| record.zxid > zxid);
    if last.is_some_and(is_after) {
        Err("has a later transaction")
    } else if next.is_some_and(|next| Some(next.zxid) == zxid.successor() && !is_after(next)) {
        Err("ends too early")
    } else {
        Ok(())
    }
}

/// Returns whether the whole backup is committed.
fn check_state(past: &PastState, ledger: &Ledger, servers: usize) -> Result<bool, &'static str> {
    // A standalone server commits what is durable, even if it dies before it applies it.
    let is_pending = servers == 1 && past.committed > ledger.last();
    let index = ledger.find(past.committed);
    if index.is_none() && past.committed != Zxid::ZERO && !is_pending {
        return Err("calls a record committed that is not");
    }
    let tree = &past.state.tree;
    let Some(index) = index.filter(|_| past.committed == tree.last_zxid()) else {
        return Ok(false);
    };
    // If the simulator started the root's counters above 0, the digests differ, because no file
    // records that.
    let known = ledger.entries()[index]
        .digest()
        .filter(|_| ledger.root_age == 0);
    if known.is_some_and(|digest| digest != tree.digest()) {
        return Err("differs from the tree that the servers had");
    }
    Ok(true)
}

fn time_of(record: &Record) -> Option<i64> {
    let RecordBody::Txn(payload) = &record.body else {
        return None;
    };
    let entry = txn::read(payload).expect("a logged transaction is readable");
    Some(entry.time)
}
