//! Startup: the initial summary and deadline, and a lost promise (`acceptedEpoch`), which costs a
//! server its vote (*amnesiac*).

use super::*;
use crate::interface::{DiskMark, Role};
use crate::io::Note;

#[test]
fn a_promise_older_than_the_log_makes_the_server_amnesiac() {
    for (accepted, standing) in [(2, Standing::Amnesiac), (3, Standing::Member)] {
        let member = promise(accepted, Standing::Member);
        let machine = Machine::new(config(1, 3), recovered(&[z(1, 0), z(3, 0)], member));
        let summary = machine.zab.summary();
        assert_eq!((summary.accepted, summary.standing), (Epoch(3), standing));
        assert_eq!(machine.writes, usize::from(accepted < 3));
    }
}

#[test]
fn only_a_standalone_server_readmits_itself() {
    let alone = Membership::parse("server.1=a:1:2").unwrap();
    let start = |ensemble: &Ensemble, standing| {
        let settings = Settings::recommended(ServerId(1), ensemble.clone(), History::default());
        let lost = recovered(&[z(1, 0)], promise(1, standing));
        let summary = Machine::new(settings, lost).zab.summary();
        (
            summary.standing,
            matches!(summary.role, Role::Leading { .. }),
        )
    };
    let (amnesiac, damaged) = (Standing::Amnesiac, Standing::Damaged);
    let standalone = Ensemble::Standalone;
    assert_eq!(start(&standalone, amnesiac), (Standing::Member, true));
    assert_eq!(start(&standalone, damaged), (damaged, false));
    for ensemble in [Ensemble::Members(alone), config(1, 1).ensemble] {
        assert_eq!(start(&ensemble, amnesiac), (amnesiac, false));
    }
}

#[test]
fn the_summary_reports_pending_writes() {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(2, 3), recovered(&[z(1, 0)], member));
    assert!(machine.zab.summary().settled);
    machine.disk = Disk::Hangs;
    let link = machine.connect_to_leader();
    machine.recv(link, Message::LeaderInfo { epoch: Epoch(2) });
    assert!(!machine.zab.summary().settled, "a promise is under way");
    let ticket = machine.pop_write().expect("a promise");
    machine.step(Input::Persisted { ticket });
    assert!(machine.zab.summary().settled);
}

#[test]
fn a_timeout_before_the_deadline_has_no_effect() {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(2, 3), recovered(&[z(1, 0)], member));
    let due = machine.zab.next_deadline().expect("the vote is resent");
    assert!(due > machine.now);
    machine.take_outputs();
    machine.step(Input::Timeout);
    assert!(machine.take_outputs().is_empty());
    machine.now = due;
    machine.step(Input::Timeout);
    let outputs = machine.take_outputs();
    assert_eq!(outputs.len(), 2, "both peers are notified: {outputs:?}");
}

#[test]
fn only_a_new_server_asks_for_the_leader_at_once() {
    for (log, standing, asks) in [
        (&[][..], Standing::Fresh, true),
        (&[z(1, 0)], Standing::Fresh, false),
        (&[], Standing::Member, false),
    ] {
        let mut settings = config(2, 3);
        settings.reconfigurable = true;
        let mut machine = Machine::new(settings, recovered(log, promise(1, standing)));
        machine.now = machine.zab.next_deadline().expect("the vote is resent");
        machine.step(Input::Timeout);
        let dialled = select!(machine.take_outputs(), Output::Dial { peer, .. } => peer);
        assert_eq!(!dialled.is_empty(), asks, "{standing:?} with {log:?}");
    }
}

#[test]
fn an_empty_server_ranks_higher_if_it_is_marked_as_new() {
    for (mark, rank) in [(DiskMark::None, Zxid::ZERO), (DiskMark::New, Zxid(1))] {
        let machine = Machine::new(
            Settings {
                mark,
                ..config(2, 3)
            },
            Recovered::default(),
        );
        assert_eq!(machine.zab.summary().vote.unwrap().zxid, rank);
    }
}

#[test]
fn an_observer_reports_an_illegal_answer() {
    let mut machine = Machine::new(config(2, 1), Recovered::default());
    let (link, peer) = (LinkId(1), ServerId(1));
    machine.step(Input::Connected { link, peer });
    machine.recv(link, Message::Diff);
    let senders = select!(machine.take_outputs(),
        Output::Note(Note::IllegalMessage { from, why, .. }) => (from, why));
    assert_eq!(senders, [(peer, crate::Violation::WrongPhase)]);
}
