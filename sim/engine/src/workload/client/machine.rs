//! Configures the `client-core` state machine for one session of a client.

use client_core::{Auth, Client, ClientConfig, ReadOnlyServers, Unreachable};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use sim_environment::{Domain, Noise};
use sim_oracles::clients::Timers;
use sim_script::policy::SASL_USERS;
use sim_script::settings::{MemberLists, ReadOnly, Settings};
use std::time::Duration;

/// The machine, and the oracle of its timers.
pub(super) fn machine(
    noise: &Noise,
    index: usize,
    generation: u64,
    settings: &Settings,
) -> (Client, Timers) {
    let entity = u64::try_from(index).expect("few clients");
    let key = (entity, generation);
    let (low, high) = settings.session_timeout;
    let timeout = match settings.placement(index) {
        Some(placement) => placement.timeout,
        None => noise.range_or(Domain::Timeout, key, low, high, high),
    };
    let config = ClientConfig {
        session_timeout: Duration::from_micros(timeout),
        backoff_min: Duration::from_micros(settings.tick / 10),
        backoff_max: Duration::from_micros(settings.tick * 2),
        // Other runs also send requests that are too long for the server.
        frame_bytes_max: if settings.has_load() {
            settings.frame_bytes_max
        } else {
            (settings.request_limit(index)).unwrap_or(zk_proto::FRAME_BYTES_MAX_DEFAULT)
        },
        auths: credentials(index, settings),
        chroot: zk_types::ZnodePath::parse(settings.chroot(index)).ok(),
        read_only_servers: match settings.read_only {
            ReadOnly::Off => ReadOnlyServers::Refused,
            ReadOnly::On => ReadOnlyServers::Accepted,
        },
        // A client that keeps trying may reconnect after its session has expired.
        unreachable: match index % 2 {
            0 => Unreachable::GiveUp,
            _ => Unreachable::KeepTrying,
        },
        ..ClientConfig::new(settings.servers)
    };
    let benign = generation << 8 | entity;
    let rng = ChaCha8Rng::from_seed(noise.key(Domain::Client, key, benign));
    let timers = Timers::new(index, &config);
    let mut client = Client::new(config, rng);
    if let Some(paths) = settings.watch_batch {
        client = client.with_watch_batches_of(paths);
    }
    match settings.member_lists {
        MemberLists::Ignored => (client, timers),
        MemberLists::Followed => (client.following_members(), timers),
    }
}

/// Different clients use different schemes.
fn credentials(index: usize, settings: &Settings) -> Vec<Auth> {
    let policy = settings.policy();
    let mut choices = Vec::new();
    if policy.required.digest || (settings.has_logins && !settings.requires_auth) {
        choices.push(Auth {
            scheme: "digest".to_owned(),
            auth: b"client:password".to_vec(),
        });
    }
    if policy.required.sasl || (settings.has_logins && !settings.requires_auth && policy.has_sasl) {
        let (user, password) = SASL_USERS[index / 2 % 2];
        choices.push(Auth::sasl(user, password));
    }
    choices.into_iter().cycle().skip(index).take(1).collect()
}
