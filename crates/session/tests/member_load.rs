//! A member takes over the sessions of a snapshot.

use crate::at;
use core::time::Duration;
use session::Sessions;
use session::lease::Member;
use zk_types::{Epoch, ServerId, SessionId};

#[test]
fn only_the_sessions_of_the_snapshot_are_answered_and_expire() {
    let me = ServerId(1);
    let all @ [gone, kept, new] = [1, 2, 3].map(SessionId);
    let answered = |member: &mut Member, now| {
        all.iter().for_each(|session| member.touch(*session, now));
        assert_eq!(member.advance(now), []);
        all.map(|session| member.may_answer(session, now))
    };
    let mut member = Member::new(me, [me], Duration::from_millis(100));
    member.open(gone, 2_000, at(0));
    member.open(kept, 2_000, at(0));
    member.join(Epoch(1), me, at(0));
    assert_eq!(answered(&mut member, at(10)), [true, true, false]);

    let snapshot = Sessions::from_entries([(kept, 2_000), (new, 6_000)]);
    member.load(&snapshot, at(11));
    assert!(!member.may_answer(gone, at(11)));
    member.join(Epoch(2), me, at(11));
    assert_eq!(answered(&mut member, at(20)), [false, true, true]);

    for (period, session) in [(50..4_000, kept), (4_000..8_000, new)] {
        let expired = period.step_by(25).flat_map(|ms| member.advance(at(ms)));
        assert_eq!(expired.collect::<Vec<_>>(), [session]);
    }
}
