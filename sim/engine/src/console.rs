//! An operator at the console, who runs `top` on any server during faults, and sometimes evicts a
//! session.
//!
//! The draws depend only on the seed and the time, so a script repeats them.

use crate::event::Event;
use crate::handle::Handle;
use crate::host::Host;
use sim_environment::Rng;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use zk_types::SessionId;

/// `sessions` has one entry for each client.
pub(crate) fn step(sessions: &[SessionId], cx: &mut Handle<'_>) -> Result<(), Violation> {
    let Handle { env, ensemble } = cx;
    let rng = &mut Rng::new(env.noise.seed(), Stream::Console, env.queue.now());
    let pause = rng.log_uniform(env.settings.tick / 4, 8 * env.settings.tick);
    env.queue.after(pause, Event::Console);
    for replica in ensemble.hosts.iter().filter_map(Host::replica) {
        ensemble
            .oracles
            .check_view(&replica.ensemble(), replica.role())?;
    }
    let server = rng.index(ensemble.hosts.len());
    if !ensemble.hosts[server].is_active() {
        return Ok(());
    }
    let session = sessions.get(rng.index(sessions.len().max(1))).copied();
    let Some(session) = session.filter(|id| *id != SessionId::NONE && rng.percent(25)) else {
        return ensemble.step(server, env, Host::sample_load);
    };
    env.count("evictions");
    ensemble.oracles.evicted.insert(session.0);
    ensemble.step(server, env, |host, cx| host.evict(session, cx))
}
