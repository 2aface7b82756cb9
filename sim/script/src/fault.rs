//! The two tables of faults. A [`Fault`] is one concrete action, listed with its syntax in scenario
//! files. A [`FaultKind`] is a type of incident, which the nemesis (the fault injector) picks at
//! random and turns into faults.

mod arguments;
mod in_progress;
mod syntax;
mod table;

pub use self::arguments::{
    Crash, CrashKind, FileSet, Limits, LoadKind, MemberRole, Mount, Partition, StormKind, Task,
};
pub use self::in_progress::{InProgress, SessionStep};
use self::syntax::{
    AndCrash, Client, Groups, Lane, Number, Part, Server, ServerOrNothing, Syntax, Text, Time,
    Unedited,
};
use self::table::{fault_kinds, faults};
use crate::names::{ConnName, Machine};

use crate::script::Line;
use serde::{Deserialize, Serialize};
use sim_environment::{Dials, IoFault, LieKind, Micros, Port, Side};

/// Selects the module of `sim/engine/src/nemesis/` that draws, applies and heals a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    Processes,
    Network,
    Disks,
    Mistakes,
    Members,
    Clients,
    /// Applied by `sim/neighbours` instead.
    Neighbours,
}

/// A fault at its time in a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injection {
    pub at: Micros,
    pub fault: Fault,
    /// The kind to count, if the nemesis drew this fault as the first of that kind's faults.
    pub kind: Option<FaultKind>,
    pub line: Line,
}

