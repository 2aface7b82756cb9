//! The list of servers.

use super::Client;
use crate::driver::Command;
use crate::{AddressError, Addresses};
use tokio::sync::oneshot;

impl Client {
    /// Replaces the servers by those of `addresses`, as Java's `updateServerList`. The chroot stays, whatever `addresses`
    /// says. The list is shared with all sessions that descend from the same first one by [`Client::new_session`].
    ///
    /// The session stays with its server if the list has it under the same name. Otherwise the session moves to a server of
    /// the list, and requests without an answer fail as with any lost connection.
    ///
    /// # Errors
    /// When `addresses` is no connection string. The list stays as it is.
    pub async fn set_servers(&self, addresses: &str) -> Result<(), AddressError> {
        let servers = Addresses::parse(addresses)?.servers;
        let roster = self.origin.roster();
        roster.send_modify(|roster| roster.replace(&servers));
        let (done, is_done) = oneshot::channel();
        // Without a task the session is over, and the list serves the next one.
        let _ = self.commands.send(Command::Settle(done)).await;
        let _ = is_done.await;
        Ok(())
    }

    /// The servers that the client may use, as `host:port`. With [`crate::ServerList::Members`] the members come first.
    pub fn servers(&self) -> Vec<String> {
        let roster = self.origin.roster().borrow();
        let names = roster.servers().map(|server| roster.name(server));
        names.map(str::to_owned).collect()
    }
}
