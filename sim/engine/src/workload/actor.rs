//! Owns all clients of a run, and routes socket events to them.

use super::client::SimClient;
use super::holders::Holder;
use super::hostile::Hostile;
use super::misbehaving::MisbehavingClients;
use super::monitor::Monitor;
use super::probe::Probes;
use super::recipe_workload::RecipeWorkload;
use crate::environment::Environment;
use crate::event::{ClientEvent, Event};
use crate::handle::Handle;
use crate::host::context;
use sim_environment::SocketEvent;
use sim_oracles::violation::Violation;
use sim_script::names::Machine;

#[derive(Clone)]
pub(crate) struct Workload {
    pub(crate) clients: Vec<SimClient>,
    pub(crate) hostile: Hostile,
    pub(crate) monitor: Monitor,
    pub(crate) misbehaving: MisbehavingClients,
    pub(crate) probes: Probes,
    pub(crate) holders: Vec<Holder>,
    pub(super) recipe_workload: RecipeWorkload,
}

impl Workload {
    pub(crate) fn new(env: &mut Environment) -> Self {
        let (seed, settings) = (env.noise.seed(), &env.settings);
        let hostile = settings.servers + settings.clients;
        let misbehaving = hostile + 1;
        for node in settings.servers..=misbehaving {
            env.net.up(node, 1);
        }
        Workload {
            clients: (0..settings.clients)
                .map(|index| SimClient::new(seed, &env.noise, index, settings))
                .collect(),
            hostile: Hostile::new(hostile, settings),
            monitor: Monitor::new(hostile),
            misbehaving: MisbehavingClients::new(misbehaving, settings),
            probes: Probes::new(seed, misbehaving),
            recipe_workload: RecipeWorkload::default(),
            holders: (0..settings.lock_holders)
                .map(|index| Holder::new(index, misbehaving, env))
                .collect(),
        }
    }

    pub(crate) fn receive(
        &mut self,
        event: SocketEvent,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let machine = cx.env.net.machines()[event.node];
        let taps = &mut cx.env.taps;
        if let Machine::Client(client) = machine {
            self.clients[client].receive(event, taps, context!(cx))
        } else if machine == Machine::Hostile && self.monitor.owns(event.conn) {
            self.monitor.receive(&event, cx)
        } else if machine == Machine::Hostile {
            self.hostile.receive(&event, &mut cx.env.net)
        } else if let Some(holder) = self.holders.iter_mut().find(|it| it.owns(event.conn)) {
            holder.receive(event, taps, context!(cx))
        } else if self.probes.owns(event.conn) {
            self.probes.receive(event, taps, context!(cx))
        } else {
            self.misbehaving.receive(event, taps, context!(cx))
        }
    }

    /// Disconnects all but the ordinary clients, and resumes those.
    pub(crate) fn heal(&mut self, env: &mut Environment) {
        self.hostile.stop(&mut env.net);
        self.monitor.stop(&mut env.net);
        self.misbehaving.stop(&mut env.net);
        self.probes.stop(&mut env.net);
        for holder in &mut self.holders {
            holder.disconnect(&mut env.net);
        }
        for client in 0..self.clients.len() {
            env.queue
                .after(0, Event::Client(client, ClientEvent::Resume));
        }
        self.restart_leaking_clients(env);
    }

    /// A client restores its leaked watches on every connection, so only a restart ends a leak that
    /// exceeds the pool. Watches that fit into any one server stay, and their clients must be
    /// served.
    fn restart_leaking_clients(&self, env: &mut Environment) {
        let leaked: usize = self.clients.iter().map(|it| it.leaked_watch_bytes).sum();
        let limit = env.settings.client_memory_limit(0);
        if limit.is_some_and(|limit| leaked > limit / 8) {
            for client in self.clients.iter().filter(|it| it.leaked_watch_bytes > 0) {
                env.queue
                    .after(1, Event::Client(client.index, client.new_session()));
            }
        }
    }
}
