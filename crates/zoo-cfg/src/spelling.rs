//! Keys that the server does not read as written: misspelt ones, and correct ones in the wrong
//! place.
//!
//! Apache ZooKeeper ignores them silently. Here they are warnings, except for security settings: a
//! server that ignored one would be less protected than its operator believes, so it refuses to
//! start.

use super::keys::{self, Class, find_key};
use super::nearest::{nearest, within};

/// The prefixes under which the TLS settings exist.
const TLS_PREFIXES: [&str; 3] = ["ssl.quorum.", "metricsProvider.ssl.", "ssl."];

/// The TLS settings without their prefix. The table of keys has most of them only as patterns.
const TLS_SETTINGS: &[&str] = &[
    "keyStore.location",
    "keyStore.password",
    "keyStore.passwordPath",
    "keyStore.type",
    "trustStore.location",
    "trustStore.password",
    "trustStore.passwordPath",
    "trustStore.type",
    "clientAuth",
    "protocol",
    "enabledProtocols",
    "ciphersuites",
    "hostnameVerification",
    "clientHostnameVerification",
    "allowReverseDnsLookup",
    "crl",
    "crl.location",
    "ocsp",
    "need.client.auth",
    "want.client.auth",
];

/// Switches that restrict access when they are `true`.
const RESTRICTING_SWITCHES: &[&str] = &[
    "sessionRequireClientSASLAuth",
    "enforce.auth.enabled",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "sslQuorum",
    "ssl.hostnameVerification",
    "ssl.clientHostnameVerification",
    "ssl.crl",
    "ssl.quorum.hostnameVerification",
    "ssl.quorum.clientHostnameVerification",
    "ssl.quorum.crl",
    "admin.forceHttps",
    "admin.needClientAuth",
    "audit.enable",
];

/// The prefixes of the other keys that control access.
const SECURITY_PREFIXES: &[&str] = &[
    "ssl.",
    "quorum.auth.",
    "enforce.auth.",
    "authProvider.",
    "DigestAuthenticationProvider.",
    "SASLAuthenticationProvider.",
    "X509AuthenticationProvider.",
    "java.security.auth.",
    "kerberos.remove",
    "sasl.",
    "superUser",
    "skipACL",
    "vivarium.sessionSecretsFile",
    "allowSaslFailedClients",
    "letAnySaslUserDoX",
    "ensembleAuthName",
    "fips-mode",
    "secureClientPort",
    "clientPortAddress",
    "portUnification",
    "client.portUnification",
    "admin.snapshot.enabled",
    "admin.restore.enabled",
    "metricsProvider.httpHost",
    "metricsProvider.httpsPort",
    "metricsProvider.ssl.",
];

/// A key that is not one of the server's, and the one that was probably meant.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Misspelling {
    pub(super) meant: String,
    /// Whether the key is so close to a security setting that the server must not ignore it.
    pub(super) is_security: bool,
}

/// Whether the server reads `key`. A pattern such as `ssl.keyStore.*` also covers keys that it does
/// not read.
pub(super) fn is_used(key: &str) -> bool {
    let is_numbered = || {
        key.rsplit_once('.')
            .is_some_and(|(_, last)| last.parse::<u64>().is_ok())
    };
    find_key(key).is_some_and(|group| group.class == Class::Works)
        && (spellings(key).iter().any(|name| name == key) || is_numbered() && !key.contains("ssl."))
}

/// What `key` is a misspelling of; `None` if it is correct, or resembles no key.
pub(super) fn misspelling(key: &str) -> Option<Misspelling> {
    let names = spellings(key);
    let names = || names.iter().map(String::as_str);
    if names().any(|name| name == key) {
        return None;
    }
    let close = within(2, key, names());
    // A pattern such as `ssl.*` also covers correct keys that are not listed, so only a close match
    // counts there.
    let is_unknown = find_key(key).is_none();
    let meant = close.or_else(|| nearest(key, names()).filter(|_| is_unknown))?;
    let is_close = close.is_some() || RESTRICTING_SWITCHES.contains(&meant);
    Some(Misspelling {
        meant: meant.to_owned(),
        is_security: is_close && is_security(meant),
    })
}

/// Whether the setting restricts access, so that ignoring it would be unsafe.
pub(super) fn restricts(key: &str, value: &str) -> bool {
    let enables_tls = key == "secureClientPort" && value != "0";
    (enables_tls || is_restricting_switch(key)) && !means_off(value)
}

/// Whether `key=true` restricts access.
pub(super) fn is_restricting_switch(key: &str) -> bool {
    RESTRICTING_SWITCHES.contains(&key)
}

/// Whether a person who wrote this value meant "off".
pub(super) fn means_off(value: &str) -> bool {
    ["", "0", "no", "off", "false"].contains(&value.to_lowercase().as_str())
}

