//! What is done to disks beyond crashes, single bits and wiping: as data, drawn, and done.

use super::{ActiveFault, Nemesis};
use crate::host::{LANES, Refusal};
use crate::world::World;
use sim_core::internal::{IoFault, LieKind, metadata_file};
use sim_oracles::violation::Violation;
use sim_script::fault::harm::Harm;
use sim_script::fault::{Action, Crash};
use sim_script::names::server_name;
use sim_script::settings::{DiskFault, Settings};

impl Nemesis {
    fn draw_trouble(&mut self, settings: &Settings) -> Harm {
        let troubles = [
            IoFault::WriteError,
            IoFault::ShortWrite,
            IoFault::SyncError,
            IoFault::SyncError,
            IoFault::NoDescriptor,
            IoFault::Full,
            IoFault::SnapshotsFull,
            IoFault::FullAtSync,
            IoFault::ReadOnly,
            IoFault::LogGone,
            IoFault::SnapshotsGone,
        ];
        Harm::Trouble {
            trouble: self.rng.pick(&troubles),
            length: self.duration(settings),
        }
    }

    fn draw_lie(&mut self) -> Harm {
        let kinds = [
            LieKind::PhantomWrite,
            LieKind::PhantomWrite,
            LieKind::LyingSync,
            LieKind::StaleImage,
        ];
        Harm::Lie {
            kind: self.rng.pick(&kinds),
            key: self.rng.next_u64(),
        }
    }
}

impl World {
    /// Draws what a fault of this kind does to a disk.
    pub(super) fn draw_harm(&mut self, fault: DiskFault) -> Result<Vec<Action>, Violation> {
        let server = self.nemesis.rng.index(self.hosts.len());
        let nemesis = &mut self.nemesis;
        let harm = match fault {
            DiskFault::Trouble => Some(nemesis.draw_trouble(&self.settings)),
            DiskFault::StalledLane => Some(Harm::StallLane {
                background: nemesis.rng.percent(50),
                length: nemesis.duration(&self.settings),
            }),
            DiskFault::FilledVolume => Some(Harm::Fill {
                free: nemesis.rng.log_uniform(64, self.settings.segment_bytes * 4),
                length: nemesis.duration(&self.settings) * 3,
            }),
            DiskFault::BadSector => self.draw_sector(server)?,
            DiskFault::CutSnapshot => Some(Harm::CutSnapshot {
                permille: if nemesis.rng.percent(30) {
                    0
                } else {
                    u32::try_from(nemesis.rng.below(1_000)).expect("small")
                },
            }),
            DiskFault::LostSegment => Some(Harm::LoseSegment),
            DiskFault::RottenCopy => {
                let file = nemesis.rng.pick(&["promise", "manifest", "identity"]);
                let copy = nemesis.rng.index(2);
                let file = file.to_owned();
                Some(Harm::RotCopy { file, copy })
            }
            DiskFault::LostCopies => {
                let file = nemesis.rng.pick(&["manifest", "manifest", "identity"]);
                let file = file.to_owned();
                Some(Harm::LoseCopies { file })
            }
            DiskFault::StrayFiles => Some(Harm::Litter {
                key: nemesis.rng.next_u64(),
            }),
            DiskFault::LyingDisk => Some(nemesis.draw_lie()),
            DiskFault::OldBackup => {
                let has_backup = self.hosts[server].disk.lies() == Some(LieKind::OldBackup);
                let kind = LieKind::OldBackup;
                let key = nemesis.rng.next_u64();
                Some(if has_backup {
                    Harm::Restore
                } else {
                    Harm::Lie { kind, key }
                })
            }
            DiskFault::SwappedDisks => {
                let length = nemesis.duration(&self.settings);
                let with = nemesis.rng.index(self.hosts.len());
                Some(Harm::Swap { with, length })
            }
        };
        let Some(harm) = harm else {
            return Ok(Vec::new());
        };
        // Damage to a disk is found when a server starts; by then the server has often removed the damaged file.
        let dies = self.nemesis.rng.percent(60) || harm.needs_rest();
        let is_found_by_itself = matches!(
            harm,
            Harm::Trouble { .. } | Harm::Fill { .. } | Harm::StallLane { .. }
        );
        let fate = (dies && !is_found_by_itself).then(|| self.nemesis.power_loss(&self.settings));
        Ok(vec![Action::Disk { server, harm, fate }])
    }

