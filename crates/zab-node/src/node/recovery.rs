//! Prepares a stopped node to bootstrap its cluster again: from a backup, or from its own data.
//!
//! Both skip epochs for the age of the data, so that a second attempt reuses no zxid of the first.

use super::backup::{FORMAT, Header, MAGIC};
use super::encoding::Encoding;
use super::entry::PayloadReader;
use super::state::StateLoader;
use super::{Settings, Snapshot, StateMachine};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::error::Error;
use core::time::Duration;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use wal::{Archive, DataIdentity, Disk, FoundError, Losses, RecoveryError, RefoundError, Refused};
use wal::{DiskOp, File, SnapshotError, SnapshotReader, SnapshotSink, Wal};
use zk_types::{Record, RecordBody, ServerId, SnapshotMeta, mutant};

/// How far the clock that dated a backup may be ahead of this one.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

/// The first owner of restored data. No node has this id, so none takes the data for its own log.
const NOBODY: ServerId = ServerId(256);

/// Why a backup cannot be restored. `E` is the disk's error. Only [`RestoreError::Disk`] leaves
/// the directory changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError<E> {
    /// A setting is out of range.
    #[error("invalid settings: {0}")]
    Settings(&'static str),
    /// The file is damaged, or is no backup.
    #[error("the file is no intact backup of a node ({0}); use another copy")]
    Damaged(String),
    /// The file is intact, but this version of the program cannot read it.
    #[error("this version cannot read the backup ({0}); restore it with the version that took it")]
    Unreadable(String),
    /// By this node's clock, the backup was taken this much later than now.
    #[error("the backup is dated {} s after this machine's clock; correct the clock, because new zxids depend on it", .0.as_secs())]
    Future(Duration),
    /// The directory holds a node's files.
    #[error("a node has used this directory; move its files away, or choose an empty directory")]
    AlreadyUsed,
    /// The disk failed.
    #[error("{0}; empty the directory before you try again")]
    Disk(RefoundError<E>),
}

impl<E> From<RecoveryError<E>> for RestoreError<E> {
    fn from(error: RecoveryError<E>) -> Self {
        RestoreError::Disk(error.into())
    }
}

impl<E> From<FoundError<E>> for RestoreError<E> {
    fn from(error: FoundError<E>) -> Self {
        match error {
            FoundError::Unusable(error) => error.into(),
            FoundError::NotEmpty { .. } | _ => RestoreError::AlreadyUsed,
        }
    }
}

/// Prepares an unused disk from the contents of a [backup](crate::Backup), and starts nothing.
/// `wall_time` is the time since the Unix epoch.
///
/// Do so for any one member, or for all. They then bootstrap the cluster together with the members
/// whose disks are empty. If the cluster still runs, the node joins it and gives the backup up.
///
/// # Errors
/// When the file or the disk cannot be used.
pub fn restore<M: StateMachine, D: Disk>(
    settings: &Settings,
    disk: &mut D,
    file: &[u8],
    wall_time: Duration,
) -> Result<(), RestoreError<D::Error>> {
    settings.validate().map_err(RestoreError::Settings)?;
    let (meta, header, Chunks(chunks)) = read_backup::<M, _>(file)?;
    let time = Duration::from_millis(header.time_ms);
    if time > wall_time.saturating_add(CLOCK_TOLERANCE) {
        return Err(RestoreError::Future(time.saturating_sub(wall_time)));
    }
    let storage_id = ChaCha8Rng::from_seed(settings.seed).next_u64();
    let identity = DataIdentity {
        server: NOBODY,
        storage_id,
    };
    Wal::begin_import(disk)?;
    Wal::found(
        disk,
        identity,
        header.accepted,
        &meta,
        &mut chunks.into_iter(),
    )?;
    Wal::create_history(disk, identity, &header.history)?;
    let age = wall_time.saturating_sub(time);
    mutant!("restore-ignores-the-age", age = Duration::ZERO);
    Wal::refound_aged(&mut Importing(disk), settings.me, Losses::Refused, age)
        .map_err(RestoreError::Disk)?;
    // Last, or after a crash a node could start without the skipped epochs.
    Ok(Wal::finish_import(disk)?)
}