/// Why a key that only a pattern such as `ssl.quorum.*` covers is not read; `None` for other keys.
pub(super) fn unknown_tls_key(key: &str) -> Option<String> {
    let split = |prefix| Some((prefix, key.strip_prefix(prefix)?));
    let (prefix, name) = TLS_PREFIXES.into_iter().find_map(split)?;
    // Only the metrics port reads `need.client.auth` and `want.client.auth`.
    let exists = |name: &&str| !(prefix.starts_with("ssl.") && name.ends_with(".client.auth"));
    let names = || TLS_SETTINGS.iter().copied().filter(exists);
    // Apache's keys for one direction have their own warning.
    let name = (name
        .strip_prefix("client.")
        .or(name.strip_prefix("server.")))
    .filter(|_| prefix.starts_with("ssl."))
    .unwrap_or(name);
    if names().any(|known| known == name) || keys::all_names().any(|known| known == key) {
        return None;
    }
    let (as_typed, name) = (name, name.to_lowercase());
    let meant = if ["enable", "enabled"].contains(&&*name) {
        Some(tls_switch(prefix).to_owned())
    } else if keys::all_names().any(|known| known == as_typed) {
        Some(as_typed.to_owned())
    } else {
        let name = name
            .replace(".path", ".location")
            .replace(".file", ".location");
        let name = if name.ends_with("store") {
            name + ".location"
        } else {
            name
        };
        // Shared pairs of letters also match words in another order, as in `verifyHostname`.
        let scores = names().map(|it| (strsim::sorensen_dice(&name, &it.to_lowercase()), it));
        let similar = scores.filter(|(score, _)| *score >= 0.5);
        let best = similar.max_by(|one, two| one.0.total_cmp(&two.0));
        best.map(|(_, name)| format!("{prefix}{name}"))
    };
    let hint = meant.map(|meant| format!("; did you mean `{meant}`?"));
    Some(format!("unknown key{}", hint.unwrap_or_default()))
}

/// The key that enables TLS with the settings below `prefix`.
pub(super) fn tls_switch(prefix: &str) -> &'static str {
    match prefix {
        "ssl." => "secureClientPort",
        "ssl.quorum." => "sslQuorum",
        _ => "metricsProvider.httpsPort",
    }
}

pub(super) fn is_security(key: &str) -> bool {
    let has_effect = find_key(key).is_some_and(|group| group.class == Class::Works);
    let is_listed = SECURITY_PREFIXES.iter().any(|start| key.starts_with(start));
    has_effect && (is_listed || is_restricting_switch(key))
}

/// Every correct key. Numbered keys such as `server.N` get the last part of `key` as their number.
fn spellings(key: &str) -> Vec<String> {
    let exact = keys::all_names().filter(|name| !name.ends_with('*'));
    let mut names: Vec<String> = exact.map(str::to_owned).collect();
    for prefix in TLS_PREFIXES {
        names.extend(TLS_SETTINGS.iter().map(|name| format!("{prefix}{name}")));
    }
    if let Some((_, number)) = key.rsplit_once('.').filter(|(_, last)| !last.is_empty()) {
        names.extend(["authProvider", "superUser"].map(|name| format!("{name}.{number}")));
        if number.parse::<u64>().is_ok() {
            names.extend(["server", "group", "weight"].map(|name| format!("{name}.{number}")));
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_key_names_the_closest_one() {
        for (key, meant, is_security) in [
            ("autopurge.purgeInteval", "autopurge.purgeInterval", false),
            ("maxClientsCnxns", "maxClientCnxns", false),
            ("admin.serverPrt", "admin.serverPort", false),
            (
                "metricsProvider.httpport",
                "metricsProvider.httpPort",
                false,
            ),
            ("sever.3", "server.3", false),
            ("4lw.command.whitelist", "4lw.commands.whitelist", false),
            (
                "quorum.auth.learner.loginContext",
                "quorum.auth.learner.saslLoginContext",
                false,
            ),
            ("sslQuorom", "sslQuorum", true),
            ("secureClientport", "secureClientPort", true),
            (
                "sessionRequireClientSASL",
                "sessionRequireClientSASLAuth",
                true,
            ),
            ("enforce.auth.enable", "enforce.auth.enabled", true),
            ("authProvder.1", "authProvider.1", true),
            ("ssl.clientAuht", "ssl.clientAuth", true),
            ("ssl.keystore.location", "ssl.keyStore.location", true),
            (
                "ssl.quorum.trustStore.locaton",
                "ssl.quorum.trustStore.location",
                true,
            ),
            ("admin.forceHttp", "admin.forceHttps", true),
            ("clientPortAdress", "clientPortAddress", true),
        ] {
            let meant = meant.to_owned();
            assert_eq!(
                misspelling(key),
                Some(Misspelling { meant, is_security }),
                "{key}"
            );
        }
    }

    #[test]
    fn correct_and_unrelated_keys_are_not_misspellings() {
        let exact = keys::all_names().filter(|name| !name.ends_with('*'));
        let others = [
            "server.12",
            "authProvider.sasl",
            "ssl.quorum.keyStore.type",
            "ssl.ocsp",
            "sasl.client",
            "client.secure",
            "admin.httpVersion",
            "observer.reconnectDelayMs",
            "heapSize",
        ];
        for key in exact.chain(others) {
            assert_eq!(misspelling(key), None, "{key}");
        }
    }

    #[test]
    fn every_restricting_switch_is_a_key_with_an_effect() {
        for key in RESTRICTING_SWITCHES {
            assert!(is_security(key), "{key}");
        }
    }
}
