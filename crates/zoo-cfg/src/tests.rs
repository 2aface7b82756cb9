//! Tests of complete configurations and their error messages.

use super::members::listed_members;
use super::spelling::is_restricting_switch;
use super::{
    ConfigError, Define, Reads, ServerConfig, Settings, TOPICS, Warning, parse_properties,
};
use replica::{FourLetterWords, LocalSessions, ReadOnlyMode, ReaperRules, ReconfigRules};
use std::io;
use std::path::Path;
use std::time::Duration;
use zk_types::ServerId;

pub(super) const STANDALONE: &str = "dataDir=/d\nclientPort=2181\n";
const THREE: &str = "dataDir=/d\nclientPort=2181\ninitLimit=10\nsyncLimit=5\n\
    server.1=a:2888:3888\nserver.2=b:2888:3888\nserver.3=c:2888:3888\n";

const THREE_WITH_RULES: &str = "dataDir=/d\nclientPort=2181\ninitLimit=10\nsyncLimit=5\n\
    server.1=a:2888:3888\nserver.2=b:2888:3888\nserver.3=c:2888:3888\n\
    localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true\nreconfigEnabled=true\n\
    znode.container.checkIntervalMs=2000\nznode.container.maxPerMinute=30\n\
    znode.container.maxNeverUsedIntervalMs=0\nreadonlymode.enabled=true\n";

pub(super) fn build(file: &str) -> Result<(ServerConfig, Vec<Warning>), ConfigError> {
    build_with(file, &[])
}

pub(super) fn build_with(
    file: &str,
    files: &[(&str, &str)],
) -> Result<(ServerConfig, Vec<Warning>), ConfigError> {
    let properties = parse_properties(file.as_bytes()).unwrap();
    let (settings, mut warnings) = Settings::resolve(&properties, &[])?;
    let read = |path: &Path| {
        let found = files.iter().find(|(name, _)| Path::new(name) == path);
        found
            .map(|(_, text)| text.as_bytes().to_vec())
            .ok_or(io::ErrorKind::NotFound.into())
    };
    let (config, more) = ServerConfig::build(&settings, &read)?;
    warnings.extend(more);
    Ok((config, warnings))
}

pub(super) fn refusal(file: &str, files: &[(&str, &str)]) -> String {
    build_with(file, files).unwrap_err().to_string()
}

#[test]
fn a_minimal_file_has_the_defaults_of_apache() {
    let (config, warnings) = build(STANDALONE).unwrap();
    assert_eq!(warnings, []);
    assert!(config.servers.is_empty() && config.replica.members.is_empty());
    assert_eq!(config.data_log_dir, Path::new("/d"));
    assert_eq!(config.client_host, None);
    let replica = config.replica;
    assert_eq!(replica.me, ServerId(1));
    assert_eq!(replica.tick, Duration::from_millis(3_000));
    assert_eq!(replica.session_timeout_min, Duration::from_secs(6));
    assert_eq!(replica.session_timeout_max, Duration::from_secs(60));
    assert_eq!(replica.connections_per_ip_max, 60);
    assert_eq!(replica.connections_max, 0);
    assert_eq!(replica.outstanding_max, 1_000);
    assert_eq!(replica.frame_bytes_max, 1_048_575);
    assert_eq!(replica.snapshot_txns, 300_000);
    assert_eq!(replica.snapshot_nodes_per_txn, 3);
    assert_eq!(replica.snapshot_log_bytes, 1 << 30);
    assert_eq!(replica.snapshots_kept, 3);
    assert_eq!(replica.segment_bytes, 64 << 20);
    assert_eq!(replica.four_letter_words, FourLetterWords::Only(Vec::new()));
    assert!(!replica.extended_types && !replica.enforce_quota && !replica.skip_acl);
    assert_eq!(replica.auth.super_digest, None);
    assert!(replica.auth.sasl.is_none() && replica.auth.enforced_schemes.is_empty());
}

