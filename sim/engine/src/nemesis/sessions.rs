//! Draws faults for a session that is in the middle of a short step, such as its handshake.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::client::SimClient;
use sim_environment::Port;
use sim_script::fault::{Fault, Partition, SessionStep};
use sim_script::names::Machine;

/// More would leave the ensemble too little time to get anywhere.
const FAULTS_MAX: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strike {
    /// Of the client's connection.
    Reset,
    Failover,
    /// Of the client's server, until the session has expired.
    Isolation,
}

impl Nemesis {
    /// Picks a moment at which the request may be on its way, at the leader or on a disk, or its
    /// reply on the way back.
    pub(crate) fn aim_at_session(&mut self, client: usize, step: SessionStep, cx: &mut Handle<'_>) {
        let (rng, settings) = (&mut self.aiming_rng, &cx.env.settings);
        if self.session_faults == FAULTS_MAX || cx.ensemble.leader().is_none() || !rng.percent(60) {
            return;
        }
        let latency = settings.net.latency_max;
        let longest = match step {
            SessionStep::WatchRestoration => latency * 2,
            SessionStep::Resumption => latency * 4,
            SessionStep::Creation | SessionStep::Upgrade | SessionStep::Close => {
                latency * 4 + settings.disk.sync.1
            }
        };
        let event = Event::StrikeSession(client, step);
        cx.env.queue.after(1 + rng.below(longest / 2 + 1), event);
    }

    pub(crate) fn strike_session(
        &mut self,
        client: &SimClient,
        cx: &mut Handle<'_>,
    ) -> Option<(Strike, Vec<Fault>)> {
        if self.session_faults == FAULTS_MAX {
            return None;
        }
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let leader = draw.ensemble.leader()?;
        let strike = draw
            .rng
            .pick(&[Strike::Reset, Strike::Failover, Strike::Isolation]);
        let faults = match strike {
            Strike::Reset => vec![Fault::Reset {
                conn: draw.net.name(client.conn()?)?,
            }],
            Strike::Failover => depose(leader, draw),
            Strike::Isolation => outlast_session(client, leader, draw),
        };
        self.session_faults += 1;
        if strike == Strike::Isolation {
            // The more writes the server misses, the likelier it needs a snapshot.
            let timeout = cx.env.settings.session_timeout.1;
            for thirds in 1..=3 {
                cx.env
                    .queue
                    .after(timeout * thirds / 3, Event::SendWitnesses);
            }
        }
        Some((strike, faults))
    }
}

fn depose(leader: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    match draw.rng.below(3) {
        0 => vec![Fault::Partition {
            partition: Partition::Isolate(leader),
            duration: draw.beyond_leader_timeout(),
        }],
        1 => vec![Fault::Crash {
            server: leader,
            crash: draw.any_crash(),
        }],
        // It keeps its clients and its proposals, and may be elected again.
        _ => {
            let mut conns = draw.open_conns(|conn| conn.port == Port::Quorum);
            conns.retain(|conn| conn.to == Machine::Server(leader));
            Vec::from_iter(conns.into_iter().map(|conn| Fault::Reset { conn }))
        }
    }
}

/// The client must not renew its session at another server. So it is cut off too, or paused.
fn outlast_session(client: &SimClient, leader: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let (server, tick) = (client.server(), draw.settings.tick);
    let mut expiry = draw.settings.session_timeout.1 + 2 * tick;
    if server == leader {
        expiry += draw.beyond_leader_timeout();
    }
    let duration = draw.uniform(expiry, expiry + 2 * tick);
    if draw.rng.percent(50) {
        let side = vec![Machine::Server(server), Machine::Client(client.index)];
        let partition = Partition::Between(side);
        return vec![Fault::Partition {
            partition,
            duration,
        }];
    }
    vec![
        Fault::Partition {
            partition: Partition::Isolate(server),
            duration,
        },
        Fault::PauseClient {
            client: client.index,
            duration: draw.uniform(expiry, expiry + 2 * tick),
        },
    ]
}
