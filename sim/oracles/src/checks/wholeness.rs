//! The entry points for a member that is not *whole*: its disk lacks records or its promise.

use super::Oracles;
use crate::violation::Violation;
use sim_environment::SimDisk;
use zab_core::Summary;

impl Oracles {
    /// Checks the verdict of a start, before the server's first output.
    pub fn check_verdict(
        &mut self,
        server: usize,
        zab: &Summary,
        is_whole: bool,
        has_read_failed: bool,
    ) -> Result<(), Violation> {
        self.durability
            .check_verdict(server, zab, is_whole, has_read_failed)
    }

    /// Whether a server was whole at its last start, or has replaced its files since.
    pub fn is_whole(&self, server: usize) -> bool {
        self.durability.is_whole(server)
    }

    /// Checks that a server may ask for a disk task other than a verdict.
    pub fn check_disk_task(&mut self, server: usize) -> Result<(), Violation> {
        self.durability.check_disk_task(server)
    }

    /// A server has set its files aside. If it was not whole, it now has a new disk in effect.
    pub fn on_files_set_aside(&mut self, server: usize, disk: &SimDisk) -> Result<(), Violation> {
        self.durability.check_disk(server, disk)?;
        if !self.is_whole(server) {
            self.durability.on_replaced(server);
        }
        Ok(())
    }
}