#[test]
fn every_key_that_works_has_its_effect() {
    let file = "dataDir=/d\ndataLogDir=/l\nclientPort=2181\nclientPortAddress=127.0.0.1\n\
        tickTime=500\nminSessionTimeout=100\nmaxSessionTimeout=9000\nmaxClientCnxns=0\n\
        maxCnxns=7\nsnapCount=10\nsnapSizeLimitInKb=2\npreAllocSize=128\n\
        autopurge.snapRetainCount=5\nautopurge.purgeInterval=1\n4lw.commands.whitelist=ruok, mntr\n\
        globalOutstandingLimit=9\nextendedTypesEnabled=TRUE\nenforceQuota=true\nskipACL=yes\n\
        DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\nclientPortListenBacklog=5\n";
    let (config, warnings) = build(file).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(config.data_log_dir, Path::new("/l"));
    assert_eq!(config.client_host.as_deref(), Some("127.0.0.1"));
    assert_eq!(config.backlog, 5);
    let replica = config.replica;
    assert_eq!(replica.tick, Duration::from_millis(500));
    assert_eq!(replica.session_timeout_min, Duration::from_millis(100));
    assert_eq!(replica.session_timeout_max, Duration::from_millis(9_000));
    assert_eq!(
        (replica.connections_per_ip_max, replica.connections_max),
        (0, 7)
    );
    assert_eq!(
        (replica.snapshot_txns, replica.snapshot_log_bytes),
        (10, 2_048)
    );
    assert_eq!(
        replica.snapshot_nodes_per_txn, 0,
        "an explicit snapCount is exact"
    );
    assert_eq!(
        (replica.segment_bytes, replica.snapshots_kept),
        (128 << 10, 5)
    );
    assert_eq!(replica.outstanding_max, 9);
    let words = ["ruok", "mntr"].map(str::to_owned).to_vec();
    assert_eq!(replica.four_letter_words, FourLetterWords::Only(words));
    assert!(replica.extended_types && replica.enforce_quota && replica.skip_acl);
    assert_eq!(
        replica.auth.super_digest.as_deref(),
        Some("super:lK75jTNcA+U9vtVEw5vB51mj/w4=")
    );
}

#[test]
fn local_sessions_reaping_and_reconfiguration_are_settings() {
    let (config, _) = build_with(THREE_WITH_RULES, &[("/d/myid", "1")]).unwrap();
    let replica = config.replica;
    assert_eq!(replica.sessions.local, LocalSessions::UntilEphemeral);
    assert_eq!(replica.sessions.read_only, ReadOnlyMode::On);
    assert_eq!(replica.reaper.interval, Duration::from_secs(2));
    assert_eq!(replica.reaper.per_minute_max, 30);
    assert_eq!(replica.reaper.never_used, None);
    let checked = ReconfigRules::Checked { voters_min: 2 };
    assert_eq!(replica.reconfig, checked);
    let (defaults, _) = build(STANDALONE).unwrap();
    assert_eq!(defaults.replica.sessions.local, LocalSessions::Never);
    assert_eq!(defaults.replica.sessions.read_only, ReadOnlyMode::Off);
    assert_eq!(defaults.replica.reaper, ReaperRules::default());
    assert_eq!(defaults.replica.reconfig, ReconfigRules::Disabled);
}

#[test]
fn sentinel_values_have_their_special_meaning() {
    let replica = |lines: &str| build(&format!("{STANDALONE}{lines}")).unwrap().0.replica;
    assert_eq!(replica("snapSizeLimitInKb=-1").snapshot_log_bytes, 1 << 30);
    assert_eq!(
        replica("autopurge.purgeInterval=0").snapshots_kept,
        u32::MAX
    );
    assert_eq!(
        replica("maxSessionTimeout=-1").session_timeout_max,
        Duration::from_secs(60)
    );
    assert_eq!(
        replica("4lw.commands.whitelist=*").four_letter_words,
        FourLetterWords::All
    );
    assert_eq!(replica("jute.maxbuffer=0x100000").frame_bytes_max, 1 << 20);
    assert_eq!(replica("clientPortListenBacklog=-7").connections_max, 0);
}

#[test]
fn an_unparsable_value_is_the_default_with_a_warning() {
    let defaults = build(STANDALONE).unwrap().0.replica;
    let mut lenient = 0;
    for key in TOPICS.iter().flat_map(|topic| topic.keys) {
        let values = match key.reads {
            Reads::Integer | Reads::Long | Reads::Seconds | Reads::Kibibytes => ["", "many"],
            Reads::True if is_restricting_switch(key.name) => continue,
            Reads::True | Reads::Yes => ["1", "on"],
            Reads::Strictly | Reads::Text => continue,
        };
        lenient += 1;
        for value in values {
            let (config, warnings) = build(&format!("{STANDALONE}{}={value}", key.name)).unwrap();
            let about = |warning: &&Warning| warning.matters && warning.text.contains(key.name);
            assert_eq!(
                warnings.iter().filter(about).count(),
                1,
                "{}={value}",
                key.name
            );
            if key.default != "true" {
                assert_eq!(
                    format!("{:?}", config.replica),
                    format!("{defaults:?}"),
                    "{}",
                    key.name
                );
            }
        }
    }
    assert!(lenient >= 32, "{lenient} keys");
}

