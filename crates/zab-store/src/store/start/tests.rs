//! Checks the decision for every input.

use super::*;
use Standing::{Amnesiac, Damaged, Fresh, Member};

fn for_every_input(check: impl Fn(Files, Listed, Start) -> bool) {
    use Listed::{Itself, NoOtherVoter, Nobody, OtherVoters, WeightlessVoters};
    for loss in [
        None,
        Some(Loss::Promise),
        Some(Loss::History),
        Some(Loss::Records),
    ] {
        for standing in [
            None,
            Some(Fresh),
            Some(Member),
            Some(Damaged),
            Some(Amnesiac),
        ] {
            for run in [Run::None, Run::WithoutWrites, Run::WithWrites] {
                for logged in [Logged::Nobody, Logged::NoOtherVoter, Logged::OtherVoters] {
                    for listed in [Nobody, Itself, NoOtherVoter, WeightlessVoters, OtherVoters] {
                        for bits in 0..12 {
                            let files = Files {
                                loss,
                                standing,
                                ran_standalone: bits & 1 != 0,
                                lacks_an_epoch: bits & 2 != 0,
                                run,
                                logged,
                                voted: [Voted::Unknown, Voted::Alone, Voted::WithOthers][bits >> 2],
                            };
                            // A standalone run has left its voters behind.
                            let has_left = files.ran_standalone || run != Run::None;
                            if has_left && files.voted != Voted::Unknown {
                                continue;
                            }
                            let start = decide(files, listed);
                            assert!(
                                check(files, listed, start),
                                "{files:?} {listed:?} {start:?}"
                            );
                        }
                    }
                }
            }
        }
    }
}

fn has_vote(start: Start) -> bool {
    !matches!(
        start,
        Start::Refused | Start::WithoutFiles | Start::WithoutVote
    )
}

fn has_lost_vote(files: Files) -> bool {
    matches!(files.standing, Some(Damaged | Amnesiac))
}

#[test]
fn no_server_leads_if_it_is_stored_without_a_vote_or_has_lost_records() {
    for_every_input(|files, _, start| {
        !has_vote(start) || !has_lost_vote(files) && files.loss != Some(Loss::Records)
    });
}

#[test]
fn whole_files_keep_their_vote() {
    for_every_input(|files, _, start| {
        files.loss.is_some() || has_lost_vote(files) || has_vote(start)
    });
}

#[test]
fn files_are_given_up_only_if_another_voter_can_replace_them() {
    for_every_input(|files, listed, start| {
        let logs_peer = listed != Listed::Nobody && files.logged == Logged::OtherVoters;
        let has_peer = listed.has_other_voters() || logs_peer;
        let is_replicated = has_peer && !files.ran_standalone && files.run != Run::WithWrites;
        (start == Start::WithoutFiles) == (files.loss.is_some() && is_replicated)
    });
}

#[test]
fn a_server_runs_standalone_only_if_it_asks_to_and_remembers_no_voters() {
    for_every_input(|files, listed, start| {
        let asks =
            listed == Listed::Nobody || (listed, files.logged) == (Listed::Itself, Logged::Nobody);
        matches!(start, Start::Standalone { .. })
            == (asks && has_vote(start) && files.voted == Voted::Unknown)
    });
}

#[test]
fn a_sole_voter_needs_no_promise() {
    for_every_input(|files, listed, start| {
        let is_sole = !listed.has_other_voters()
            && files.logged != Logged::OtherVoters
            && files.voted != Voted::WithOthers;
        let is_complete = files.loss == Some(Loss::Promise) && !files.lacks_an_epoch;
        !(is_sole && is_complete) || has_lost_vote(files) || has_vote(start)
    });
}

#[test]
fn a_standalone_server_needs_no_history_but_a_former_member_does() {
    for_every_input(|files, _, start| {
        let applies = (files.loss, files.standing) == (Some(Loss::History), Some(Member));
        !applies || files.logged == Logged::NoOtherVoter || has_vote(start) == files.ran_standalone
    });
}

#[test]
fn a_member_that_lost_a_file_gets_no_vote_by_losing_its_list() {
    for_every_input(|files, _, start| {
        let is_member = (files.logged, files.voted) == (Logged::Nobody, Voted::WithOthers);
        !is_member || files.loss.is_none() || !has_vote(start)
    });
}

#[test]
fn only_a_former_sole_voter_is_fresh_again_for_a_longer_list() {
    for_every_input(|files, listed, start| {
        let grows = (files.voted, listed) == (Voted::Alone, Listed::OtherVoters)
            && files.logged == Logged::Nobody;
        (start == Start::Growing) == (grows && has_vote(start))
    });
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_waits_for_unknown_peers_is_killed() {
    extern crate std;
    zk_types::activate_mutant("waits-for-unknown-peers");
    let outcome =
        std::panic::catch_unwind(files_are_given_up_only_if_another_voter_can_replace_them);
    zk_types::activate_mutant("");
    assert!(outcome.is_err());
    std::println!("waits-for-unknown-peers: killed");
}
