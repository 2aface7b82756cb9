//! Limits the connections of an HTTP port, so that file descriptors remain for ZooKeeper clients.
//! At the limit, the address with the most connections loses its oldest one, though not
//! before a probe on it has been answered.

use std::collections::VecDeque;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, yield_now};

/// Locked while a connection answers a probe.
pub(super) type Probing = Arc<Mutex<()>>;

/// The open connections, the oldest first.
#[derive(Default)]
pub(super) struct Connections(VecDeque<(IpAddr, AbortHandle, Probing)>);

impl Connections {
    /// Spawns the task of a connection, and evicts another one if the limit is reached.
    pub(super) async fn admit<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        from: IpAddr,
        connection: impl FnOnce(Probing) -> F,
    ) {
        self.0.retain(|(_, task, _)| !task.is_finished());
        if self.0.len() == CONNECTIONS_MAX {
            let addresses: Vec<IpAddr> = self.0.iter().map(|(ip, ..)| *ip).collect();
            let count = |ip| addresses.iter().filter(|other| **other == ip).count();
            // `max_by_key` returns the last maximum, which in this order is the oldest connection.
            let newest_first = (0..CONNECTIONS_MAX).rev();
            let victim = newest_first.max_by_key(|index| count(addresses[*index]));
            if let Some((_, task, probing)) = victim.and_then(|index| self.0.remove(index)) {
                // The task writes the response in the poll in which it unlocks.
                let _answered = probing.lock().await;
                task.abort();
            }
        }
        let probing = Probing::default();
        let task = tokio::spawn(connection(probing.clone()));
        self.0.push_back((from, task.abort_handle(), probing));
        // Otherwise a burst of connections could evict this one before it has read its request.
        yield_now().await;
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
        let (busy, quiet) = (Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2));
        let mut connections = Connections::default();
        connections.admit(quiet.into(), |_| future::pending()).await;
        for _ in 0..2 * CONNECTIONS_MAX {
            connections.admit(busy.into(), |_| future::pending()).await;
        }
        assert_eq!(connections.0.len(), CONNECTIONS_MAX);
        assert_eq!(connections.0[0].0, IpAddr::from(quiet));
    }

    #[tokio::test]
    async fn connections_that_ended_take_no_room() {
        let mut connections = Connections::default();
        for _ in 0..CONNECTIONS_MAX {
            connections
                .admit(Ipv4Addr::LOCALHOST.into(), |_| future::ready(()))
                .await;
        }
        while connections.0.iter().any(|(_, task, _)| !task.is_finished()) {
            tokio::task::yield_now().await;
        }
        connections
            .admit(Ipv4Addr::LOCALHOST.into(), |_| future::pending())
            .await;
        assert_eq!(connections.0.len(), 1);
    }
}