#[test]
fn out_of_range_numbers_are_clamped_or_defaulted() {
    let replica = |lines: &str| build(&format!("{STANDALONE}{lines}")).unwrap().0.replica;
    assert_eq!(replica("snapCount=-1").snapshot_txns, 2);
    assert_eq!(replica("maxCnxns=-1").connections_max, 0);
    assert_eq!(replica("globalOutstandingLimit=0").outstanding_max, 1);
    assert_eq!(replica("preAllocSize=1").segment_bytes, 64 << 10);
    assert_eq!(replica("preAllocSize=0").segment_bytes, 64 << 20);
    assert_eq!(replica("jute.maxbuffer=100").frame_bytes_max, 100);
    assert_eq!(
        replica("jute.maxbuffer=1073741824").frame_bytes_max,
        256 << 20
    );
    assert_eq!(replica("jute.maxbuffer=-1").frame_bytes_max, 0xf_ffff);
    assert_eq!(
        replica("znode.container.maxPerMinute=0").reaper,
        ReaperRules::default()
    );
}

#[test]
fn an_interval_may_have_a_unit() {
    let kept = |interval: &str| {
        let file = format!("{STANDALONE}autopurge.purgeInterval={interval}");
        build(&file).map(|(config, _)| config.replica.snapshots_kept)
    };
    for interval in ["1", "12h", "30m", "500ms", "1D", "7s"] {
        assert_eq!(kept(interval), Ok(3), "{interval}");
    }
    for interval in ["0", "0h", "-1"] {
        assert_eq!(kept(interval), Ok(u32::MAX), "{interval}");
    }
    for interval in ["", "h", "daily", "1 h"] {
        assert!(kept(interval).is_err(), "{interval}");
    }
}

#[test]
fn every_encoding_of_a_file_gives_the_same_server() {
    type Save = fn(&str) -> Vec<u8>;
    let as_saved: [(&str, Save); 5] = [
        ("plain", |text| text.into()),
        ("byte-order mark", |text| format!("\u{feff}{text}").into()),
        ("old Macintosh", |text| text.replace('\n', "\r").into()),
        ("Windows", |text| text.replace('\n', "\r\n").into()),
        ("PowerShell", |text| {
            let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            #[expect(clippy::little_endian_bytes, reason = "Windows saves UTF-16 so")]
            Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))
        }),
    ];
    let file = format!("{THREE}sasl.usersFile=/users\njava.security.auth.login.config=/jaas\n");
    let jaas = "Server {\n a.B required\n user_bob=\"b\";\n};\n";
    for (name, save) in as_saved {
        let read = |path: &Path| match path.to_str() {
            Some("/d/myid") => Ok(save("2\n")),
            Some("/users") => Ok(save("eve:e\nron:r\n")),
            Some("/jaas") => Ok(save(jaas)),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        let properties = parse_properties(&save(&file)).unwrap();
        let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
        let (config, _) = ServerConfig::build(&settings, &read).unwrap();
        assert_eq!(config.replica.me, ServerId(2), "{name}");
        let users = config.replica.auth.sasl.unwrap().users;
        let users: Vec<_> = users
            .iter()
            .map(|(user, word)| (user.as_str(), &*word.0))
            .collect();
        assert_eq!(users, [("bob", "b"), ("eve", "e"), ("ron", "r")], "{name}");
    }
}

#[test]
fn an_ensemble_finds_itself_by_its_myid() {
    let (config, warnings) = build_with(THREE, &[("/d/myid", "2\n")]).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(config.replica.me, ServerId(2));
    assert_eq!(config.own_line().unwrap().host, "b");
    assert_eq!(
        (config.replica.init_limit, config.replica.sync_limit),
        (10, 5)
    );
    let members = config.replica.members;
    assert_eq!(members.len(), 3);
    assert_eq!(
        members[2],
        (ServerId(3), "c:2888:3888:participant".to_owned())
    );
}

