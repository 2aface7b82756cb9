//! Draws and applies faults of clients: pauses, broken connections, malformed traffic and bursts of
//! load (*storms*). A fault's `key` is the seed of its random choices.

use super::draw::Draw;
use super::injector::{HealAfter, Possible};
use crate::event::{ClientEvent, Event};
use crate::handle::Handle;
use crate::host::context;
use crate::workload::Workload;
use crate::workload::client::SimClient;
use crate::workload::misbehaving::SMALL_POOL_BYTES;
use sim_environment::{Micros, Port, Rng, Side};
use sim_oracles::violation::Violation;
use sim_script::fault::{Fault, FaultKind, StormKind};
use sim_script::settings::Settings;

/// `holder` is a client that holds a lock or the like.
pub(super) fn draw(
    kind: FaultKind,
    holder: Option<usize>,
    draw: &mut Draw<'_>,
) -> Option<Vec<Fault>> {
    let settings = draw.settings;
    let seeds = std::iter::repeat_with(|| draw.rng.next_u64());
    Some(match kind {
        FaultKind::MisbehavingClients => seeds
            .take(4)
            .map(|key| Fault::MisbehavingClient { key })
            .collect(),
        FaultKind::MalformedTraffic => seeds
            .take(if settings.focus.is_empty() { 3 } else { 12 })
            .map(|key| Fault::MalformedTraffic { key })
            .collect(),
        FaultKind::ClientPause => {
            let any = draw.rng.index(settings.clients);
            let client = holder.filter(|_| draw.rng.percent(50)).unwrap_or(any);
            let (shortest, longest) = settings.session_timeout;
            let duration = if draw.rng.percent(50) {
                // A session can outlast its timeout by two ticks, and the next holder needs time
                // too.
                draw.log_uniform(shortest * 2 / 3, longest * 3 / 2 + settings.tick * 4)
            } else {
                draw.duration()
            };
            vec![Fault::PauseClient { client, duration }]
        }
        FaultKind::ClientReset => vec![Fault::Reset {
            conn: draw.conn(|conn| conn.port == Port::Client)?,
        }],
        FaultKind::ClientCut => {
            let conns = draw.open_conns(|conn| conn.port == Port::Client);
            let cut = |conn| Fault::ResetAfter {
                conn,
                side: draw
                    .rng
                    .pick(&[Side::Accepter, Side::Accepter, Side::Dialler]),
                bytes: draw.uniform(1, 500),
            };
            conns.into_iter().map(cut).collect()
        }
        FaultKind::ReconnectHerd => {
            let conns = draw.open_conns(|conn| conn.port == Port::Client);
            let reset = |conn| Fault::Reset { conn };
            conns.into_iter().map(reset).collect()
        }
        FaultKind::SessionStorm => vec![storm(StormKind::Silence, draw)],
        FaultKind::WatchAvalanche => vec![storm(StormKind::Watches, draw)],
        FaultKind::Pipeline => vec![storm(StormKind::Pipeline, draw)],
        _ => unreachable!("no arm draws `{}`", kind.name()),
    })
}

/// A storm that fills the memory for replies, and its time. Few runs have so little memory, so each
/// of those gets one.
pub(super) fn slow_readers(rng: &mut Rng, settings: &Settings) -> Option<(Micros, Fault)> {
    let limit = settings.client_memory_limit(0)?;
    let is_possible =
        !settings.faults.is_empty() && !settings.requires_auth && !settings.has_load();
    (is_possible && limit <= SMALL_POOL_BYTES).then(|| {
        let storm = Fault::Storm {
            kind: StormKind::Readers,
            server: rng.index(settings.servers),
            count: rng.pick(&[8, 12]),
        };
        (
            rng.range(settings.tick, settings.tick.max(settings.faults_end / 2)),
            storm,
        )
    })
}

/// Large storms are rare, because they take long to simulate.
fn storm(kind: StormKind, draw: &mut Draw<'_>) -> Fault {
    let count_max = match draw.rng.below(1_000) {
        0 => 10_000,
        1..20 => 1_000,
        _ => 40,
    };
    Fault::Storm {
        kind,
        count: draw.log_uniform(count_max / 10, count_max),
        server: draw.server(),
    }
}

pub(super) fn check(fault: &Fault, settings: &Settings) -> Possible {
    let exists = match *fault {
        Fault::PauseClient { client, .. } | Fault::Point { client, .. } => {
            client < settings.clients
        }
        Fault::Load { first, last, .. } | Fault::Disconnect { first, last, .. } => {
            first <= last && last < settings.clients
        }
        _ => true,
    };
    exists.ok_or("there are no such clients")
}

pub(super) fn apply(
    fault: &Fault,
    workload: &mut Workload,
    cx: &mut Handle<'_>,
) -> Result<HealAfter, Violation> {
    let net = &mut cx.env.net;
    match *fault {
        Fault::PauseClient { client, duration } => {
            pause(&mut workload.clients[client], duration, cx);
        }
        Fault::Point { client, server } => {
            workload.clients[client].point_at(server, &mut cx.env.taps, context!(cx))?;
        }
        Fault::Disconnect {
            first,
            last,
            duration,
        } => {
            for client in &mut workload.clients[first..=last] {
                if let Some(conn) = client.conn() {
                    cx.env.net.reset(conn);
                }
                pause(client, duration, cx);
            }
        }
        Fault::Load {
            first,
            last,
            kind,
            count,
        } => {
            let clients = &mut workload.clients[first..=last];
            if !clients.iter().any(SimClient::can_submit) {
                cx.env
                    .miss("each of the clients was paused, or between two sessions");
            }
            for client in clients {
                client.send_load(kind, count.into(), &mut cx.env.taps, context!(cx))?;
            }
        }
        Fault::Storm {
            kind,
            server,
            count,
        } => workload.misbehaving.storm(kind, server, count, net),
        Fault::MisbehavingClient { key } => workload.misbehaving.launch(key, net),
        Fault::Probes { key } => {
            workload.probes.launch(key, &cx.env.settings, net);
            workload.hostile.intrude(key, &cx.ensemble.hosts, net);
            workload
                .misbehaving
                .test_a_limit(key, &cx.env.settings, net);
        }
        Fault::MalformedTraffic { key } => {
            let is_bootstrapped = cx.ensemble.oracles.is_bootstrapped();
            workload
                .hostile
                .launch(key, is_bootstrapped, &cx.ensemble.hosts, net);
        }
        _ => unreachable!("no arm applies `{fault}`"),
    }
    Ok(None)
}

fn pause(client: &mut SimClient, duration: Micros, cx: &mut Handle<'_>) {
    client.pause();
    let resume = Event::Client(client.index, ClientEvent::Resume);
    cx.env.queue.after(duration, resume);
}
