//! Jobs that write the files a server maintains beside its log, such as the config file after a
//! reconfiguration.

use replica::{FileTicket, FileUpdate};
use std::io;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use zk_types::Membership;

/// Makes one change durable. It is called off the server's thread, and may run for different files
/// at the same time.
pub type FileWriter = Arc<dyn Fn(&FileUpdate) -> io::Result<()> + Send + Sync>;

/// A file update that is ready to run; see [`crate::Io::update_file`].
pub struct FileJob {
    pub(crate) ticket: FileTicket,
    pub(crate) update: FileUpdate,
    pub(crate) writer: FileWriter,
    pub(crate) inline_outcome: Sender<FileOutcome>,
    pub(crate) written: WrittenFiles,
}

/// The updates that have run, each with its error, until the replica hears of them. A stopping
/// shell closes its queue first, so their outcomes never arrive there.
#[derive(Clone, Default)]
pub(crate) struct WrittenFiles(Arc<Mutex<Outcomes>>);

type Outcomes = Vec<(FileTicket, Option<String>)>;

impl WrittenFiles {
    pub(crate) fn outcomes(&self) -> MutexGuard<'_, Outcomes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The result of a [`FileJob`], for [`crate::ServerLoop::file_updated`].
#[derive(Debug)]
pub struct FileOutcome {
    pub(crate) ticket: FileTicket,
    pub(crate) result: io::Result<()>,
}

impl FileJob {
    /// Changes the file. This blocks until the disk has synced.
    pub fn run(self) -> FileOutcome {
        let (ticket, result) = (self.ticket, (self.writer)(&self.update));
        let why = result.as_ref().err().map(ToString::to_string);
        self.written.outcomes().push((ticket, why));
        FileOutcome { ticket, result }
    }

    pub(crate) fn run_inline(self) {
        let to_loop = self.inline_outcome.clone();
        let _ = to_loop.send(self.run());
    }
}

/// The writer of a program that has set none, and starts with the members `listed`. Only that list
/// counts as stored, in any version. A false success would hide that the server can start a second
/// ensemble after a lost disk. The same holds for `is_new`, if the server `has_run` before.
pub(crate) fn without_files(listed: Membership, has_run: bool) -> FileWriter {
    Arc::new(move |update| {
        if let FileUpdate::Members { members, .. } = update
            && !members.iter().eq(listed.iter())
        {
            return Err(io::Error::other("the server has no `file_writer`"));
        }
        if has_run && matches!(update, FileUpdate::RemoveInitialize) {
            return Err(io::Error::other(
                "the server has no `file_writer`, and `is_new` is still set after its first start, \
                 so a majority that loses its disks would start an empty ensemble",
            ));
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_writer_a_server_is_new_only_at_its_first_start() {
        let clear =
            |has_run| without_files(Membership::default(), has_run)(&FileUpdate::RemoveInitialize);
        assert!(clear(false).is_ok());
        assert!(clear(true).unwrap_err().to_string().contains("`is_new`"));
    }
}
