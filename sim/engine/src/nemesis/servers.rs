//! Turns a fault of one server into an action.

use super::Nemesis;
use crate::host::CUT;
use sim_core::internal::IoFault;
use sim_script::fault::{Action, CrashKind};
use sim_script::settings::Settings;

impl Nemesis {
    pub(super) fn draw_process_crash(&mut self, settings: &Settings, server: usize) -> Action {
        let fate = self.fate(CrashKind::Process, settings);
        Action::Die { server, fate }
    }

    pub(super) fn draw_power_loss(&mut self, settings: &Settings, server: usize) -> Action {
        let fate = self.power_loss(settings);
        Action::Die { server, fate }
    }

    pub(super) fn draw_crash_at_effect(&mut self, settings: &Settings, server: usize) -> Action {
        Action::DieAfter {
            server,
            effects: self.rng.log_uniform(1, 200),
            fate: self.death_by_plan(settings),
        }
    }

    pub(super) fn draw_crash_at_file(&mut self, settings: &Settings, server: usize) -> Action {
        let kinds = [
            "manifest", "manifest", "promise", "log.", "spare.", "snapshot", CUT,
        ];
        Action::DieAtFile {
            server,
            prefix: self.rng.pick(&kinds).to_owned(),
            times: self.rng.log_uniform(1, 8),
            fate: self.death_by_plan(settings),
        }
    }

    pub(super) fn draw_pause(&mut self, settings: &Settings, server: usize) -> Action {
        let length = self.duration(settings);
        Action::Pause { server, length }
    }

    pub(super) fn draw_slow_disk(&mut self, settings: &Settings, server: usize) -> Action {
        Action::SlowDisk {
            server,
            times: self.rng.log_uniform(4, 100),
            length: self.duration(settings),
        }
    }

    pub(super) fn draw_stalled_disk(&mut self, settings: &Settings, server: usize) -> Action {
        let length = self.duration(settings);
        Action::StallDisk { server, length }
    }

    pub(super) fn draw_disk_error(&mut self, settings: &Settings, server: usize) -> Action {
        let troubles = [IoFault::WriteError, IoFault::ShortWrite, IoFault::SyncError];
        Action::DiskError {
            server,
            trouble: self.rng.pick(&troubles),
            fate: self.fate(CrashKind::Disk, settings),
        }
    }

    pub(super) fn draw_wipe(&mut self, settings: &Settings, server: usize) -> Action {
        let fate = self.power_loss(settings);
        Action::Wipe { server, fate }
    }

    pub(super) fn draw_promise_loss(&mut self, settings: &Settings, server: usize) -> Action {
        let fate = self.power_loss(settings);
        Action::PromiseLoss { server, fate }
    }

    pub(super) fn draw_wall_jump(&mut self, _: &Settings, server: usize) -> Action {
        let by = i64::try_from(self.rng.log_uniform(1, 4_000_000)).expect("small");
        let by_ms = if self.rng.percent(50) { by } else { -by };
        Action::WallJump { server, by_ms }
    }
}
