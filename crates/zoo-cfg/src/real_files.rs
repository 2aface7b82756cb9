//! Tests with config files from Helm charts, Kubernetes operators and distributions. Each is
//! accepted, or the error names the cause.

use super::tests::build_with;
use super::{ConfigError, EncryptionSettings, ServerConfig, Settings, Warning, parse_properties};
use shell_core::Accepts;
use zk_types::ServerId;

/// Returns the configuration, and the warnings that need the operator's attention.
fn load(file: &str, files: &[(&str, &str)]) -> (ServerConfig, Vec<String>) {
    let (config, warnings) = build_with(file, files).unwrap();
    let warnings = warnings.into_iter().filter(|warning| warning.matters);
    (config, warnings.map(|Warning { text, .. }| text).collect())
}

const MEMBERS: &str = "server.1=zk-0.zk:2888:3888;2181\nserver.2=zk-1.zk:2888:3888;2181\n\
    server.3=zk-2.zk:2888:3888;2181\n";

/// From an operator for encrypted ensembles.
const ENCRYPTED: &str = "dataDir=/data\n4lw.commands.whitelist=*\nstandaloneEnabled=false\n\
    serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
    ssl.clientAuth=need\nssl.quorum.clientAuth=need\nsecureClientPort=2281\nsslQuorum=true\n\
    ssl.keyStore.location=/k.p12\nssl.keyStore.password=secret\nssl.keyStore.type=PKCS12\n\
    ssl.trustStore.location=/t.p12\nssl.trustStore.password=secret\nssl.trustStore.type=PKCS12\n\
    ssl.quorum.keyStore.location=/k.p12\nssl.quorum.keyStore.password=secret\n\
    ssl.quorum.trustStore.location=/t.p12\nssl.quorum.trustStore.password=secret\n\
    authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n\
    initLimit=5\nsyncLimit=2\nautopurge.purgeInterval=1\n\
    server.1=0.0.0.0:2888:3888:participant;127.0.0.1:12181\n\
    server.2=zk-1:2888:3888:participant;127.0.0.1:12181\n\
    server.3=zk-2:2888:3888:participant;127.0.0.1:12181\n";

#[test]
fn an_encrypted_ensemble_uses_tls_without_warnings() {
    let (config, warnings) = load(ENCRYPTED, &[("/data/myid", "1")]);
    assert_eq!(config.client_port, 12_181);
    assert_eq!(warnings, [""; 0]);
    let encryption = encryption(ENCRYPTED, &config).unwrap();
    let (clients, peers) = (encryption.clients.unwrap(), encryption.peers.unwrap());
    assert_eq!(clients.client_port, Accepts::Plain);
    assert_eq!(clients.secure_port, Some((None, 2281)));
    assert!(peers.dials && peers.accepts == Accepts::Tls && !peers.options.check_server_name);
}

#[test]
fn quorum_hostname_verification_needs_an_explicit_true() {
    let checks = |value: &str| {
        let file = format!("{ENCRYPTED}ssl.quorum.hostnameVerification={value}\n");
        let (config, _) = load(&file, &[("/data/myid", "1")]);
        let peers = encryption(&file, &config).unwrap().peers;
        peers.unwrap().options.check_server_name
    };
    assert!(checks("true") && !checks("") && !checks("false"));
}

#[test]
fn a_server_only_for_encrypted_clients_has_one_port() {
    let file = "dataDir=/data\nsecureClientPort=2281\nssl.keyStore.location=/k.jks\n";
    let (config, _) = load(file, &[]);
    assert_eq!(config.client_port, 2281);
    let clients = encryption(file, &config).unwrap().clients.unwrap();
    assert_eq!(
        (clients.client_port, clients.secure_port),
        (Accepts::Tls, None)
    );
}

/// Apache's container image names the client port in the only `server.N` line.
#[test]
fn a_standalone_server_opens_its_listed_port_and_the_secure_port() {
    let file = "dataDir=/data\nsecureClientPort=2281\nssl.keyStore.location=/k.jks\n\
        ssl.trustStore.location=/t.jks\nserver.1=localhost:2888:3888;2181\n";
    let (config, _) = load(file, &[("/data/myid", "1")]);
    assert_eq!((config.servers.len(), config.client_port), (0, 2181));
    let clients = encryption(file, &config).unwrap().clients.unwrap();
    assert_eq!(clients.client_port, Accepts::Plain);
    assert_eq!(clients.secure_port, Some((None, 2281)));
}