#[test]
fn one_server_line_is_standalone_and_needs_no_myid() {
    let (config, warnings) = build(&format!("{STANDALONE}server.7=a:1:2")).unwrap();
    assert!(config.servers.is_empty());
    assert_eq!(warnings.len(), 1);
}

#[test]
fn a_growable_single_member_ensemble_checks_myid() {
    let file = format!("{STANDALONE}server.1=a:1:2\n");
    let grows = format!("{file}standaloneEnabled=false\nreconfigEnabled=true\n");
    let me = |file: &str, files| build_with(file, files).unwrap().0.replica.me;
    assert_eq!(me(&grows, &[]), ServerId(1));
    assert_eq!(me(&grows, &[("/d/myid", "1\n")]), ServerId(1));
    let error = refusal(&grows, &[("/d/myid", "2\n")]);
    assert!(
        error.contains("/d/myid contains 2, but the listed servers are 1"),
        "{error}"
    );
    // As with Apache, a standalone server does not look at the file.
    assert_eq!(me(&file, &[("/d/myid", "2\n")]), ServerId(1));
}

#[test]
fn an_even_number_of_servers_is_only_remarked_on() {
    let file = format!("{THREE}server.4=d:2888:3888");
    let (config, warnings) = build_with(&file, &[("/d/myid", "1")]).unwrap();
    assert_eq!(config.servers.len(), 4);
    assert!(warnings[0].text.contains("than 3 would"), "{warnings:?}");
}

#[test]
fn observers_are_servers_without_a_vote() {
    let file = format!("{THREE}peerType=observer\nserver.4=d:2888:3888:observer");
    for id in ["1", "4"] {
        let (config, warnings) = build_with(&file, &[("/d/myid", id)]).unwrap();
        assert_eq!((config.servers.len(), config.replica.members.len()), (4, 3));
        assert_eq!(config.own_line().unwrap().id.to_string(), id);
        assert!(
            !warnings.iter().any(|warning| warning.matters),
            "{warnings:?}"
        );
    }
    let one = "dataDir=/d\nclientPort=1\ninitLimit=1\nsyncLimit=1\nstandaloneEnabled=false\n\
        server.1=a:1:2\nserver.2=b:1:2:observer\n";
    let (config, _) = build_with(one, &[("/d/myid", "2")]).unwrap();
    assert_eq!((config.servers.len(), config.replica.members.len()), (2, 1));
}

#[test]
fn the_client_port_may_come_from_the_servers_own_line() {
    let file = "dataDir=/d\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2;127.0.0.1:9\n\
        server.2=b:1:2;8\nserver.3=c:1:2\n";
    let client = |id| {
        let (config, _) = build_with(file, &[("/d/myid", id)]).unwrap();
        (config.client_host, config.client_port)
    };
    assert_eq!(client("1"), (Some("127.0.0.1".to_owned()), 9));
    let twice = format!("{file}clientPort=9\nclientPortAddress=localhost\n");
    let (config, _) = build_with(&twice, &[("/d/myid", "1")]).unwrap();
    assert_eq!(config.client_host.as_deref(), Some("127.0.0.1"));
    assert_eq!(client("2"), (Some("0.0.0.0".to_owned()), 8));
    assert!(refusal(file, &[("/d/myid", "3")]).starts_with("clientPort is not set"));
}

#[test]
fn a_likely_slip_in_the_users_file_is_named_by_its_line() {
    let file = format!("{STANDALONE}sasl.usersFile=/u\n");
    for line in [
        "bob: secret",
        "bob :secret",
        "bob:secret ",
        "bob:secret # x",
        "al:secret",
    ] {
        let users = format!("al:a b\r\n{line}\n");
        let (_, warnings) = build_with(&file, &[("/u", &users)]).unwrap();
        let [warning] = &warnings[..] else {
            panic!("{line}: {warnings:?}")
        };
        assert!(warning.text.starts_with("/u line 2: ") && !warning.text.contains("secret"));
    }
}

