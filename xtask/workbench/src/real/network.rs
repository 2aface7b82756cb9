//! A network that can be partitioned: a proxy on every path between two servers, or between a
//! client and a server.

use super::instructions::{Machine, Port, Route};
use crate::ensemble::{Ensemble, free_ports};
use crate::proxy::{BOTH, Direction, Flow, Proxy};
use anyhow::Result;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Identifies a proxy by the dialling machine, the target server and its port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    dialler: Machine,
    server: usize,
    port: Port,
}

pub(crate) struct Network {
    proxies: BTreeMap<Link, Proxy>,
    servers: usize,
}

impl Network {
    /// Starts the proxies, and points every `zoo.cfg` at them. The servers must not be running yet.
    pub(crate) fn start_proxies(
        ensemble: &Ensemble,
        clients: usize,
        extra: &str,
    ) -> Result<Network> {
        let servers = ensemble.size();
        let mut links = Vec::new();
        for server in 0..servers {
            for dialler in (0..servers).filter(|other| *other != server) {
                let [quorum, election] = ensemble.peer_ports(server);
                let dialler = Machine::Server(dialler);
                for (port, to) in [(Port::Quorum, quorum), (Port::Election, election)] {
                    let link = Link {
                        dialler,
                        server,
                        port,
                    };
                    links.push((link, SocketAddr::from((Ipv4Addr::LOCALHOST, to))));
                }
            }
            for client in 0..clients {
                let link = Link {
                    dialler: Machine::Client(client),
                    server,
                    port: Port::Client,
                };
                links.push((link, ensemble.client(server)));
            }
        }
        // The servers do not listen yet, so their ports look free.
        let mut reserved: Vec<u16> = ensemble.clients().iter().map(SocketAddr::port).collect();
        reserved.extend((0..servers).flat_map(|server| ensemble.peer_ports(server)));
        let mut ports = free_ports(links.len() + reserved.len())?;
        ports.retain(|port| !reserved.contains(port));
        let proxies = links.into_iter().zip(ports);
        let proxies = proxies.map(|((link, to), port)| Ok((link, Proxy::start(port, to)?)));
        let network = Network {
            proxies: proxies.collect::<Result<_>>()?,
            servers,
        };
        ensemble.configure(extra, |from, to| {
            [Port::Quorum, Port::Election]
                .map(|port| network.between(from, to, port).address().port())
        })?;
        Ok(network)
    }

    /// The proxy addresses through which a client reaches each server.
    pub(crate) fn client(&self, client: usize) -> Vec<SocketAddr> {
        let link = |server| Link {
            dialler: Machine::Client(client),
            server,
            port: Port::Client,
        };
        let servers = 0..self.servers;
        servers
            .map(|server| self.proxies[&link(server)].address())
            .collect()
    }

    pub(crate) fn adapt_to_apache(&self, ensemble: &Ensemble) {
        self.rewrite_election_addresses(ensemble);
        self.redial_quorum_ports();
    }

    /// Apache servers advertise their election address, and peers dial it. The proxies rewrite it
    /// so that they are not bypassed.
    fn rewrite_election_addresses(&self, ensemble: &Ensemble) {
        for (link, proxy) in &self.proxies {
            let (Machine::Server(from), Port::Election) = (link.dialler, link.port) else {
                continue;
            };
            let [_, own] = ensemble.peer_ports(from);
            let back = self.between(link.server, from, Port::Election);
            let advertised = |port: u16| format!("127.0.0.1:{port}").into_bytes();
            proxy.replace(&advertised(own), &advertised(back.address().port()));
        }
    }

    /// An Apache leader opens its quorum port only after the election, and a follower that is
    /// refused tries again. A proxy cannot refuse, so it must do that. Otherwise the follower gives
    /// up, and a bare quorum has no leader until `initLimit` has passed.
    fn redial_quorum_ports(&self) {
        for (link, proxy) in &self.proxies {
            if link.port == Port::Quorum {
                proxy.redial_for(Duration::from_secs(2));
            }
        }
    }

    /// Gives every new connection this round-trip time.
    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        for proxy in self.proxies.values() {
            proxy.set_round_trip(round_trip);
        }
    }

    /// Blocks these routes, and unblocks all others.
    pub(crate) fn block(&self, routes: &[Route]) {
        for (link, proxy) in &self.proxies {
            for direction in BOTH {
                let is_blocked = routes.iter().any(|route| carries(*link, direction, *route));
                let flow = if is_blocked { Flow::Held } else { Flow::Open };
                proxy.set_flow(direction, flow);
            }
        }
    }

    /// Blocks all traffic between a server and its peers, and unblocks all other routes.
    pub(crate) fn isolate(&self, server: usize) {
        self.partition(|from, to| from == server || to == server);
    }

    /// Blocks the traffic from one server to another where `is_cut(from, to)`, and unblocks all
    /// other routes.
    pub(crate) fn partition(&self, is_cut: impl Fn(usize, usize) -> bool) {
        let route = |from, to| Route {
            from: Machine::Server(from),
            to: Machine::Server(to),
            port: None,
        };
        let mut routes = Vec::new();
        for from in 0..self.servers {
            let unreachable = (0..self.servers).filter(|to| is_cut(from, *to));
            routes.extend(unreachable.map(|to| route(from, to)));
        }
        self.block(&routes);
    }

    fn between(&self, from: usize, to: usize, port: Port) -> &Proxy {
        &self.proxies[&Link {
            dialler: Machine::Server(from),
            server: to,
            port,
        }]
    }
}

/// Whether traffic on `route` passes through the link's proxy in this direction.
fn carries(link: Link, direction: Direction, route: Route) -> bool {
    let dialler = link.dialler;
    let server = Machine::Server(link.server);
    let (from, to) = match direction {
        Direction::Upstream => (dialler, server),
        Direction::Downstream => (server, dialler),
    };
    (route.from, route.to) == (from, to) && route.port.is_none_or(|port| port == link.port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_matches_links_dialled_from_either_end() {
        let link = |dialler, server, port| Link {
            dialler,
            server,
            port,
        };
        let route = |from, to, port| Route { from, to, port };
        let (first, second) = (Machine::Server(0), Machine::Server(1));
        let dialled = link(Machine::Server(0), 1, Port::Quorum);
        assert!(carries(
            dialled,
            Direction::Upstream,
            route(first, second, None)
        ));
        assert!(!carries(
            dialled,
            Direction::Downstream,
            route(first, second, None)
        ));
        assert!(carries(
            dialled,
            Direction::Downstream,
            route(second, first, None)
        ));
        let quorum = route(first, second, Some(Port::Quorum));
        let votes = route(first, second, Some(Port::Election));
        assert!(carries(dialled, Direction::Upstream, quorum));
        assert!(!carries(dialled, Direction::Upstream, votes));
        let client = link(Machine::Client(0), 1, Port::Client);
        let answers = route(second, Machine::Client(0), None);
        assert!(carries(client, Direction::Downstream, answers));
        assert!(!carries(client, Direction::Upstream, answers));
        assert!(!carries(client, Direction::Downstream, quorum));
    }
}
