//! Draws, applies and heals faults of connections, name resolution and network *paths*. A path
//! leads from one machine to a port of another. A *clog* delays the traffic on one path.

use super::draw::Draw;
use super::injector::{HealAfter, Possible};
use crate::environment::Environment;
use crate::host::CUT;
use crate::net::Net;
use sim_environment::{ConnNumber, Dials, Node, Port, Resolution, Side};
use sim_script::fault::{Fault, FaultKind, Partition, StormKind};
use sim_script::names::Machine;

const SIDES: [Side; 2] = [Side::Dialler, Side::Accepter];
const PEER_PORTS: [Port; 2] = [Port::Election, Port::Quorum];

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let (servers, tick) = (draw.settings.servers, draw.settings.tick);
    let fault = match kind {
        FaultKind::Partition => {
            let machines = draw.machines().iter().copied();
            let side = machines.filter(|_| draw.rng.percent(50)).collect();
            block(Partition::Between(side), draw)
        }
        FaultKind::OneWay if draw.settings.lock_holders > 0 && draw.rng.percent(50) => {
            return Some(mute_lock_holders(draw));
        }
        FaultKind::OneWay => {
            let sender = draw.server();
            let [from, to] = [sender, draw.other_server(sender)].map(Machine::Server);
            block(Partition::OneWay { from, to }, draw)
        }
        FaultKind::IsolateLeader => return Some(isolated_leader(draw.ensemble.leader()?, draw)),
        FaultKind::IsolatePort => {
            let (port, server) = (draw.rng.pick(&PEER_PORTS), draw.server());
            block(Partition::AtPort { server, port }, draw)
        }
        FaultKind::IsolateClients => block(Partition::Clients(draw.server()), draw),
        FaultKind::Swizzle => return Some(isolate_several(draw)),
        FaultKind::Bridge => block(bridge(draw.server(), servers), draw),
        FaultKind::Ring => block(ring(servers), draw),
        FaultKind::Clog => clog(draw),
        FaultKind::ClogAndReset => clog_and_reset(draw)?,
        FaultKind::SlowPeer => Fault::Delay {
            machine: draw.machine(),
            delay: draw.log_uniform(tick / 50, tick),
            duration: draw.duration(),
        },
        FaultKind::BandwidthCap => Fault::Throttle {
            machine: draw.machine(),
            rate: draw.log_uniform(2_000, 200_000),
            duration: draw.duration(),
        },
        FaultKind::Reset => Fault::Reset {
            conn: draw.conn(|conn| conn.port != Port::Client)?,
        },
        FaultKind::Cut => Fault::ResetAfter {
            conn: draw.conn(|conn| conn.port != Port::Client)?,
            side: draw.rng.pick(&SIDES),
            bytes: draw.log_uniform(1, 20_000),
        },
        FaultKind::CutOneWay => Fault::BlackholeAfter {
            conn: draw.conn(|_| true)?,
            side: draw.rng.pick(&SIDES),
            bytes: draw.log_uniform(1, 20_000),
        },
        FaultKind::Fin => Fault::Close {
            conn: draw.conn(|_| true)?,
        },
        FaultKind::HalfOpen => Fault::Blackhole {
            conn: draw.conn(|_| true)?,
        },
        FaultKind::BackPressure => Fault::StallReader {
            conn: draw.conn(|_| true)?,
            side: draw.rng.pick(&SIDES),
            duration: draw.duration(),
        },
        FaultKind::ConnectRefused => fail_dials(Dials::Refused, draw),
        FaultKind::ConnectHangs => fail_dials(Dials::Ignored, draw),
        FaultKind::NameLost | FaultKind::NameChanged => {
            let (from, to) = (draw.machine(), draw.server());
            let instead = (kind == FaultKind::NameChanged).then_some(draw.other_server(to));
            // A name matters only to a new connection.
            for conn in draw.open_conns(|_| true) {
                if (conn.from, conn.to) == (from, Machine::Server(to)) && draw.rng.percent(60) {
                    draw.later(1..1, Fault::Reset { conn });
                }
            }
            Fault::Misresolve {
                from,
                to,
                instead,
                duration: draw.duration(),
            }
        }
        _ => unreachable!("no arm draws `{}`", kind.name()),
    };
    Some(vec![fault])
}

fn block(partition: Partition, draw: &mut Draw<'_>) -> Fault {
    Fault::Partition {
        partition,
        duration: draw.duration(),
    }
}