// `Variant = "verb" { "keyword" field: Syntax, ... }`. The doc comments appear in `docs/scenario-reference.md`.
faults! {
    Processes {
        /// Stops a server now.
        Crash = "crash" { server: Server, crash: Crash }
        /// Crashes a server after N more outputs, even in the middle of a step.
        CrashAtOutput = "crash" { server: Server, "after outputs" outputs: Number<u64>, crash: Crash }
        /// The same, counted from the next start that has no such crash planned.
        CrashAfterStart = "crash" { server: Server, "after start and outputs" outputs: Number<u64>, crash: Crash }
        /// Crashes a server at its Nth operation on files with this prefix; `"cut"` means a log truncation.
        CrashAtFile = "crash" { server: Server, "at file" prefix: Text, "operation" times: Number<u64>, crash: Crash }
        /// Crashes a stopped server again, after N disk operations of its recovery.
        CrashInRecovery = "crash" { server: Server, "at recovery operation" operations: Number<u32>, crash: Crash }
        /// Freezes a server's process.
        Pause = "pause" { server: Server, "for" duration: Time }
        /// Makes a server compute N times slower.
        SlowCpu = "slow cpu" { server: Server, "times" times: Number<u64>, "for" duration: Time }
        /// Moves a wall clock forwards or backwards.
        JumpClock = "jump clock" { server: Server, "by ms" by_ms: Number<i64> }
        /// Stops a wall clock.
        FreezeClock = "freeze clock" { server: Server, "for" duration: Time }
        /// Changes a server's limits from its next start on.
        SetLimits = "set limits" { server: Server, limits: Limits }
        /// Makes a server apply its next transaction wrongly, in a znode that no client reads.
        Misapply = "misapply" { server: Server }
    }
    Network {
        /// Holds back all traffic on some paths.
        Partition = "" { partition: Partition, "for" duration: Time }
        /// Delays the packets from one machine to another.
        Clog = "clog" { from: Machine, to: Machine, port: Port, "by" delay: Time, "for" duration: Time }
        /// Delays all packets to and from a machine.
        Delay = "delay" { machine: Machine, "by" delay: Time, "for" duration: Time }
        /// Limits each path to and from a machine to N bytes per second.
        Throttle = "throttle" { machine: Machine, "to" rate: Number<u64>, "for" duration: Time }
        /// Delays the packets between a server and its peers, in each direction.
        DelayLinks = "delay links" { server: Server, "by" delay: Time, "for" duration: Time }
        /// Limits each path between a server and its peers to N bytes per second.
        ThrottleLinks = "throttle links" { server: Server, "to" rate: Number<u64>, "for" duration: Time }
        /// Resets a connection.
        Reset = "reset" { conn: ConnName }
        /// Resets a connection once N more bytes from one side have arrived.
        ResetAfter = "reset" { conn: ConnName, "after" side: Side, "bytes" bytes: Number<usize> }
        /// Resets all quorum connections of a server, after a delay.
        ResetLinks = "reset links" { server: Server, "after" after: Time }
        /// Closes a connection in an orderly way at both ends.
        Close = "close" { conn: ConnName }
        /// Silently drops everything on a connection.
        Blackhole = "blackhole" { conn: ConnName }
        /// Silently drops what one side sends after N more bytes.
        BlackholeAfter = "blackhole" { conn: ConnName, "after" side: Side, "bytes" bytes: Number<usize> }
        /// Stops one side of a connection from reading.
        StallReader = "stall reader" { conn: ConnName, side: Side, "for" duration: Time }
        /// Refuses or ignores connection attempts to a port.
        FailDials = "dials to" { server: Server, port: Port, dials: Dials, "for" duration: Time }
        /// Makes a server's name resolve wrongly on one machine.
        Misresolve = "resolve" { to: Server, "at" from: Machine, "to" instead: ServerOrNothing, "for" duration: Time }
    }
    Disks {
        /// Makes a disk N times slower.
        SlowDisk = "slow disk" { server: Server, "times" times: Number<u64>, "for" duration: Time }
        /// Makes every fsync take this long.
        SlowSyncs = "slow syncs" { server: Server, "to" time: Time, "for" duration: Time }
        /// Completes no disk operation.
        StallDisk = "stall disk" { server: Server, "for" duration: Time }
        /// Stalls either the log's disk queue or the background queues.
        StallQueue = "stall disk" { server: Server, background: Lane, "for" duration: Time, crash: AndCrash }
        /// Delays the Nth disk operation that a server performs for this task from now on, and the operations queued behind it.
        Hold = "hold" { server: Server, task: Task, "at step" step: Number<u32>, "for" duration: Time }
        /// Asks a server for a snapshot, as its admin port can.
        RequestSnapshot = "request snapshot" { server: Server }
        /// Fails a disk operation, and says how the server stops then.
        DiskError = "fail disk" { server: Server, "with" error: IoFault, "then crash" crash: Crash }
        /// Fails disk operations for a while.
        IoErrors = "fail disk" { server: Server, "with" error: IoFault, "for" duration: Time, crash: AndCrash }
        /// Lets other programs fill a volume until N bytes are free.
        FillDisk = "fill disk" { server: Server, "leaving" free: Number<u64>, "for" duration: Time, crash: AndCrash }
        /// Crashes a server and empties its disk.
        Wipe = "wipe" { server: Server, crash: Crash }
        /// Delays the writes of a server's config file, address file and `initialize` file.
        StallFiles = "stall files" { server: Server, "for" duration: Time }
        /// Flips a durable bit, in a place where that cannot be mistaken for a torn write.
        FlipBit = "flip" { server: Server, file: Text, "at" offset: Number<usize>, "bit" bit: Number<u8>, crash: AndCrash }
        /// Makes a sector look as if its write had gone elsewhere.
        MisdirectWrite = "misdirect write" { server: Server, file: Text, "at" offset: Number<usize>, crash: AndCrash }
        /// Returns another sector for one read.
        MisdirectRead = "misdirect read" { server: Server, file: Text, "at" offset: Number<usize>, "key" key: Number<u64>, crash: AndCrash }
        /// Makes a sector unreadable.
        BreakSector = "break sector" { server: Server, file: Text, "at" offset: Number<usize>, crash: AndCrash }
        /// Truncates the newest snapshot.
        TruncateSnapshot = "truncate snapshot" { server: Server, "to permille" permille: Number<u32>, crash: AndCrash }
        /// Deletes a log segment.
        LoseSegment = "lose segment" { server: Server, crash: AndCrash }
        /// Crashes a server and corrupts both copies of its promise.
        LosePromise = "lose promise" { server: Server, crash: Crash }
        /// Corrupts copy 0 or 1 in a metadata file.
        CorruptCopy = "corrupt" { server: Server, file: Text, "copy" copy: Number<usize>, crash: AndCrash }
        /// Corrupts both copies in a metadata file.
        CorruptCopies = "corrupt" { server: Server, file: Text, crash: AndCrash }
        /// Adds files that do not belong to the server.
        AddStrayFiles = "add stray files" { server: Server, "key" key: Number<u64>, crash: AndCrash }
        /// Makes a disk report data as durable that a later start does not find; `old-backup` takes a backup.
        LyingDisk = "lying disk" { server: Server, kind: LieKind, "key" key: Number<u64>, crash: AndCrash }
        /// Replaces a disk with that backup.
        RestoreBackup = "restore backup" { server: Server, crash: AndCrash }
        /// Gives two servers each other's disk.
        SwapDisks = "swap disks" { server: Server, with: Server, "for" duration: Time, crash: AndCrash }
    }
    Mistakes {
        /// Restarts a server with an empty mount point in place of a volume, which returns later.
        Unmount = "unmount" { server: Server, mount: Mount, "for" duration: Time, "and crash" crash: Crash }
        /// The same, but the volume arrives under the running server.
        MountLate = "mount" { server: Server, mount: Mount, "after" duration: Time, "and crash" crash: Crash }
        /// Restarts a server without some files, which return later.
        HideFiles = "hide" { server: Server, files: FileSet, "for" duration: Time, "and crash" crash: Crash }
        /// The same, with only the beginning of each file.
        CutFiles = "shorten" { server: Server, files: FileSet, "to permille" permille: Number<u32>, "for" duration: Time, "and crash" crash: Crash }
        /// The same, with files that cannot be read.
        FailReads = "fail reads" { server: Server, files: FileSet, "for" duration: Time, "and crash" crash: Crash }
        /// Copies a server's files, for `outdate`.
        CopyFiles = "copy files" { server: Server }
        /// Restarts a server with some files from that copy, if its other files contradict them. The current ones return later.
        OutdateFiles = "outdate" { server: Server, files: FileSet, "for" duration: Time, "and crash" crash: Crash }
    }
    Members {
        /// Makes the first server, if it is looking for a leader, elect the second.
        Suggest = "suggest" { server: Server, leader: Server }
        /// Asks the leader for a reconfiguration, with one role for each server.
        Reconfig = "reconfig" { roles: Vec<MemberRole> }
        /// Reconfigures to the leader's own list, which puts its spelling of the addresses into the log.
        RestateMembers = "restate members"
        /// Reconfigures `s1` to this quorum port, and to an election port 1,000 higher.
        ChangePorts = "change ports to" { quorum: Number<u16> }
        /// Restarts all servers at new addresses, with corrected config files.
        MoveAll = "move all"
        /// Restarts a server at a new address, with only its own config file corrected.
        Move = "move" { server: Server }
        /// Restarts the other servers with the moved server's new address.
        CorrectAddresses = "correct addresses"
        /// Restarts a server, whose name no longer resolves.
        LoseName = "lose name" { server: Server }
    }
    Clients {
        /// Freezes a client.
        PauseClient = "pause" { client: Client, "for" duration: Time }
        /// Makes this server the only one that a client knows, until the faults end.
        Point = "point" { client: Client, "at" server: Server }
        /// Makes each of these clients send N operations of one kind without waiting for replies.
        Load = "load" { first: Client, "to" last: Client, kind: LoadKind, count: Number<u16> }
        /// Resets the connections of these clients, and freezes the clients.
        Disconnect = "disconnect" { first: Client, "to" last: Client, "for" duration: Time }
        /// Sends a server N silent sessions, watchers of one znode, pipelined requests, or slow readers.
        Storm = "storm" { server: Server, kind: StormKind, count: Number<u32> }
        /// Connects a client that uses a session twice or after closing it, and sometimes one that is ahead of the servers.
        MisbehavingClient = "misbehaving client" { "key" key: Number<u64> }
        /// Connects clients and peers with right and wrong credentials.
        Probes = "probes" { "key" key: Number<u64> }
        /// Sends malformed bytes to any port.
        MalformedTraffic = "malformed traffic" { "key" key: Number<u64> }
    }
    Neighbours {
        /// Replaces a server's volume with a copy from the other ensemble that has no history id, as from an earlier release.
        VolumeWithoutId = "volume without id" { server: Server, "for" duration: Time }
        /// Restarts a server whose config file has the third server's address in the second server's line.
        Misaddress = "misaddress" { server: Server, "line" line: Server, "to" instead: Server, "for" duration: Time }
        /// Fails all dials of other servers to a server, and stops its leader for a tick.
        Unreachable = "unreachable" { server: Server, "for" duration: Time }
        /// The same, for one port.
        UnreachablePort = "unreachable" { server: Server, port: Port, "for" duration: Time }
        /// Runs a copy of a server on a spare machine, with its own line corrected unless `unedited`.
        CloneServer = "clone" { server: Server, unedited: Unedited, "for" duration: Time }
        /// Runs a copy of a server's ensemble on the spare machines, with all lines corrected unless `unedited`.
        CloneEnsemble = "clone ensemble of" { server: Server, unedited: Unedited, "for" duration: Time }
        /// Restarts a server with this member list, or with none if all roles are `absent`. Further edits may follow; all are undone together.
        EditList = "edit list" { server: Server, groups: Groups, "to" roles: Vec<MemberRole>, "for" duration: Time, crash: AndCrash }
        /// Runs a member standalone, with `refound` if it asks for that, while the others go on.
        Standalone = "standalone" { server: Server, "for" duration: Time }
        /// Restarts every member of a server's ensemble without a member list.
        StandaloneEnsemble = "standalone ensemble of" { server: Server, "for" duration: Time }
        /// Stops a member's peers, lists them as observers, and runs `refound` when it asks for that. They return with empty volumes.
        Refound = "refound" { server: Server, "for" duration: Time }
        /// Runs a member standalone, with `refound` if it asks for that, while the others are stopped. They return with their old volumes.
        ShrinkTo = "shrink to" { server: Server, "for" duration: Time }
        /// The same, on volumes without a history id, as an earlier release leaves them.
        UpgradeAndShrinkTo = "upgrade and shrink to" { server: Server, "for" duration: Time }
        /// Runs new standalone servers on the first N spare machines, and then joins all spare machines into an ensemble.
        Grow = "grow from" { count: Number<usize>, "standalone after" duration: Time }
        /// Copies the volumes of a server's ensemble one after another, restores them all, and starts them in turn, that server first.
        RestoreVolumes = "restore volumes of" { server: Server, "copied every" duration: Time, "started every" gap: Time }
        /// Restarts an ensemble with dynamic config files from earlier use, and then a follower with one that lacks a voter.
        StaleFiles = "stale files of" { server: Server, "for" duration: Time }
    }
}

