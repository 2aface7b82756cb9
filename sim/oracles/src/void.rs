//! The ways in which a run can leave the fault model. Such a run is *void*: it may still fail, but
//! it cannot pass.

use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::scenario::Verdict;

/// A run that has several reasons keeps the greatest, so those that lose data come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Void {
    NameRestoredForEmptyServer,
    NameRestoredForLatestLog,
    CloneVoted,
    AllDisksLost,
    UndetectableDamage,
}

impl Void {
    pub fn reason(self) -> &'static str {
        match self {
            Void::NameRestoredForEmptyServer => {
                "the simulator restored the name of an empty server that received no votes"
            }
            Void::NameRestoredForLatestLog => {
                "the simulator restored the name of a server that every quorum needed as its leader"
            }
            Void::CloneVoted => "a clone voted in place of its absent original",
            Void::AllDisksLost => "every voter lost its whole disk, so a new history may begin",
            Void::UndetectableDamage => "a disk undetectably lost data that a quorum relied on",
        }
    }

    /// No protocol is correct after undetectable data loss, but a server must still not panic or
    /// exceed a bound. A repair by the simulator explains no violation.
    fn explains(self, violation: &Violation) -> bool {
        self >= Void::CloneVoted
            && !matches!(violation.rule, Rule::NoServerPanic | Rule::NoClientPanic)
            && matches!(
                violation.verdict,
                Verdict::Safety | Verdict::History | Verdict::Liveness
            )
    }
}

/// The verdict of a run that ended with `violation`, if any.
pub fn verdict(void: Option<Void>, violation: Option<&Violation>) -> Verdict {
    match (void, violation) {
        (None, None) => Verdict::Pass,
        (Some(_), None) => Verdict::Void,
        (Some(void), Some(violation)) if void.explains(violation) => Verdict::Void,
        (_, Some(violation)) => violation.verdict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict_after(void: Void, rule: Rule) -> Verdict {
        verdict(Some(void), Some(&rule.violated(String::new())))
    }

    #[test]
    fn a_run_that_leaves_the_fault_model_cannot_pass() {
        assert_eq!(verdict(None, None), Verdict::Pass);
        assert_eq!(verdict(Some(Void::CloneVoted), None), Verdict::Void);
        assert_eq!(
            verdict(Some(Void::NameRestoredForLatestLog), None),
            Verdict::Void
        );
    }

    #[test]
    fn data_loss_explains_neither_a_panic_nor_an_exceeded_bound() {
        let after_damage = |rule| verdict_after(Void::UndetectableDamage, rule);
        assert_eq!(after_damage(Rule::CommitSurvival), Verdict::Void);
        assert!(after_damage(Rule::NoServerPanic).is_failure());
        assert!(after_damage(Rule::Termination).is_failure());
    }

    #[test]
    fn a_repaired_run_still_fails() {
        let verdict = verdict_after(Void::NameRestoredForLatestLog, Rule::Recovery);
        assert_eq!(verdict, Verdict::Liveness);
    }
}
