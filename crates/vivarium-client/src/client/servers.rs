//! The list of servers.

use super::Client;
use crate::driver::Command;
use crate::{AddressError, Addresses};
use tokio::sync::oneshot;

impl Client {
    /// Replaces the server list, like Java's `updateServerList`. A chroot in `addresses` is
    /// ignored. All sessions related through [`Client::new_session`] share the list.
    ///
    /// The session stays on its server if that is still listed under the same name. Otherwise it
    /// moves, and requests in flight fail with a connection loss.
    ///
    /// # Errors
    /// If `addresses` is not a valid connect string. The list is then unchanged.
    pub async fn set_servers(&self, addresses: &str) -> Result<(), AddressError> {
        crate::runtime::checkpoint();
        let servers = Addresses::parse(addresses)?.servers;
        let roster = &self.shared.roster;
        roster.send_modify(|roster| roster.replace(&servers));
        let (done, is_done) = oneshot::channel();
        // If the driver has stopped, the list still applies to the next session.
        self.driver().send(Command::Barrier(done));
        let _ = crate::runtime::paced(is_done).await;
        Ok(())
    }

    /// The servers that the client may use, as `host:port`. With [`crate::ServerList::Members`] the
    /// members come first.
    pub fn servers(&self) -> Vec<String> {
        let roster = self.shared.roster.borrow();
        let names = roster.servers().map(|server| roster.name(server));
        names.map(str::to_owned).collect()
    }
}
