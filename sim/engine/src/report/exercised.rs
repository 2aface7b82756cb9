//! The rules of `sim/oracles.md` that a run exercised. A rule counts only if the situation that it is about occurred, so
//! a summary does not claim more than the run shows.

use crate::workload::recipe_client::Play;
use crate::world::World;
use sim_oracles::asked::Asked;
use sim_oracles::collections::SortedSet;
use sim_oracles::login::Expected;
use sim_oracles::model::code;
use sim_oracles::txn;
use sim_oracles::txn::{Change, Entry};
use sim_oracles::wire::{Exchange, FrameKind, Request, Tap};
use sim_script::settings::MemberLists;
use sim_script::settings::deployment::Layout;
use zk_types::RecordBody;

/// Rule numbers, separated by spaces.
type Rules = &'static str;

impl World {
    /// The rules that a finished run exercised.
    pub(crate) fn exercised(&self) -> SortedSet<&'static str> {
        let mut rules: SortedSet<Rules> = self.oracles.exercised().collect();
        let has_recovered = self.recovery.is_some();
        let follows_members = self.settings.member_lists == MemberLists::Followed;
        let has_moved = (0..self.hosts.len()).any(|server| self.net.location(server).site > 0);
        let of_the_run = [
            (has_recovered, "L1 L2 L3 L4 L5 L11 L12 H10"),
            (!has_recovered && self.settings.beyond, "B1"),
            (has_recovered && follows_members, "G18 G22"),
            (self.settings.roaming > 0, "G23"),
            (self.settings.has_chroots, "G24"),
            (!self.rude.moves.is_empty(), "E6 G17"),
            (self.hostile.has_intruded, "A4"),
            (self.hosts.len() > 1, "N1"),
            (has_moved, "N2 N5"),
            (
                has_moved && self.settings.deployment.layout == Layout::Move,
                "N3",
            ),
            (self.settings.deployment.layout != Layout::Plain, "N4"),
            (self.oracles.has_cut_over(), "M1 M2 M4 M5"),
            (self.oracles.cutovers() > 1, "M3"),
            (!self.settings.memory_limits.is_empty(), "A8"),
        ];
        rules.extend(occurred(of_the_run));
        for committed in self.oracles.ledger.entries() {
            if let RecordBody::Txn(payload) = &committed.record.body {
                rules.extend(txn::read(payload).ok().as_ref().map(of_transaction));
            }
        }
        for tap in &self.taps {
            rules.extend(of_connection(tap));
            for exchange in tap.exchanges() {
                rules.extend(of_exchange(tap, &exchange));
            }
        }
        rules.extend(crate::operator::exercised(self.nemesis.counters()));
        let players = self.clients.iter().flat_map(|client| &client.player);
        rules.extend(players.map(|player| of_play(player.play())));
        rules
            .iter()
            .flat_map(|row| row.split_whitespace())
            .collect()
    }
}

pub(crate) fn occurred<const N: usize>(rows: [(bool, Rules); N]) -> impl Iterator<Item = Rules> {
    let rows = rows.into_iter();
    rows.filter_map(|(has_occurred, rules)| has_occurred.then_some(rules))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all others are requests")]
fn of_transaction(entry: &Entry) -> Rules {
    match &entry.change {
        Change::CreateSession { .. } => "S38 G16 E5",
        Change::CloseSession { paths } => match (entry.cxid, paths.is_empty()) {
            (0, true) => "S39 L7 G13 E3 E4 E7",
            (0, false) => "S39 L7 G13 E3 E4 E7 G12 E2 W7",
            (_, true) => "E7",
            (_, false) => "E7 G12 E2 W7",
        },
        Change::Create(created) if created.owner != 0 => "E1",
        Change::Reap { .. } => "G19 G21",
        _ => "G7 H7 H8",
    }
}

fn of_connection(tap: &Tap) -> impl Iterator<Item = Rules> {
    let mut frames = tap.frames.iter().map(|frame| &frame.what);
    let resumes =
        matches!(frames.next(), Some(FrameKind::Connect { session, .. }) if *session != 0);
    let has_events = frames.any(|frame| matches!(frame, FrameKind::Event { .. }));
    let is_granted = tap.session.is_some();
    occurred([
        (is_granted, "E9"),
        (is_granted && resumes, "E8 E10 E11"),
        (is_granted && resumes && tap.is_well_behaved, "E12 H13"),
        (has_events, "G11 W1 W2 W3 W4 W8 W9 W10"),
        (tap.read_only, "G20"),
    ])
}

fn of_exchange(tap: &Tap, exchange: &Exchange<'_>) -> impl Iterator<Item = Rules> {
    let Exchange { request, error, .. } = *exchange;
    let expected = tap.logins.expected(exchange.frame);
    let is_served = expected.is_none() && error != code::THROTTLED;
    let is_write = request.is_write() && is_served;
    let of_kind = match request {
        Request::Login(_) => "A1",
        _ if !is_served => "",
        Request::Multi(_) => "G9 H9",
        Request::Sync => "G5 H6",
        Request::SetWatches(set) if set.persistent.len() + set.recursive.len() > 0 => "W5 W11",
        Request::SetWatches(_) => "W5",
        Request::Create { flags: 2 | 3, .. } if error == 0 => "G14 H11",
        Request::SetData { version: 0.., .. } | Request::Delete { version: 0.., .. } => "G6",
        Request::Asked(asked) if matches!(**asked, Asked::Watches { .. }) => "W6",
        Request::Exists { .. }
        | Request::GetData { .. }
        | Request::GetChildren { .. }
        | Request::Asked(_) => "G4 G15 H4",
        Request::Create { .. }
        | Request::SetData { .. }
        | Request::Delete { .. }
        | Request::Check { .. }
        | Request::SetAcl { .. }
        | Request::Keeper(_)
        | Request::Ping
        | Request::AddWatch { .. }
        | Request::CloseSession
        | Request::Other(_) => "",
    };
    occurred([
        (true, of_kind),
        (is_served, "G2 G3 H3 H5"),
        (is_write && error == 0, "G1 G8 H1 H2 H12 H15"),
        (is_write && error != 0, "G10 H14"),
        (error == code::AUTH_REQUIRED, "A2"),
        (matches!(expected, Some(Expected::Rejected(_))), "A3"),
        (error == code::THROTTLED, "A5"),
        (error == code::NO_AUTH, "A6"),
        (error == code::QUOTA_EXCEEDED, "A7"),
    ])
}

fn of_play(play: Play) -> Rules {
    match play {
        Play::Lock(_) | Play::ReadWrite => "R1 R2 R3 R5 R14",
        Play::Revocation => "R1 R2 R3 R5 R10 R14 R15",
        Play::Semaphore(..) => "R5 R6 R14",
        Play::Queue => "R4 R5 R14",
        Play::Barrier => "R5 R7 R14",
        Play::Meeting => "R5 R8 R14",
        Play::Group => "R5 R14",
        Play::Mirror(_) => "R11 R12 R14",
        Play::Counter(_) => "R9 R13 R14",
    }
}
