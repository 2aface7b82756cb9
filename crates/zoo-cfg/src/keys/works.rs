//! The keys that have an effect, by topic: the source of `docs/configuration.md`.

use super::topic::{Topic, bare_property, file_only, property};
use super::{Reads, ports, security};

/// The keys with an effect.
pub const TOPICS: &[Topic] = &[
    Topic {
        title: "Basics",
        keys: &[
            file_only(
                "dataDir",
                "",
                "Directory for snapshots and `myid`, and for the transaction log unless `dataLogDir` is set.",
            ),
            file_only(
                "dataLogDir",
                "`dataDir`",
                "Directory for the transaction log. Put it on its own disk so that snapshots do not delay writes.",
            ),
            file_only(
                "clientPort",
                "",
                "Client port. `0` picks a free port and logs it. Optional if this server's `server.N` line has a \
                 client port.",
            ),
            file_only(
                "clientPortAddress",
                "all addresses",
                "Host name or address that the client port binds to. Empty means loopback. In an ensemble, write \
                 [`;ADDRESS:2181`](membership.md#client-ports) in the `server.N` line instead.",
            ),
            file_only(
                "tickTime",
                "3000",
                "Length of a tick in milliseconds: the unit of `initLimit`, `syncLimit` and the default session \
                 timeouts.",
            ),
        ],
    },
    Topic {
        title: "Ensemble",
        keys: &[
            file_only(
                "server.*",
                "none",
                "`server.N=host:quorumPort:electionPort[:role][;[clientHost:]clientPort][;[tlsHost:]tlsPort]`. \
                 The role is `participant` (a voter) or `observer`. Use the same lines on every server, and put each server's \
                 ID N in `dataDir/myid`. With fewer than two lines, the server runs standalone.",
            ),
            file_only(
                "group.*",
                "none",
                "`group.N=1:2:3` puts servers 1, 2 and 3 in group N. A quorum is then a majority of the weight in a \
                 majority of the groups. Every voter must be in one group. Stop all servers before editing groups \
                 or weights.",
            ),
            file_only(
                "weight.*",
                "1",
                "`weight.N=2` sets server N's weight in its group. With weight `0`, its vote does not count.",
            ),
            file_only(
                "initLimit",
                "required in an ensemble",
                "Ticks that a follower has to connect to the leader and synchronise.",
            ),
            file_only(
                "syncLimit",
                "required in an ensemble",
                "Ticks of silence after which the leader and a follower disconnect.",
            ),
            property(
                "digest.enabled",
                Reads::True,
                "true",
                "Compare [tree digests](backup.md#silent-corruption) with the other servers.",
            ),
            property(
                "vivarium.failoverTimeout",
                Reads::Strictly,
                "1000",
                "The silence, in milliseconds or as in `2s`, after which the followers [replace their leader](zab/timers.md#101-silent-leaders), if \
                 a quorum of them agrees; at least 100. With `0`, or a time longer than `syncLimit`, only `syncLimit` \
                 applies. Raise it if servers or the network often pause. Set the same value on every server.",
            ),
            file_only(
                "quorumListenOnAllIPs",
                "false",
                "Bind the quorum and election ports to all addresses instead of the host in this server's \
                 `server.N` line.",
            ),
            file_only(
                "observerMasterPort",
                "none",
                "Let [observers](membership.md#observers) replicate from followers instead of the leader. They use \
                 this port if they cannot reach the quorum port. Set the same value on every server.",
            ),
            property(
                "leader.maxConcurrentSnapSyncs",
                Reads::Integer,
                "10",
                "Maximum number of observers that a server sends a snapshot to at once; `0` for no limit. Voters \
                 never wait.",
            ),
            property(
                "electionPortBindRetry",
                Reads::Integer,
                "3",
                "Attempts, one per second, to bind an election port that is in use; `0` retries forever.",
            ),
            file_only(
                "dynamicConfigFile",
                "none",
                "File that holds the `server.N`, `group.N` and `weight.N` lines instead of `zoo.cfg`.",
            ),
            file_only(
                "vivarium.nonMember.*",
                "none",
                "Written by a server that is not a member of its ensemble: its own `server.N` line, which \
                 the dynamic config file then lacks.",
            ),
            file_only(
                "standaloneEnabled",
                "true",
                "`false` allows an ensemble with a single voter, if it has an observer or `reconfigEnabled=true`. Otherwise a single server runs standalone. \
                 See [a single voter with observers](membership.md#a-single-voter-with-observers).",
            ),
            file_only(
                "reconfigEnabled",
                "false",
                "Allow [reconfiguration](membership.md). The membership is then stored in the transaction \
                 log and copied to `zoo.cfg.dynamic.VERSION` after each change.",
            ),
            file_only("electionAlg", "3", "Only `3` is supported."),
            file_only(
                "migrate.from",
                "none",
                "Comma-separated `host:quorumPort` of every server of the Apache ensemble to [migrate \
                 from](moving-from-apache.md). A server that \
                 [has its own data](moving-from-apache.md#if-a-new-server-already-has-data) does not migrate, \
                 and does not serve if that ensemble has had no cutover.",
            ),
        ],
    },
    Topic {
        title: "Sessions",
        keys: &[
            file_only(
                "minSessionTimeout",
                "2 ticks",
                "Lower limit for the negotiated session timeout, in milliseconds.",
            ),
            file_only(
                "maxSessionTimeout",
                "20 ticks",
                "Upper limit for the negotiated session timeout, in milliseconds.",
            ),
            property(
                "vivarium.holdConnections",
                Reads::Strictly,
                "true",
                "Keep client connections open [through an election](compatibility.md#elections), for up to `syncLimit` \
                 or two thirds of their session timeout. It takes effect only under leaders that have it on too.",
            ),
            property(
                "vivarium.linearizableReads",
                Reads::Strictly,
                "false",
                "[Never serve stale data](guarantees.md#linearizable-reads).",
            ),
            file_only(
                "localSessionsEnabled",
                "false",
                "Keep new sessions local to the server that accepted them, which saves a write.",
            ),
            file_only(
                "localSessionsUpgradingEnabled",
                "false",
                "Upgrade a local session to a global one when it creates an ephemeral znode. Otherwise the request \
                 fails.",
            ),
            bare_property(
                "readonlymode.enabled",
                Reads::True,
                "false",
                "Without a quorum, serve reads to clients that allow read-only mode.",
            ),
            property(
                "nio.sessionlessCnxnTimeout",
                Reads::Integer,
                "10000",
                "Milliseconds after which a connection without a session is closed.",
            ),
        ],
    },
    Topic {
        title: "Limits",
        keys: &[
            file_only(
                "maxClientCnxns",
                "60",
                "Maximum connections per IP address; `0` for no limit, which is the default for `serve PORT \
                 DATADIR`.",
            ),
            property(
                "maxCnxns",
                Reads::Integer,
                "0",
                "Maximum client connections in total; with `0`, only the file descriptor limit applies.",
            ),
            file_only(
                "clientPortListenBacklog",
                "1024",
                "Listen backlog of the client port; `-1` for the default.",
            ),
            property(
                "globalOutstandingLimit",
                Reads::Integer,
                "1000",
                "Above this many outstanding requests, the server stops reading from clients that are waiting for a \
                 reply.",
            ),
            bare_property(
                "jute.maxbuffer",
                Reads::Integer,
                "1048575",
                "Maximum request size in bytes, up to 268435456. A larger request closes its connection.",
            ),
            property(
                "request_throttle_max_requests",
                Reads::Integer,
                "0",
                "Maximum requests in progress; further requests are queued. `0` for no limit.",
            ),
            property(
                "throttled_op_wait_time",
                Reads::Integer,
                "0",
                "Milliseconds after which a queued request fails with error -127; `0` for never.",
            ),
            property(
                "request_stale_latency_check",
                Reads::True,
                "false",
                "Close a connection whose request has been queued for longer than its session timeout.",
            ),
            property(
                "request_throttle_drop_stale",
                Reads::True,
                "true",
                "`false` disables `request_stale_latency_check`.",
            ),
            property(
                "largeRequestThreshold",
                Reads::Integer,
                "-1",
                "Size in bytes above which a request counts as large; `-1` disables the check.",
            ),
            property(
                "largeRequestMaxBytes",
                Reads::Integer,
                "104857600",
                "Maximum total size of large requests in progress. A request that exceeds it closes its connection, unless it restores watches.",
            ),
            property(
                "connection_throttle_tokens",
                Reads::Integer,
                "0",
                "Size of the token bucket for opening and resuming sessions; `0` for no limit.",
            ),
            property(
                "connection_throttle_fill_time",
                Reads::Integer,
                "1",
                "Milliseconds between refills of the bucket.",
            ),
            property(
                "connection_throttle_fill_count",
                Reads::Integer,
                "1",
                "Tokens added per refill.",
            ),
            property(
                "connection_throttle_freeze_time",
                Reads::Integer,
                "-1",
                "Milliseconds between adjustments of the probability of dropping a connection; `-1` disables random \
                 drops.",
            ),
            property(
                "connection_throttle_drop_increase",
                Reads::Strictly,
                "0.02",
                "Added to the drop probability when the bucket is empty.",
            ),
            property(
                "connection_throttle_drop_decrease",
                Reads::Strictly,
                "0.002",
                "Subtracted from the drop probability when the bucket is full.",
            ),
            property(
                "connection_throttle_decrease_ratio",
                Reads::Strictly,
                "0",
                "Fraction of tokens that may be missing from a bucket that counts as full.",
            ),
            property(
                "connection_throttle_weight_enabled",
                Reads::True,
                "false",
                "Apply the three weights below. Otherwise every session costs one token.",
            ),
            property(
                "connection_throttle_global_session_weight",
                Reads::Integer,
                "3",
                "Tokens for a new global session.",
            ),
            property(
                "connection_throttle_local_session_weight",
                Reads::Integer,
                "1",
                "Tokens for a new local session.",
            ),
            property(
                "connection_throttle_renew_session_weight",
                Reads::Integer,
                "2",
                "Tokens for a resumed session.",
            ),
        ],
    },
    Topic {
        title: "Storage",
        keys: &[
            property(
                "snapCount",
                Reads::Integer,
                "300000 or a third of the znode count, whichever is larger",
                "Transactions between snapshots; at least 2.",
            ),
            property(
                "snapSizeLimitInKb",
                Reads::Long,
                "1048576",
                "KiB of transaction log between snapshots. The default is also the maximum.",
            ),
            property(
                "preAllocSize",
                Reads::Long,
                "65536",
                "Maximum size of a transaction log file in KiB, from 64 to 4194304. The space is preallocated.",
            ),
            file_only(
                "autopurge.snapRetainCount",
                "3",
                "Snapshots to keep, from 3 to 64, along with the transaction log since the oldest. `vivarium.undoWindow` can \
                 add up to four.",
            ),
            file_only(
                "autopurge.purgeInterval",
                "1",
                "`0` keeps 64 snapshots, until [`zkCleanup.sh`](install.md#volumes-and-file-systems) runs. With any other \
                 value (hours, or a number with `ms`, `s`, `m`, `h` or `d`), old snapshots are purged after each new one.",
            ),
            property(
                "datadir.autocreate",
                Reads::True,
                "true",
                "With `false`, the server refuses to start on empty data directories, which guards against an \
                 unmounted volume. Set it after the first start.",
            ),
        ],
    },
    Topic {
        title: "Znodes",
        keys: &[
            property(
                "extendedTypesEnabled",
                Reads::True,
                "false",
                "Allow TTL znodes. Server IDs must be at most 254.",
            ),
            property(
                "enforceQuota",
                Reads::True,
                "false",
                "Reject writes that exceed a hard quota. Otherwise they are only logged.",
            ),
            bare_property(
                "znode.container.checkIntervalMs",
                Reads::Integer,
                "60000",
                "Milliseconds between checks for empty containers and expired TTL znodes.",
            ),
            bare_property(
                "znode.container.maxPerMinute",
                Reads::Integer,
                "10000",
                "Maximum number of such znodes deleted per minute.",
            ),
            bare_property(
                "znode.container.maxNeverUsedIntervalMs",
                Reads::Long,
                "0",
                "Milliseconds after which a container that never had a child is deleted; `0` for never.",
            ),
        ],
    },
    security::SECURITY,
    security::QUORUM_AUTH,
    security::TLS,
    security::AUDIT,
    Topic {
        title: "Four-letter words",
        keys: &[property(
            "4lw.commands.whitelist",
            Reads::Text,
            "srvr",
            "Comma-separated four-letter words to answer on the client port; `*` for all. `srvr` is always \
                 enabled.",
        )],
    },
    ports::ADMIN,
    ports::METRICS,
    Topic {
        title: "Vivarium only",
        keys: &[
            property(
                "sasl.usersFile",
                Reads::Strictly,
                "none",
                "File of SASL users, one `name:password` per line.",
            ),
            property(
                "vivarium.memoryLimit",
                Reads::Strictly,
                "auto",
                "The [memory limit](memory.md), such as `2GiB`, or `off`. On Linux, `auto` is the smallest \
                 of the cgroup's `memory.max` and `memory.high`, the machine's memory, and half of `ulimit -d` or `-v`.",
            ),
            property(
                "vivarium.legacyErrorCodes",
                Reads::Strictly,
                "false",
                "Fail writes at the [memory limit](memory.md#when-the-memory-is-full) with `BadArguments`, for \
                 clients that do not know `QuotaExceeded`.",
            ),
            property(
                "vivarium.watchHistorySizeInKb",
                Reads::Kibibytes,
                "4096",
                "KiB of recent changes that a server keeps in order to replay them to persistent watches after a \
                 reconnect; `0` for none.",
            ),
            property(
                "vivarium.scrubInterval",
                Reads::Seconds,
                "86400",
                "The time between [scrubs](backup.md#silent-corruption) of the snapshots and the log, in seconds or as in \
                 `12h`; `0` for none.",
            ),
            property(
                "vivarium.undoWindow",
                Reads::Seconds,
                "3600",
                "How long the log is kept for [undo](backup.md#undoing-a-mistake), in seconds or as in `2h`. With `0`, it \
                 reaches only to the oldest of the usual snapshots.",
            ),
            property(
                "vivarium.ioThreads",
                Reads::Integer,
                "CPUs minus one, at most 8; 0 on one or two CPUs",
                "Threads for client socket I/O and encryption. With `0`, the server thread does this work.",
            ),
        ],
    },
];
