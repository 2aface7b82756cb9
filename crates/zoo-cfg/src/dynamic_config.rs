//! Writes the members that the log names beside `zoo.cfg`, as Apache does: `zoo.cfg.dynamic.VERSION` has
//! the lines of the servers, and `zoo.cfg` names that file in their place. The log decides who is a
//! member; the files are for scripts, and for a server whose disk is replaced.
//!
//! Source: `operations.md` §4.3; Apache `QuorumPeerConfig.java`, `editStaticConfig`.

use crate::{Property, decode, parse_properties};
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use zk_types::{Membership, ServerId};

/// Holds a server's own line while it is not a member. Scripts take a line in the dynamic file as proof of membership.
pub(crate) const NON_MEMBER_KEY: &str = "vivarium.nonMember.";

/// Writes the dynamic file for these members, and then points the config file `file` to it.
pub fn write_members(
    file: &Path,
    me: ServerId,
    members: &Membership,
    is_member: bool,
) -> io::Result<()> {
    let dynamic = beside(file, &format!(".dynamic.{:x}", members.version()));
    let dynamic = std::path::absolute(dynamic)?;
    let before = fs::read(file)?;
    let properties = parse_properties(&before).map_err(io::Error::other)?;
    // The file may have passwords.
    let permissions = fs::metadata(file)?.permissions();
    let left_out = (!is_member).then_some(me);
    replace(&dynamic, lines(members, left_out).as_bytes(), &permissions)?;
    if !properties
        .iter()
        .any(|property| property.key == "dynamicConfigFile")
    {
        replace(&beside(file, ".bak"), &before, &permissions)?;
    }
    let own = members.get(me);
    let has_client_port = own.is_some_and(|own| own.client.is_some());
    let moves = |property: &&Property| moves(&property.key, has_client_port);
    let moved: Vec<usize> = properties
        .iter()
        .filter(moves)
        .map(|one| one.line)
        .collect();
    // In UTF-16 the appended line would be no text.
    let text = decode(&before).map_or(before, String::into_bytes);
    let mut after = without(&text, &moved);
    if after.last().is_some_and(|byte| *byte != b'\n') {
        after.push(b'\n');
    }
    if let Some(own) = own.filter(|_| !is_member) {
        writeln!(after, "{NON_MEMBER_KEY}{me}={own}")?;
    }
    writeln!(after, "dynamicConfigFile={}", dynamic.display())?;
    replace(file, &after, &permissions)
}

fn beside(file: &Path, suffix: &str) -> PathBuf {
    let mut name = file.to_path_buf().into_os_string();
    name.push(suffix);
    PathBuf::from(name)
}

/// Whether a key does not stay in the main file, or contradicts the server's own line.
fn moves(key: &str, has_client_port: bool) -> bool {
    let of_members = ["server.", "group.", "weight.", NON_MEMBER_KEY];
    of_members.iter().any(|prefix| key.starts_with(prefix))
        || ["dynamicConfigFile", "peerType"].contains(&key)
        || has_client_port && ["clientPort", "clientPortAddress"].contains(&key)
}

/// A file without the properties that begin in these lines, counted from 1.
fn without(file: &[u8], moved: &[usize]) -> Vec<u8> {
    let mut kept = Vec::new();
    let mut is_moved = false;
    let mut continues = false;
    for (line, bytes) in (1..).zip(file.split_inclusive(|byte| *byte == b'\n')) {
        is_moved = moved.contains(&line) || continues && is_moved;
        if !is_moved {
            kept.extend_from_slice(bytes);
        }
        let text = bytes.trim_ascii_end();
        let slashes = text.iter().rev().take_while(|byte| **byte == b'\\');
        continues = slashes.count() % 2 == 1;
    }
    kept
}

/// The members without their version, and without one server, sorted as text.
fn lines(members: &Membership, left_out: Option<ServerId>) -> String {
    let text = match left_out {
        Some(server) => members.clone().without_member(server).to_string(),
        None => members.to_string(),
    };
    let mut lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.starts_with("version="))
        .collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// Replaces a file atomically and durably.
pub fn replace(path: &Path, bytes: &[u8], permissions: &Permissions) -> io::Result<()> {
    let temporary = beside(path, ".tmp");
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temporary)?;
    file.write_all(bytes)?;
    file.set_permissions(permissions.clone())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory_of(path)
}

/// Makes the creation, renaming or removal of a file durable.
pub fn sync_directory_of(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    fs::File::open(path.parent().unwrap_or(&path))?.sync_all()
}

