//! `vivarium backup`: downloads a snapshot from a running server, or rebuilds one from a stopped
//! server's files as of a given zxid or time (a [`Moment`]).

use crate::admin_port::{authorization, request, split_server};
use crate::arguments::BackupArguments;
use crate::error::{BackupError, file_error};
use crate::moment;
use crate::output::{Progress, print};
use crate::save::{check_name, save};
use apache_convert::replay_log;
use replica::{Moment, PastState};
use serde_json::json;
use std::io::{self, Read, Write};
use std::path::Path;
use vivarium_admin::client::Reply;
use vivarium_log::Log;
use wal::{SnapshotReader, UnknownEnd, Unread};
use zk_types::{SnapshotId, Zxid};

/// Writes a backup to a file or to standard output. The file appears only once it is complete,
/// and is durable when this returns.
///
/// # Errors
/// If the server refuses, the snapshot does not arrive whole, or the directory does not have the
/// requested moment.
pub fn run_backup(arguments: &BackupArguments, log: Log) -> Result<(), BackupError> {
    let path = &arguments.file;
    check_name(path)?;
    let (id, committed) = if let Some(data_dir) = &arguments.from {
        let past = replay(data_dir, arguments, log)?;
        let id = save(path, log, |to, path| {
            let (mut progress, mut written) = (Progress::start("writing", log), 0);
            past.state.write_snapshot(&mut |part| {
                written += part.len() as u64;
                progress.update_bytes(written, None);
                to.write_all(&part).map_err(file_error("write", path))
            })
        })?;
        (id, past.committed)
    } else {
        let (server, _) = split_server(&arguments.admin.server);
        let authorization = authorization(&arguments.admin)?;
        let waiting = Progress::start("waiting for the server's snapshot", log);
        let mut answer = request(&arguments.admin, &authorization, "snapshot", None)?;
        drop(waiting);
        let id = save(path, log, |to, path| {
            receive(&server, &mut answer, to, path, log)
        })?;
        (id, id.zxid)
    };
    log.info(format_args!(
        "{} bytes up to zxid {} are in {}",
        id.bytes,
        id.zxid,
        path.display()
    ));
    if !arguments.admin.session.json || path == Path::new("-") {
        return Ok(());
    }
    let (zxid, committed) = (id.zxid.to_string(), committed.to_string());
    print(json!({ "bytes": id.bytes, "zxid": zxid, "committed_zxid": committed }))
}

/// The state of a stopped server at the requested moment.
fn replay(
    data_dir: &Path,
    arguments: &BackupArguments,
    log: Log,
) -> Result<PastState, BackupError> {
    let moment = arguments.until_zxid.map(Moment::Zxid);
    let moment = moment
        .or(arguments.until.map(Moment::Time))
        .unwrap_or(Moment::Latest);
    log.info(format_args!("reading {}", data_dir.display()));
    let past = replay_log(
        data_dir,
        arguments.log_dir.as_deref(),
        moment,
        &mut |_| {},
        log,
    );
    let past = past.map_err(BackupError::Directory)?;
    if let Some(end) = past.unknown_end {
        return Err(BackupError::Directory(advice(end, arguments)));
    }
    let past = past.state.map_err(|ranges| BackupError::OutOfReach {
        moment: moment::describe(moment),
        available: moment::available(&ranges),
    })?;
    let (last, committed) = (past.state.tree.last_zxid(), past.committed);
    if let Some(wanted) = arguments.until_zxid.filter(|wanted| *wanted != last) {
        log.warn(format_args!(
            "this server's history has no zxid {wanted}; the backup ends at the one before, {last}"
        ));
    }
    if arguments.until.is_some() {
        log.info(format_args!(
            "at {}, the last zxid was {last}",
            moment::describe(moment)
        ));
    }
    if let Some(later) = past.last_in_time {
        log.warn(format_args!(
            "a clock has jumped: the backup ends at zxid {last}, before the first later transaction, but zxid {later} is \
             not later either; to include it, pass --until-zxid {later} instead of --until"
        ));
    }
    if committed < last {
        let instead = arguments.until.map_or("", |_| " instead of --until");
        log.warn(format_args!(
            "the backup includes records after zxid {committed} that this server's log does not show to be committed, \
             and that an election may have discarded; to leave them out, pass --until-zxid {committed}{instead}"
        ));
    }
    Ok(past)
}

/// Says why there is no backup, and how to get what can be read.
fn advice(end: UnknownEnd, arguments: &BackupArguments) -> String {
    let instead = arguments.until.map_or("", |_| " instead of --until");
    let choice = match end {
        UnknownEnd::Broken { last } if last > Zxid::ZERO => {
            format!(", or pass --until-zxid {last}{instead} to do without them")
        }
        UnknownEnd::MaybeTruncated { committed, last } => format!(
            ", or pass --until-zxid {committed}{instead} to leave them out, or --until-zxid {last} to include them"
        ),
        UnknownEnd::Broken { .. } | _ => String::new(),
    };
    format!("no backup was written: {end}; use another server's data{choice}")
}

/// Downloads a snapshot to `to`, verifying it on the way.
fn receive(
    server: &str,
    answer: &mut Reply,
    to: &mut dyn Write,
    path: &Path,
    log: Log,
) -> Result<SnapshotId, BackupError> {
    let damaged = |why: String| BackupError::Damaged {
        server: server.to_owned(),
        why,
    };
    let truncated = || damaged("it is truncated".to_owned());
    let (mut reader, mut received) = (SnapshotReader::new(), 0);
    let mut progress = Progress::start("downloading", log);
    let mut part = vec![0; PART_BYTES];
    loop {
        let length = match answer.read(&mut part) {
            Ok(0) => break,
            Ok(length) => length,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(truncated()),
            Err(error) => return Err(damaged(error.to_string())),
        };
        received += length as u64;
        progress.update_bytes(received, answer.length);
        let pushed = reader.push(&part[..length], &mut Unread);
        pushed.map_err(|why| damaged(why.to_string()))?;
        to.write_all(&part[..length])
            .map_err(file_error("write", path))?;
    }
    let id = reader.finished().filter(|id| id.bytes == received);
    id.ok_or_else(truncated)
}

const PART_BYTES: usize = 256 * 1024;
