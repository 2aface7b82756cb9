//! The documented promises about sessions, watches, locks and time, each with the rules that check
//! it. `cargo xtask simulate rules --promises` prints them.

use self::Check::{Between, Rules, Test};
use super::Rule::{self, *};
use std::fmt;

pub(super) enum Check {
    Rules(&'static [Rule]),
    /// A promise about time: the rules for its earliest moment, and those for its latest.
    Between(&'static [Rule], &'static [Rule]),
    /// No rule checks it. The file and the name of a test that does.
    Test(&'static str, &'static str),
}

#[rustfmt::skip]
pub(super) const PROMISES: &[(&str, &[(&str, Check)])] = &[
    ("guarantees", &[
        ("a session's requests take effect in order, also across connections",
            Rules(&[SessionOrder, WriteOrder])),
        ("a session sees its own writes, and nothing older than it has seen",
            Rules(&[ReadYourWrites, NoStaleServer, LastZxidReported])),
        ("ephemeral sequential names are unique",
            Rules(&[WriteResult, ValidTransaction])),
        ("an ended session has no ephemeral znode, writes nothing, and is not served",
            Rules(&[ValidTransaction, FinalTree, NoWriteAfterClose, FinalEnd])),
        ("an event arrives before any reply that shows its change",
            Rules(&[EventBeforeReply])),
        ("a data or child watch misses no change",
            Rules(&[WatchFires, RestoredWatch, AtomicWatch])),
        ("a persistent watch misses no change, apart from gaps",
            Rules(&[WatchFires, WatchReplay, PersistentDelivery])),
        ("a client loses its connection, or reaches its read timeout, before its session expires",
            Rules(&[OneHolder, LeaseWithinDeadline, LeaseFromReport])),
        ("a standalone server resets a silent client's connection in time",
            Between(&[CloseCause], &[OneHolder])),
        ("a client that keeps pinging a server with a quorum keeps its session",
            Rules(&[NoEarlyExpiry, ReportRepeated, SessionKept, LiveClientKept])),
        ("a dead client's session expires 1 to 1.75 ticks after T",
            Between(&[NoEarlyExpiry, ExpiryGrace], &[SilentSession, DeadlineFromActivity, DeadSessionEnds])),
        ("timeouts continue through a change of leader, less the outage",
            Between(&[NoEarlyExpiry, OutageDiscounted], &[DeadHolder, Handover])),
        ("a partitioned server closes a connection after `syncLimit` or 2T/3",
            Between(&[CloseCause, StallOutlasted], &[BoundedHold, ClientReleased])),
        ("its client has T/3 to reach another server",
            Rules(&[TimeToMove])),
        ("a change of leader closes no connection",
            Rules(&[ConnectionSurvives])),
        ("fencing tokens are the `czxid` of the lock's znode, and increase",
            Rules(&[Fencing])),
    ]),
    ("compatibility", &[
        ("a session that is resumed elsewhere loses its old connection at once",
            Between(&[CloseCause], &[MovedSession])),
        ("a password is random, and a wrong one leaves the owner connected",
            Rules(&[SessionPassword, CloseCause])),
        ("a ping behind a slow request is answered after T/2",
            Test("crates/replica/tests/protocol/leases.rs", "a_ping_overtakes_a_write_only_when_its_client_would_time_out")),
        ("a ping behind a `reconfig` is answered after T/4",
            Test("crates/replica/tests/protocol/joining.rs", "the_caller_of_a_slow_copy_gets_each_ping_answered_before_its_next")),
        ("a client that waits for 2T/3 without a ping may lose its connection, but keeps its session",
            Rules(&[CloseCause, NoEarlyExpiry])),
        ("only a distant server lengthens a timeout, and in an ensemble it never changes",
            Rules(&[SessionTimeout])),
        ("a standalone or migrating server negotiates the timeout again; E9 also accepts the first one",
            Test("crates/replica/tests/protocol/handshake.rs", "the_timeout_of_a_resumed_session_is_negotiated_again")),
        ("a migrating server passes its clients' activity to Apache",
            Between(&[ActivityForwarded], &[ActivityForwarded])),
        ("Apache gets the timeout that was negotiated last",
            Test("crates/replica/tests/protocol/migration.rs", "the_old_leader_gets_the_latest_negotiated_timeout")),
        ("requests in flight complete once and in order after an election",
            Rules(&[NoHang, AtMostOnce, WriteOrder])),
        ("a handshake during an election or a start is held for up to 0.5 s",
            Between(&[CloseCause], &[BoundedHold])),
        ("a connection that sends nothing is closed after 10 s",
            Between(&[CloseCause], &[HandshakeTimeout])),
        ("a silent client that gets an event is reset after T, before the expiry",
            Between(&[CloseCause], &[OneHolder])),
        ("session IDs are unique after a reboot",
            Test("crates/session/src/id.rs", "ids_do_not_repeat_across_restarts_while_the_clock_stands_still")),
        ("read-only mode opens sessions after its delay",
            Between(&[ReadOnlyMode], &[CloseCause])),
        ("a local session survives read-only mode",
            Rules(&[NoEarlyExpiry])),
        ("a server that has lost its disk does not enter read-only mode",
            Rules(&[ReadOnlyMode])),
        ("missed events are replayed in order, by the ACL of their time, or a gap is reported",
            Rules(&[WatchReplay])),
        ("the Java client gets events again for only about T",
            Test("crates/replica/tests/protocol/watch_replay.rs", "a_client_that_only_pings_gets_recent_events_again_but_no_old_ones")),
        ("`vivarium-client` delivers each event once and in order, and no needless gap",
            Rules(&[PersistentDelivery])),
    ]),
    ("client", &[
        ("a client pings within T/3",
            Rules(&[ClientPing])),
        ("it drops a silent connection after 2T/3",
            Between(&[LossCause], &[LossCause])),
        ("a dial and a handshake each get T/3 or 500 ms, more once all have timed out, and T/12 in the last third",
            Between(&[AttemptTimes], &[AttemptTimes])),
        ("it tries every server in turn, with pauses within its back-off",
            Rules(&[ServerList, AttemptTimes])),
        ("it gives up its session after 5T/3 without an answer, unless it keeps trying",
            Between(&[ClientEnd], &[ClientEnd])),
        ("a close reconnects for up to T, to delete ephemeral znodes",
            Between(&[ClientEnd], &[ClientEnd])),
        ("each address of a name gets its own attempt",
            Test("crates/client-core/src/tests/attempts.rs", "attempts_get_a_third_until_every_address_has_timed_out")),
        ("a request completes once, with the server's answer",
            Rules(&[SingleCompletion, FaithfulRequest, FaithfulResult])),
        ("a write that fails was not applied, unless its outcome is unknown",
            Rules(&[FailedWrite, LossCause])),
        ("a watch ends only when it has fired, is removed, or loses its session",
            Rules(&[WatchEnd])),
        ("the session lease ends before the session can expire",
            Between(&[LeaseLength], &[LeaseLength, SessionLease])),
        ("the lease is renewed when half of T is left",
            Rules(&[LeaseRenewed])),
        ("a holder is told before another client takes its lock",
            Rules(&[MutualExclusion, SingleConsumer, SemaphoreLimit, LossNoticed, LossAnnounced])),
        ("a new holder begins with a lease that lasts",
            Rules(&[LastingGuard])),
        ("a guard ignores a short election, and reports a longer outage in time",
            Between(&[LastingGuard], &[LossAnnounced, MutualExclusion])),
        ("a lock is fair and revocable",
            Rules(&[Fencing, RecipeProgress, Revocation])),
        ("a recipe that fails has had no effect, unless its outcome is unknown",
            Rules(&[ReportedOutcome])),
        ("a recipe's znodes inherit the ACL of their nearest ancestor",
            Rules(&[InheritedAcl])),
        ("a release goes on through an outage, and leaves no znode",
            Rules(&[NothingLeft])),
        ("recipes wait out an outage, and make progress",
            Rules(&[RecipeProgress, NoLostWakeUp, JustifiedFailure])),
        ("a cache is up to date, also after an expiry",
            Rules(&[MonotonicCache, CacheContents, CurrentCache])),
        ("background work needs no polling, and dropping a future cancels it",
            Test("crates/vivarium-sim/tests/careless.rs", "the_clients_rules_hold_for_futures_that_are_dropped_or_not_polled")),
        ("a stream that overflows yields a gap",
            Test("crates/vivarium-sim/tests/client.rs", "a_burst_reaches_a_reader_and_gives_an_unread_stream_a_gap")),
        ("a release outlasts read-only servers",
            Test("crates/recipes/src/tests/driver.rs", "a_release_outlasts_read_only_servers_and_lost_connections")),
        ("a large request fails after five lost connections",
            Test("crates/recipes/src/tests/driver.rs", "only_a_large_item_is_given_up")),
        ("a request that servers lack fails after eight",
            Test("crates/recipes/src/tests/driver.rs", "a_request_that_the_server_does_not_know_ends_as_a_lost_connection")),
        ("a `KeptNode` is created again in a new session",
            Rules(&[KeptZnode])),
        ("watches of several kinds on one path work with Apache 3.6 to 3.8",
            Test("crates/client-core/src/tests/mixed_watches.rs", "listeners_get_the_same_events_from_every_release")),
    ]),
    ("session", &[
        ("`Expiry` ends a session within a tick after its timeout",
            Between(&[NoEarlyExpiry], &[SilentSession, DeadlineFromActivity])),
        ("`LocalTable` does so for local and read-only sessions",
            Between(&[CloseCause, NoEarlyExpiry], &[LocalExpiry])),
        ("a closing session is not revived, and does not write",
            Rules(&[NoWriteAfterClose, FinalEnd, ValidTransaction])),
        ("`Owners` rejects requests through any other server",
            Rules(&[MovedSession])),
        ("a client is told of an expiry or a move only if it has happened",
            Rules(&[SessionResumed, SessionError])),
        ("`negotiate` clamps the timeout to its limits",
            Rules(&[SessionTimeout])),
        ("a lease covers output until T/3 and three quarters of the grace after a confirmed report",
            Between(&[LeaseFromReport], &[LeaseWithinDeadline, LeaseFromReport])),
        ("a round confirms only what a quorum has",
            Rules(&[TableCopied, RoundConfirms])),
        ("a new leader grants full timeouts until it has a quorum's table",
            Rules(&[Handover])),
        ("`Member` gives no lock two holders, and expires silent sessions",
            Test("crates/session/tests/member_faults.rs", "locks_are_safe_and_live_with_unequal_ticks")),
    ]),
];

impl Check {
    pub(super) fn includes(&self, rule: Rule) -> bool {
        match *self {
            Rules(rules) => rules.contains(&rule),
            Between(early, late) => early.contains(&rule) || late.contains(&rule),
            Test(..) => false,
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = |rules: &[Rule]| Vec::from_iter(rules.iter().map(|rule| rule.id())).join(", ");
        match *self {
            Rules(rules) => write!(f, "checked by: {}", ids(rules)),
            Between(early, late) => {
                let (early, late) = (ids(early), ids(late));
                write!(f, "not too early: {early}; not too late: {late}")
            }
            Test(file, name) => write!(f, "no rule; the test `{name}` in {file}"),
        }
    }
}

#[test]
fn a_promise_without_a_rule_names_a_test_that_exists() {
    for (promise, check) in PROMISES.iter().flat_map(|(_, promises)| *promises) {
        if let Test(file, name) = check {
            let text =
                std::fs::read_to_string(format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR")));
            let exists = text.is_ok_and(|text| text.contains(&format!("fn {name}(")));
            assert!(exists, "{file} has no test {name}, for \"{promise}\"");
        }
    }
}