    fn draw_sector(&mut self, server: usize) -> Result<Option<Harm>, Violation> {
        let host = &self.hosts[server];
        let places = self.oracles.proven_sectors(server, host)?;
        if places.is_empty() {
            return Ok(None);
        }
        let rng = &mut self.nemesis.rng;
        let (file, offset) = places[rng.index(places.len())].clone();
        let file = file.name;
        Ok(Some(match rng.index(3) {
            0 => Harm::Misdirect { file, offset },
            1 => Harm::Unreadable { file, offset },
            _ => Harm::Misread {
                file,
                offset,
                key: rng.next_u64(),
            },
        }))
    }

    /// Whether this can be done to a disk here and now, and is allowed.
    pub(super) fn is_harm_possible(
        &mut self,
        server: usize,
        harm: &Harm,
    ) -> Result<bool, Violation> {
        let Some(host) = self.hosts.get(server) else {
            return Ok(false);
        };
        if host.refusal == Some(Refusal::Foreign) {
            return Ok(false);
        }
        Ok(match harm {
            Harm::Trouble { .. } | Harm::Fill { .. } => true,
            // A server rightly refuses stray data on a disk without a sound identity.
            Harm::Litter { .. } => host.disk.has_two_copies("identity"),
            Harm::StallLane { .. } => host.replica().is_some(),
            Harm::Misdirect { file, offset }
            | Harm::Misread { file, offset, .. }
            | Harm::Unreadable { file, offset } => {
                let places = self.oracles.proven_sectors(server, host)?;
                let is_here = places
                    .iter()
                    .any(|(place, at)| place.name == *file && at == offset);
                is_here && self.may_lose(server)?
            }
            Harm::CutSnapshot { .. } => {
                host.disk.newest_snapshot().is_some() && self.may_lose(server)?
            }
            Harm::LoseSegment => {
                self.may_lose(server)? && self.oracles.proven_segment(server).is_some()
            }
            Harm::RotCopy { file, copy } => {
                *copy < 2
                    && host.disk.has_two_copies(file)
                    && self.oracles.is_sound(server, host)?
            }
            Harm::LoseCopies { file } => host.disk.has_two_copies(file) && self.may_lose(server)?,
            Harm::Lie { .. } => host.disk.lies().is_none() && host.disk.has_promise(),
            Harm::Restore => host.disk.lies() == Some(LieKind::OldBackup),
            Harm::Swap { with, .. } => {
                let Some(other) = self.hosts.get(*with).filter(|_| *with != server) else {
                    return Ok(false);
                };
                other.refusal.is_none()
                    && host.disk.lies().is_none()
                    && other.disk.lies().is_none()
                    && self.oracles.is_sound(server, host)?
                    && self.oracles.is_sound(*with, other)?
            }
        })
    }

    /// Tells the oracles of harm to a log, and ends the server if it is to end.
    fn prepare_harm(&mut self, server: usize, harm: &Harm, fate: Option<Crash>) {
        if let Harm::Misdirect { file, .. }
        | Harm::Misread { file, .. }
        | Harm::Unreadable { file, .. } = harm
            && let Some(file) = self.hosts[server].disk.durable_named(file)
        {
            self.oracles.corrupted(server, &file);
        }
        if *harm == Harm::LoseSegment {
            self.oracles.harmed(server, true);
        }
        if let Some(fate) = fate {
            self.crash(server, fate);
            if let Harm::Swap { with, .. } = harm {
                self.crash(*with, fate);
            }
        }
    }

