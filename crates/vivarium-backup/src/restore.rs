//! `vivarium restore`: uploads a backup, and follows the server's progress.

use crate::admin_port::{authorization, request, split_server};
use crate::arguments::RestoreArguments;
use crate::error::{BackupError, file_error, no_answer};
use crate::output::{Progress, print};
use apache_convert::{NO_BACKUP, is_vivarium_backup, may_be_backup};
use serde_json::{Deserializer, Value, json};
use std::fs::{File, Metadata};
use std::io::{self, BufReader, IsTerminal, Read, Seek, Write};
use std::path::Path;
use vivarium_admin::client::Reply;
use vivarium_log::Log;

/// Restores a backup into a running ensemble.
///
/// # Errors
/// When the server refuses the backup; nothing was changed then, unless the error says so.
pub fn run_restore(arguments: &RestoreArguments, log: Log) -> Result<(), BackupError> {
    let command = Command {
        arguments,
        log,
        server: split_server(&arguments.admin.server).0,
    };
    let (path, accepts_fuzzy) = (&arguments.file, arguments.accept_fuzzy_snapshot);
    let is_interactive = io::stdin().is_terminal() && io::stderr().is_terminal();
    let result = if path == Path::new("-") {
        let mut backup = check_beginning(io::stdin().lock(), path, accepts_fuzzy, log)?;
        command.send(&mut backup, None, arguments.dry_run)?
    } else {
        let file = File::open(path).map_err(file_error("read", path))?;
        let metadata = file.metadata().map_err(file_error("read", path))?;
        let length = Some(metadata.len());
        let mut backup = check_beginning(&file, path, accepts_fuzzy, log)?;
        if !is_interactive || arguments.yes || arguments.dry_run {
            command.send(&mut backup, length, arguments.dry_run)?
        } else if metadata.is_file() {
            command.confirm(&mut backup, length)?;
            rewind_unchanged(&file, &metadata).map_err(file_error("restore", path))?;
            command.send(&mut &file, length, false)?
        } else {
            // A pipe cannot be read twice.
            let mut whole = Vec::new();
            let read = backup.read_to_end(&mut whole);
            let length = Some(read.map_err(file_error("read", path))? as u64);
            command.confirm(&mut &whole[..], length)?;
            command.send(&mut &whole[..], length, false)?
        }
    };
    if !arguments.dry_run {
        let counts = counts(&result, "were");
        log.info(format_args!(
            "{} changes in {} transactions: {counts}",
            result["changes"], result["transactions"]
        ));
    }
    if arguments.admin.session.json {
        let names = ["changes", "transactions", "created", "changed", "deleted"];
        let mut shown = Value::from_iter(names.map(|name| (name, result[name].clone())));
        shown["dry_run"] = json!(arguments.dry_run);
        print(shown)?;
    } else if arguments.dry_run {
        print(counts(&result, "would be"))?;
    }
    Ok(())
}

/// Prepares the second upload of a file, which must have the contents that the user has confirmed.
fn rewind_unchanged(mut file: &File, before: &Metadata) -> io::Result<()> {
    let now = file.metadata()?;
    if (now.len(), now.modified()?) != (before.len(), before.modified()?) {
        let why = "nothing was changed: the file was modified after it was compared; run the restore again";
        return Err(io::Error::other(why));
    }
    file.rewind()
}

/// Refuses a large file that is no backup before it is uploaded or held in memory. Returns a reader
/// of the whole file. The server judges a small one. Refuses an Apache snapshot, unless
/// `accepts_fuzzy`.
fn check_beginning<R: Read>(
    mut file: R,
    path: &Path,
    accepts_fuzzy: bool,
    log: Log,
) -> Result<impl Read + use<R>, BackupError> {
    let mut beginning = Vec::new();
    let read = (&mut file)
        .take(BEGINNING_BYTES)
        .read_to_end(&mut beginning);
    let length = read.map_err(file_error("read", path))?;
    if length as u64 == BEGINNING_BYTES && !may_be_backup(&beginning) {
        let why = io::Error::other(format!("nothing was changed: {NO_BACKUP}"));
        return Err(file_error("restore", path)(why));
    }
    // The file does not say at which zxid the snapshot began, so any of them may be inconsistent.
    if may_be_backup(&beginning) && !is_vivarium_backup(&beginning[..]) {
        zk_types::mutant!("fuzzy-snapshot-restored", accepts_fuzzy = true);
        if !accepts_fuzzy {
            let why = format!("nothing was changed: {FUZZY}; or pass --accept-fuzzy-snapshot");
            return Err(file_error("restore", path)(io::Error::other(why)));
        }
        log.warn(FUZZY);
    }
    Ok(io::Cursor::new(beginning).chain(file))
}

const BEGINNING_BYTES: u64 = 256 << 10;
const FUZZY: &str = "this is an Apache ZooKeeper snapshot; if clients wrote while Apache took it, it may hold part \
    of a multi, or a write without an earlier one; for a consistent backup, run `vivarium import` on a stopped \
    server's snapshots and logs, and `vivarium backup --from` on the result";

fn counts(result: &Value, verb: &str) -> String {
    let [created, changed, deleted] = ["created", "changed", "deleted"].map(|name| &result[name]);
    format!("{created} znodes {verb} created, {changed} changed and {deleted} deleted")
}

struct Command<'c> {
    arguments: &'c RestoreArguments,
    log: Log,
    server: String,
}

