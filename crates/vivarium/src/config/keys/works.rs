//! The keys that have an effect, by topic: the source of `docs/configuration.md`.

use super::topic::{Topic, bare, file, property};
use super::{Reads, ports, security};

/// The keys with an effect.
pub const TOPICS: &[Topic] = &[
    Topic {
        title: "Basics",
        keys: &[
            file(
                "dataDir",
                "",
                "Directory of the snapshots, of the file `myid` and, without `dataLogDir`, of the log.",
            ),
            file(
                "dataLogDir",
                "`dataDir`",
                "Directory of the log. On a disk of its own, writes do not wait for snapshots.",
            ),
            file(
                "clientPort",
                "",
                "TCP port for clients. `0` takes a free port and prints its number. May be left out where \
                 the server's own `server.N` line has a client port.",
            ),
            file(
                "clientPortAddress",
                "all addresses",
                "Name or address of the interface on which clients connect.",
            ),
            file(
                "tickTime",
                "3000",
                "Milliseconds in a tick, the unit of `initLimit`, `syncLimit` and session timeouts.",
            ),
        ],
    },
    Topic {
        title: "Ensemble",
        keys: &[
            file(
                "server.*",
                "none",
                "`server.N=host:quorumPort:electionPort[:role][;[clientHost:]clientPort]`: the address of \
                 server N. The role is `participant`, or `observer` for a server that serves clients and \
                 does not vote. Every server of an ensemble has the same lines, and its own N in \
                 `dataDir/myid`. Without such lines, or with one, a server runs standalone.",
            ),
            file(
                "group.*",
                "none",
                "`group.N=1:2:3`: the servers 1, 2 and 3 are group N. A quorum is then more than half of \
                 the weight in more than half of the groups. Every voter is in one group. Stop all servers \
                 before you change groups or weights.",
            ),
            file(
                "weight.*",
                "1",
                "`weight.N=2`: the weight of server N in its group. With `0` it follows and never votes.",
            ),
            file(
                "initLimit",
                "required in an ensemble",
                "Ticks in which a follower must connect to the leader and receive its data.",
            ),
            file(
                "syncLimit",
                "required in an ensemble",
                "Ticks for which a leader and a follower may hear nothing from each other.",
            ),
            file(
                "quorumListenOnAllIPs",
                "false",
                "`true`: the quorum port and the election port listen on all addresses, not only on the host \
                 of the server's own line.",
            ),
            file(
                "observerMasterPort",
                "none",
                "Followers feed the observers, which then cost the leader little ([how](operating.md#observers)). \
                 Observers connect to this port where they cannot reach the quorum port. Write the same on every \
                 server.",
            ),
            property(
                "leader.maxConcurrentSnapSyncs",
                Reads::Integer,
                "10",
                "Observers to which a server sends a snapshot at once; further observers wait in turn. Voters never \
                 wait. `0` for no limit.",
            ),
            property(
                "electionPortBindRetry",
                Reads::Integer,
                "3",
                "Tries, a second apart, to bind an election port that another process has; 0 for as many as it \
                 takes.",
            ),
            file(
                "dynamicConfigFile",
                "none",
                "File with the lines `server.N`, `group.N` and `weight.N`, which the main file then must not have.",
            ),
            file(
                "standaloneEnabled",
                "true",
                "`false`: the members may be changed to a single voter, and a server that is listed alone can \
                 be joined by others if `reconfigEnabled=true`.",
            ),
            file(
                "reconfigEnabled",
                "false",
                "`true`: clients may change the members ([how](operating.md#members)). The log has the members \
                 from then on, and the server writes them to `zoo.cfg.dynamic.VERSION` after each change.",
            ),
            file("electionAlg", "3", "`3` is the only value."),
            file(
                "migrate.from",
                "none",
                "`host:quorumPort` of each server of a running ensemble of Apache ZooKeeper, with commas between them: \
                 this server begins with its data ([how](moving-from-apache.md)). Of no effect once it has data of \
                 its own.",
            ),
        ],
    },
    Topic {
        title: "Sessions",
        keys: &[
            file(
                "minSessionTimeout",
                "2 ticks",
                "Shortest session timeout in milliseconds; a client that asks for less gets this one.",
            ),
            file(
                "maxSessionTimeout",
                "20 ticks",
                "Longest session timeout in milliseconds; a client that asks for more gets this one.",
            ),
            file(
                "localSessionsEnabled",
                "false",
                "`true`: a new session is known only to the server of its client, and costs no write.",
            ),
            file(
                "localSessionsUpgradingEnabled",
                "false",
                "`true`: a local session that creates an ephemeral znode becomes known to the ensemble. \
                 `false`: the request fails.",
            ),
            bare(
                "readonlymode.enabled",
                Reads::True,
                "false",
                "`true`: a server without a quorum serves reads to clients that accept a read-only server.",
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
            file(
                "maxClientCnxns",
                "60",
                "Connections from one IP address; `0` for no limit. `serve PORT DATADIR` has no limit.",
            ),
            property(
                "maxCnxns",
                Reads::Integer,
                "0",
                "Connections of all clients; `0` for as many as the process may open.",
            ),
            file(
                "clientPortListenBacklog",
                "1024",
                "Connections that may wait to be accepted; `-1` for the default.",
            ),
            property(
                "globalOutstandingLimit",
                Reads::Integer,
                "1000",
                "Unanswered requests of all clients. Above this number, the server stops reading from \
                 clients that wait for an answer.",
            ),
            bare(
                "jute.maxbuffer",
                Reads::Integer,
                "1048575",
                "Bytes of the longest request, 268435456 at most. A longer request closes its connection.",
            ),
            property(
                "request_throttle_max_requests",
                Reads::Integer,
                "0",
                "Requests under way at once; further requests wait. `0` for no limit.",
            ),
            property(
                "throttled_op_wait_time",
                Reads::Integer,
                "0",
                "Milliseconds after which a waiting request fails with the error code -127; `0` for never.",
            ),
            property(
                "request_stale_latency_check",
                Reads::True,
                "false",
                "`true`: a request that waited for longer than its session timeout closes the connection.",
            ),
            property(
                "request_throttle_drop_stale",
                Reads::True,
                "true",
                "`false` switches `request_stale_latency_check` off.",
            ),
            property(
                "largeRequestThreshold",
                Reads::Integer,
                "-1",
                "Bytes above which a request counts as large; `-1` for no such limit.",
            ),
            property(
                "largeRequestMaxBytes",
                Reads::Integer,
                "104857600",
                "Bytes of all large requests under way. A request above this sum closes its connection.",
            ),
            property(
                "connection_throttle_tokens",
                Reads::Integer,
                "0",
                "Sessions that may be opened or resumed at once: the size of a token bucket. `0` for no limit.",
            ),
            property(
                "connection_throttle_fill_time",
                Reads::Integer,
                "1",
                "Milliseconds between two refills of the bucket.",
            ),
            property(
                "connection_throttle_fill_count",
                Reads::Integer,
                "1",
                "Tokens of a refill.",
            ),
            property(
                "connection_throttle_freeze_time",
                Reads::Integer,
                "-1",
                "Milliseconds between two changes of the share of connections that is refused at random \
                 before the bucket is empty; `-1` refuses none at random.",
            ),
            property(
                "connection_throttle_drop_increase",
                Reads::Strictly,
                "0.02",
                "What an empty bucket adds to the share refused at random.",
            ),
            property(
                "connection_throttle_drop_decrease",
                Reads::Strictly,
                "0.002",
                "What a full bucket takes from the share refused at random.",
            ),
            property(
                "connection_throttle_decrease_ratio",
                Reads::Strictly,
                "0",
                "Share of the tokens that a bucket may lack and still count as full.",
            ),
            property(
                "connection_throttle_weight_enabled",
                Reads::True,
                "false",
                "`true`: the three weights below apply. `false`: every session costs one token.",
            ),
            property(
                "connection_throttle_global_session_weight",
                Reads::Integer,
                "3",
                "Tokens of a new session.",
            ),
            property(
                "connection_throttle_local_session_weight",
                Reads::Integer,
                "1",
                "Tokens of a new local session.",
            ),
            property(
                "connection_throttle_renew_session_weight",
                Reads::Integer,
                "2",
                "Tokens of a resumed session.",
            ),
        ],
    },
    Topic {
        title: "Storage",
        keys: &[
            property(
                "snapCount",
                Reads::Integer,
                "300000, or a third of the znodes if that is more",
                "Transactions between two snapshots, 2 at least.",
            ),
            property(
                "snapSizeLimitInKb",
                Reads::Long,
                "1048576",
                "KiB of log between two snapshots. The default is also the most.",
            ),
            property(
                "preAllocSize",
                Reads::Long,
                "65536",
                "KiB of a log file, 64 to 4194304, reserved on the disk when the file is created.",
            ),
            file(
                "autopurge.snapRetainCount",
                "3",
                "Snapshots to keep, 3 at least and 64 at most, with the log since the oldest of them.",
            ),
            file(
                "autopurge.purgeInterval",
                "1",
                "`0` keeps 64 snapshots. With any other value an old snapshot is removed as soon as a new one \
                 is complete. Hours, or a number with `ms`, `s`, `m`, `h` or `d`.",
            ),
            property(
                "datadir.autocreate",
                Reads::True,
                "true",
                "`false`: the server does not start where its directories hold no data yet, as when a volume is \
                 not mounted. Set after the first start.",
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
                "`true`: clients may create znodes with a time to live. The number of the server must be 254 at \
                 most.",
            ),
            property(
                "enforceQuota",
                Reads::True,
                "false",
                "`true`: a write above a hard quota fails. `false`: the server only logs it.",
            ),
            bare(
                "znode.container.checkIntervalMs",
                Reads::Integer,
                "60000",
                "Milliseconds between two searches for empty containers and expired znodes.",
            ),
            bare(
                "znode.container.maxPerMinute",
                Reads::Integer,
                "10000",
                "Containers and expired znodes that are deleted within a minute.",
            ),
            bare(
                "znode.container.maxNeverUsedIntervalMs",
                Reads::Long,
                "0",
                "Milliseconds after which a container that never had a child is deleted; `0` for never.",
            ),
        ],
    },
    security::SECURITY,
    security::PASSWORDS,
    security::TLS,
    security::AUDIT,
    Topic {
        title: "Four-letter words",
        keys: &[property(
            "4lw.commands.whitelist",
            Reads::Text,
            "srvr",
            "Four-letter words that are answered on the client port, separated by commas; `*` for all. `srvr` \
             always is.",
        )],
    },
    ports::ADMIN,
    ports::METRICS,
    Topic {
        title: "Extensions",
        keys: &[
            property(
                "sasl.usersFile",
                Reads::Strictly,
                "none",
                "File with SASL users, one `name:password` a line. Apache ZooKeeper has no such key.",
            ),
            property(
                "vivarium.ioThreads",
                Reads::Integer,
                "0 on one or two processors, otherwise one less than processors, at most 8",
                "Threads that read, encrypt and write the connections of clients. With 0, the thread that \
                 decides does that itself.",
            ),
        ],
    },
];