    /// Does it.
    pub(super) fn harm(&mut self, server: usize, harm: &Harm, fate: Option<Crash>) {
        let segment = self.oracles.proven_segment(server);
        self.prepare_harm(server, harm, fate);
        let host = &mut self.hosts[server];
        let disk = &mut host.disk;
        match harm {
            Harm::Trouble { trouble, length } => {
                disk.set_io_fault(Some(*trouble));
                self.heal_after(*length, ActiveFault::Trouble(server));
            }
            Harm::Fill { free, length } => {
                disk.fill(*free);
                self.heal_after(*length, ActiveFault::Fill(server));
            }
            Harm::StallLane { background, length } => {
                let until = self.queue.now() + length;
                let lanes = if *background { 1..LANES } else { 0..1 };
                host.stall_disk(lanes, until);
            }
            Harm::Misdirect { file, offset } => {
                if let Some(file) = disk.durable_named(file) {
                    disk.misdirect(&file, *offset);
                }
            }
            Harm::Misread { file, offset, key } => {
                if let Some(file) = disk.durable_named(file) {
                    disk.misread(&file, *offset, *key);
                }
            }
            Harm::Unreadable { file, offset } => {
                if let Some(file) = disk.durable_named(file) {
                    disk.make_unreadable(&file, *offset);
                }
            }
            Harm::CutSnapshot { permille } => {
                if let Some(file) = disk.newest_snapshot() {
                    self.oracles.corrupted(server, &file);
                    disk.truncate(&file, *permille);
                }
            }
            Harm::LoseSegment => {
                if let Some(file) = segment {
                    disk.lose(&file);
                }
            }
            // The power may have gone between the two copies.
            Harm::RotCopy { file, copy } if disk.has_two_copies(file) => {
                disk.flip_bit(&metadata_file(file), copy * 4096 + 20, 1);
            }
            Harm::RotCopy { .. } => {}
            Harm::LoseCopies { file } => {
                disk.lose_copies(file);
                self.oracles.harmed(server, false);
                if file == "identity" {
                    host.refusal = Some(Refusal::Lost);
                }
            }
            Harm::Litter { key } => disk.add_stray_files(*key),
            Harm::Lie { kind, key } => disk.lie(*kind, *key),
            Harm::Restore => disk.restore(),
            Harm::Swap { with, length } => {
                self.swap(server, *with, Some(Refusal::Foreign));
                self.heal_after(*length, ActiveFault::Swap(server, *with));
            }
        }
    }

    /// Exchanges the disks of two servers that are down.
    pub(super) fn swap(&mut self, one: usize, other: usize, refusal: Option<Refusal>) {
        let (low, high) = (one.min(other), one.max(other));
        let (front, back) = self.hosts.split_at_mut(high);
        front[low].disk.exchange(&mut back[0].disk);
        front[low].refusal = refusal;
        back[0].refusal = refusal;
        self.oracles.exchanged(one, other);
    }

    /// A server is about to start: the lies of its disk show now, unless the ensemble relies on the hidden data.
    pub(crate) fn unveil(&mut self, server: usize) -> Result<(), Violation> {
        let Some((truth, kind)) = self.hosts[server].disk.reveal_lie() else {
            return Ok(());
        };
        if self.oracles.leans_on(server, &truth, &self.hosts)? {
            if !self.settings.beyond {
                self.nemesis.count("spared by the budget");
                return Ok(());
            }
            self.nemesis.count("a lie that somebody relied on");
            self.nemesis.has_undetectable_damage = true;
        }
        self.nemesis.lied = true;
        self.hosts[server].disk = truth;
        self.oracles.harmed(server, false);
        if matches!(kind, LieKind::PhantomWrite | LieKind::LyingSync) {
            // Holes below a snapshot stay in the log until their segment is removed.
            let files = self.hosts[server].disk.durable_files();
            for (file, _) in files.filter(|(file, _)| file.name.starts_with("log.")) {
                self.oracles.corrupted(server, file);
            }
        }
        let words = format!("{}: {}", kind.name(), server_name(server));
        self.notes.add(self.queue.now(), "fault".to_owned(), words);
        Ok(())
    }

    /// A stopped server gets an empty disk.
    pub(crate) fn replace_disk(&mut self, server: usize) {
        let members = self.oracles.lost(server);
        self.hosts[server].replace_disk(members, self.settings.servers);
    }

    /// A server refused to start: if the disk is unusable, an operator replaces it.
    pub(crate) fn refused(&mut self, server: usize) -> Result<(), Violation> {
        self.nemesis.count("refused to start");
        let host = &self.hosts[server];
        let is_lost = match host.refusal {
            Some(Refusal::Lost) => true,
            // Its own comes back.
            Some(Refusal::Foreign) => false,
            None => host.disk.is_unreadable(),
        };
        let is_beyond_repair =
            self.settings.beyond && host.refusal.is_none() && host.disk.failed().is_none();
        if (is_lost || is_beyond_repair) && self.is_remembered_without(server)? {
            self.hosts[server].refusal = None;
            self.replace_disk(server);
            self.nemesis.count("disk replaced");
        }
        Ok(())
    }
}