#[cfg(test)]
#[expect(
    deprecated,
    reason = "the adapter drives the writer, so this tests both"
)]
mod tests {
    use super::*;
    use crate::DynamicConfig;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_members_go_to_a_file_of_their_own_and_the_rest_stays() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("zoo.cfg");
        let before = "# ours\ntickTime=2000\nclientPort=2181\nserver.1=a:1:2\nserver.2=b:1:2\\\n  ;2181\n\
                      dataDir=/d";
        fs::write(&file, before).unwrap();
        let text = "server.10=c:1:2:observer\nserver.2=b:1:2;2181\nversion=1f";
        let members = Membership::parse(text).unwrap();
        let mut config = DynamicConfig::new(&file, ServerId(2), Membership::default());
        config.write(&members).unwrap();
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap();
        let dynamic = directory.path().join("zoo.cfg.dynamic.1f");
        let expected = format!(
            "# ours\ntickTime=2000\ndataDir=/d\ndynamicConfigFile={}\n",
            dynamic.display()
        );
        assert_eq!(read("zoo.cfg"), expected);
        let servers = "server.10=c:1:2:observer\nserver.2=b:1:2:participant;0.0.0.0:2181";
        assert_eq!(read("zoo.cfg.dynamic.1f"), servers);
        assert_eq!(read("zoo.cfg.bak"), before);
        let next = Membership::parse(&text.replace("1f", "20")).unwrap();
        config.write(&next).unwrap();
        assert_eq!(read("zoo.cfg.dynamic.20"), servers);
        assert_eq!(
            read("zoo.cfg.bak"),
            before,
            "it is the last file of the operator"
        );
        assert_eq!(read("zoo.cfg").matches("dynamicConfigFile").count(), 1);
        let others = Membership::parse("server.10=c:1:2;2181\nversion=21").unwrap();
        config.write(&others).unwrap();
        assert_eq!(
            read("zoo.cfg.dynamic.21"),
            "server.10=c:1:2:participant;0.0.0.0:2181"
        );
        let own = "vivarium.nonMember.2=b:1:2:participant;0.0.0.0:2181\n";
        assert!(
            read("zoo.cfg").contains(own),
            "it was removed, and can start again"
        );
        config.write(&next).unwrap();
        assert!(
            !read("zoo.cfg").contains(NON_MEMBER_KEY),
            "it is a member again"
        );
    }

    #[test]
    fn the_wildcard_of_the_leader_does_not_replace_the_host_that_a_file_knows() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("zoo.cfg");
        let before = "server.1=a:1:2\nserver.2=0.0.0.0:1:2";
        fs::write(&file, before).unwrap();
        let listed = Membership::parse(before).unwrap();
        let mut config = DynamicConfig::new(&file, ServerId(2), listed);
        for (version, role) in [("1f", "observer"), ("20", "participant")] {
            let of_leader = format!(
                "server.1=0.0.0.0:1:2\nserver.2=b:1:2\nserver.3=c:1:2:{role}\nversion={version}"
            );
            config
                .write(&Membership::parse(&of_leader).unwrap())
                .unwrap();
            let written = directory.path().join(format!("zoo.cfg.dynamic.{version}"));
            let expected = format!(
                "server.1=a:1:2:participant\nserver.2=0.0.0.0:1:2:participant\nserver.3=c:1:2:{role}"
            );
            assert_eq!(fs::read_to_string(written).unwrap(), expected);
        }
    }

    #[test]
    fn a_file_in_any_encoding_keeps_its_settings_and_its_readers() {
        let text = "\u{feff}dataDir=/d\r\nserver.2=b:1:2;2181\r\nssl.keyStore.password=x\r\n";
        let utf_16 = text.encode_utf16().flat_map(u16::to_le_bytes);
        let saved: [Vec<u8>; 3] = [text.into(), text.replace('\n', "").into(), utf_16.collect()];
        for saved in saved {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("zoo.cfg");
            fs::write(&file, saved).unwrap();
            fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
            let members = Membership::parse("server.2=b:1:2;2181\nversion=1f").unwrap();
            let mut config = DynamicConfig::new(&file, ServerId(2), Membership::default());
            config.write(&members).unwrap();
            let properties = parse_properties(&fs::read(&file).unwrap()).unwrap();
            let keys: Vec<&str> = properties.iter().map(|one| &*one.key).collect();
            let expected = ["dataDir", "ssl.keyStore.password", "dynamicConfigFile"];
            assert_eq!(keys, expected);
            for name in ["zoo.cfg", "zoo.cfg.bak", "zoo.cfg.dynamic.1f"] {
                let file = fs::metadata(directory.path().join(name)).unwrap();
                assert_eq!(file.permissions().mode() & 0o777, 0o640, "{name}");
            }
        }
    }
}
