//! The connections of one port. A limit on their number leaves descriptors for clients of the ensemble. At the limit,
//! the address with the most connections loses its oldest connection.

use std::collections::VecDeque;
use std::future::Future;
use std::net::IpAddr;
use tokio::task::AbortHandle;

/// The open connections, the oldest first.
#[derive(Default)]
pub(super) struct Connections(VecDeque<(IpAddr, AbortHandle)>);

impl Connections {
    /// Spawns the task of a connection, and evicts another one if the limit is reached.
    pub(super) fn admit(
        &mut self,
        from: IpAddr,
        connection: impl Future<Output = ()> + Send + 'static,
    ) {
        self.0.retain(|(_, task)| !task.is_finished());
        if self.0.len() == CONNECTIONS_MAX {
            let addresses: Vec<IpAddr> = self.0.iter().map(|(ip, _)| *ip).collect();
            let count = |ip| addresses.iter().filter(|other| **other == ip).count();
            let oldest = (0..CONNECTIONS_MAX).rev();
            let crowded = oldest.max_by_key(|place| count(addresses[*place]));
            if let Some((_, task)) = crowded.and_then(|place| self.0.remove(place)) {
                task.abort();
            }
        }
        self.0
            .push_back((from, tokio::spawn(connection).abort_handle()));
    }
}

const CONNECTIONS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use std::future;
    use std::net::Ipv4Addr;

    #[tokio::test]
    async fn the_address_with_the_most_connections_loses_its_oldest() {
        let (crowd, one) = (Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2));
        let mut connections = Connections::default();
        connections.admit(one.into(), future::pending());
        for _ in 0..2 * CONNECTIONS_MAX {
            connections.admit(crowd.into(), future::pending());
        }
        assert_eq!(connections.0.len(), CONNECTIONS_MAX);
        assert_eq!(connections.0[0].0, IpAddr::from(one));
    }

    #[tokio::test]
    async fn connections_that_ended_take_no_room() {
        let mut connections = Connections::default();
        for _ in 0..CONNECTIONS_MAX {
            connections.admit(Ipv4Addr::LOCALHOST.into(), future::ready(()));
        }
        while connections.0.iter().any(|(_, task)| !task.is_finished()) {
            tokio::task::yield_now().await;
        }
        connections.admit(Ipv4Addr::LOCALHOST.into(), future::pending());
        assert_eq!(connections.0.len(), 1);
    }
}
