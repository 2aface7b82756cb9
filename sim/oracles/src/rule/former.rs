//! Earlier names of rules, which old scenario files may expect.

use super::Rule;

/// The text before the colon, for checks that had another id or none.
pub(super) const FORMER_TITLES: &[(&str, Rule)] = &[
    ("E6 served", Rule::CloseCause),
    ("H1 source", Rule::FaithfulResult),
    ("L4 answered", Rule::NoHang),
    ("S8 own zxid", Rule::ValidTransaction),
    ("S33 member", Rule::Abstention),
    ("S33 vote", Rule::Abstention),
    ("S33 promise", Rule::Abstention),
    ("S33 election", Rule::ElectionQuorum),
    ("S33 observer", Rule::ObserverStream),
    ("S56 known messages", Rule::LegalMessages),
    ("a server never panics", Rule::NoServerPanic),
    ("S40 end", Rule::Termination),
    (
        "of two copies one is whole at any time",
        Rule::OneIntactCopy,
    ),
    ("a server starts from no disk but its own", Rule::OwnDisk),
    (
        "a server starts from whatever a crash leaves",
        Rule::Restart,
    ),
    ("servers send well-formed frames", Rule::ServerFrames),
    ("clients send well-formed frames", Rule::ClientFrames),
    ("a client never panics", Rule::NoClientPanic),
    ("a request is settled once", Rule::SingleCompletion),
    (
        "a user is told what the server answered",
        Rule::FaithfulResult,
    ),
    ("the simulator itself does not fail", Rule::NoSimulatorPanic),
    ("a seed is one run", Rule::Reproducible),
    ("the logs tell everything", Rule::CompleteLogs),
    ("every line of a scenario is played", Rule::ScenarioPlayed),
    ("L1 recovery", Rule::EveryServerServes),
    ("L1 recovery", Rule::RequestsAnswered),
    ("L1 recovery", Rule::Convergence),
    ("L1 recovery", Rule::DivergenceHealed),
    ("L1 recovery", Rule::ScrubRepair),
    ("L1 recovery", Rule::RecipeProgress),
    ("L1 recovery", Rule::CacheContents),
    ("L1 recovery", Rule::CounterValue),
];

/// The rules that timed single steps of an election. [`Rule::FailoverTime`] judges their outcome.
pub(super) const ELECTION_STEPS: [&str; 3] = ["L40", "L41", "L42"];
