//! Every config file that a server rewrites loads again, with the same members and settings.

use super::write_members;
use crate::{Configured, load};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::{ffi::OsStrExt, fs::PermissionsExt};
use zk_types::{Membership, ServerId};

const ME: ServerId = ServerId(1);
const SETTINGS: &[&str] = &[
    "# caf\u{e9} \\",
    "standaloneEnabled=false",
    "peerType=observer",
    "clientPort : 21\\\n  81",
    "ssl.keyStore.password=p\u{e4}ss\\\\",
    "maxClientCnxns=7",
    "secureClientPort=0",
];

/// Servers 1 to N in any roles, of which the last one votes.
fn members() -> impl Strategy<Value = Membership> {
    let host = select(&["a", "[::1]", "0.0.0.0", "h\u{f6}\\ust"][..]);
    let ports = select(&["", ";2181", ";127.0.0.1:2181", ";2181;2281", ";;2281"][..]);
    let servers = prop::collection::vec((host, any::<bool>(), ports), 2..5);
    (servers, any::<bool>()).prop_map(|(servers, has_groups)| {
        let mut lines = Vec::new();
        for (id, (host, votes, ports)) in (1..).zip(&servers) {
            let votes = *votes || id == servers.len();
            let role = if votes { "participant" } else { "observer" };
            lines.push(format!("server.{id}={host}:288{id}:388{id}:{role}{ports}"));
            if has_groups && votes {
                lines.push(format!("group.{id}={id}\nweight.{id}={id}"));
            }
        }
        Membership::parse(&lines.join("\n")).unwrap()
    })
}

fn encode(text: &str, encoding: &str) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    match encoding {
        "Latin-1" => {
            // Only the comment may have such a byte.
            let text = text.replace('\u{e4}', "\\u00e4").replace('\u{a0}', " ");
            text.chars().map(|it| u8::try_from(it).unwrap()).collect()
        }
        #[expect(clippy::little_endian_bytes, reason = "Windows saves UTF-16 so")]
        "UTF-16" => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        "UTF-8 with a mark" => marked.into_bytes(),
        _ => text.into(),
    }
}

/// Everything but the members and the client ports, which follow the server's line.
fn settings(configured: &Configured) -> impl PartialEq + std::fmt::Debug {
    let mut replica = configured.server.replica.clone();
    replica.members.clear();
    let properties = configured.system_properties.clone();
    let tls = configured.encryption.peers.clone().map(|it| it.options);
    (format!("{replica:?}"), properties, tls)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_rewritten_file_loads_with_the_same_members_and_settings(
        directory in "x[a-z =:#!$\\\\u\n\r\t\u{e9}\u{65e5}\u{1f600}]{0,4}",
        keys in subsequence(SETTINGS, 0..=SETTINGS.len()),
        indent in select(&["", " \t", "\u{a0}"][..]),
        ending in select(&["", "\n", "\\", "\\\n"][..]),
        newline in select(&["\n", "\r\n", "\r"][..]),
        encoding in select(&["UTF-8", "UTF-8 with a mark", "UTF-16", "Latin-1"][..]),
        changes in prop::collection::vec((members(), any::<bool>()), 1..4),
    ) {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("myid"), "1").unwrap();
        fs::create_dir(home.path().join(&directory)).unwrap();
        let file = home.path().join(directory).join("zoo.cfg");
        let text = format!(
            "dataDir={}\n{indent}server.1=a:1:2;2181\n{indent}server.2=\\\n b:1:2\\ \n\
             ssl.keyStore.location=/a.pem\nsslQuorum=true\nssl.quorum.keyStore.location=/\u{e4}.pem\n\
             {}\ninitLimit=7\nsyncLimit=3{ending}",
            home.path().display(),
            keys.join("\n"),
        );
        fs::write(&file, encode(&text.replace('\n', newline), encoding)).unwrap();
        let start = || load(&[file.to_str().unwrap().to_owned()], &[]).unwrap();
        let before = start();
        for (version, (members, is_member)) in (1..).zip(changes) {
            let members = Membership::parse(&format!("{members}\nversion={version}")).unwrap();
            write_members(&file, ME, &members, is_member).unwrap();
            let after = start();
            prop_assert_eq!(settings(&after), settings(&before));
            let own = |list: &Membership| list.get(ME).map(ToString::to_string);
            prop_assert_eq!(own(&after.members), own(&members));
            prop_assert_eq!(after.members.without_member(ME), members.without_member(ME));
        }
    }
}

#[test]
fn a_leftover_temporary_file_is_not_written_to() {
    let home = tempfile::tempdir().unwrap();
    let [file, leftover, twin] = ["zoo.cfg", "zoo.cfg.tmp", "twin"].map(|it| home.path().join(it));
    fs::write(&file, "").unwrap();
    fs::write(&leftover, "old").unwrap();
    fs::set_permissions(&leftover, Permissions::from_mode(0o444)).unwrap();
    // Permissions do not stop root, but the second name shows a write.
    fs::hard_link(&leftover, &twin).unwrap();
    let members = Membership::parse("server.1=a:1:2").unwrap();
    write_members(&file, ME, &members, true).unwrap();
    assert_eq!(fs::read(twin).unwrap(), b"old");
}

#[test]
fn a_directory_that_the_file_cannot_name_is_refused() {
    let file = OsStr::from_bytes(b"/caf\xe9/zoo.cfg").as_ref();
    let error = write_members(file, ME, &Membership::default(), true).unwrap_err();
    assert!(error.to_string().contains("not UTF-8"), "{error}");
}
