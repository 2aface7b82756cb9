//! The `-D` flags in `zookeeper-env.sh` and `java.env` that did not reach this process. Only
//! `zkServer.sh` and the container's entry point source these scripts, and a lost flag could turn
//! authentication off.

use crate::keys::{Class, Origin, Reads, find_key, supported_key};
use crate::settings::{Settings, Warning};
use crate::spelling::{is_restricting_switch, is_security, means_off};
use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use text_file::{decode, read_file};

/// Our launch scripts list the files that they have sourced in this variable, as in `PATH`. A flag
/// that such a file did not pass on is in a branch that was not taken.
const SOURCED: &str = "VIVARIUM_SOURCED";

const CLIENT_FLAGS: &str = "CLIENT_JVMFLAGS";

pub(crate) struct UnreadFlags {
    configuration: PathBuf,
    /// Each script with the names of its flags, and whether each is a security setting.
    scripts: Vec<(PathBuf, BTreeMap<String, bool>)>,
}

impl UnreadFlags {
    /// The flags whose keys `settings` lacks, in the scripts beside a config file.
    pub(crate) fn beside(configuration: &Path, settings: &Settings) -> UnreadFlags {
        let sourced = env::var_os(SOURCED).unwrap_or_default();
        let sourced =
            Vec::from_iter(env::split_paths(&sourced).filter_map(|it| it.canonicalize().ok()));
        let scripts =
            ["zookeeper-env.sh", "java.env"].map(|name| configuration.with_file_name(name));
        let unread = scripts
            .into_iter()
            .filter(|it| it.canonicalize().is_ok_and(|it| !sourced.contains(&it)));
        let with_flags = unread.map(|script| {
            let text = decode(&read_file(&script).unwrap_or_default());
            (script, missing_flags(&text, settings))
        });
        UnreadFlags {
            configuration: configuration.to_owned(),
            scripts: with_flags.collect(),
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> {
        self.describe(|_| true).map(Warning::actionable)
    }

    /// Why a server must not start, if one of the flags is a security setting.
    pub(crate) fn refusal(&self) -> Option<String> {
        let text = self.describe(|is_security| is_security).next()?;
        Some(format!("a security setting would be ignored: {text}"))
    }

    fn describe(&self, counts: fn(bool) -> bool) -> impl Iterator<Item = String> {
        self.scripts.iter().filter_map(move |(script, flags)| {
            let names = flags.iter().filter(|(_, is_security)| counts(**is_security));
            let names = Vec::from_iter(names.map(|(name, _)| name.as_str()));
            (!names.is_empty()).then(|| {
                format!(
                    "{} has not been sourced, so its flags {} have no effect; set the keys in {}, \
                     without `zookeeper.`, or put the flags in the SERVER_JVMFLAGS environment variable",
                    script.display(),
                    names.join(", "),
                    self.configuration.display()
                )
            })
        })
    }
}

/// The server's supported flags in a script whose keys are not set.
fn missing_flags(script: &str, settings: &Settings) -> BTreeMap<String, bool> {
    let flags = server_words(script).filter_map(|word| word.strip_prefix("-D")?.split_once('='));
    let missing = flags.filter_map(|(name, value)| {
        let (key, origin) = match name.strip_prefix("zookeeper.") {
            Some(key) => (key, Origin::Property),
            None => (name, Origin::BareProperty),
        };
        find_key(key).filter(|it| it.class == Class::Works && it.origin == origin)?;
        let is_security = is_security(key) && !is_idle_switch(key, value);
        (!is_set(settings, key, value)).then(|| (name.to_owned(), is_security))
    });
    // If a flag is in two branches, the one that restricts access counts.
    let mut missing = Vec::from_iter(missing);
    missing.sort();
    missing.into_iter().collect()
}

fn is_set(settings: &Settings, key: &str, value: &str) -> bool {
    // A provider's suffix is arbitrary.
    const PROVIDER: &str = "authProvider.";
    let mut classes = settings.with_prefix(PROVIDER).map(|(_, class, _)| class);
    settings.get(key).is_some()
        || key.starts_with(PROVIDER) && !value.is_empty() && classes.any(|it| it == value)
}

/// Whether the flag sets a switch to its default, or turns a restriction off.
fn is_idle_switch(key: &str, value: &str) -> bool {
    let switch = supported_key(key).filter(|it| matches!(it.reads, Reads::True | Reads::Yes));
    let default = switch.map(|it| it.default);
    // An empty value may continue in quotes.
    let is_off = !value.is_empty() && means_off(value);
    default == Some(value)
        || is_off && (is_restricting_switch(key) || default.is_some_and(means_off))
}

/// The words of a script, except for comments and for what only `CLIENT_JVMFLAGS` gets.
fn server_words(script: &str) -> impl Iterator<Item = &str> {
    let mut variable = "";
    let mut words = Vec::new();
    for line in script.lines() {
        let line = line.split([' ', '\t', '"', '\'', '(', ')', ';', '\\']);
        for mut word in line.take_while(|it| !it.starts_with('#')) {
            let assignment = word.split_once('=');
            if let Some((name, value)) = assignment.filter(|(name, _)| !name.contains(['-', '.'])) {
                (variable, word) = (name.trim_end_matches('+'), value);
            }
            words.push((variable, word));
        }
    }
    let uses = words.iter().filter_map(|(user, word)| {
        let name = word.strip_prefix('$')?.trim_start_matches('{');
        let used = name.split(['}', '[', ':']).next()?;
        (used != *user).then_some((*user, used))
    });
    let (for_clients, others): (Vec<_>, Vec<_>) = uses.partition(|(user, _)| *user == CLIENT_FLAGS);
    let is_for_clients = move |variable: &str| {
        let is_in = |uses: &[(&str, &str)]| uses.iter().any(|(_, used)| *used == variable);
        variable == CLIENT_FLAGS
            || !variable.ends_with("JVMFLAGS") && is_in(&for_clients) && !is_in(&others)
    };
    let words = words
        .into_iter()
        .filter(move |(variable, _)| !is_for_clients(variable));
    words.map(|(_, word)| word)
}

#[cfg(test)]
mod tests {
    use crate::load;

    const SASL: &str = "-Dzookeeper.enforce.auth.enabled=true";

    /// The refusal, and whether there is a warning.
    fn outcome(script: &str, keys: &str, flags: &[&str]) -> (Option<String>, bool) {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("zoo.cfg");
        std::fs::write(
            &file,
            format!("dataDir=/d\nclientPort=1\nenforce.auth.schemes=digest\n{keys}"),
        )
        .unwrap();
        std::fs::write(home.path().join("java.env"), script).unwrap();
        let flags = Vec::from_iter(flags.iter().map(ToString::to_string));
        let loaded = load(&[file.display().to_string()], &flags).unwrap();
        let warns = loaded
            .warnings
            .iter()
            .any(|it| it.text.contains("java.env"));
        (loaded.refusal, warns)
    }

    #[test]
    fn a_lost_security_flag_is_refused_until_its_key_is_set() {
        for script in [
            format!("SERVER_JVMFLAGS={SASL}"),
            format!("CLIENT_JVMFLAGS=-Xmx1g\r\nexport JVMFLAGS=\"-Xmx1g \\\r\n  {SASL}\"\r\n"),
            format!("AUTH=({SASL}); CLIENT_JVMFLAGS=\"$AUTH\"; SERVER_JVMFLAGS+=\" ${{AUTH[*]}}\""),
            format!("JVMFLAGS='{SASL}'\nCLIENT_JVMFLAGS=\"$JVMFLAGS\""),
        ] {
            let refusal = outcome(&script, "", &[]).0.expect(&script);
            assert!(
                refusal.contains("zookeeper.enforce.auth.enabled") && refusal.contains("zoo.cfg")
            );
            assert_eq!(
                outcome(&script, "enforce.auth.enabled=false", &[]),
                (None, false)
            );
            assert_eq!(outcome(&script, "", &[&SASL[2..]]), (None, false));
        }
    }

    #[test]
    fn a_lost_flag_that_would_change_nothing_is_not_refused() {
        const PROVIDER: &str = "org.apache.zookeeper.server.auth.X509AuthenticationProvider";
        let is_refused = |flag: &str, keys: &str| {
            let script = format!("JVMFLAGS=-Dzookeeper.{flag}");
            outcome(&script, keys, &[]).0.is_some()
        };
        for (key, as_default, changed) in [
            ("skipACL", "no", "yes"),
            ("skipACL", "false", "$SKIP"),
            ("client.portUnification", "false", "true"),
            ("kerberos.removeHostFromPrincipal", "false", "\"true\""),
            ("DigestAuthenticationProvider.enabled", "true", "false"),
            ("fips-mode", "true", "$FIPS"),
        ] {
            assert!(!is_refused(&format!("{key}={as_default}"), ""), "{key}");
            assert!(is_refused(&format!("{key}={changed}"), ""), "{key}");
        }
        let flag = format!("authProvider.1={PROVIDER}");
        assert!(!is_refused(&flag, &format!("authProvider.x={PROVIDER}")));
        assert!(is_refused(&flag, "authProvider.x="));
    }

    #[test]
    fn other_flags_only_warn_and_those_of_clients_do_not_count() {
        for (script, warns) in [
            ("JVMFLAGS='-Xmx1g -Djute.maxbuffer=9'".to_owned(), true),
            (format!("JVMFLAGS={}", SASL.replace("true", "false")), true),
            (
                format!("# JVMFLAGS={SASL}\nJVMFLAGS=-Xmx1g # {SASL}"),
                false,
            ),
            (format!("export CLIENT_JVMFLAGS=\"-Xmx1g\n{SASL}\""), false),
            (
                format!("AUTH={SASL}\nCLIENT_JVMFLAGS=\"$CLIENT_JVMFLAGS ${{AUTH}}\""),
                false,
            ),
            (
                format!("CLIENT_JVMFLAGS=\"$(grep ssl.crl= zoo.cfg) {SASL}\""),
                false,
            ),
            (
                "JVMFLAGS='-Dzookeeper.log.dir=/log -Dzookeeper.tickTime=1'".to_owned(),
                false,
            ),
        ] {
            assert_eq!(outcome(&script, "", &[]), (None, warns), "{script}");
        }
    }
}
