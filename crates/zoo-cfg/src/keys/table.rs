//! The keys that are accepted without an effect, or refused. The log prints a reason once, after
//! the names of its keys.

use super::{Class, KeyGroup, Origin};

const OFF: &[&str] = &["false", "no", ""];
const JAVA: &str = "specific to the Java server's threads, caches and sockets";
const CLIENTS: &str = "a client-side setting";
const TIMING: &str = "election timing and quorum socket options are not configurable";
const APACHE_FILES: &str = "specific to Apache's file formats";
const OBSERVERS: &str = "observers always persist their data and reconnect immediately";
const LEARNERS: &str = "DIFF syncs are served from memory, with no concurrency limit";
const RELOADED: &str = "changed certificates are always reloaded";
const KERBEROS: &str =
    "Kerberos is configured by the JAAS file and /etc/krb5.conf (or KRB5_CONFIG)";
const AUDIT: &str = "custom audit loggers are not supported; see audit.format";
const METRICS: &str = "not supported by the built-in Prometheus provider";
const JAVA_CLASS: &str = "Java classes cannot be loaded";

/// Every key without an effect. An exact name takes precedence over a pattern.
pub(super) const WITHOUT_EFFECT: &[KeyGroup] = &[
    KeyGroup {
        names: &["peerType"],
        origin: Origin::File,
        class: Class::NoEffect("the role comes from the server.N line"),
    },
    KeyGroup {
        names: &["sslQuorumReloadCertFiles"],
        origin: Origin::File,
        class: Class::NoEffect(RELOADED),
    },
    KeyGroup {
        names: &["client.certReload"],
        origin: Origin::Property,
        class: Class::NoEffect(RELOADED),
    },
    KeyGroup {
        names: &[
            "ssl.handshakeDetectionTimeoutMillis",
            "ssl.quorum.handshakeDetectionTimeoutMillis",
        ],
        origin: Origin::Property,
        class: Class::NoEffect("the TLS handshake timeout is always 5 seconds"),
    },
    KeyGroup {
        names: &["X509AuthenticationProvider.*", "ssl.*"],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "this TLS setting is not supported; the identity is always the certificate's subject",
            off: OFF,
        },
    },
    KeyGroup {
        names: &[
            "ssl.context.supplier.class",
            "ssl.quorum.context.supplier.class",
        ],
        origin: Origin::Property,
        class: Class::Refused(JAVA_CLASS),
    },
    // A server that ignored these would admit whoever the other trust store's CAs have signed.
    KeyGroup {
        names: &["ssl.server.trustStore.*"],
        origin: Origin::Property,
        class: Class::Refused(
            "one trust store is used in both directions; use ssl.trustStore.location for the \
             CAs of the clients that may connect",
        ),
    },
    KeyGroup {
        names: &["ssl.quorum.server.trustStore.*"],
        origin: Origin::Property,
        class: Class::Refused(
            "one trust store is used in both directions; use ssl.quorum.trustStore.location for the \
             CAs of the servers that may connect",
        ),
    },
    KeyGroup {
        names: &[
            "ssl.client.*",
            "ssl.server.*",
            "ssl.quorum.client.*",
            "ssl.quorum.server.*",
        ],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "one certificate and one trust store are used in both directions; if the certificate \
                 has an extended key usage, it needs serverAuth and clientAuth",
            off: &[""],
        },
    },
    KeyGroup {
        names: &["ssl.authProvider"],
        origin: Origin::Property,
        class: Class::OneOf {
            instead: "certificates always use the x509 scheme",
            off: &["x509"],
            known: &[],
        },
    },
    KeyGroup {
        names: &["oraclePath"],
        origin: Origin::File,
        class: Class::Missing {
            instead: "a two-server ensemble needs both servers, because a wrong oracle could lose \
             acknowledged writes",
            off: &[""],
        },
    },
    KeyGroup {
        names: &[
            "metricsProvider.numWorkerThreads",
            "metricsProvider.maxQueueSize",
            "metricsProvider.workerShutdownTimeoutMs",
        ],
        origin: Origin::File,
        class: Class::NoEffect(JAVA),
    },
    KeyGroup {
        names: &["metricsProvider.*"],
        origin: Origin::File,
        class: Class::NoEffect(METRICS),
    },
    KeyGroup {
        names: &["audit.impl.class"],
        origin: Origin::Property,
        class: Class::Missing {
            instead: AUDIT,
            off: &["", "org.apache.zookeeper.audit.slf4jauditlogger"],
        },
    },
    KeyGroup {
        names: &["requireClientAuthScheme"],
        origin: Origin::File,
        class: Class::Missing {
            instead: "not a ZooKeeper setting, so clients are not required to authenticate; set \
                 sessionRequireClientSASLAuth or enforce.auth.enabled",
            off: OFF,
        },
    },
    KeyGroup {
        names: &["security.auth_to_local"],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "principals are not mapped, so ACLs must use full names; see \
             kerberos.removeHostFromPrincipal and \
                 kerberos.removeRealmFromPrincipal",
            off: &["", "default"],
        },
    },
    KeyGroup {
        names: &["admin.rateLimiterIntervalInMS"],
        origin: Origin::Property,
        class: Class::NoEffect("one snapshot download runs at a time"),
    },
    KeyGroup {
        names: &["admin.*"],
        origin: Origin::Property,
        class: Class::NoEffect(JAVA),
    },
    KeyGroup {
        names: &["multiAddress.*"],
        origin: Origin::Property,
        class: Class::NoEffect(
            "a server.N line may always list several addresses, and the server tries \
         each of them",
        ),
    },
    KeyGroup {
        names: &["syncEnabled", "observer.*", "observerMaster.sizeLimit"],
        origin: Origin::Property,
        class: Class::NoEffect(OBSERVERS),
    },
    KeyGroup {
        names: &["leader.maxConcurrentDiffSyncs"],
        origin: Origin::Property,
        class: Class::NoEffect(LEARNERS),
    },
    KeyGroup {
        names: &["multiRead.maxOps", "multiRead.maxResponseBytes"],
        origin: Origin::Property,
        class: Class::NoEffect(
            "the reply to a multiRead is limited to 128 MiB, or a sixteenth of the memory limit",
        ),
    },
    KeyGroup {
        names: &["leaderServes"],
        origin: Origin::Property,
        class: Class::NoEffect("the leader always serves clients"),
    },
    KeyGroup {
        names: &["forceSync"],
        origin: Origin::Property,
        class: Class::NoEffect("writes are always synced to disk before they are acknowledged"),
    },
    KeyGroup {
        names: &[
            "commitLogCount",
            "snapshotSizeFactor",
            "txnLogSizeLimitInKb",
            "flushDelay",
            "maxWriteQueuePollTime",
            "maxBatchSize",
            "leader.maxConcurrentSnapshots",
            "leader.maxConcurrentSnapshotTimeout",
        ],
        origin: Origin::Property,
        class: Class::NoEffect("tuned automatically"),
    },
    KeyGroup {
        names: &[
            "snapshot.trust.empty",
            "snapshot.compression.method",
            "emulate353TTLNodes",
            "serializeLastProcessedZxid.enabled",
            "closeSessionTxn.enabled",
            "db.autocreate",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(APACHE_FILES),
    },
    KeyGroup {
        names: &["fsync.warningthresholdms"],
        origin: Origin::Property,
        class: Class::NoEffect("an fsync that takes over a second is always logged"),
    },
    KeyGroup {
        names: &[
            "forceSnapshotSync",
            "test.allowDiscontinuousProposals",
            "testingonly.*",
        ],
        origin: Origin::Property,
        class: Class::Ignored,
    },
    KeyGroup {
        names: &[
            "connectToLearnerMasterLimit",
            "jvm.pause.*",
            "quorum.cnxn.threads.size",
        ],
        origin: Origin::File,
        class: Class::NoEffect(JAVA),
    },
    KeyGroup {
        names: &[
            "leader.ackLoggingFrequency",
            "leader.closeSocketAsync",
            "learner.closeSocketAsync",
            "learner.asyncSending",
            "follower.skipLearnerRequestToNextProcessor",
            "forward_learner_requests_to_commit_processor_disabled",
            "commitProcessor.*",
            "maxResponseCacheSize",
            "maxGetChildrenResponseCacheSize",
            "serverCnxnFactory",
            "serverCnxnSocket",
            "ssl.sslProvider",
            "ssl.quorum.sslProvider",
            "nio.*",
            "netty.*",
            "intBufferStartingSizeBytes",
            "watchManagerName",
            "watcherClean*",
            "maxInProcessingDeadWatchers",
            "bitHashCacheSize",
            "pathStats.*",
            "messageTracker.*",
            "jmx.*",
            "traceFile",
            "request_throttler.shutdownTimeout",
            "IPAuthenticationProvider.*",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(JAVA),
    },
    KeyGroup {
        names: &["follower.nodelay", "leader.nodelay"],
        origin: Origin::BareProperty,
        class: Class::NoEffect(TIMING),
    },
    KeyGroup {
        names: &[
            "leader.maxTimeToWaitForEpoch",
            "leaderConnectDelayDuringRetryMs",
            "fastleader.minNotificationInterval",
            "fastleader.maxNotificationInterval",
            "cnxTimeout",
            "quorumCnxnTimeoutMs",
            "ipReachableTimeout",
            "tcpKeepAlive",
            "clientTcpKeepAlive",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(TIMING),
    },
    KeyGroup {
        names: &["jute.maxbuffer.extrasize"],
        origin: Origin::BareProperty,
        class: Class::NoEffect("an accepted request can always be stored and read back"),
    },
    KeyGroup {
        names: &["enableEagerACLCheck"],
        origin: Origin::Property,
        class: Class::NoEffect("a rejected request never becomes a transaction"),
    },
    KeyGroup {
        names: &[
            "connectionMaxTokens",
            "connectionTokenFillTime",
            "connectionTokenFillCount",
            "connectionFreezeTime",
            "connectionDropIncrease",
            "connectionDropDecrease",
            "connectionDecreaseRatio",
            "requestThrottleLimit",
            "requestThrottleStallTime",
            "requestThrottleDropStale",
            "requestStaleLatencyCheck",
            "requestStaleConnectionCheck",
            "throttledOpWaitTime",
            "advancedFlowControlEnabled",
            "maxConcurrentSnapSyncs",
            "maxConcurrentDiffSyncs",
            "outstandingHandshake.limit",
            "maxTimeToWaitForEpoch",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(
            "listed in Apache's guide but not read by its server; the real keys start with connection_throttle_, \
             request_throttle_ or leader.",
        ),
    },
    KeyGroup {
        names: &[
            "request_throttle_stall_time",
            "request_stale_connection_check",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(
            "a queued request resumes as soon as there is room, and is dropped when its connection closes",
        ),
    },
    KeyGroup {
        names: &["requireKerberosConfig", "kerberos.*", "kinit"],
        origin: Origin::Property,
        class: Class::NoEffect(KERBEROS),
    },
    KeyGroup {
        names: &["java.security.*"],
        origin: Origin::BareProperty,
        class: Class::NoEffect(KERBEROS),
    },
    KeyGroup {
        names: &["jaasLoginRenew"],
        origin: Origin::File,
        class: Class::NoEffect(KERBEROS),
    },
    KeyGroup {
        names: &[
            "sasl.*",
            "client.*",
            "clientCnxnSocket",
            "disableAutoWatchReset",
            "shuffleDnsResponse",
            "server.principal",
            "server.realm",
            "request.timeout",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(CLIENTS),
    },
];