/// Isolates the leader. It may also get a burst of requests that it cannot commit, and crash while
/// truncating them.
fn isolated_leader(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let mut faults = vec![block(Partition::Isolate(server), draw)];
    if draw.rng.percent(30) {
        // Some clients then resume their sessions at a leader that is being replaced.
        for conn in draw.open_conns(|conn| conn.port == Port::Client) {
            let longest = draw.beyond_leader_timeout() / 2;
            draw.later(0..longest, Fault::Reset { conn });
        }
    }
    if draw.rng.percent(30) {
        faults.push(Fault::Storm {
            kind: StormKind::Pipeline,
            server,
            count: draw.log_uniform(10, 400),
        });
    }
    if draw.rng.percent(30) {
        faults.push(Fault::CrashAtFile {
            server,
            prefix: CUT.to_owned(),
            times: 1,
            crash: draw.any_crash(),
        });
    }
    faults
}

/// The lock holders' packets are lost until their sessions have expired. They still get their watch
/// events.
fn mute_lock_holders(draw: &mut Draw<'_>) -> Vec<Fault> {
    let (shortest, longest) = draw.settings.session_timeout;
    let duration = draw.log_uniform::<u64>(shortest, longest) + 2 * draw.settings.tick;
    let mute = |server| Fault::Partition {
        partition: Partition::OneWay {
            from: Machine::Misbehaving,
            to: Machine::Server(server),
        },
        duration,
    };
    (0..draw.settings.servers).map(mute).collect()
}

/// Several servers are isolated together, and return at different times.
fn isolate_several(draw: &mut Draw<'_>) -> Vec<Fault> {
    let mut chosen: Vec<usize> = (0..draw.settings.servers)
        .filter(|_| draw.rng.percent(60))
        .collect();
    if chosen.is_empty() {
        chosen.push(draw.server());
    }
    chosen
        .into_iter()
        .map(|server| block(Partition::Isolate(server), draw))
        .collect()
}

/// Two halves, both of which reach the server in the middle.
fn bridge(middle: usize, servers: usize) -> Partition {
    let others: Vec<usize> = (0..servers).filter(|server| *server != middle).collect();
    let (left, right) = others.split_at(others.len() / 2);
    let pairs = left
        .iter()
        .flat_map(|one| right.iter().map(move |other| (*one, *other)));
    Partition::Pairs(pairs.collect())
}

/// Each server reaches only its neighbours in a ring.
fn ring(servers: usize) -> Partition {
    let pairs = (0..servers).flat_map(|one| (one + 1..servers).map(move |other| (one, other)));
    let is_far = |distance: usize| distance.min(servers - distance) > servers / 4;
    Partition::Pairs(pairs.filter(|(one, other)| is_far(other - one)).collect())
}

fn clog(draw: &mut Draw<'_>) -> Fault {
    let (machines, tick) = (draw.machines(), draw.settings.tick);
    let from = draw.server();
    let to = machines[(from + 1 + draw.rng.index(machines.len() - 1)) % machines.len()];
    Fault::Clog {
        from: Machine::Server(from),
        to,
        port: to
            .server()
            .map_or(Port::Client, |_| draw.rng.pick(&PEER_PORTS)),
        delay: draw.log_uniform(tick / 20, tick * 2),
        duration: draw.duration(),
    }
}

/// A learner reconnects while its earlier requests are still on their way to the leader, if
/// possible through an observer master.
fn clog_and_reset(draw: &mut Draw<'_>) -> Option<Fault> {
    let leader = Machine::Server(draw.ensemble.leader()?);
    let links = draw.open_conns(|conn| conn.port == Port::Quorum);
    let (direct, relayed): (Vec<_>, Vec<_>) = links.into_iter().partition(|conn| conn.to == leader);
    let conn = draw.any(&relayed).or_else(|| draw.any(&direct))?;
    let delay = draw.uniform(draw.settings.tick / 4, draw.settings.tick * 2);
    draw.later(0..delay, Fault::Reset { conn });
    let is_direct = conn.to == leader;
    let learner = if is_direct { conn.from } else { conn.to };
    Some(Fault::Clog {
        from: learner,
        to: leader,
        port: Port::Quorum,
        delay,
        duration: delay,
    })
}

fn fail_dials(dials: Dials, draw: &mut Draw<'_>) -> Fault {
    Fault::FailDials {
        server: draw.server(),
        port: draw.rng.pick(&Port::ALL),
        dials,
        duration: draw.duration(),
    }
}

pub(super) fn check(fault: &Fault, net: &Net) -> Possible {
    let exists = |machine| {
        net.node(machine)
            .map(drop)
            .ok_or("there is no such machine")
    };
    match *fault {
        Fault::Clog { from, to, .. } => exists(from).and(exists(to)),
        Fault::Delay { machine, .. } | Fault::Throttle { machine, .. } => exists(machine),
        Fault::Misresolve { from, instead, .. } if instead.map(Machine::Server) == Some(from) => {
            Err("the simulated network has no path from a machine to itself")
        }
        Fault::Misresolve { from, .. } => exists(from),
        _ => match fault.conn() {
            Some(name) if net.open_by_name(name).is_none() => Err("the connection was not open"),
            _ => Ok(()),
        },
    }
}