/// Hides the markers of an import, which would make `refound` refuse the disk.
struct Importing<'d, D>(&'d mut D);

impl<D: Disk> Disk for Importing<'_, D> {
    type Error = D::Error;

    fn list(&mut self) -> Result<Vec<(File, u64)>, D::Error> {
        let mut files = self.0.list()?;
        files.retain(|(file, _)| !file.name.starts_with(Wal::IMPORT_MARKER));
        Ok(files)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, D::Error> {
        self.0.run(op)
    }

    fn is_unreadable(error: &D::Error) -> bool {
        D::is_unreadable(error)
    }
}

/// Checks the whole file, and that `M` can load the state in it.
fn read_backup<M: StateMachine, E>(
    file: &[u8],
) -> Result<(SnapshotMeta, Header, Chunks), RestoreError<E>> {
    let damaged = |error: SnapshotError| RestoreError::Damaged(error.to_string());
    let (mut reader, mut chunks) = (SnapshotReader::new(), Chunks::default());
    reader.push(file, &mut chunks).map_err(damaged)?;
    let length = file.len() as u64;
    let meta = reader.finished().and(reader.meta());
    let meta = meta.ok_or_else(|| damaged(SnapshotError::Short { length }))?;
    let mut chunks = chunks.0.into_iter();
    let header = match chunks.next().unwrap_or_default().strip_prefix(MAGIC) {
        Some([FORMAT, fields @ ..]) => Encoding::Postcard
            .decode(fields)
            .map_err(RestoreError::Damaged)?,
        Some(_) => {
            return Err(RestoreError::Unreadable(
                "a newer version of zab-node wrote it".into(),
            ));
        }
        None => return Err(RestoreError::Damaged("it is a plain snapshot".into())),
    };
    let mut loader = StateLoader::<M>::default();
    let loaded = chunks
        .as_slice()
        .iter()
        .try_for_each(|chunk| loader.body(chunk));
    let loaded = loaded.and_then(|()| loader.end());
    loaded.map_err(|Refused { reason }| RestoreError::Unreadable(reason))?;
    Ok((meta.clone(), header, Chunks(chunks.collect())))
}

#[derive(Default)]
struct Chunks(Vec<Vec<u8>>);

impl SnapshotSink for Chunks {
    fn begin(&mut self, _: &SnapshotMeta) {}

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.0.push(bytes.to_vec());
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {}
}

/// As [`Wal::refound`] or [`Wal::refound_with_losses`], and a second attempt from a copy of the same
/// data gets higher zxids than the first. `wall_time` is the time since the Unix epoch.
///
/// # Errors
/// As those.
pub fn refound<D: Disk>(
    disk: &mut D,
    me: ServerId,
    losses: Losses,
    wall_time: Duration,
) -> Result<(), RefoundError<D::Error>> {
    // If the data is unreadable, the second step says why.
    let time = last_date_ms(disk).ok().flatten().map(Duration::from_millis);
    let age = time.map_or_default(|time| wall_time.saturating_sub(time));
    Wal::refound_aged(disk, me, losses, age)
}

/// The date of the last command on a disk.
fn last_date_ms<D: Disk>(disk: &mut D) -> Result<Option<u64>, RecoveryError<D::Error>> {
    let (mut loader, mut last) = (StateLoader::<AnyState>::default(), None);
    let Some(mut archive) = Archive::open(disk)? else {
        return Ok(None);
    };
    while archive.begin_span(&mut loader)?.is_some() {
        last = last.max(loader.loaded.take().and_then(|it| it.times.date_ms()));
        archive.read_span(&mut |record: Record| {
            if let RecordBody::Txn(payload) = &record.body {
                last = last.max(
                    PayloadReader::new(payload)
                        .ok()
                        .and_then(|it| it.times.date_ms()),
                );
            }
        })?;
    }
    Ok(last)
}

/// Loads the snapshot of any state machine, and keeps nothing.
#[derive(Default)]
struct AnyState;

impl StateMachine for AnyState {
    type Command = ();
    type Reply = ();
    const VERSION: u32 = u32::MAX;
}

impl Snapshot for AnyState {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        Box::new(core::iter::empty())
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Box<dyn Error>> {
        Ok(())
    }
}