impl Command<'_> {
    /// Asks the user, unless a dry run shows that nothing would be deleted.
    fn confirm(&self, backup: &mut dyn Read, length: Option<u64>) -> Result<(), BackupError> {
        let result = self.send(backup, length, true)?;
        if result["deleted"] == 0 {
            return Ok(());
        }
        let effect = counts(&result, "will be");
        let mut answer = String::new();
        let asked = write!(io::stderr(), "{effect}. Continue? [y/N] ");
        let asked = asked.and_then(|()| io::stdin().read_line(&mut answer));
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" if asked.is_ok() => Ok(()),
            _ => Err(BackupError::Cancelled),
        }
    }

    /// Uploads the backup, and returns the server's result.
    fn send(
        &self,
        file: &mut dyn Read,
        length: Option<u64>,
        is_dry_run: bool,
    ) -> Result<Value, BackupError> {
        let authorization = authorization(&self.arguments.admin)?;
        let mut upload = Upload {
            file,
            sent: 0,
            length,
            is_complete: false,
            progress: Progress::start("uploading", self.log),
        };
        let command = self.admin_command(is_dry_run);
        let answer = request(
            &self.arguments.admin,
            &authorization,
            &command,
            Some(&mut upload),
        );
        let may_have_begun = upload.is_complete && !is_dry_run;
        drop(upload);
        let what = if is_dry_run { "comparing" } else { "restoring" };
        match answer.and_then(|answer| self.follow(answer, what)) {
            Err(BackupError::NoAnswer { server, source }) if may_have_begun => {
                Err(BackupError::Interrupted { server, source })
            }
            result => result,
        }
    }

    fn admin_command(&self, is_dry_run: bool) -> String {
        let (path, to) = (self.arguments.path.as_deref(), self.arguments.to.as_deref());
        let parameters = [
            ("path", path),
            ("to", to),
            ("dry_run", is_dry_run.then_some("true")),
            (
                "check_sessions",
                (!self.arguments.ignore_sessions).then_some("true"),
            ),
            ("progress", Some("true")),
        ];
        let given = parameters
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(given)
            .finish();
        // Apache would ignore these two parameters and overwrite the live data. It does not know
        // the name `restore2`.
        if is_dry_run || to.is_some() {
            format!("restore2?{query}")
        } else {
            format!("restore?{query}")
        }
    }

    /// Shows the server's progress reports until its result arrives.
    fn follow(&self, answer: Reply, what: &'static str) -> Result<Value, BackupError> {
        let (server, mut progress) = (self.server.clone(), Progress::start(what, self.log));
        for object in Deserializer::from_reader(BufReader::new(answer)).into_iter::<Value>() {
            let object = match object.map_err(io::Error::from) {
                Ok(object) => object,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(no_answer(&server, error)),
            };
            if let Some(done) = object["done"].as_u64() {
                progress.update(done, object["total"].as_u64(), "znodes");
                continue;
            }
            return match object["error"].as_str() {
                None if object["changes"].is_u64() => Ok(object),
                Some(why) if !why.starts_with("Unknown command") => Err(BackupError::Refused {
                    server,
                    why: why.to_owned(),
                }),
                // Any other service on this port may answer with JSON, too.
                Some(_) | None => Err(BackupError::Refused {
                    server,
                    why: "the response does not report a restore; check that this is the admin \
                          port of a Vivarium server"
                        .to_owned(),
                }),
            };
        }
        Err(no_answer(
            &server,
            io::Error::other("the response ended early"),
        ))
    }
}

/// A reader that tracks the upload's progress. The server changes nothing until the upload is
/// complete.
struct Upload<'u> {
    file: &'u mut dyn Read,
    sent: u64,
    length: Option<u64>,
    is_complete: bool,
    progress: Progress,
}

impl Read for Upload<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(buffer)?;
        self.is_complete = length == 0;
        self.sent += length as u64;
        self.progress.update_bytes(self.sent, self.length);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_file_is_refused_at_its_first_bytes_and_a_backup_passes_unchanged() {
        let log = Log::new(vivarium_log::Level::Error);
        let refused = check_beginning(io::repeat(b'x'), Path::new("-"), false, log).err();
        assert!(refused.unwrap().to_string().contains(NO_BACKUP));
        let (backup, mut passed) = (b"VIVSNAP".repeat(100_000), Vec::new());
        let mut file = check_beginning(&backup[..], Path::new("-"), false, log).unwrap();
        file.read_to_end(&mut passed).unwrap();
        assert!(passed == backup);
    }

    #[test]
    fn a_file_is_uploaded_again_only_if_it_is_unchanged() {
        let file = File::open("Cargo.toml").unwrap();
        let (before, first) = (file.metadata().unwrap(), io::read_to_string(&file).unwrap());
        rewind_unchanged(&file, &before).unwrap();
        assert_eq!(io::read_to_string(&file).unwrap(), first);
        assert!(rewind_unchanged(&file, &std::fs::metadata("src/lib.rs").unwrap()).is_err());
    }

    #[test]
    fn an_apache_snapshot_must_be_accepted() {
        let log = Log::new(vivarium_log::Level::Error);
        let check = |accepts| check_beginning(&b"ZKSN"[..], Path::new("-"), accepts, log).err();
        let refusal = check(false).expect("it is refused").to_string();
        assert!(refusal.contains("--accept-fuzzy-snapshot"), "{refusal}");
        assert!(check(true).is_none());
    }

    #[cfg(mutants)]
    #[test]
    fn mutants_are_killed() {
        zk_types::activate_mutant("fuzzy-snapshot-restored");
        let outcome = std::panic::catch_unwind(an_apache_snapshot_must_be_accepted);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "the mutant survives");
        println!("fuzzy-snapshot-restored: killed");
    }
}