pub(super) fn apply(fault: &Fault, conn: Option<ConnNumber>, net: &mut Net) -> HealAfter {
    match *fault {
        Fault::Reset { .. } => net.reset(conn?),
        Fault::ResetAfter { side, bytes, .. } => net.cut_after(conn?, side, bytes),
        Fault::Close { .. } => net.finish(conn?),
        Fault::Blackhole { .. } => net.blackhole(conn?),
        Fault::BlackholeAfter { side, bytes, .. } => net.lose_after(conn?, side, bytes),
        // The reset happens in `heal`, so it cannot come after the end of faults.
        Fault::ResetLinks { after, .. } => return Some(after),
        Fault::StallReader { side, duration, .. } => {
            net.stall_reader(conn?, side, true);
            return Some(duration);
        }
        Fault::Misresolve {
            from,
            to,
            instead,
            duration,
        } => {
            let from = net.node(from)?;
            let resolution = instead.map_or(Resolution::Unknown, Resolution::To);
            net.resolve_to(from, to, resolution);
            return Some(duration);
        }
        Fault::Partition { duration, .. } => {
            for (from, to, port) in paths(fault, net) {
                net.block(from, to, port);
            }
            return Some(duration);
        }
        Fault::Clog {
            delay, duration, ..
        }
        | Fault::Delay {
            delay, duration, ..
        }
        | Fault::DelayLinks {
            delay, duration, ..
        } => {
            for (from, to, port) in paths(fault, net) {
                net.clog(from, to, port, delay);
            }
            return Some(duration);
        }
        Fault::Throttle { rate, duration, .. } | Fault::ThrottleLinks { rate, duration, .. } => {
            for (from, to, port) in paths(fault, net) {
                net.cap(from, to, port, rate);
            }
            return Some(duration);
        }
        Fault::FailDials {
            dials, duration, ..
        } => {
            for (from, to, port) in paths(fault, net) {
                net.dials(from, to, port, dials);
            }
            return Some(duration);
        }
        _ => unreachable!("no arm applies `{fault}`"),
    }
    None
}

pub(super) fn heal(fault: &Fault, conn: Option<ConnNumber>, env: &mut Environment) {
    let net = &mut env.net;
    match *fault {
        Fault::ResetLinks { server, .. } => {
            for conn in net.open() {
                if let Some((from, to, Port::Quorum)) = net.ends(conn)
                    && [from, to].contains(&server)
                {
                    net.reset(conn);
                    if let Some(playback) = &mut env.playback {
                        playback.on_links_reset(server, env.queue.now());
                    }
                }
            }
        }
        Fault::StallReader { side, .. } => {
            net.stall_reader(conn.expect("the fault was applied"), side, false);
        }
        Fault::Misresolve { from, to, .. } => {
            let from = net.node(from).expect("the fault was applied");
            net.resolve_to(from, to, Resolution::Correct);
        }
        _ => {
            for (from, to, port) in paths(fault, net) {
                match fault {
                    Fault::Partition { .. } => net.unblock(from, to, port),
                    Fault::Clog { .. } | Fault::Delay { .. } | Fault::DelayLinks { .. } => {
                        net.clog(from, to, port, 0);
                    }
                    Fault::Throttle { .. } | Fault::ThrottleLinks { .. } => {
                        net.cap(from, to, port, 0);
                    }
                    Fault::FailDials { .. } => net.dials(from, to, port, Dials::Accepted),
                    _ => unreachable!("no arm heals `{fault}`"),
                }
            }
        }
    }
}

/// The sender, the receiver and the port of each path that a fault affects.
fn paths(fault: &Fault, net: &Net) -> Vec<(Node, Node, Port)> {
    let affects = |sender: Machine, receiver: Machine, at: Port| match *fault {
        Fault::Partition { ref partition, .. } => partition.blocks(sender, receiver, at),
        Fault::Clog { from, to, port, .. } => (sender, receiver, at) == (from, to, port),
        Fault::Delay { machine, .. } | Fault::Throttle { machine, .. } => {
            (sender == machine) != (receiver == machine)
        }
        Fault::DelayLinks { server, .. } | Fault::ThrottleLinks { server, .. } => {
            Partition::Isolate(server).blocks(sender, receiver, at)
        }
        Fault::FailDials { server, port, .. } => receiver == Machine::Server(server) && at == port,
        _ => unreachable!("`{fault}` has no paths"),
    };
    let mut paths = Vec::new();
    for (from, sender) in net.machines().iter().enumerate() {
        for (to, receiver) in net.machines().iter().enumerate() {
            let ports = Port::ALL
                .into_iter()
                .filter(|port| affects(*sender, *receiver, *port));
            paths.extend(ports.map(|port| (from, to, port)));
        }
    }
    paths
}
