//! A server's settings for authentication and throttles, and what its shell knows about clients.

use super::Host;
use crate::net::Net;
use replica::auth::{AfterFailure, AuthRules, EnsembleNames, Password, PrincipalShape, SaslRules};
use replica::{KerberosAnswer, LargeRequestLimits, RandomDrops, WhenStale};
use sim_environment::ConnNumber;
use sim_model::login::Logins;
use sim_model::login::digest_id;
use sim_script::members::address;
use sim_script::names::Machine;
use sim_script::policy::{
    ENSEMBLE, Kerberos, LAYERS, Origin, Policy, REALM, SASL_SUPER, SASL_USERS, SASL_WILDCARD,
    SUPER_LOGIN, X509_SUPER,
};
use sim_script::settings::Settings;
use sim_script::settings::security::LARGE_REQUEST_BYTES;
use std::time::Duration;

/// The source addresses of probes: on both sides of the subnets in their ACLs.
const ADDRESSES: [&str; 5] = [
    "10.0.1.127",
    "10.0.1.128",
    "10.0.0.255",
    "fd00::1",
    "fd01::1",
];

/// The certificates of probes. The two lengths are coprime, so every address meets every subject.
const SUBJECTS: [Option<&str>; 7] = [
    None,
    Some("CN=alice"),
    None,
    Some("CN=rooted"),
    None,
    Some("CN=alice"),
    Some(X509_SUPER),
];

/// The address and the certificate of the client of a connection.
pub(crate) fn origin(net: &Net, conn: ConnNumber) -> Origin {
    let Some(name) = net
        .name(conn)
        .filter(|name| name.from == Machine::Misbehaving)
    else {
        let ip = address(net.ends(conn).map_or(0, |(from, _, _)| from));
        return Origin { ip, subject: None };
    };
    let number = name.nth as usize + 3 * name.to.server().unwrap_or_default();
    Origin {
        ip: ADDRESSES[number % ADDRESSES.len()]
            .parse()
            .expect("an address"),
        subject: SUBJECTS[number % SUBJECTS.len()],
    }
}

/// The answer of the simulated Kerberos library to a client's token.
pub(super) fn kerberos_answer(token: &[u8]) -> KerberosAnswer {
    match Kerberos::of(token) {
        Kerberos::Continue => KerberosAnswer::Token(LAYERS.to_vec()),
        Kerberos::Principal(name) => KerberosAnswer::Proven(name.to_owned()),
        Kerberos::Invalid => KerberosAnswer::Refused,
    }
}

/// Adds the run's policy and throttles to a server's settings.
pub(super) fn configure(server: &mut replica::Settings, settings: &Settings) {
    let (policy, throttles) = (settings.policy(), settings.throttles);
    server.certificates.offered = policy.has_x509;
    server.certificates.supers = [X509_SUPER.to_owned()].into();
    server.kerberos.offered = policy.has_kerberos;
    server.kerberos.realm = Some(REALM.to_owned());
    let config = &mut server.config;
    config.auth = auth_rules(policy);
    config.skip_acl = policy.skips_acls;
    config.enforce_quota = policy.enforces_quotas;
    config.connections_per_ip_max = throttles.per_ip_max;
    config.connections_max = throttles.connections_max;
    let limits = &mut config.limits;
    if let Some(timeout) = throttles.handshake_timeout {
        limits.greeting = Duration::from_micros(timeout);
    }
    limits.throttled_wait_max = Duration::from_micros(throttles.wait_max);
    if throttles.closes_stale {
        limits.when_stale = WhenStale::Close;
    }
    limits.large_requests = (throttles.large_bytes_max > 0).then_some(LargeRequestLimits {
        above_bytes: LARGE_REQUEST_BYTES,
        bytes_max: throttles.large_bytes_max,
    });
    if let Some(connects) = &mut limits.connects {
        connects.drops = throttles.drops_connects.then_some(RandomDrops {
            freeze: Duration::from_micros(settings.tick / 10),
            increase_ppm: 200_000,
            decrease_ppm: 400_000,
            full_enough_ppm: 500_000,
        });
    }
}

fn auth_rules(policy: Policy) -> AuthRules {
    let user = |(user, password): (&str, &str)| (user.to_owned(), Password(password.to_owned()));
    let sasl = policy.has_sasl.then(|| SaslRules {
        users: SASL_USERS.map(user).into(),
        supers: [SASL_SUPER.to_owned()].into(),
        shape: PrincipalShape {
            without_host: policy.strips_host,
            without_realm: policy.strips_realm,
        },
        after_failure: if policy.keeps_failed_sasl {
            AfterFailure::GoOn
        } else {
            AfterFailure::Close
        },
        anybody: policy.has_sasl_wildcard.then(|| SASL_WILDCARD.to_owned()),
    });
    AuthRules {
        super_digest: Some(digest_id(SUPER_LOGIN)),
        sasl,
        ensemble: if policy.has_ensemble_name {
            EnsembleNames::Only([ENSEMBLE.to_owned()].into())
        } else {
            EnsembleNames::NotOffered
        },
        enforced_schemes: policy.required.names().map(str::to_owned).collect(),
        ..AuthRules::default()
    }
}

impl Host {
    /// Whether the server still reads from a connection.
    pub(crate) fn is_reading(&self, conn: ConnNumber) -> bool {
        self.conn_kinds.contains_key(&conn)
    }
}

/// The oracle's model of authentication for a new client connection.
pub(crate) fn logins(settings: &Settings, net: &Net, conn: ConnNumber) -> Logins {
    Logins::new(settings.policy(), origin(net, conn))
}
