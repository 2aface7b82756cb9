//! Reads the metadata files, or creates them on the first start: `identity` (which server owns the data), `promise`
//! (its accepted epoch and voter state) and `manifest` (which segments and snapshots are valid).

use super::access::Access;
use super::{Finding, RecoveryError};
use crate::format::manifest::{self, Manifest};
use crate::format::names::Name;
use crate::format::slots::{self, Slots};
use crate::format::{identity, names, promise};
use crate::{DataIdentity, Directory, Disk, DiskOp, File};
use zk_types::{Promise, ServerId};

/// The owner of the directories.
pub(super) struct Ownership {
    pub(super) identity: DataIdentity,
    pub(super) fresh: bool,
    /// Whether `log-identity` in the data directory names this log.
    pub(super) is_linked: bool,
}

/// The manifest, or a substitute for a lost one.
pub(super) struct LoadedManifest {
    pub(super) manifest: Manifest,
    pub(super) sequence: u64,
    pub(super) lost: bool,
}

/// The promise with its sequence number, `None` when it is lost.
pub(super) type Promised = Option<(u64, Promise)>;

pub(super) fn identity<D: Disk>(
    access: &mut Access<'_, D>,
    me: ServerId,
    new_storage_id: u64,
) -> Result<Ownership, RecoveryError<D::Error>> {
    let file = names::identity();
    if access.length(&file).is_none() {
        let identity = DataIdentity {
            server: me,
            storage_id: new_storage_id,
        };
        initialize(access, identity, promise::FIRST, &Manifest::first())?;
        write_log_identity(access, identity)?;
        return Ok(Ownership {
            identity,
            fresh: true,
            is_linked: true,
        });
    }
    let Some(identity) = read_identity(access, &file)? else {
        return Err(RecoveryError::IdentityDamaged { file });
    };
    // With another server's promise and log, this one could promise an epoch twice, or vote without
    // records that it has acknowledged.
    if identity.server != me {
        return Err(RecoveryError::OtherServer {
            found: identity.server,
            me,
        });
    }
    access.read_slots(identity::KIND, &file)?;
    Ok(Ownership {
        identity,
        fresh: false,
        is_linked: has_log_identity(access, identity)?,
    })
}

/// Whether `log-identity` in the data directory names this log; an error when it names another log.
pub(super) fn has_log_identity<D: Disk>(
    access: &mut Access<'_, D>,
    identity: DataIdentity,
) -> Result<bool, RecoveryError<D::Error>> {
    let file = names::log_identity();
    if access.length(&file).is_none() {
        return Ok(false);
    }
    match read_identity(access, &file)? {
        Some(recorded) if recorded == identity => Ok(true),
        Some(_) => Err(RecoveryError::OtherLog { found: file }),
        None => Ok(false),
    }
}

/// Reads an identity file without repairing it, because it may belong to another server. `None` if it is corrupt.
pub(super) fn read_identity<D: Disk>(
    access: &mut Access<'_, D>,
    file: &File,
) -> Result<Option<DataIdentity>, RecoveryError<D::Error>> {
    match identity::KIND.read(&access.read(file, slots::FILE_BYTES)?) {
        Slots::Value { payload, .. } => Ok(identity::decode(&payload)),
        Slots::UnknownVersion(version) => Err(RecoveryError::UnknownVersion {
            file: file.clone(),
            version,
        }),
        Slots::Lost => Ok(None),
    }
}

/// Writes `log-identity` into the data directory. Without it, a server whose log disk is not mounted would start as a
/// new server, and could vote against its own promises.
pub(super) fn write_log_identity<D: Disk>(
    access: &mut Access<'_, D>,
    identity: DataIdentity,
) -> Result<(), RecoveryError<D::Error>> {
    let file = names::log_identity();
    access.run_all(&identity::KIND.create(&file, &identity::encode(identity)))?;
    access.sync_directory(Directory::Data)?;
    access.files.insert(file, slots::FILE_BYTES);
    Ok(())
}

