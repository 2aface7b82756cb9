//! The end of the table: what the users of `zab-node` and `zab-driver` see.

/// Defines the given rules, followed by these.
#[rustfmt::skip]
macro_rules! with_node_rules { ($($server:tt)*) => { rules! {
    $($server)*
    Nodes {
        NodeAgreement K1 Safety "node agreement"
            "all nodes apply the same commands in the same order, with the same contexts, replies and states"
            "every command and every snapshot, against a copy that never fails";
        NodeDurability K2 Safety "node durability"
            "a read sees every command that was committed before it began"
            "every read, and after all nodes have lost power";
        ExactlyOnce K3 History "exactly once"
            "a command is applied once, or never if it was rejected; its node gives it up only when it stops"
            "every command and every answer";
        Cancellation K4 History "cancellation"
            "a dropped call is cancelled, and only a leader that already had its command applies it"
            "every input of a node, and every command";
        CallOrder K5 History "call order"
            "the commands of one handle are applied in the order of their calls"
            "every reply, and every retry of a refused command";
        StaleRead K6 History "stale read"
            "a stale read shows the committed state at its zxid, and none while data is missing"
            "every batch of every node";
        NodeRecovery K7 Liveness "node recovery"
            "once the faults have ended, all nodes serve and answer every request"
            "the end of every run";
        NoLibraryPanic K8 Safety "no library panic"
            "no node, driver or client panics, spins, or blames a correct shell"
            "every run of `nodes` and `client`";
        CallOutcome K9 History "call outcome"
            "a call has the effect and the reply that its result states, and fails only for a documented cause"
            "at the end, every call against the committed commands; after the faults, calls at the limits and before a shutdown";
        Subscription K10 History "subscription"
            "a subscriber gets every command once and in order, unless it is told to read the state again"
            "at the end, every change against the committed commands";
        NodeStatus K11 Liveness "node status"
            "whoever watches a node's status learns of its leader, members, position and followers"
            "after the faults, and after a change of members";
        Elapsed K12 Safety "elapsed"
            "`Context::elapsed` never gains on true time, and loses none under one leader, so no lease ends early"
            "every pair of commands, and every lease";
        LogTime K13 Safety "log time"
            "`Context::time` follows the wall clocks, never stands still, and is not moved far by one wrong clock"
            "every command";
        OneState K14 Safety "one state"
            "nodes whose states differ do not both answer, and the majority's state is served"
            "a few seconds after each change, in runs that corrupt states";
        SteadyLeader K15 Liveness "steady leader"
            "slow commands, snapshots and digests, within the manual's limits, cause no election, and comparisons take little time"
            "runs without a fault at the leader";
        SafeDeploy K16 Safety "safe deploy"
            "a command that a connected voter would not read as it is meant is refused, and no other; a snapshot's field never comes back as another value"
            "every new command and every stop during a deploy, and backups that a careless version restores";
        Restored K17 Safety "restored cluster"
            "a restore gives one cluster with the backup's state, whose zxids are above those of an attempt ten minutes earlier"
            "every restore";
        NodeTimer K18 Safety "node timer"
            "a deadline's command is logged within a tick and never early, and is repeated at most once a tick"
            "every such command, and a lease after the faults";
        RemoteRetry K19 History "remote retry"
            "`Once` applies a call once, and gives each retry the first reply or none"
            "at the end, all calls of remote clients";
        DrainedNode K20 Liveness "drained node"
            "a node that avoids leading leaves that to another voter that can"
            "a few seconds after each change";
    }
} } }

pub(super) use with_node_rules;
