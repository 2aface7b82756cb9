//! Volumes that are missing at a start, and return later.

use super::Ensemble;
use crate::environment::Environment;
use crate::host::Unmounted;
use sim_oracles::violation::Violation;
use sim_script::fault::Mount;
use sim_script::names::server_name;
use wal::Directory;

impl Ensemble {
    pub(crate) fn unmount(&mut self, server: usize, mount: Mount) {
        self.hosts[server].unmounted = Some(match mount {
            Mount::Data => Unmounted::Directory(Directory::Data),
            Mount::Log => Unmounted::Directory(Directory::Log),
            Mount::Both => {
                let volume = Box::new(self.hosts[server].disk.clone());
                self.wipe(server);
                Unmounted::Volume(volume)
            }
        });
    }

    pub(crate) fn remount(&mut self, server: usize, env: &mut Environment) {
        if let Some(Unmounted::Volume(volume)) = self.hosts[server].unmounted.take() {
            self.hosts[server].unmounted = Some(Unmounted::Returning(volume));
            self.restart(server, env);
        }
    }

    /// A returning volume hides what the server has written to the mount point. It is an old backup, with the same budget.
    pub(super) fn mount_returning_volume(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        let is_returning = |unmounted: &mut Unmounted| matches!(unmounted, Unmounted::Returning(_));
        let Some(Unmounted::Returning(volume)) = self.hosts[server].unmounted.take_if(is_returning)
        else {
            return Ok(());
        };
        if self.may_lose_data(server, env)? && self.may_roll_back(server, &volume, env)? {
            self.wipe(server);
            self.hosts[server].disk.replace(*volume);
            self.oracles.on_damaged(server, false);
            env.count("volume returned");
            env.note(
                "fault",
                format!("the volume of {} returns", server_name(server)),
            );
        }
        Ok(())
    }
}
