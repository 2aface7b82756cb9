//! Generates `docs/configuration.md` from the table of keys, and tests that the file is up to date.
#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "each table of the page shows some of the classes"
)]

use super::keys::{Class, KEYS, KeyGroup, Origin, TOPICS};
use super::tests::build_with;
use std::fmt::Write;
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/configuration.md");
const COMMAND: &str = "WRITE_PAGE=1 cargo xtask test -p zoo-cfg --only the_configuration_page";

const EXAMPLE: &str = "\
dataDir=/var/lib/vivarium
clientPort=2181
tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=200
4lw.commands.whitelist=srvr,mntr,ruok
server.1=zoo1:2888:3888;2181
server.2=zoo2:2888:3888;2181
server.3=zoo3:2888:3888;2181
";

const INTRODUCTION: &str = "\
Use the same file on every server, write each server's ID (0 or higher) to `myid` in its `dataDir`, and run
`vivarium serve zoo.cfg`. As with Apache ZooKeeper, this is a Java properties file:

- Comments start with `#` and need their own line.
- Quotes, `~` and `${VARIABLES}` are not interpreted. Write `\\` as `\\\\`.
- The file is UTF-8; see [text files](text-files.md). Write a Latin-1 value with escapes, such as `caf\\u00e9`, if Apache also reads the file.
- If a key appears twice, the last value wins.
- An unknown key is ignored with a warning that suggests the closest match.
- The server refuses to start rather than ignore a security setting: one that is misspelt, one that is set where it is not
  read (such as `-Dzookeeper.sslQuorum=true`), or a switch that is neither true nor false.
- The file may have at most 1 MiB and 5,000 different keys. The files that it names, and `myid`, may have 32 MiB, and revocation lists 256 MiB.

";

const DEFINES: &str = "\
Keys with an entry under Flag can also be set on the command line or in `SERVER_JVMFLAGS` or `JVMFLAGS`, for example
`-Dzookeeper.snapCount=100000` or `-Djute.maxbuffer=4194304`. Settings in the file override flags. Keep passwords and digests in the file,
because other users of the machine can read a command line. Like Apache's,
`zkServer.sh` and the container image first source `zookeeper-env.sh` and `java.env` from the config directory.
Run as root, they ignore such a file, with a warning, if another user can change it or a directory above it. That includes the
package's `/etc/vivarium` and the image's `/conf`, so run them as the server's user.
`vivarium serve` sources neither file. It refuses to start if one has a security flag for the server whose key is set nowhere else.
";

fn page() -> String {
    let mut page =
        format!("# Configuration\n\n```properties\n{EXAMPLE}```\n\n{INTRODUCTION}{DEFINES}");
    for topic in TOPICS {
        write!(
            page,
            "\n## {}\n\n| Key | Flag | Default | Description |\n| --- | --- | --- | --- |\n",
            topic.title
        )
        .expect("writing to a string cannot fail");
        for key in topic.keys {
            let name = match key.name {
                "server.*" | "group.*" | "weight.*" | "authProvider.*" => {
                    key.name.replace('*', "N")
                }
                name => name.to_owned(),
            };
            let flag = match key.origin {
                Origin::File => "",
                Origin::Property => "`-Dzookeeper.`",
                Origin::BareProperty => "`-D`",
            };
            let default = match key.default {
                "" => "required",
                default => default,
            };
            writeln!(page, "| `{name}` | {flag} | {default} | {} |", key.effect)
                .expect("writing to a string cannot fail");
        }
    }
    let mut section = |title: &str, introduction: &str, reason: fn(&KeyGroup) -> Option<&str>| {
        write!(
            page,
            "\n## {title}\n\n{introduction}\n\n| Keys | Reason |\n| --- | --- |\n"
        )
        .expect("writing to a string cannot fail");
        let mut rows: Vec<(&str, Vec<String>)> = Vec::new();
        for group in KEYS {
            let Some(reason) = reason(group) else {
                continue;
            };
            let names = group.names.iter().map(|name| format!("`{name}`"));
            match rows.iter_mut().find(|(known, _)| *known == reason) {
                Some((_, known)) => known.extend(names),
                None => rows.push((reason, names.collect())),
            }
        }
        for (reason, names) in rows {
            writeln!(page, "| {} | {reason} |", names.join(", "))
                .expect("writing to a string cannot fail");
        }
    };
    section(
        "Accepted with a warning",
        "These keys request a feature that Vivarium does not have.",
        |group| match group.class {
            Class::Missing { instead, .. } | Class::OneOf { instead, .. } => Some(instead),
            _ => None,
        },
    );
    section(
        "Accepted without effect",
        "You can leave these keys in the file.",
        |group| match group.class {
            Class::NoEffect(why) => Some(why),
            Class::Ignored => Some("used only by Apache's tests"),
            _ => None,
        },
    );
    section(
        "Rejected",
        "The server refuses to start with these keys, or with an unknown class in `authProvider.N` or \
         `ssl.authProvider`.",
        |group| match group.class {
            Class::Refused(why) => Some(why),
            _ => None,
        },
    );
    page
}

#[test]
fn the_configuration_page_is_that_of_the_table() {
    let page = page();
    if env::var_os("WRITE_PAGE").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    let written = fs::read_to_string(PAGE).unwrap_or_default();
    assert!(
        written == page,
        "docs/configuration.md is out of date: run {COMMAND}"
    );
}

#[test]
fn the_example_loads_without_warnings() {
    let (config, warnings) = build_with(EXAMPLE, &[("/var/lib/vivarium/myid", "1")]).unwrap();
    assert_eq!(config.servers.len(), 3);
    assert_eq!(warnings, []);
}