#[test]
fn a_comment_or_quotes_in_a_dynamic_file_are_named() {
    let file = format!("{STANDALONE}dynamicConfigFile=/m\n");
    for (line, cause) in [
        ("server.1=a:1:2 # x", "comment"),
        ("server.1=\"a:1:2\"", "quotes"),
    ] {
        let error = refusal(&file, &[("/m", line)]);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn one_voter_with_an_observer_is_refused_only_at_the_voter() {
    let file = "dataDir=/d\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2;3\nserver.2=b:1:2:observer;3";
    assert!(refusal(file, &[("/d/myid", "1")]).contains("cannot have observers"));
    assert_eq!(
        build_with(file, &[("/d/myid", "2")])
            .unwrap()
            .0
            .servers
            .len(),
        2
    );
}

#[test]
fn a_removed_client_port_leaves_the_config_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("zoo.cfg");
    std::fs::write(
        &file,
        "clientPort=7\nsecureClientPortAddress=\nserver.1=a:1:2;7;8\n",
    )
    .unwrap();
    let members = zk_types::Membership::parse("server.1=a:1:2;;8\nversion=5").unwrap();
    crate::dynamic_config::write_members(&file, ServerId(1), &members, true).unwrap();
    let text = std::fs::read_to_string(file).unwrap();
    assert!(
        text.starts_with("secureClientPortAddress=\ndynamicConfigFile="),
        "{text}"
    );
}

#[test]
fn a_wildcard_client_address_does_not_override_the_server_line() {
    for any in ["0.0.0.0", "[::]"] {
        let file = format!(
            "dataDir=/d\ninitLimit=1\nsyncLimit=1\nclientPort=9\nclientPortAddress={any}\n\
             server.1=a:1:2;127.0.0.1:9\nserver.2=b:1:2;9\n"
        );
        let (config, _) = build_with(&file, &[("/d/myid", "1")]).unwrap();
        assert_eq!(config.client_host.as_deref(), Some("127.0.0.1"));
    }
}

#[test]
fn a_standalone_server_accepts_zero_init_and_sync_limits() {
    let (config, _) = build(&format!("{STANDALONE}initLimit=0\nsyncLimit=0\n")).unwrap();
    assert_eq!(
        (config.replica.init_limit, config.replica.sync_limit),
        (10, 10)
    );
}

/// The file that the official container image of Apache writes for a server on its own.
#[test]
fn the_config_of_apaches_container_image_is_accepted() {
    let file = "dataDir=/data\ndataLogDir=/datalog\ntickTime=2000\ninitLimit=5\nsyncLimit=2\n\
        autopurge.snapRetainCount=3\nautopurge.purgeInterval=0\nmaxClientCnxns=60\n\
        standaloneEnabled=true\nadmin.enableServer=true\nserver.1=localhost:2888:3888;2181\n";
    let (config, _) = build_with(file, &[("/data/myid", "1")]).unwrap();
    assert!(config.servers.is_empty());
    assert_eq!(config.replica.me, ServerId(1));
    assert_eq!(
        (config.client_host, config.client_port),
        (Some("0.0.0.0".to_owned()), 2181)
    );
}

#[test]
fn no_password_is_written_to_the_log() {
    let secret = "ssl.old.password=hunter2\nssl.keyStore.password=hunter2 # mine\n";
    let (_, warnings) = build(&format!("{STANDALONE}{secret}")).unwrap();
    let text: String = warnings.into_iter().map(|warning| warning.text).collect();
    assert!(
        text.contains("ssl.old.password") && !text.contains("hunter2"),
        "{text}"
    );
    let wrong = "DigestAuthenticationProvider.superDigest=hunter2\n";
    let (_, warnings) = build(&format!("{STANDALONE}{wrong}")).unwrap();
    assert!(warnings[0].matters && !warnings[0].text.contains("hunter2"));
}

#[test]
fn members_may_come_from_a_dynamic_file() {
    let file = "dataDir=/d\nclientPort=1\ninitLimit=1\nsyncLimit=1\ndynamicConfigFile=/dyn\n";
    let members = "version=100000003\nserver.1=a:1:2\nserver.2=b:1:2\nweight.1=2\n";
    let (config, _) = build_with(file, &[("/dyn", members), ("/d/myid", "2")]).unwrap();
    assert_eq!(config.servers.len(), 2);
    let error = refusal(file, &[("/dyn", "tickTime=1")]);
    assert!(
        error.contains("/dyn line 1: `tickTime` is not allowed"),
        "{error}"
    );
    let error = refusal(&format!("{file}server.1=a:1:2"), &[("/dyn", members)]);
    assert!(error.contains("line 6: server.1 is not allowed"), "{error}");
    assert!(refusal(file, &[]).contains("cannot be read"));
}

#[test]
fn a_server_that_is_not_a_member_has_its_own_line_in_the_static_file() {
    let file = "dataDir=/d\ndynamicConfigFile=/dyn.1f\nvivarium.nonMember.3=c:1:2;9\n";
    let others = "server.1=a:1:2\nserver.2=b:1:2\n";
    for (more, own, group) in [
        ("", "c:1:2:participant;0.0.0.0:9", None),
        ("group.7=1:2", "c:1:2:participant;0.0.0.0:9", Some(7)),
        ("server.3=d:1:2;8", "d:1:2:participant;0.0.0.0:8", None),
    ] {
        let dynamic = format!("{others}{more}");
        let (config, _) = build_with(file, &[("/dyn.1f", &dynamic), ("/d/myid", "3")]).unwrap();
        assert_eq!(config.own_line().unwrap().canonical(), own);
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
        let read = |_: &Path| Ok(dynamic.clone().into_bytes());
        let members = listed_members(&settings, &read, &mut Vec::new()).unwrap();
        let member = members.get(ServerId(3)).unwrap();
        assert_eq!((&*member.to_string(), member.group), (own, group));
    }
}

#[test]
fn members_keep_all_their_addresses() {
    let file = format!("{THREE}server.2=y:1:2|x:3:4;2181\nserver.4=p:1:2|q:1:2:observer\n");
    let (config, _) = build_with(&file, &[("/d/myid", "2")]).unwrap();
    let whole = "x:3:4|y:1:2:participant;0.0.0.0:2181";
    assert_eq!(config.replica.members[1], (ServerId(2), whole.to_owned()));
    assert_eq!(config.own_line().unwrap().host, "x");
    let properties = parse_properties(file.as_bytes()).unwrap();
    let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
    let members = listed_members(&settings, &|_| Ok(Vec::new()), &mut Vec::new()).unwrap();
    let text = |id| members.get(ServerId(id)).unwrap().to_string();
    assert_eq!([text(2), text(4)], [whole, "p:1:2|q:1:2:observer"]);
    let contradictory = format!("{THREE}server.4=p:1:2:participant|q:1:2:observer");
    assert!(refusal(&contradictory, &[]).contains("must be a server address"));
}

#[test]
fn mistakes_that_apache_runs_with_are_warnings() {
    for (line, warning) in [
        (
            "tick\u{a0}Time=1",
            "tick\\u{a0}Time has no effect: unknown key; did you mean `tickTime`?",
        ),
        (
            "server.4=a:2888:9",
            "server.1 and server.4 have the same address",
        ),
        (
            "audit.impl.class=org.example.Audit",
            "audit.impl.class has no effect",
        ),
    ] {
        let (_, warnings) = build_with(&format!("{THREE}{line}"), &[("/d/myid", "1")]).unwrap();
        assert!(
            warnings[0].matters && warnings[0].text.contains(warning),
            "{warnings:?}"
        );
    }
}

#[test]
fn a_super_digest_that_no_password_matches_is_reported() {
    let sha_1 = "super:lK75jTNcA+U9vtVEw5vB51mj/w4=";
    for (value, more, why) in [
        ("super:password", "", "it is not a digest"),
        ("super:p@ss", "", "it is not a digest"),
        (&format!("\"{sha_1}\""), "", "quotes"),
        (&sha_1[6..], "", "it is not a digest"),
        (sha_1, "digestAlg=SHA-256", "its hash has 20 bytes"),
        (sha_1, "enabled=false", "enabled is false"),
    ] {
        let key = "DigestAuthenticationProvider";
        let file =
            format!("{STANDALONE}{key}.superDigest={value}\n{key}.digestAlg=SHA1\n{key}.{more}");
        let (config, warnings) = build(&file).unwrap();
        assert_eq!(config.replica.auth.super_digest, None);
        let reported = |warning: &Warning| warning.matters && warning.text.contains(why);
        assert!(warnings.iter().any(reported), "{warnings:?}");
    }
}

#[test]
fn groups_and_weights_reach_the_server() {
    let groups = "group.1=1:2\ngroup.2=3\nweight.3=2\n";
    let servers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    let voters = |file: &str, dynamic: &str| {
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (settings, _) = Settings::resolve(&properties, &[]).unwrap();
        let mut warnings = Vec::new();
        let read = |_: &Path| Ok(dynamic.as_bytes().to_vec());
        let members = listed_members(&settings, &read, &mut warnings);
        members.map(|members| (members, warnings.len()))
    };
    let named = voters(&format!("{servers}group.east=1:2\ngroup.west=3\n"), "");
    assert!(named.unwrap_err().to_string().contains("group.east"));
    voters(&format!("{servers}server.4=d:1:2;2181;2281;\n"), "").unwrap();
    let (members, warnings) = voters(&format!("{servers}{groups}"), "").unwrap();
    let weights: Vec<_> = members
        .voters()
        .map(|(_, one)| (one.group, one.weight))
        .collect();
    assert_eq!(weights, [(Some(1), 1), (Some(1), 1), (Some(2), 2)]);
    assert_eq!(warnings, 0);
    let dynamic = voters("dynamicConfigFile=/dyn", &format!("{servers}{groups}"));
    assert_eq!(dynamic.unwrap().0, members);
    let (members, warnings) = voters(&format!("{servers}weight.1=2"), "").unwrap();
    assert!(members.is_empty() && warnings == 1);
    let observed = format!("{servers}server.4=d:1:2:observer\nweight.4=1");
    let (members, warnings) = voters(&observed, "").unwrap();
    assert_eq!(
        (members.len(), members.voters().count(), warnings),
        (4, 3, 1)
    );
    let error = voters(&format!("{servers}group.1=1:2"), "").unwrap_err();
    assert!(
        error
            .to_string()
            .contains("server 3 is a voter but is in no group"),
        "{error}"
    );
}

#[test]
fn every_invalid_config_has_its_message() {
    let alone = |lines: &str| format!("{STANDALONE}{lines}");
    let three = |lines: &str| format!("{THREE}{lines}");
    let myid: &[(&str, &str)] = &[("/d/myid", "1")];
    for (file, files, message) in [
        ("clientPort=1".to_owned(), myid, "dataDir is not set"),
        ("dataDir=/d".to_owned(), myid, "clientPort is not set"),
        (
            "dataDir=/d\nclientPortAddress=h".to_owned(),
            myid,
            "clientPortAddress is set but",
        ),
        (
            alone("tickTime=0"),
            myid,
            "line 3: `tickTime=0` must be an integer from 1",
        ),
        (alone("tickTime=fast"), myid, "`tickTime=fast` must be"),
        (
            alone("clientPort=65536"),
            myid,
            "must be an integer from 0 to 65535",
        ),
        (
            alone("minSessionTimeout=9\nmaxSessionTimeout=8"),
            myid,
            "must not be larger",
        ),
        (alone("electionAlg=1"), myid, "electionAlg must be 3"),
        (
            alone("quorumListenOnAllIPs=maybe"),
            myid,
            "must be true or false",
        ),
        (
            alone("tickTime=2000 # ms"),
            myid,
            "a comment must be on its own line",
        ),
        (
            alone("server.1=\"a:1:2\""),
            myid,
            "quotes become part of the value",
        ),
        (
            alone("server.1=a"),
            myid,
            "line 3: `server.1=a` must be a server address",
        ),
        (alone("server.-1=a:1:2"), myid, "must be a server address"),
        (
            alone("server.1=a:1:2:observer"),
            myid,
            "all servers are observers",
        ),
        (three("initLimit=0"), myid, "initLimit is not set"),
        (three("server.01=d:1:2"), myid, "server 1 is listed twice"),
        (
            three(""),
            &[],
            "/d/myid is missing; create it with this server's ID (one of 1",
        ),
        (three(""), &[("/d/myid", "x")], "/d/myid contains `x`"),
        (
            three(""),
            &[("/d/myid", "1\u{200b}2")],
            "/d/myid contains `1\\u{200b}2`",
        ),
        (
            three(""),
            &[("/d/myid", "9")],
            "/d/myid contains 9, but the listed servers are 1, 2, 3",
        ),
        (
            three("server.1=a:2888:3888;2182"),
            myid,
            "the client address is 2181 in clientPort",
        ),
    ] {
        let error = refusal(&file, files);
        assert!(error.contains(message), "{error:?} should say {message:?}");
    }
}

#[test]
fn a_system_property_can_be_set_by_a_define() {
    let define = Define {
        name: "zookeeper.maxCnxns".to_owned(),
        value: "4".to_owned(),
    };
    let properties = parse_properties(STANDALONE.as_bytes()).unwrap();
    let (settings, _) = Settings::resolve(&properties, &[define]).unwrap();
    let none = |_: &Path| Err(io::ErrorKind::NotFound.into());
    let (config, _) = ServerConfig::build(&settings, &none).unwrap();
    assert_eq!(config.replica.connections_max, 4);
}
