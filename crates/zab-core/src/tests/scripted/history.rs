//! Agreement on the history's id, with learners that keep a history and ones that do not.

use super::at_leader::{accept, link, send_ack_epoch};
use super::*;
use crate::history::{Agreement, History, HistoryId, Label, Outline};

/// Server 1 of three, which has data without an id, and has been elected.
fn elected() -> Machine {
    let settings = config(1, 3);
    let disk = recovered(&[z(1, 0), z(1, 1)], promise(1, Standing::Member));
    let mut machine = Machine::new(settings, disk);
    machine.suggest(1);
    machine
}

/// Synchronises a follower. One without `Settings::history` has no outline.
pub(super) fn join(machine: &mut Machine, peer: u64, outline: Option<Outline>) {
    let handshake = Handshake {
        outline,
        ..Handshake::default()
    };
    accept(machine, peer, handshake);
    let link = link(peer);
    let (accepted, standing) = (Epoch(1), Standing::Member);
    machine.recv(link, Message::FollowerInfo { accepted, standing });
    send_ack_epoch(machine, peer);
    machine.recv(link, Message::Ack { zxid: z(2, 0) });
}

#[test]
fn a_server_with_another_history_is_refused_before_it_is_sent_anything() {
    let with_id = |me, id| {
        let mut settings = config(me, 3);
        settings.history = Some(History::with_id(HistoryId(id)));
        Machine::new(
            settings,
            recovered(&[z(1, 0)], promise(1, Standing::Member)),
        )
    };
    let mut machine = with_id(1, 7);
    machine.suggest(1);
    accept(&mut machine, 2, with_id(2, 8).zab.handshake());
    accept(&mut machine, 3, with_id(3, 7).zab.handshake());
    assert_eq!(machine.closed(), [(link(2), CloseReason::Contradiction)]);
    assert_eq!(machine.zab.summary().learners.len(), 1);
}

fn with_id_7(agreement: Agreement) -> Outline {
    let mut outline = Outline::default();
    outline.label = Some(Label {
        id: HistoryId(7),
        agreement,
        since: Epoch(1),
        ballot: Epoch(1),
    });
    outline
}

#[test]
fn an_id_is_committed_only_by_a_quorum_of_upgraded_voters() {
    let mut machine = elected();
    join(&mut machine, 2, None);
    assert!(machine.zab.next_zxid().is_some());
    assert!(machine.messages().iter().all(|it| it.name() != "HISTORY"));
    assert_eq!(machine.zab.history().id(), None);

    join(&mut machine, 3, Some(Outline::default()));
    let id = machine.zab.history().id();
    let sent = select!(machine.messages(), Message::History { history } => history.id());
    assert!(id.is_some());
    assert_eq!(sent, [None, id]);
}

#[test]
fn a_leader_keeps_an_id_that_its_predecessor_may_have_committed() {
    let mut machine = elected();
    join(&mut machine, 2, Some(with_id_7(Agreement::Proposed)));
    assert_eq!(machine.zab.history().id(), Some(HistoryId(7)));
}

#[test]
fn a_committed_id_survives_a_holder_that_turns_its_history_off() {
    let mut machine = elected();
    join(&mut machine, 2, None);
    join(&mut machine, 3, Some(with_id_7(Agreement::Committed)));
    assert_eq!(machine.zab.history().id(), Some(HistoryId(7)));
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_ignores_reported_ids_is_killed() {
    crate::tests::assert_killed(
        "reported-history-id-ignored",
        a_leader_keeps_an_id_that_its_predecessor_may_have_committed,
    );
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_commits_an_id_at_once_is_killed() {
    crate::tests::assert_killed(
        "proposed-history-id-binds",
        an_id_is_committed_only_by_a_quorum_of_upgraded_voters,
    );
}
