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
