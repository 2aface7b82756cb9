//! The keys that are accepted without an effect, or refused. The log prints a reason once, behind the
//! names of its keys.

use super::{Class, KeyGroup, Origin};

const OFF: &[&str] = &["false", "no", ""];
const JAVA: &str = "only the Java server has such threads, caches and sockets";
const CLIENTS: &str = "only clients have such a setting";
const TIMING: &str = "the timing of elections and connections between servers is fixed";
const APACHE_FILES: &str = "this server has file formats of its own";
const OBSERVERS: &str = "observers always keep their data on disk, and find another server at once";
const LEARNERS: &str =
    "a leader sends missing records from its memory, to any number of servers at once";
const RELOADED: &str = "changed certificates are always taken into use";
const KERBEROS: &str = "Kerberos needs the JAAS file here, and /etc/krb5.conf or the file that the variable KRB5_CONFIG names";
const AUDIT: &str = "the audit log has Apache's own lines, or JSON: see audit.format";
const METRICS: &str = "the provider here has no such setting";
const JAVA_CLASS: &str = "it names a Java class, which this server cannot load";

/// Every key without an effect. An exact name goes before a pattern.
pub(super) const WITHOUT_EFFECT: &[KeyGroup] = &[
    KeyGroup {
        names: &["peerType"],
        origin: Origin::File,
        class: Class::NoEffect("the role in the server's own server.N line decides"),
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
        class: Class::NoEffect("a TLS handshake may take 5 seconds"),
    },
    KeyGroup {
        names: &[
            "ssl.allowReverseDnsLookup",
            "ssl.quorum.allowReverseDnsLookup",
        ],
        origin: Origin::Property,
        class: Class::NoEffect("certificates of clients are compared with addresses only"),
    },
    KeyGroup {
        names: &["X509AuthenticationProvider.*", "ssl.*"],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "there is no such setting of TLS; the subject of a certificate is its identity",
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
    KeyGroup {
        names: &[
            "ssl.client.*",
            "ssl.server.*",
            "ssl.quorum.client.*",
            "ssl.quorum.server.*",
        ],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "one certificate serves both directions, and needs serverAuth and clientAuth where it has \
                      an extended key usage",
            off: &[""],
        },
    },
    KeyGroup {
        names: &["ssl.authProvider"],
        origin: Origin::Property,
        class: Class::OneOf {
            instead: "certificates have the scheme x509",
            off: &["x509"],
            known: &[],
        },
    },
    KeyGroup {
        names: &["oraclePath"],
        origin: Origin::File,
        class: Class::Missing {
            instead: "an ensemble of two serves only while both servers run; a wrong oracle could lose \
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
        class: Class::OneOf {
            instead: AUDIT,
            off: &["org.apache.zookeeper.audit.slf4jauditlogger"],
            known: &[],
        },
    },
    KeyGroup {
        names: &["requireClientAuthScheme"],
        origin: Origin::File,
        class: Class::Missing {
            instead: "no server has this key, and clients need not authenticate; set \
                      sessionRequireClientSASLAuth or enforce.auth.enabled",
            off: OFF,
        },
    },
    KeyGroup {
        names: &["security.auth_to_local"],
        origin: Origin::Property,
        class: Class::Missing {
            instead: "principals keep their names, and access lists need these: see \
                      kerberos.removeHostFromPrincipal and kerberos.removeRealmFromPrincipal",
            off: &["", "default"],
        },
    },
    KeyGroup {
        names: &["admin.rateLimiterIntervalInMS"],
        origin: Origin::Property,
        class: Class::NoEffect("one snapshot at a time may be taken away"),
    },
    KeyGroup {
        names: &["admin.*"],
        origin: Origin::Property,
        class: Class::NoEffect(JAVA),
    },
    KeyGroup {
        names: &["multiAddress.*"],
        origin: Origin::Property,
        class: Class::NoEffect("a server.N line has one address"),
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
        names: &["leaderServes"],
        origin: Origin::Property,
        class: Class::NoEffect("the leader always serves clients"),
    },
    KeyGroup {
        names: &["forceSync"],
        origin: Origin::Property,
        class: Class::NoEffect("an acknowledged write is always on the disk"),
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
        class: Class::NoEffect("the server finds the right measure while it runs"),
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
        names: &["digest.enabled"],
        origin: Origin::Property,
        class: Class::NoEffect("the digest of the tree is always kept"),
    },
    KeyGroup {
        names: &["fsync.warningthresholdms"],
        origin: Origin::Property,
        class: Class::NoEffect("a sync of the disk that takes over a second is logged"),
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
        class: Class::NoEffect("a request that was accepted can always be stored and read back"),
    },
    KeyGroup {
        names: &["enableEagerACLCheck"],
        origin: Origin::Property,
        class: Class::NoEffect("a refused request never becomes a transaction"),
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
            "only the guide of Apache ZooKeeper has these names; the names of its server begin with \
             connection_throttle_, request_throttle_ or leader.",
        ),
    },
    KeyGroup {
        names: &[
            "request_throttle_stall_time",
            "request_stale_connection_check",
        ],
        origin: Origin::Property,
        class: Class::NoEffect(
            "a waiting request goes on as soon as there is room, and is dropped with its connection",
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