/// `reconfig` requires a client port in a new member's line, so a TLS-only server lists its secure
/// port there.
#[test]
fn a_line_with_the_port_for_tls_opens_none_for_plain_text() {
    for address in ["", "secureClientPortAddress=10.0.0.5\n"] {
        let file = format!(
            "dataDir=/data\nsecureClientPort=2281\n{address}ssl.keyStore.location=/k.jks\n\
             server.1=zk-0:2888:3888:participant;0.0.0.0:2281\n"
        );
        let (config, _) = load(&file, &[("/data/myid", "1")]);
        assert_eq!(config.client_port, 2281);
        let clients = encryption(&file, &config).unwrap().clients.unwrap();
        assert_eq!(
            (clients.client_port, clients.secure_port),
            (Accepts::Tls, None)
        );
    }
}

#[test]
fn unification_spares_the_tls_port_and_misleading_ports_are_a_warning() {
    let unified = "client.portUnification";
    for (line, is_unified, accepts, subject) in [
        ("", false, Accepts::Tls, None),
        ("", true, Accepts::Tls, Some(unified)),
        ("server.1=a:1:2;2281", true, Accepts::Tls, Some(unified)),
        ("server.1=a:1:2;2181", true, Accepts::Both, None),
        ("clientPort=2181", true, Accepts::Both, None),
        ("clientPort=0", false, Accepts::Plain, Some("clientPort=0")),
    ] {
        let file = format!(
            "dataDir=/d\nsecureClientPort=2281\nssl.keyStore.location=/k.jks\n{unified}={is_unified}\n{line}"
        );
        let (config, _) = load(&file, &[]);
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
        let built = EncryptionSettings::build(&settings, &config).unwrap();
        let warning = built.plaintext_warning(&settings, config.client_port);
        let first_word = warning.as_ref().and_then(|it| it.text.split(' ').next());
        assert_eq!(first_word, subject, "{file}");
        assert_eq!(built.clients.unwrap().client_port, accepts, "{file}");
    }
}

#[test]
fn client_certificates_without_a_trust_store_are_a_warning() {
    let file =
        "dataDir=/data\nclientPort=2181\nsecureClientPort=2281\nssl.keyStore.location=/k.jks\n";
    let (config, _) = load(file, &[]);
    let warned = |more: &str| {
        let encryption = encryption(&format!("{file}{more}"), &config).unwrap();
        encryption.trust_store_warning().map(|warning| warning.text)
    };
    assert!(warned("").unwrap().contains("ssl.trustStore.location"));
    assert!(warned("ssl.clientAuth=want\n").is_some());
    assert_eq!(warned("ssl.clientAuth=none\n"), None);
    assert_eq!(warned("ssl.trustStore.location=/t.jks\n"), None);
}

#[test]
fn peer_tls_without_a_trust_store_is_a_warning() {
    let (config, _) = load(ENCRYPTED, &[("/data/myid", "1")]);
    let warning = |file: &str| encryption(file, &config).unwrap().peer_trust_warning();
    assert_eq!(warning(ENCRYPTED), None);
    let key = "ssl.quorum.trustStore.location";
    let warning = warning(&ENCRYPTED.replace(&format!("{key}=/t.p12\n"), "")).unwrap();
    assert!(warning.matters && warning.text.contains(key));
}

#[test]
fn without_a_trust_store_the_host_of_a_dialled_server_is_checked() {
    let (config, _) = load(ENCRYPTED, &[("/data/myid", "1")]);
    let file = ENCRYPTED.replace("ssl.quorum.trustStore.location=/t.p12\n", "");
    let peers = encryption(&file, &config).unwrap().peers.unwrap();
    assert!(peers.options.check_server_name);
}

#[test]
fn an_empty_name_is_no_super_user() {
    let key = "X509AuthenticationProvider.superUser";
    let (config, _) = load(ENCRYPTED, &[("/data/myid", "1")]);
    for (name, supers) in [("", 0), ("CN=admin", 1)] {
        let encryption = encryption(&format!("{ENCRYPTED}{key}={name}\n"), &config).unwrap();
        assert_eq!(encryption.certificates.supers.len(), supers, "{name}");
    }
}

#[test]
fn a_secure_port_of_0_beside_a_plain_port_is_none() {
    let file = "dataDir=/data\nclientPort=2181\nsecureClientPort=0\n";
    let (config, _) = load(file, &[]);
    assert!(encryption(file, &config).unwrap().clients.is_none());
}

