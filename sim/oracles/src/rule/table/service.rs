//! The rest of the table: what clients and operators see.

/// Defines the given rules, followed by these.
#[rustfmt::skip]
macro_rules! with_service_rules { ($($protocol:tt)*) => { with_node_rules! {
    $($protocol)*
    Clients {
        ConfirmedSync G5 History "confirmed sync"
            "a sync is answered only by a leader that a quorum has confirmed"
            "at the end: the pongs that leaders have read from servers that may vote";
        SessionKept G13 History "session kept"
            "without faults, no session expires while its client keeps it alive"
            "every expiry that a client sees";
        ContainerDeleted G21 History "container deleted"
            "an emptied container or an expired TTL znode is deleted at the leader's next scan"
            "every such znode, between two idle moments";
        MembersLearned G22 History "members learned"
            "a client that follows the membership learns the latest one"
            "the end: every client that is served";
        ServerList G23 History "server list"
            "a client uses only the servers that it is given"
            "every change of its servers";
        Chroot G24 History "chroot"
            "a client sees paths relative to its chroot"
            "every created path and event of a client with a chroot";
        ServerFrames G25 History "server frames"
            "servers send well-formed frames to clients"
            "every frame";
        ClientFrames G26 History "client frames"
            "clients send well-formed frames within their size limit, and refuse no request that fits"
            "every frame";
        NoClientPanic G27 Safety "no client panic"
            "a client never panics"
            "every input";
        SingleCompletion G28 History "single completion"
            "a request completes once, at the latest when its client ends"
            "every completion, and the end of every client";
        FaithfulResult G29 History "faithful result"
            "a client returns the server's answer to its caller, with every field"
            "every completion";
        LossCause G30 History "loss cause"
            "a client reports a lost connection after a close, a change of its servers, or silence for two thirds of its timeout, and at no other time; exactly the writes that were sent and not answered get `ConnectionLoss`"
            "every `ConnectionLoss`, every established connection that a client drops, and its timer after every step";
        ClientPing G31 History "client ping"
            "a client pings within a third of its session timeout after its last request, even if that has no reply"
            "every step of a connected client";
        AttemptTimes G32 History "attempt times"
            "a client tries each server in turn, gives each dial and handshake exactly its documented time, and pauses for no longer than its back-off"
            "every attempt, and the timer after every step without a connection";
        ClientEnd G33 History "client end"
            "a client reports an expiry exactly after a refusal or, unless it keeps trying, 5T/3 without an answer; if it may own ephemeral znodes, it tries to close its session for T"
            "every end of a client, and the timer after every step without a connection";
        LeaseLength G34 History "lease length"
            "only a new session, a write or a sync extends a client's session lease: to 2T/3 after it was sent, and to 11T/12 after the last request that the leader must know of; a close ends it"
            "every step of a client: at most that long and, while replies take at most T/12, at most T/24 shorter";
        LeaseRenewed G35 History "lease renewed"
            "a client that relies on its session lease sends a sync when T/2 of it is left, or T/24 after the last reply"
            "every step of such a client without pending requests";
        FaithfulRequest G36 History "faithful request"
            "a client sends its caller's requests unchanged and in order, and presents its session, password and credentials on every connection"
            "every request that a server answers; every handshake";
        FaithfulEvent G37 History "faithful event"
            "a client reports only the events and states that it has received, and each change of its state with one session event"
            "every event and change of state";
    }
    Histories {
        IndependentSearch H0 History "independent search"
            "a linearizability search that ignores zxids reaches the same verdict"
            "on one run in a hundred: the first operations, without their zxids";
        WriteResult H1 History "write result"
            "an acknowledged write is in the committed history, with the result that a single server would give"
            "every reply";
        RealTimeOrder H2 History "real-time order"
            "a write that finished before another was sent has a smaller zxid"
            "every write";
        SessionOrder H3 History "session order"
            "in a session, replies keep the order of requests, except to overdue pings, and zxids never decrease"
            "every reply";
        ReadResult H4 History "read result"
            "a read matches the model at its reply's zxid"
            "every read, also of ACLs, many nodes, subtrees and pages";
        ReadCommitted H5 History "read committed"
            "a reply carries a zxid that is already committed, unless it is about authentication, an unknown opcode or an overdue ping"
            "every reply";
        SyncBarrier H6 History "sync barrier"
            "a read after a sync sees every write finished before"
            "every sync";
        RequestedTransaction H7 History "requested transaction"
            "every transaction was requested"
            "every transaction";
        AtMostOnce H8 History "at most once"
            "one request, at most one transaction"
            "every transaction";
        FinalTree H10 History "final tree"
            "the final trees match the model"
            "every server that runs";
        ReadYourWrites H13 History "read your writes"
            "a reconnected session sees its own earlier writes"
            "the first read on every connection; Apache guarantees this only on the same server";
        FailedWrite H14 History "failed write"
            "a write that is answered with an error changes nothing"
            "every failed write: the committed transactions";
        WriteOrder H15 History "write order"
            "a session's writes take effect in the order in which they were sent, also across its connections"
            "every write that changed something";
        LinearizableReads H16 History "linearizable reads"
            "with `vivarium.linearizableReads`, a read sees every state that any client was shown before it was sent"
            "every read of such a run";
    }
    Watches {
        EventBeforeReply W1 History "event before reply"
            "an event comes before any reply that shows its change"
            "every reply";
        WatchFires W2 History "watch fires"
            "a one-time watch fires on the first change, a persistent one on every change"
            "every event; missing events at the end";
        NoSpuriousEvent W3 History "no spurious event"
            "no other event fires, and a server holds exactly the registered watches"
            "every event; every answer to checkWatches and removeWatches";
        EventOrder W4 History "event order"
            "events come in the order of zxids"
            "every event";
        RestoredWatch W5 History "restored watch"
            "restored watches fire for missed changes, and otherwise stay set"
            "every setWatches";
        NoWatchLeak W9 History "no watch leak"
            "servers leak no watches"
            "the end: each server's count against that of its open connections";
        AtomicWatch W10 History "atomic watch"
            "a read and its watch registration are atomic"
            "every registration";
        WatchReplay W11 History "watch replay"
            "a resumed persistent watch gets every missed event in order, or the latest ones and a gap if they exceed the history"
            "every setWatches with a persistent watch";
        PersistentDelivery W12 History "persistent delivery"
            "a client passes each change to a persistent watch once and in order, or reports a gap that its server has reported"
            "every gap; every event without a zxid; at the end: every persistent watch, across its connections";
        WatchEnd W13 History "watch end"
            "a client ends a watch exactly when it has fired for the one time, is removed, or loses its session; until then, a persistent watch is told of every gap and change of the connection"
            "every step of a client";
    }
    Sessions {
        NoEarlyExpiry E3 History "no early expiry"
            "no session expires early"
            "every expiry, against the confirmed requests to any server, under any leader; every refusal of a local session, also after read-only mode";
        SilentSession E4 History "silent session"
            "a silent session expires within 1.75 ticks of its timeout, and 2T/3 later if it has unanswered requests"
            "while all serving servers have an idle moment in every tick, counted again from a tick after a server is removed; local sessions by their connections";
        LocalSession E5 History "local session"
            "a local session stays on its server"
            "every session";
        MovedSession E6 History "moved session"
            "a session that moved is served only by its new server"
            "every session that a misbehaving client moves; every idle moment: no session has two connections";
        NoWriteAfterClose E7 History "no write after close"
            "nothing is written after a session's end"
            "every transaction";
        NoStaleServer E8 History "no stale server"
            "a client is never served by a server that is behind it"
            "every reply";
        SessionTimeout E9 History "session timeout"
            "a session gets the requested timeout, clamped to the limits; only delays between servers lengthen it; in an ensemble, it never changes"
            "every new session; misbehaving clients request any value";
        SessionPassword E10 History "session password"
            "resuming a session requires its password, which does not follow from its ID and never changes"
            "every resumed session; misbehaving clients change one byte, or compute Apache's password";
        SessionResumed E11 History "session resumed"
            "a client can resume a session until its end is committed"
            "every handshake that resumes a global session";
        LastZxidReported E12 History "last zxid reported"
            "a client reports its last zxid when it reconnects"
            "every handshake that resumes a session";
        LeaderlessSilence E13 History "leaderless silence"
            "a server without a leader answers nothing, except to read-only sessions"
            "everything sent to a client";
        BoundedHold E14 History "bounded hold"
            "a connection is held for at most `syncLimit`, and for at most two thirds of its timeout (at least a third and a tick) after the last confirmed report"
            "every step of a server without a leader; a handshake may wait for 0.5 s";
        ConnectionSurvives E15 History "connection survives"
            "a short election closes no connection whose outcome can be known"
            "every held connection that is closed; the server's own report counts for snapshots and stalled disks";
        SessionError E16 History "session error"
            "a reply says that a session has moved only if it has, and that it has expired or closed only once that is committed"
            "every such reply";
        ExpiryGrace E17 History "expiry grace"
            "the leader of an ensemble adds a tick to every session timeout"
            "every expiry of a session that was renewed in the same term";
        OneHolder E18 History "one holder"
            "a client loses its connection, or reaches its read timeout, before its session expires"
            "every connection of every session that expires, by the times at which its server sent; after a late event, or on a standalone server, a running server must reset it in time; not in read-only mode or before the cutover of a migration, nor for the replies before a close that the client caused";
        DeadHolder E19 History "dead holder"
            "a silent session expires within 4/3 of its timeout and two ticks, however often the leader changes"
            "every idle moment; only time under a working leader counts, less a tick per election and half a tick per other interruption";
        TimeToMove E20 History "time to move"
            "a server without a leader leaves a pinging client a third of its timeout to reach another"
            "every expiry before that server has a leader again";
        LeaseWithinDeadline E21 History "lease within deadline"
            "a lease ends 2T/3 and a quarter tick before the leader would expire its session"
            "every server, once a tick: its leases against its leader's deadlines, in simulated time";
        ReportRepeated E22 History "report repeated"
            "unconfirmed activity is reported again"
            "every confirmation and lost leader";
        DeadlineFromActivity E23 History "deadline from activity"
            "a leader records all activity, and expires sessions exactly by it"
            "every renewal and timer";
        TableCopied E24 History "table copied"
            "each round brings the voters' activity tables up to date"
            "every round, at both ends";
        RoundConfirms E25 History "round confirms"
            "a round confirms only earlier reports, once a quorum has its changes"
            "every round";
        LeaseFromReport E26 History "lease from report"
            "a lease follows from the last confirmed report and its leader's grace"
            "every report and confirmation";
        OutageDiscounted E27 History "outage discounted"
            "a leader's outage, and no other time, is deducted from silence"
            "every round";
        Handover E28 History "handover"
            "a new leader grants full timeouts, then continues a quorum's newest table and longest grace"
            "every term and table";
        FinalEnd E29 History "final end"
            "a server closes the connection of a session that has ended, and does not resume it"
            "every idle moment; every resumed session, against what its server had applied";
        LocalExpiry E30 History "local expiry"
            "a local or read-only session ends at its close, or within a tick of its timeout: it loses its connection, and a local one is not resumed"
            "every step of a server that has had no gap of about a tick between steps for a tick; not once a write may have made the session global";
    }
    Connections {
        NoHang C1 Liveness "no hang"
            "once a server, its leader and a quorum are idle, it has answered every request and handshake, or closed the connection"
            "every idle moment, except for a connection whose token is with the Kerberos library; a read-only server has one tick";
        CloseCause C2 History "close cause"
            "a server closes a connection only for a documented reason, and not before its wait is over"
            "every close";
        ConnectionLimit C3 History "connection limit"
            "connections beyond `maxClientCnxns` or `maxCnxns` are not served, and are closed after 100 ms"
            "every connection over a limit";
        HandshakeTimeout C4 History "handshake timeout"
            "a connection without a handshake is closed on time"
            "every step of a server with such a connection";
        FrameLimit C5 History "frame limit"
            "a request of `jute.maxbuffer` bytes is accepted, and no longer one"
            "every frame at or over the limit; a missing close is reported as C1";
        SessionRate C6 History "session rate"
            "a server answers no more handshakes than its token bucket allows"
            "every handshake while tokens are short";
        RequestLimit C7 History "request limit"
            "the writes in progress stay within the request throttle, `globalOutstandingLimit` and `largeRequestMaxBytes`"
            "at the end: writes between their proposal and their reply";
        MemoryShare C8 History "memory share"
            "watches and incomplete requests are within the memory pool after every step, no read fails for memory, and a client that reads its replies is disconnected only if it is a large consumer and the pool is nearly full"
            "runs in which misbehaving clients fill the pool";
        ReadOnlyMode C9 History "read-only mode"
            "read-only mode begins after its delay, only on a server that has its data, serves only clients that ask for it, tells a client whose local session was elsewhere to open another, and rejects writes and syncs"
            "every read-only session, each of its writes, and each handshake without an answer";
    }
    Access {
        Credentials A1 History "credentials"
            "valid credentials are accepted, and no others"
            "every reply to credentials";
        Admission A2 History "admission"
            "a client is served if and only if it has authenticated as required"
            "every other reply";
        RejectionIsFinal A3 History "rejection is final"
            "a rejected client gets no further reply"
            "every connection";
        PeerAuthentication A4 Safety "peer authentication"
            "a server rejects a peer that has not authenticated"
            "every intruder on a peer port, where authentication is required";
        Throttle A5 History "throttle"
            "a throttle drops only requests that a client can repeat, and only after the configured wait"
            "every reply of a throttle";
        MemoryLimit A8 History "memory limit"
            "no write grows the data beyond the memory limit, nothing else is refused by it, and the leader applies the largest that a quorum has"
            "every transaction and refusal in runs with a limit (a wrong refusal is reported as H1); the leader at the end";
        MembersOnly A9 Safety "members only"
            "a server that has not authenticated gets data only while it is a member or an accepted change names it, and for a tick afterwards"
            "every step of a server with such a learner";
    }
    Addresses {
        DialledAddress N1 Safety "dialled address"
            "a server dials an address of the peer that it wants"
            "every dial";
        ReplacedAddress N2 Safety "replaced address"
            "a copied ensemble never dials an address that its config files have replaced"
            "every dial: the original of a copy runs there";
        CopyRejected N3 Safety "copy rejected"
            "peers reject a copy of a member at another address"
            "every step, until the other files are corrected";
        ListeningPorts N4 Safety "listening ports"
            "a member listens on the ports in its line"
            "every step of a server that serves";
        LoggedAddresses N5 Liveness "logged addresses"
            "edited addresses reach the log"
            "the end: the leader's members";
        MemberFile N6 Liveness "member file"
            "a writable config file lists the committed voters"
            "idle servers";
    }
    Identity {
        SeparateHistories I1 Safety "separate histories"
            "a server serves all acknowledged writes of its volume's history, and no write of another"
            "the tree, when a server starts to serve and at every acknowledged write";
        DataKept I2 Safety "data kept"
            "an acknowledged write is never deleted to make way for another history, and only an operator gives up the writes of a standalone run"
            "the files of each misplaced volume, including those set aside, when the mistake is corrected";
        MajorityServes I3 Liveness "majority serves"
            "the servers that a mistake does not involve serve clients"
            "every mistake, which lasts until they do";
        NoForcedElection I4 Liveness "no forced election"
            "a misplaced server never costs a healthy majority its leader"
            "every change of role during a mistake, unless a crash or a partition was recent";
        ConflictReported I5 Liveness "conflict reported"
            "a server that is kept out because of its history logs the conflict"
            "every misplaced volume, which stays until it does";
        OneProcessPerId I6 Safety "one process per id"
            "a clone does not join an ensemble in which its original still answers"
            "throughout the life of every clone that has the addresses of the original ensemble";
        TypoStaysLocal I7 Safety "typo stays local"
            "a wrong address in one config file never enters another server's member list"
            "the member lists and config files of both ensembles, several times per tick";
        MistakeCorrected I8 Liveness "mistake corrected"
            "all servers serve again once a mistake is corrected"
            "after every mistake; at the end, every server must acknowledge a write";
        NoMerge I9 Safety "no merge"
            "standalone servers that both have data form no ensemble"
            "every growth from standalone servers";
        RestoredRejoin I10 Liveness "restored volumes rejoin"
            "all servers serve the same writes after their volumes are restored from copies of one epoch"
            "every restore, without an operator";
        OneQuorum I11 Liveness "one quorum"
            "a follower's voters become its leader's, or without reconfiguration a server warns"
            "every config file that lacks a voter";
        FormerVoters I12 Safety "former voters"
            "whatever the config files list, the servers that begin an epoch intersect every quorum of the previous one"
            "the disks, whenever an epoch begins while member lists are edited";
    }
    Load {
        NoLoadElection U1 Liveness "no election under load"
            "load never ends a term, or separates a learner from its leader"
            "every change of role after all servers have served";
        BystanderServed U2 Liveness "bystander served"
            "a client that only takes locks is never refused or disconnected"
            "every reply to the bystander, and every end of its connection";
        BoundedTurn U3 Resource "bounded turn"
            "no turn of a server's event loop exceeds its budget of work"
            "every turn: the work that the server reports";
        CountedMemory U4 Resource "counted memory"
            "the memory that a server counts stays within its limit"
            "the end of every turn";
    }
    Availability {
        QuorumServes Q1 Liveness "quorum serves"
            "every server that runs and is connected leads or follows within 10 `syncLimit`, and a voter that serves has a vote within 4 more"
            "eight times per tick, counted from its start, or from the crash or isolation of the leader that it follows or is joining; a server that starts with damaged files gets 15 of its own fsyncs more";
        LeaderKept Q2 Liveness "leader kept"
            "a sound leader keeps its epoch and its sound learners"
            "as Q1";
        WritesCommit Q3 Liveness "writes commit"
            "a request is answered within 2 `syncLimit` or eight fsyncs, and a write is not refused for memory that a sound quorum has"
            "as Q1: every client that reads its replies at once";
        LiveClientKept Q4 Liveness "live client kept"
            "a client that pings, and reads the replies, keeps its connection and its session"
            "as Q1; not while one record takes more than T/3 to cross a link, nor for T afterwards; not a timeout of a client whose ping is behind a burst of its own writes, if one write takes T/3";
        ClientAdmitted Q5 Liveness "client admitted"
            "a client resumes its session, or gets a new one, within T and 3 `syncLimit`"
            "as Q1; a new session only if a commit takes at most 2T/3";
        DeadSessionEnds Q6 Liveness "dead session ends"
            "the session of a frozen client ends within 4T/3, two ticks, and 2 `syncLimit` or eight fsyncs"
            "as Q1";
        ClientReleased Q7 Liveness "client released"
            "a server that is cut off closes its clients' connections within `syncLimit` and two ticks"
            "as Q1, while the server is isolated";
        StallOutlasted Q8 Liveness "stall outlasted"
            "a learner that is cut off keeps a connection for `syncLimit` less a tick or, if that is shorter and the session is global, for 2T/3 less two ticks"
            "every close during a server's first isolation";
    }
    Migration {
        OldHistory M1 Safety "old history"
            "a migrating server has only states that the old ensemble committed"
            "every step until the server's own log starts: its zxid, digest and sessions";
        OldServersDrained M2 Safety "old servers drained"
            "the cutover is not requested while a client is connected to an old server"
            "every request: clients that have been connected since before the command started";
        FinalCutover M3 Safety "final cutover"
            "a cutover is aborted only if no new server has its data"
            "every commit of a write to the cutover znode: the new servers' disks";
        MigrationFinished M4 Safety "migration finished"
            "`migrate finish` succeeds only when the new ensemble has a leader and the old data, and cannot tell only after a restart or a trial"
            "every command that succeeds, or to which no new server states a migration. L1 requires that one of these eventually happens";
        NoOldMembers M5 Safety "no old members"
            "after the cutover no server lists the old ensemble's members"
            "every step: `/zookeeper/config`";
        VotersHaveMet M6 Safety "voters have met"
            "the cutover is not requested while a firewall separates two new voters"
            "every request, except in the first ten seconds, while the first check has yet to time out";
        UnmigratedData M7 Safety "unmigrated data"
            "a server that has `migrate.from` and its own data stops serving if the old ensemble has had no cutover"
            "every tick of a run that tries the new ensemble out, once the network has been whole for twice `initLimit` and `syncLimit`";
        ActivityForwarded M8 Safety "activity forwarded"
            "a migrating server reports exactly its active sessions to Apache, each with its timeout"
            "every answer to a ping of Apache's leader: the requests up to half a tick before the previous ping";
    }
    Recipes {
        MutualExclusion R1 Safety "mutual exclusion"
            "a lock or leadership has one holder; a read-write lock has one writer or only readers"
            "every step, for clients with a valid session lease";
        Fencing R2 Safety "fencing"
            "a fencing token is the zxid that created its holder's znode, and tokens increase"
            "every new holder; readers are compared with writers";
        NoHerdEffect R3 Safety "no herd effect"
            "a release wakes one contender"
            "every event that a contender receives";
        SingleConsumer R4 Safety "single consumer"
            "an item of a queue has one consumer"
            "every step, as R1";
        RecipeProgress R5 Liveness "recipe progress"
            "every client eventually gets the lock or lease, or passes the barrier; every queued item is acknowledged; every group member sees all others and their latest data"
            "as L1; in some runs a holder keeps the lock until it is revoked";
        SemaphoreLimit R6 Safety "semaphore limit"
            "a semaphore has no more holders than leases"
            "every step, as R1, with the layouts of kazoo and of Curator, whose empty directories are deleted";
        Barrier R7 Safety "barrier"
            "no client passes a barrier that is set"
            "every client that passes";
        DoubleBarrier R8 Safety "double barrier"
            "all enter a double barrier together, and leave together"
            "every step, as R1";
        CountedOnce R9 Safety "counted once"
            "no two additions to a counter give the same sum"
            "every sum";
        Revocation R10 Safety "revocation"
            "a holder sees a revocation only if one was requested"
            "every revocation";
        MonotonicCache R11 Safety "monotonic cache"
            "a cache never returns to an older version of a znode"
            "every client step, by `mzxid`";
        CacheContents R12 Liveness "cache contents"
            "a cache of depth 0, of depth 2 or without a limit has exactly the nodes down to its depth, with their latest data"
            "as L1, against a server's tree";
        CounterValue R13 Liveness "counter value"
            "a counter stores the number of its committed additions as text, in four bytes or in eight"
            "as R12";
        SessionLease R14 Safety "session lease"
            "no session expires during its client's session lease"
            "every committed expiry: the client's `certain_until`";
        LossNoticed R15 Safety "loss noticed"
            "a holder learns that its node was deleted"
            "every listing of the queue by a holder";
        QueuedOnce R16 Safety "queued once"
            "one put queues at most one item"
            "every acknowledgement: no two items have the same data";
        NothingLeft R17 Safety "nothing left"
            "a recipe that has ended leaves no ephemeral znode"
            "the end of every recipe, against a server that has applied all commits";
        NoLostWakeUp R18 Safety "no lost wake-up"
            "a recipe that waits has a request or a watch that can wake it"
            "every turn of every recipe, also under faults";
        CurrentCache R19 Safety "current cache"
            "a cache that has nothing left to read equals the tree at the last zxid that its client has seen"
            "every step of a connected client, also under faults";
        JustifiedFailure R20 Safety "justified failure"
            "no recipe fails because of a lost connection, overload or a lost race"
            "the end of every recipe, unless its session has had another error";
        ChangeCounted R21 Safety "change counted"
            "a cache counts each change, because that count wakes its readers"
            "every turn of a client with a cache";
        ReportedOutcome R22 History "reported outcome"
            "what a recipe reports as done was committed once, what it reports as failed never was, and nothing was committed twice"
            "every outcome of a recipe, against the committed history";
        InheritedAcl R23 Safety "inherited ACL"
            "a recipe's znodes get the ACL that their nearest ancestor has during the call, and only the caller gains a right"
            "in `client`, after every call below a znode whose ACL changes";
        LastingGuard R24 Liveness "lasting guard"
            "a guard is held when it is acquired, and until a quarter of the session timeout after an outage begins"
            "in `client`, every new guard, and every guard in a calm period and in the election or reconnect that ends it";
        LossAnnounced R25 Safety "loss announced"
            "`lost()` returns as soon as `is_held()` is false, and no sooner"
            "in `client`, twenty times a second for every guard";
        KeptZnode R26 Liveness "kept znode"
            "a kept node and a registration exist with their latest data, whatever has happened to their sessions"
            "in `client`, after the faults";
        QueueOrder R27 Safety "queue order"
            "a consumer gets the oldest item with the lowest priority number"
            "in `client`, every item of a queue with one user";
    }
    Operator {
        RequestedMembers O1 Safety "requested members"
            "the members change only as a valid request asks that is not refused"
            "every list that any server has, proposed or in force, and every reply: the requests that were sent";
        ConditionalReconfig O2 History "conditional reconfig"
            "of the reconfigurations that start from one version, at most one succeeds"
            "every successful `reconfig`";
        InvalidReconfig O3 History "invalid reconfig"
            "an invalid reconfiguration is rejected with the code of its fault: no permission, a stale version, no quorum of the new members, bad arguments"
            "every reply to such a request";
        IntendedRoles O4 Safety "intended roles"
            "`members` gives each server the role and address that the operator meant"
            "every request that gives a vote, and every successful command";
        CaughtUpVoter O5 Safety "caught-up voter"
            "a server gets a vote only once it was seen to follow a leader"
            "every request that gives a vote: the last answer to `srvr`";
        RestoredTree O6 History "restored tree"
            "after a restore the tree equals the backup, and no sequential name is handed out again"
            "every successful restore; paths that others wrote meanwhile and ephemeral znodes are exempt";
        FailedRestore O7 History "failed restore"
            "a failed restore says \"nothing was changed\" only if that is true, and one that does not fit an idle tree is refused before its first change"
            "every failed restore: the ledger";
        Refound O8 Safety "refound"
            "`refound` accepts complete data and nothing else"
            "copies of any disk, and the survivor of a lost majority. The survivor has every committed write, so all other rules stay valid";
        RestoreMarker O9 History "restore marker"
            "a tree has a marker while it is partly restored, and none after the restore"
            "between the batches of every restore, and after the last";
        RestoreScope O10 History "restore scope"
            "a restore changes only its subtree; a dry run submits nothing, and its counts are right"
            "every dry run, and the ledger after every successful restore";
        PointInTimeBackup O11 History "point-in-time backup"
            "`backup --from` gives the state of its moment, and calls only committed records committed"
            "copies of any disk: the ledger and its digests";
        RestoredZxids O12 History "restored zxids"
            "a restore continues above every zxid that the backup's ensemble has used"
            "every successful restore; some backups come from a lost ensemble that was many epochs ahead";
        ValidReconfig O13 Liveness "valid reconfig"
            "a valid reconfiguration is refused only with a true code, never because of the record that prepares for it, and a healthy ensemble commits one"
            "every refusal; after the faults, with `ends_with_reconfig`";
        RefusedRestore O14 Liveness "refused restore"
            "a restore that is refused for memory, an ephemeral parent or its date has that cause"
            "every such refusal";
        Listing O15 History "listing"
            "`dump`, `wchc` and `wchp` list each ephemeral znode or data watch once"
            "a monitor's queries, against the server's tables";
        RestoredVersions O16 History "restored versions"
            "a znode whose data or ACL a restore changes gets a higher version, so that a stale conditional write fails"
            "every successful restore, against the server's tree before it";
    }
    Console {
        TruthfulView V1 Safety "truthful view"
            "a view names only the true leader, and a server without one vouches for no other member"
            "every look at the console";
        CompleteView V2 Liveness "complete view"
            "in a healthy ensemble, every server knows every member's role, zxid and lag"
            "as L11";
        Eviction V3 Safety "eviction"
            "a session is over when its eviction succeeds"
            "every answer to an eviction; E3 exempts these sessions, and E7 holds for them";
        Readiness V4 Safety "readiness"
            "a server is ready if and only if it serves clients and, as a voter with a leader, has its vote"
            "every server, once a tick; every step in which it serves although its disk is not a member's";
        QuotaNotice V5 History "quota notice"
            "a leader reports each write that takes a quota beyond its limit, and no other"
            "at the end, every notice and every transaction under a quota; of a multi, only the net change";
    }
    Harness {
        NoSimulatorPanic X1 Harness "no simulator panic"
            "the simulator itself does not fail"
            "every run";
        Reproducible X2 Nondeterminism "reproducible"
            "a seed always gives the same run"
            "`simulate twice`";
        CompleteLogs X3 Harness "complete logs"
            "the logs of real servers reach back to the first transaction"
            "`simulate real`";
        ScenarioPlayed X4 Harness "scenario played"
            "every line of a scenario is played, and gets its stated reply"
            "`simulate real`";
    }
} } }

pub(super) use with_service_rules;
