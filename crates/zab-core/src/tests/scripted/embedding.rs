//! What users of the crate call and a server does not: it has its own links, encoding and settings.

use super::*;
use crate::{Batch, DiskMark, HistoryId, Outline, Quorum, ServerSet};
use core::hash::{BuildHasher, BuildHasherDefault};
use std::hash::DefaultHasher;
use std::string::ToString;

#[test]
fn a_batch_is_compared_hashed_and_serialised_as_the_records_in_its_range() {
    let (all, _) = records(&[z(1, 0), z(1, 1), z(1, 2)]);
    let (whole, mut parts) = (Batch::from_iter(all.clone()), Vec::new());
    for end in 0..=all.len() {
        for start in 0..=end {
            let mut batch = whole.clone();
            batch.advance(start);
            batch.truncate(end - start);
            parts.push((batch, &all[start..end]));
        }
    }
    parts.push((all[1].clone().into(), &all[1..2]));
    // The same zxid in another history.
    let forked = [record(Chain(7), z(1, 1))];
    parts.push((forked[0].clone().into(), &forked));
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    for (batch, slice) in &parts {
        assert_eq!(hasher.hash_one(batch), hasher.hash_one(slice));
        let bytes = postcard::to_vec(batch).unwrap();
        assert_eq!(bytes, postcard::to_vec(slice).unwrap());
        assert_eq!(&*postcard::from_bytes::<Batch>(&bytes).unwrap(), *slice);
        let tickets = batch.with_tickets(Ticket(9 + slice.len() as u64));
        assert!(tickets.eq((10..).map(Ticket).zip(*slice)));
        for (other, other_slice) in &parts {
            assert_eq!(batch == other, slice == other_slice);
        }
    }
}

#[test]
fn the_default_recovery_is_a_disk_that_never_voted() {
    let empty = Recovered::default();
    assert_eq!(empty.promise, promise(0, Standing::Fresh));
    assert_eq!((empty.base, empty.committed), (None, Zxid::ZERO));
    assert_eq!(empty.records, []);
}

#[test]
fn a_handshake_states_the_mark_and_the_newest_part_of_the_history() {
    let id = HistoryId(7);
    for (mark, standing) in [
        (DiskMark::New, Standing::Member),
        (DiskMark::None, Standing::Amnesiac),
    ] {
        let mut settings = config(1, 3);
        (settings.mark, settings.history) = (mark, Some(History::with_id(id)));
        settings.sizes.sent_epochs = 2;
        let mut disk = recovered(&[z(1, 0), z(2, 0), z(3, 0), z(3, 1)], promise(3, standing));
        disk.committed = z(3, 0);
        let zab = Machine::new(settings.clone(), disk.clone()).zab;
        let (handshake, mut whole) = (zab.handshake(), Outline::default());
        zab.update_outline(&mut whole);
        assert_ne!(whole, whole.abridged());
        assert_eq!(handshake.outline, Some(whole.abridged()));

        let bytes = postcard::to_vec(&handshake).unwrap();
        let received: Handshake = postcard::from_bytes(&bytes).unwrap();
        assert_eq!((received.mark, received.reads_heartbeats), (mark, true));
        let outline = received.outline.unwrap();
        assert_eq!((outline.id(), outline.last()), (Some(id), z(3, 1)));
        assert_eq!(outline.may_vote(), standing == Standing::Member);
        assert!(!outline.is_leading());
        assert!(outline.has_committed(id, z(3, 0)) && !outline.has_committed(id, z(3, 1)));
        assert!(!outline.has_committed(HistoryId(8), z(3, 0)));

        settings.history = None;
        assert_eq!(Machine::new(settings, disk).zab.handshake().outline, None);
    }
    let absent = Handshake::default();
    assert_eq!(
        (absent.mark, absent.reads_heartbeats, absent.outline),
        (DiskMark::None, true, None)
    );
}

#[test]
fn an_imported_id_is_final_although_the_other_voters_lack_it() {
    let history = History::with_id(HistoryId(0xab));
    assert_eq!(history.id().unwrap().to_string(), "00000000000000ab");
    let label = history.label.unwrap();
    assert_eq!(label.agreement, crate::history::Agreement::Committed);
    assert_eq!((label.since, label.ballot), (Epoch(0), Epoch(0)));
    assert!(history.nonces.is_empty() && !history.has_standalone_run());
}

#[test]
fn the_recommended_settings_have_the_timeouts_of_apache_and_assume_nothing_about_the_disk() {
    let history = History::with_id(HistoryId(7));
    let mut it = Settings::recommended(ServerId(2), Ensemble::Standalone, history.clone());
    assert_eq!((it.me, &it.history), (ServerId(2), &Some(history)));
    assert_eq!(
        (it.tick.as_millis(), it.init_limit, it.sync_limit),
        (2_000, 10, 5)
    );
    assert_eq!(it.finalize_wait.as_millis(), 200);
    assert_eq!(
        (it.counter_max, it.first_counter),
        (u32::MAX - 65_536, None)
    );
    assert!(!it.reconfigurable && !it.observer_masters);
    assert_eq!(it.mark, DiskMark::None);
    assert!(!it.ran_standalone && !it.runs_standalone && !it.delivers_ahead_of_disk);
    assert_eq!(
        it.failover_timeout_in_effect(),
        Some(Duration::from_secs(1))
    );
    for (micros, applies) in [
        (999, false),
        (1_000, true),
        (9_999_999, true),
        (10_000_000, false),
    ] {
        let timeout = Duration::from_micros(micros);
        it.failover_timeout = Some(timeout);
        assert_eq!(it.failover_timeout_in_effect(), applies.then_some(timeout));
    }
}

#[test]
fn a_joint_rule_needs_both_majorities_whatever_the_ids() {
    let set = |bits: u32| -> ServerSet {
        let ids = [0, 255, 256, u64::MAX].into_iter().enumerate();
        ids.filter(|(at, _)| bits >> at & 1 == 1)
            .map(|(_, id)| ServerId(id))
            .collect()
    };
    let majority = |bits| QuorumRule::majority(set(bits).iter());
    for (old, new) in (1..16_u32).flat_map(|old| (1..16).map(move |new| (old, new))) {
        let rule = QuorumRule::joint(majority(old), majority(new));
        assert_eq!([rule.voters(), rule.electors()], [set(old | new); 2]);
        for present in 0..16 {
            let share = |all: u32| (2 * (all & present).count_ones()).cmp(&all.count_ones());
            let least = share(old).min(share(new));
            assert_eq!(rule.is_quorum(set(present)), least.is_gt());
            assert_eq!(rule.meets_every_quorum(set(present)), least.is_ge());
        }
    }
}