#[test]
fn tls_without_a_certificate_never_becomes_plain_text() {
    for (line, prefix) in [
        ("secureClientPort=2281", "ssl."),
        ("client.portUnification=true", "ssl."),
    ] {
        let file = format!("dataDir=/data\nclientPort=2181\n{line}\n");
        let (config, _) = load(&file, &[]);
        let error = encryption(&file, &config).unwrap_err().to_string();
        assert!(
            error.contains(&format!("set {prefix}keyStore.location")),
            "{error}"
        );
    }
}

#[test]
fn an_ensemble_that_asks_for_tls_without_a_certificate_does_not_start() {
    let file = ENCRYPTED.replace("ssl.quorum.keyStore.location=/k.p12\n", "");
    let (config, warnings) = load(&file, &[("/data/myid", "1")]);
    assert!(
        warnings[0].contains("sslQuorum has no effect"),
        "{warnings:?}"
    );
    let error = encryption(&file, &config).unwrap_err().to_string();
    assert!(
        error.contains("set ssl.quorum.keyStore.location"),
        "{error}"
    );
}

fn encryption(file: &str, config: &ServerConfig) -> Result<EncryptionSettings, ConfigError> {
    let properties = parse_properties(file.as_bytes()).unwrap();
    let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
    EncryptionSettings::build(&settings, config)
}

#[test]
fn a_chart_with_explicit_defaults_has_no_warnings() {
    let file = format!(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\npreAllocSize=65536\nsnapCount=100000\n\
         dataDir=/data\nclientPort=2181\nmaxCnxns=0\nmaxClientCnxns=60\nreconfigEnabled=false\n\
         quorumListenOnAllIPs=false\nautopurge.purgeInterval=0\nautopurge.snapRetainCount=3\n\
         4lw.commands.whitelist=srvr, mntr, ruok\nmaxSessionTimeout=40000\nadmin.serverPort=8080\n\
         admin.enableServer=true\npeerType=participant\n{MEMBERS}"
    );
    let (config, warnings) = load(&file, &[("/data/myid", "3\n")]);
    assert_eq!(config.replica.me, ServerId(3));
    assert_eq!(warnings, Vec::<String>::new());
}

#[test]
fn a_sasl_chart_gets_a_warning_about_its_nonexistent_key() {
    let file = "dataDir=/data\nclientPort=2181\n\
        authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
        requireClientAuthScheme=sasl\njaasLoginRenew=3600000\n\
        java.security.auth.login.config=/jaas.conf\n";
    let jaas = "Server {\n    org.apache.zookeeper.server.auth.DigestLoginModule required\n\
        \x20   user_kafka=\"secret\";\n};\nQuorumServer {\n    a.B required\n    user_q=\"x\";\n};\n";
    let (config, warnings) = load(file, &[("/jaas.conf", jaas)]);
    assert_eq!(config.replica.auth.sasl.unwrap().users.len(), 1);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(
        warnings[0].contains("requireClientAuthScheme"),
        "{warnings:?}"
    );
}

#[test]
fn the_first_server_starts_from_a_dynamic_config_file() {
    let file = "dataDir=/data\nstandaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\n\
        metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
        metricsProvider.httpPort=7000\nmetricsProvider.exportJvmInfo=true\ninitLimit=10\nsyncLimit=2\n\
        tickTime=2000\nglobalOutstandingLimit=1000\npreAllocSize=65536\nsnapCount=10000\n\
        commitLogCount=500\nsnapSizeLimitInKb=4194304\nmaxCnxns=0\nmaxClientCnxns=60\n\
        minSessionTimeout=4000\nmaxSessionTimeout=40000\nquorumListenOnAllIPs=false\n\
        dynamicConfigFile=/data/zoo.cfg.dynamic\n";
    let first = "server.1=zk-0.zk-headless.default.svc:2888:3888:participant;2181\n";
    let (config, warnings) = load(file, &[("/data/zoo.cfg.dynamic", first)]);
    assert_eq!(config.servers.len(), 1, "others will join it");
    assert!(config.replica.skip_acl);
    let about = |what: &str| warnings.iter().filter(|line| line.contains(what)).count();
    assert_eq!(
        (about("standaloneEnabled"), about("reconfigEnabled")),
        (0, 0)
    );
    assert_eq!(warnings.len(), 0, "{warnings:#?}");
}