// `Variant = "counter in reports", relative weight, fewest servers;`. `sim/faults.txt` describes each counter.
fault_kinds! {
    Processes {
        ProcessCrash = "process crash", 10, 1;
        PowerLoss = "power loss", 10, 1;
        PowerLossOfAll = "power loss of all", 3, 1;
        CrashAtEffect = "crash at effect", 10, 1;
        CrashAtFile = "crash at a file", 10, 1;
        CrashInRecovery = "crash in recovery", 3, 1;
        CrashStorm = "crash after crash", 6, 1;
        Pause = "pause", 6, 1;
        LeaderPause = "leader paused", 6, 1;
        WallJump = "wall clock jump", 3, 1;
        VmMigration = "machine migrated", 4, 1;
        PauseOfAll = "pause of all", 4, 1;
        SlowCpu = "slow CPU", 4, 1;
        LeapSecond = "leap second", 4, 1;
        FrozenWall = "frozen wall clock", 4, 1;
        ChangedLimits = "restart with other limits", 4, 1;
        Misapply = "misapplied write", 4, 2;
        MisapplyInOutage = "outage with a misapplied write", 2, 3;
    }
    Network {
        Partition = "partition", 8, 2;
        OneWay = "one-way partition", 6, 2;
        IsolateLeader = "leader isolated", 10, 2;
        FailingTerms = "failing terms", 5, 3;
        IsolatePort = "port isolated", 6, 2;
        IsolateClients = "clients isolated", 3, 1;
        Clog = "clog", 3, 1;
        Reset = "reset", 8, 1;
        Cut = "cut", 8, 1;
        ClogAndReset = "clog and reset", 4, 2;
        SlowPeer = "slow peer", 4, 1;
        BandwidthCap = "bandwidth cap", 4, 1;
        Swizzle = "swizzle", 4, 2;
        Bridge = "bridge", 4, 3;
        Ring = "ring of majorities", 4, 4;
        CutOneWay = "cut one way", 4, 1;
        Fin = "fin", 4, 1;
        HalfOpen = "half-open", 4, 1;
        ConnectRefused = "connect refused", 4, 1;
        ConnectHangs = "connect hangs", 4, 1;
        BackPressure = "back-pressure", 4, 1;
        NameLost = "name not resolved", 4, 2;
        NameChanged = "name leads elsewhere", 4, 2;
    }
    Disks {
        SlowDisk = "slow disk", 3, 1;
        StalledDisk = "stalled disk", 3, 1;
        HeldCommits = "held commits", 2, 1;
        StallAndReset = "stalled disk and reset", 6, 2;
        DiskError = "disk error", 3, 1;
        Wipe = "wiped disk", 3, 3;
        BitFlip = "bit rot", 3, 3;
        PromiseLoss = "lost promise", 3, 3;
        IoErrors = "disk trouble", 5, 1;
        StalledLane = "stalled lane", 5, 1;
        BadSector = "bad sector", 5, 3;
        TruncatedSnapshot = "truncated snapshot", 5, 3;
        LostSegment = "missing segment", 5, 3;
        CorruptCopy = "rot in one copy", 5, 1;
        LostCopies = "rot in both copies", 5, 3;
        StrayFiles = "stray files", 5, 1;
        LyingDisk = "lying disk", 5, 3;
        OldBackup = "backup", 5, 3;
        SwappedDisks = "swapped disks", 5, 2;
        FilledVolume = "filled volume", 5, 1;
        HeldTask = "held task", 5, 1;
    }
    Mistakes {
        EmptyMount = "empty mount point", 4, 1;
        LateMount = "late mount", 2, 2;
        HiddenFiles = "hidden files", 3, 1;
        ShortFiles = "short files", 2, 1;
        OlderFiles = "older files", 2, 1;
        FailingReads = "failing reads", 2, 1;
    }
    Members {
        Reconfig = "members change", 4, 2;
        UnreadyReconfig = "reconfiguration with an unready voter", 4, 2;
        InterruptedReconfig = "interrupted reconfiguration", 4, 3;
        Shrink = "one or two voters", 2, 2;
        Handover = "handover during an outage", 2, 3;
        SlowFileWrites = "slow config file", 4, 2;
    }
    Clients {
        ClientPause = "client pause", 6, 1;
        ClientReset = "client reset", 6, 1;
        ClientCut = "client cut", 6, 1;
        MalformedTraffic = "nonsense", 3, 1;
        MisbehavingClients = "rude clients", 15, 1;
        ReconnectHerd = "reconnect herd", 4, 1;
        SessionStorm = "sessions silent together", 4, 1;
        WatchAvalanche = "watch avalanche", 4, 1;
        Pipeline = "pipeline", 4, 1;
    }
}
