//! A server rejoins on an empty mount point, and its volume comes back at a later restart.

use super::{Mistake, Stage};
use crate::site::{Site, Volume};
use sim_environment::Micros;

/// After this many calm checks in a row, every peer has heard of the readmission and stored it.
const CALM_CHECKS: u8 = 2;

impl Mistake {
    pub(super) fn unmount(
        server: usize,
        duration: Micros,
        downtime: Micros,
        site: &mut Site,
    ) -> Mistake {
        site.restart(server, downtime);
        let volume = site.copy_volume(server);
        site.mount(server, Volume::empty(site.servers[server].history));
        let stage = Stage::Unmounted {
            server,
            calm_checks: 0,
        };
        Mistake {
            copies: vec![volume],
            ..Mistake::new(stage, vec![server], duration, site)
        }
    }

    /// Once the server has voted without its volume, that is an outdated copy. Only peers that know
    /// of the readmission can tell, so the volume then waits until they do.
    pub(super) fn return_volume(&mut self, is_calm: bool, site: &mut Site) {
        let Stage::Unmounted {
            server,
            calm_checks,
        } = &mut self.stage
        else {
            return;
        };
        let has_voted = site.is_member(*server);
        if *calm_checks < CALM_CHECKS {
            let mut group = site.machines.group_of(*server);
            let is_settled = is_calm && group.all(|it| site.servers[it].is_serving());
            *calm_checks = (*calm_checks + 1) * u8::from(has_voted && is_settled);
        }
        if site.machines.now() >= self.until
            && (!has_voted || *calm_checks == CALM_CHECKS)
            && let Some(volume) = self.copies.pop()
        {
            site.machines.note("fault", "the volume is back".to_owned());
            site.restart(*server, 0);
            site.mount(*server, volume);
            self.until = site.machines.now();
        }
    }
}