#[test]
fn skip_acl_true_instead_of_yes_keeps_acls_enforced() {
    let file = "clientPort=2181\ninitLimit=300\nsyncLimit=10\nmaxTimeToWaitForEpoch=2000\n\
        maxSessionTimeout=60000000\ndataDir=/data\ndataLogDir=/log\npreAllocSize=131072\n\
        leaderServes=yes\nstandaloneEnabled=true\nskipACL=true\n\
        fastleader.maxNotificationInterval=10000\nserver.1=zk-0:2888:3888\n";
    let (config, warnings) = load(file, &[("/data/myid", "1")]);
    assert!(!config.replica.skip_acl);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(
        warnings[0].contains("skipACL=true is treated as `no`"),
        "{warnings:?}"
    );
}

#[test]
fn members_are_counted_from_zero_or_from_a_thousand() {
    for first in [0, 1_001] {
        let members = (first..first + 3)
            .map(|id| format!("server.{id}=zk-{id}:2888:3888:participant;0.0.0.0:2181\n"));
        let members: String = members.collect();
        let file = format!("tickTime=2000\ninitLimit=10\nsyncLimit=30\ndataDir=/d\n{members}");
        let (config, warnings) = load(&file, &[("/d/myid", &format!("{first}\n"))]);
        assert_eq!(config.replica.me, ServerId(first));
        assert_eq!(config.servers.len(), 3);
        assert_eq!(warnings, Vec::<String>::new());
    }
}

/// HBase, Kafka and the scripts of Hadoop distributions.
#[test]
fn configs_of_bundled_servers_have_no_warnings() {
    for file in [
        "dataDir=/tmp/hbase-root/zookeeper\nclientPort=2181\ninitLimit=10\nsyncLimit=5\n\
         maxClientCnxns=300\nserver.0=localhost:2888:3888\n",
        "# the directory where the snapshot is stored.\ndataDir=/tmp/zookeeper\nclientPort=2181\n\
         maxClientCnxns=0\nadmin.enableServer=false\n# admin.serverPort=8080\n",
        "tickTime=3000\ninitLimit=10\nsyncLimit=5\ndataDir=/hadoop/zookeeper\nclientPort=2181\n\
         autopurge.snapRetainCount=30\nautopurge.purgeInterval=24\nserver.1=host1:2888:3888\n",
        "dataDir=/var/solr/zoo_data\nclientPort=9983\ntickTime=2000\ninitLimit=10\nsyncLimit=5\n\
         4lw.commands.whitelist=mntr,conf,ruok\nautopurge.purgeInterval=1\n",
        "dataDir=/var/lib/zookeeper\ndataLogDir=/var/lib/zookeeper\nclientPort=2181\nmaxClientCnxns=60\n\
         minSessionTimeout=4000\nmaxSessionTimeout=60000\nautopurge.purgeInterval=24\n\
         autopurge.snapRetainCount=5\nquorum.auth.enableSasl=false\nquorum.cnxn.threads.size=20\n\
         admin.enableServer=false\nleaderServes=yes\n",
    ] {
        let (config, warnings) = load(file, &[]);
        assert!(config.servers.is_empty());
        assert_eq!(warnings, Vec::<String>::new());
    }
}

#[test]
fn a_jaas_file_with_a_keytab_is_accepted() {
    let file = "dataDir=/d\nclientPort=2181\njaasLoginRenew=3600000\n\
        kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true\n\
        authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
        java.security.auth.login.config=/jaas\n";
    let jaas = "Server {\n  com.sun.security.auth.module.Krb5LoginModule required\n  useKeyTab=true\n\
        \x20 keyTab=\"/k\"\n  principal=\"zookeeper/h@R\";\n};\n";
    assert_eq!(load(file, &[("/jaas", jaas)]).1, Vec::<String>::new());
}

/// Obsolete keys, keys found only in guides, and unknown keys.
#[test]
fn keys_that_apache_ignores_are_not_errors() {
    let file = "dataDir=/d\nclientPort=2181\nipReachableTimeout=5\ntraceFile=/t\n\
        leader.maxConcurrentSnapshots=5\nleader.maxConcurrentSnapshotTimeout=5\n\
        serverCnxnSocket=x.Y\nfips-mode=true\nmultiAddress.enabled=true\n";
    assert_eq!(load(file, &[]).1, Vec::<String>::new());
    let odd = "dataDir=/d\nclientPort=2181\nzookeeper.datadir.autocreate=true\nheapSize=1G\n\
        authProvider=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
    let (_, warnings) = load(odd, &[]);
    assert!(warnings[0].contains("write datadir.autocreate"));
    assert!(warnings[1].contains("heapSize has no effect"));
    assert!(warnings[2].contains("authProvider has no effect"));
    assert_eq!(warnings.len(), 3);
}