/// Initializes empty directories. The identity is written last, so a directory with an identity is complete, and one
/// without was never used.
pub(super) fn initialize<D: Disk>(
    access: &mut Access<'_, D>,
    identity: DataIdentity,
    first_promise: Promise,
    first_manifest: &Manifest,
) -> Result<(), RecoveryError<D::Error>> {
    if let Some(refusal) = error_if_not_empty(access) {
        return Err(refusal);
    }
    let storage_id = identity.storage_id;
    let (promise, first) = (names::promise(), promise::encode(first_promise));
    access.run_all(&promise::kind(storage_id).create(&promise, &first))?;
    let (manifest, first) = (names::manifest(), first_manifest.encode());
    access.run_all(&manifest::kind(storage_id).create(&manifest, &first))?;
    access.sync_directory(Directory::Log)?;

    let unfinished = names::identity_unfinished();
    access.run(&DiskOp::Remove {
        file: unfinished.clone(),
    })?;
    access.run_all(&identity::KIND.create(&unfinished, &identity::encode(identity)))?;
    access.run(&DiskOp::Rename {
        from: unfinished.clone(),
        to: names::identity(),
    })?;
    access.sync_directory(Directory::Log)?;

    access.files.remove(&unfinished);
    access.files.insert(promise, slots::FILE_BYTES);
    access.files.insert(manifest, slots::FILE_BYTES);
    Ok(())
}

/// The error to report if directories without an identity are not empty.
fn error_if_not_empty<D: Disk>(access: &Access<'_, D>) -> Option<RecoveryError<D::Error>> {
    let files = &access.files;
    // If both directories are the same, every file is listed in both.
    let is_elsewhere = |file: &&File| {
        let in_log_directory = File {
            directory: Directory::Log,
            name: file.name.clone(),
        };
        let is_log_file = matches!(
            names::parse(&in_log_directory),
            Some(Name::Segment(_) | Name::Metadata)
        );
        file.directory == Directory::Data && is_log_file && !files.contains_key(&in_log_directory)
    };
    if let Some(found) = files.keys().find(is_elsewhere).cloned() {
        return Some(RecoveryError::LogElsewhere { found });
    }
    let is_data = |file: &&File| match names::parse(file) {
        Some(Name::Segment(_) | Name::Spare(_) | Name::Snapshot(..)) => true,
        Some(Name::Unfinished | Name::Metadata) | None => false,
    };
    let recorded = names::log_identity();
    match files.keys().find(is_data).cloned() {
        Some(found) if found.directory == Directory::Log => {
            Some(RecoveryError::IdentityMissing { found })
        }
        _ if files.contains_key(&recorded) => Some(RecoveryError::LogMissing { found: recorded }),
        found => found.map(|found| RecoveryError::IdentityMissing { found }),
    }
}

pub(super) fn promise<D: Disk>(
    access: &mut Access<'_, D>,
    storage_id: u64,
) -> Result<Promised, RecoveryError<D::Error>> {
    let read = access.read_slots(promise::kind(storage_id), &names::promise())?;
    Ok(read.and_then(|(sequence, payload)| Some((sequence, promise::decode(&payload)?))))
}

pub(super) fn manifest<D: Disk>(
    access: &mut Access<'_, D>,
    storage_id: u64,
) -> Result<LoadedManifest, RecoveryError<D::Error>> {
    let read = access.read_slots(manifest::kind(storage_id), &names::manifest())?;
    let decoded = read.and_then(|(sequence, payload)| {
        let manifest = Manifest::decode(&payload)?;
        Some(LoadedManifest {
            manifest,
            sequence,
            lost: false,
        })
    });
    Ok(decoded.unwrap_or_else(|| without_manifest(access)))
}

/// Builds a substitute manifest. It excludes the log, because truncated records can no longer be distinguished from
/// valid ones. It includes the snapshots, which hold only committed state.
pub(super) fn without_manifest<D: Disk>(access: &mut Access<'_, D>) -> LoadedManifest {
    access.findings.push(Finding::ManifestLost);
    let mut manifest = Manifest::first();
    for (file, bytes) in &access.files {
        match names::parse(file) {
            // An interrupted recovery may have turned segments into spares before it wrote a manifest.
            // Their generations must not be reused either: a spare keeps its header and frames,
            // which would be valid again in a segment of the same generation.
            Some(Name::Segment(generation) | Name::Spare(generation)) => {
                let unused = generation.saturating_add(1);
                manifest.floor_generation = manifest.floor_generation.max(unused);
            }
            Some(Name::Snapshot(zxid, checksum)) => {
                let id = zk_types::SnapshotId {
                    zxid,
                    bytes: *bytes,
                    checksum,
                };
                manifest.snapshots.push(id);
            }
            Some(Name::Unfinished | Name::Metadata) | None => {}
        }
    }
    manifest.next_generation = manifest.floor_generation;
    manifest.snapshots.sort_unstable();
    LoadedManifest {
        manifest,
        sequence: 0,
        lost: true,
    }
}
