//! Three clients take turns with a lock, which is an ephemeral znode.

use crate::client::Client;
use crate::shell::{OnRequest, host, now};
use crate::{cut_power, heal, inflict_faults, restart, seeds, start};
use session::{ErrorCode, Instant, SessionId};
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use store::{Caller, Reply, Request, SESSION_TIMEOUT_MS, Server, VOTERS};

const TIMEOUT: Duration = Duration::from_millis(SESSION_TIMEOUT_MS as u64);

const CLIENTS: [&str; 3] = ["c1", "c2", "c3"];

/// After the random faults, and the isolation of each server.
const END: Duration = Duration::from_secs(80);

#[test]
fn no_lock_has_two_holders() -> turmoil::Result {
    for seed in seeds()? {
        let turns = simulate(seed, Server::on_request)?;
        assert!(turns.len() > 1, "seed {seed}: the lock never passed on");
        assert_eq!(overlap(&turns), None, "seed {seed}");
    }
    Ok(())
}

#[test]
fn a_lock_has_two_holders_if_pings_do_not_wait_for_a_sync() -> turmoil::Result {
    for seed in 0..30 {
        if let Some(both) = overlap(&simulate(seed, answer_pings_at_once)?) {
            println!("seed {seed} has two holders if pings are answered at once: {both:?}");
            return Ok(());
        }
    }
    Err("no lock had two holders".into())
}

/// A deliberate bug: a leader that has been replaced goes on renewing sessions.
fn answer_pings_at_once(
    server: &mut Server,
    now: Instant,
    caller: Caller,
    session: SessionId,
    request: Request,
) {
    if let Request::Ping = request {
        let reply = server.renew(now, session);
        return server.replies.push((caller, reply));
    }
    server.on_request(now, caller, session, request);
}

fn overlap(turns: &[Range<Instant>]) -> Option<&[Range<Instant>]> {
    turns.windows(2).find(|pair| pair[1].start < pair[0].end)
}

/// Returns the periods in which a client trusted the lock, by their start.
fn simulate(seed: u64, on_request: OnRequest) -> turmoil::Result<Vec<Range<Instant>>> {
    let (mut sim, machines) = start(seed, on_request);
    let turns = Rc::new(RefCell::new(Vec::new()));
    for name in CLIENTS {
        let turns = turns.clone();
        sim.client(name, async move {
            let own = take_turns().await?;
            turns.borrow_mut().extend(own);
            Ok(())
        });
    }

    inflict_faults(&mut sim, &machines, seed)?;
    // Each server in turn is cut off together with a client. Its peers restart, and so elect a
    // successor well before a leader notices that it is alone.
    for victim in 0..3 {
        run_for(&mut sim, Duration::from_secs(5))?;
        for other in (0..3).filter(|other| *other != victim) {
            sim.partition(host(VOTERS[victim]), host(VOTERS[other]));
            sim.partition(CLIENTS[victim], host(VOTERS[other]));
            cut_power(&mut sim, &machines, other);
        }
        run_for(&mut sim, Duration::from_secs(10))?;
        heal(&mut sim);
        for server in VOTERS {
            sim.repair(CLIENTS[victim], host(server));
        }
    }
    while !sim.step()? {
        restart(&mut sim);
    }
    let mut turns = turns.take();
    turns.sort_by_key(|turn| turn.start);
    Ok(turns)
}

fn run_for(sim: &mut turmoil::Sim, time: Duration) -> turmoil::Result {
    let until = sim.elapsed() + time;
    while sim.elapsed() < until {
        sim.step()?;
        restart(sim);
    }
    Ok(())
}

async fn take_turns() -> turmoil::Result<Vec<Range<Instant>>> {
    let (mut client, mut turns) = (Client::bind(1).await?, Vec::new());
    while turmoil::elapsed() < END {
        let opened = client.call(SessionId::NONE, Request::OpenSession).await;
        if let Some(Reply::Session(session)) = opened {
            turns.extend(take_turn(&mut client, session).await);
            client.call(session, Request::CloseSession).await;
        }
    }
    Ok(turns)
}

/// Waits for the lock, and holds it for a while, or until the session may have expired.
async fn take_turn(client: &mut Client, session: SessionId) -> Option<Range<Instant>> {
    // The timeout counts from when a request was sent, because its reply may be of any age.
    let mut trusted_until = loop {
        let sent = now();
        let create = Request::Create {
            path: "/lock".into(),
            data: Vec::new(),
            ephemeral: true,
        };
        match client.call(session, create).await? {
            Reply::Done => break sent + TIMEOUT,
            Reply::Refused(ErrorCode::NodeExists) if turmoil::elapsed() < END => {}
            _ => return None,
        }
    };
    let began = now();
    let wanted_until = began + Duration::from_secs(fastrand::u64(1..20));
    while now() < trusted_until.min(wanted_until) {
        let sent = now();
        if client.call(session, Request::Ping).await == Some(Reply::Done) && now() < trusted_until {
            trusted_until = sent + TIMEOUT;
        }
    }
    Some(began..now().min(trusted_until))
}
