//! Keeps the member list outside the data directory, where it outlives a lost disk.
//!
//! The file has one line: the text of [`Members`].

use crate::{Members, Notice, StartError};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::path::{self, Path, PathBuf};
use wal_fs::WhenMissing;
use zab_node::{MemberAddress, ServerId};

type Addresses = BTreeMap<ServerId, MemberAddress>;

pub(crate) struct MembersFile {
    path: PathBuf,
    /// Where the next list is written before it replaces the file.
    draft: PathBuf,
    /// What the file is known to hold.
    stored: Option<Members>,
}

impl MembersFile {
    /// Checks the file's place, and reads nothing. `missing` applies to the file's own directory.
    pub(crate) fn locate(
        given: &Path,
        me: ServerId,
        data_directory: &Path,
        missing: WhenMissing,
    ) -> Result<MembersFile, StartError> {
        let unusable = |source| StartError::MembersFile {
            path: given.to_owned(),
            source,
        };
        let path = resolve(given).map_err(unusable)?;
        if resolve(data_directory).is_ok_and(|directory| path.starts_with(directory)) {
            return Err(StartError::MembersFileInDirectory(given.to_owned()));
        }
        let parent = path.parent().unwrap_or(&path);
        if missing == WhenMissing::Create {
            fs::create_dir_all(parent).map_err(unusable)?;
        }
        wal_fs::sync_parents(parent).map_err(unusable)?;
        let mut draft = path.clone().into_os_string();
        draft.push(format!(".{me}.tmp"));
        Ok(MembersFile {
            path,
            draft: draft.into(),
            stored: None,
        })
    }

    /// Reads the file, if it exists, and checks that it can be replaced.
    pub(crate) fn load(mut self) -> Result<MembersFile, StartError> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.map_err(|error| self.unusable(error))?),
        };
        let parse = |bytes: Vec<u8>| {
            String::from_utf8_lossy(&bytes)
                .trim_start_matches('\u{feff}')
                .trim()
                .parse::<Members>()
        };
        let stored = bytes.map(parse).transpose();
        self.stored = stored.map_err(|source| StartError::MembersFileInvalid {
            path: self.path.clone(),
            source,
        })?;
        let probe = rustix::fs::access(self.directory(), rustix::fs::Access::WRITE_OK);
        probe.map_err(|error| self.unusable(error.into()))?;
        Ok(self)
    }

    /// Whether the file shows that the node has served in a cluster.
    pub(crate) fn has_served(&self) -> bool {
        self.stored.is_some()
    }

    /// Fails if the node has served in a cluster.
    pub(crate) fn require_unused(&self) -> Result<(), StartError> {
        match self.stored {
            Some(_) => Err(StartError::MembersFileUsed(self.path.clone())),
            None => Ok(()),
        }
    }

    /// The list to start with: the stored voters, each at its `given` address if it has one.
    pub(crate) fn merge(&self, given: &Addresses) -> Addresses {
        let Some(stored) = self.stored.as_ref().filter(|it| !is_foreign(it, given)) else {
            return given.clone();
        };
        let voters = stored.iter();
        let voters = voters.map(|(id, address)| (*id, given.get(id).unwrap_or(address).clone()));
        voters.collect()
    }

    /// Reports that `members` come from this file.
    pub(crate) fn notice_of(&self, members: Members) -> Notice {
        let path = self.path.clone();
        Notice::MembersLoaded { members, path }
    }

    /// Writes `members` unless the file has them, and returns what to report.
    pub(crate) fn update(&mut self, members: &Members) -> Option<Notice> {
        if self.stored.as_ref() == Some(members) {
            return None;
        }
        let (members, path) = (members.clone(), self.path.clone());
        let result = self.write(&members);
        // After a failure, the file may have either list.
        self.stored = result.is_ok().then(|| members.clone());
        Some(match result {
            Ok(()) => Notice::MembersStored { members, path },
            Err(error) => Notice::MembersNotStored {
                members,
                path,
                error,
            },
        })
    }

    /// Replaces whatever the file holds.
    pub(crate) fn replace(&self, members: &Members) -> Result<(), StartError> {
        self.write(members).map_err(|error| self.unusable(error))
    }

    /// A crash leaves the old list or the new one.
    fn write(&self, members: &Members) -> io::Result<()> {
        let mut file = File::create(&self.draft)?;
        file.write_all(format!("{members}\n").as_bytes())?;
        file.sync_all()?;
        fs::rename(&self.draft, &self.path)?;
        File::open(self.directory())?.sync_all()
    }

    fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    fn unusable(&self, source: io::Error) -> StartError {
        let path = self.path.clone();
        StartError::MembersFile { path, source }
    }
}

/// Whether the lists have voters in common, but agree on no address: the cluster has moved as a
/// whole, or is a copy. The node tells that from its log by the same rule. One stored address in its
/// list would hide it, and the copy would dial the original.
fn is_foreign(stored: &Addresses, given: &Addresses) -> bool {
    let is_dialable = |address: &MemberAddress| {
        !(address.host.parse::<IpAddr>()).is_ok_and(|ip| ip.is_unspecified())
    };
    let mut common = stored
        .keys()
        .filter(|id| is_dialable(&stored[*id]) && given.get(*id).is_some_and(is_dialable))
        .peekable();
    common.peek().is_some() && common.all(|id| stored[id] != given[id])
}

/// The absolute path, without links as far as it exists.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let path = path::absolute(path)?;
    let resolved = path.ancestors().find_map(|ancestor| {
        let mut resolved = ancestor.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(ancestor).ok()?);
        Some(resolved)
    });
    Ok(resolved.unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(stored: &str, given: &str) -> String {
        let file = MembersFile {
            path: PathBuf::new(),
            draft: PathBuf::new(),
            stored: stored.parse().ok(),
        };
        let merged = file.merge(&given.parse::<Members>().unwrap());
        Members::from_iter(merged).to_string()
    }

    #[test]
    fn the_file_names_the_voters_and_given_addresses_win() {
        assert_eq!(merged("", "1=a:1:2"), "1=a:1:2");
        assert_eq!(merged("4=d:1:2", "1=a:1:2"), "4=d:1:2");
        assert_eq!(
            merged("2=b:1:2,3=c:1:2,4=d:1:2", "1=a:1:2,2=b:1:2,3=x:1:2"),
            "2=b:1:2,3=x:1:2,4=d:1:2"
        );
    }

    #[test]
    fn a_copy_takes_no_address_from_the_originals_file() {
        assert_eq!(
            merged("1=a:1:2,2=b:1:2,3=c:1:2", "1=x:1:2,2=y:1:2"),
            "1=x:1:2,2=y:1:2"
        );
        assert_eq!(
            merged("1=0.0.0.0:1:2,2=b:1:2,3=c:1:2", "1=0.0.0.0:1:2,2=y:1:2"),
            "1=0.0.0.0:1:2,2=y:1:2"
        );
    }

    #[test]
    fn a_file_may_have_a_byte_order_mark_and_windows_line_ends() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("members");
        fs::write(&path, "\u{feff}1=a:1:2\r\n").unwrap();
        let (draft, stored) = (PathBuf::new(), None);
        let file = MembersFile {
            path,
            draft,
            stored,
        }
        .load()
        .unwrap();
        assert_eq!(file.stored, "1=a:1:2".parse().ok());
    }
}
