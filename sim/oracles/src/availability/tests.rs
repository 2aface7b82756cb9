//! Every excuse ends.

use super::*;
use sim_script::members::id;

const LOOKING: Option<Role> = Some(Role::Looking);
const LEADING: Option<Role> = Some(Role::Leading { epoch: Epoch(1) });

fn following() -> Option<Role> {
    let (leader, epoch) = (id(0), Epoch(1));
    Some(Role::Following { leader, epoch })
}

/// The second at which three servers first violate a rule, if within a minute. `step` gives their
/// roles at each second. `syncLimit` is one second.
fn first_violation(
    mut step: impl FnMut(&mut Availability, Micros) -> [Option<Role>; 3],
) -> Option<u64> {
    let settings = Settings::default();
    assert_eq!(settings.longest_sync_timeout(), SECOND);
    let mut oracle = Availability::new(&settings);
    (0..60).find(|second| {
        let now = second * SECOND;
        let roles = step(&mut oracle, now);
        oracle.check_servers(now, &settings, &roles).is_err()
    })
}

#[test]
fn joining_a_dead_leader_restarts_the_clock_once() {
    let joining = Some(Role::FollowingPrepare { leader: id(0) });
    let found = first_violation(|_, now| [LOOKING.filter(|_| now <= 5 * SECOND), joining, joining]);
    assert_eq!(found, Some(5 + ELECTION_LIMITS + 1));
}

#[test]
fn a_wiped_voter_must_get_its_vote_back() {
    let readmitted_at = |second: u64| {
        first_violation(|oracle, now| {
            oracle.on_deficient_disk(now, 2, now < second * SECOND);
            [LEADING, following(), following()]
        })
    };
    assert_eq!(readmitted_at(READMISSION_LIMITS), None);
    assert_eq!(readmitted_at(60), Some(READMISSION_LIMITS + 1));
}

#[test]
fn a_partition_excuses_a_server_only_for_a_while() {
    let found = first_violation(|oracle, now| {
        if now == 0 {
            oracle.on_partition(&Partition::Isolate(2), 0..3 * SECOND);
        }
        [LEADING, following(), LOOKING]
    });
    assert_eq!(found, Some(2 * 3 + DIAL_TIMEOUT / SECOND + ELECTION_LIMITS));
}

#[test]
fn restarted_servers_must_elect_a_leader_if_they_have_their_data() {
    let restarted = |has_data: bool| {
        first_violation(|oracle, now| {
            for server in 1..3 {
                oracle.servers[server].is_recovering |= now == 0;
                if !has_data {
                    oracle.on_deficient_disk(now, server, false);
                }
            }
            [LOOKING; 3]
        })
    };
    assert_eq!(restarted(true), Some(2 * ELECTION_LIMITS + 1));
    assert_eq!(restarted(false), None);
}
