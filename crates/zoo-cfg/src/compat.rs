//! Superseded API, as adapters.
#![expect(deprecated, reason = "this module defines the deprecated API")]

use crate::dynamic_config::write_members;
use std::io;
use std::path::{Path, PathBuf};
use zk_types::{Membership, ServerId};

/// The config file of a server in an ensemble.
#[derive(Clone, Debug)]
#[deprecated(note = "a server from `running::server_settings` writes its config files")]
pub struct DynamicConfig {
    file: PathBuf,
    me: ServerId,
    listed: Membership,
}

impl DynamicConfig {
    /// The files of server `me`, whose config file is `file` and lists these members.
    pub fn new(file: &Path, me: ServerId, listed: Membership) -> Self {
        DynamicConfig {
            file: file.to_path_buf(),
            me,
            listed,
        }
    }

    /// Writes the dynamic file and the config file.
    ///
    /// # Errors
    /// If a file cannot be read or written.
    pub fn write(&mut self, members: &Membership) -> io::Result<()> {
        let listed = members.for_file_of(self.me, &self.listed);
        write_members(&self.file, self.me, &listed, members.get(self.me).is_some())?;
        self.listed = listed;
        Ok(())
    }
}

/// These also test `write_members`, which the adapter calls.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::dynamic_config::NON_MEMBER_KEY;
    use crate::parse_properties;
    use std::fs::{self, Permissions};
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
            "the backup stays the operator's original"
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
    fn the_leaders_wildcard_does_not_replace_a_listed_host() {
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
    fn a_file_in_any_encoding_keeps_its_settings_and_permissions() {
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
