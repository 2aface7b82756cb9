//! Connection options that clap does not parse: zkCli's, credentials and TLS. `shell` accepts them before its command.
//! `members` and `migrate` have credentials and TLS, `status` has TLS and two options of its own, and `dev` has `--tls`.

use crate::tls_flags::TlsFlags;
use std::env;
use std::fs;
use std::path::Path;
use vivarium_client::tls::TlsOptions;
use vivarium_client::{Auth, ConnectSettings, ReadOnlyServers, Tls};
use zoo_cfg::{Property, decode, parse_properties, read_password};
use zoo_cfg::{client_login, lacks_section};

/// The options of a session that are no options of [`crate::arguments::ShellArguments`] and
/// [`crate::arguments::StatusArguments`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SessionOptions {
    /// Take a server without a quorum, too (`-r`).
    pub read_only: bool,
    /// Go on trying for the whole timeout when no server serves (`-waitforconnection`).
    pub wait: bool,
    /// A user to prove by SASL; the file holds the password.
    pub user: Option<(String, String)>,
    /// A JAAS file with the user and the password.
    pub jaas: Option<String>,
    /// A properties file of Java's client (`-client-configuration`).
    pub client_configuration: Option<String>,
    /// TLS to the servers.
    pub tls: TlsFlags,
    /// The shell's credentials as `SCHEME:AUTH` (`--auth`).
    pub(crate) auth: Vec<String>,
    /// The config file of the server that `status` queries (`--config`).
    pub(crate) server_config: Option<String>,
    /// Whether `status` succeeds for every server that answers (`--live`).
    pub(crate) live: bool,
}

impl SessionOptions {
    /// Takes these options out of the words of a command line. zkCli's `-server` and `-timeout` become `--server`
    /// and `--timeout`.
    ///
    /// # Errors
    /// A sentence about an option without a value.
    pub fn take(words: Vec<String>) -> Result<(SessionOptions, Vec<String>), String> {
        let mut options = SessionOptions::default();
        let (mut user, mut password_file) = (None, None);
        let mut words = words.into_iter();
        let mut rest: Vec<String> = words.next().into_iter().collect();
        let (mut connects, mut is_shell, mut is_dev, mut is_status) = (false, false, false, false);
        while let Some(word) = words.next() {
            if !connects {
                // Global flags may precede the subcommand.
                let is_flag =
                    word.starts_with('-') || rest.last().is_some_and(|last| last == "--log-format");
                is_status = word == "status";
                is_shell = word == "shell";
                is_dev = word == "dev";
                let has_tls = ["status", "members", "migrate"].contains(&word.as_str());
                connects = is_shell || is_dev || has_tls;
                rest.push(word);
                if connects || is_flag {
                    continue;
                }
                break;
            }
            let (name, inline) = match word.split_once('=') {
                Some((name, value)) if name.starts_with("--") => (name, Some(value.to_owned())),
                Some(_) | None => (word.as_str(), None),
            };
            let mut value = || {
                let value = inline.clone().or_else(|| words.next());
                value.ok_or_else(|| format!("{name} needs a value"))
            };
            match name {
                "--tls" => options.tls.on = true,
                _ if is_dev => rest.push(word),
                "--cert" => options.tls.cert = Some(value()?.into()),
                "--key" => options.tls.key = Some(value()?.into()),
                "--ca" => options.tls.ca = Some(value()?.into()),
                "-client-configuration" | "--client-configuration" => {
                    options.client_configuration = Some(value()?);
                }
                "--config" if is_status => options.server_config = Some(value()?),
                "--live" if is_status => options.live = true,
                _ if is_status => rest.push(word),
                "--user" => user = Some(value()?),
                "--password-file" => password_file = Some(value()?),
                "--jaas" => options.jaas = Some(value()?),
                _ if !is_shell => rest.push(word),
                "--auth" => options.auth.push(value()?),
                "-r" | "--read-only" => options.read_only = true,
                "-waitforconnection" | "--wait" => options.wait = true,
                "-server" => rest.extend(["--server".to_owned(), value()?]),
                "-timeout" => rest.extend(["--timeout".to_owned(), value()?]),
                "-s" | "--server" | "--timeout" | "--log-format" if inline.is_none() => {
                    let value = words.next();
                    rest.push(word);
                    rest.extend(value);
                }
                flag if flag.starts_with('-') => rest.push(word),
                _ => {
                    rest.push(word);
                    break;
                }
            }
        }
        rest.extend(words);
        let names_server = |word: &String| word.starts_with("-s") || word.starts_with("--server");
        if options.server_config.is_some() && rest.iter().any(names_server) {
            return Err("--config and --server cannot be used together".to_owned());
        }
        options.user = match (user, password_file) {
            (None, None) => None,
            (Some(user), Some(file)) => Some((user, file)),
            (Some(_), None) => return Err("--user needs --password-file".to_owned()),
            (None, Some(_)) => return Err("--password-file needs --user".to_owned()),
        };
        Ok((options, rest))
    }

    /// Applies the options to the settings of a client.
    ///
    /// # Errors
    /// A sentence about a file.
    pub(crate) fn apply(&self, settings: &mut ConnectSettings) -> Result<(), String> {
        if self.read_only {
            settings.read_only_servers = ReadOnlyServers::Accepted;
        }
        settings.auths.extend(self.login()?);
        for auth in &self.auth {
            settings.auths.push(parse_auth(auth)?);
        }
        let tls = self.tls_options()?.map(Tls::new).transpose();
        settings.tls = tls.map_err(|error| error.to_string())?;
        Ok(())
    }

    /// The settings of TLS, `None` for plain text.
    ///
    /// # Errors
    /// A sentence about a setting that cannot be kept.
    pub(crate) fn tls_options(&self) -> Result<Option<TlsOptions>, String> {
        let properties = self.properties()?;
        self.tls.options(|wanted| last(&properties, wanted))
    }

    /// The SASL login of `--user` or `--jaas`, if one of them is given.
    pub(crate) fn explicit_login(&self) -> Result<Option<Auth>, String> {
        if self.user.is_none() && self.jaas.is_none() {
            return Ok(None);
        }
        self.login()
    }

    /// The SASL login: from the options, or from a system property as in the Java client.
    fn login(&self) -> Result<Option<Auth>, String> {
        if let Some((user, file)) = &self.user {
            let password = read_password(Path::new(file))?;
            return Ok(Some(Auth::sasl(user, &password)));
        }
        let properties = self.properties()?;
        let property = |wanted: &str| last(&properties, wanted);
        let jaas = self.jaas.as_deref();
        let jaas = jaas.or_else(|| {
            let is_off = property("zookeeper.sasl.client").is_some_and(|value| value == "false");
            property("java.security.auth.login.config").filter(|_| !is_off)
        });
        let Some(file) = jaas else {
            return Ok(None);
        };
        let file = file.trim_start_matches('=');
        let file = file.strip_prefix("file:").unwrap_or(file);
        let section = property("zookeeper.sasl.clientconfig").unwrap_or("Client");
        let text = read(file)?;
        // `JVMFLAGS` is shared with the server, whose JAAS file need not have a section for clients.
        if self.jaas.is_none() && lacks_section(&text, section) {
            return Ok(None);
        }
        let login = client_login(&text, section);
        let (user, password) = login.map_err(|why| format!("{file}: {why}"))?;
        Ok(Some(Auth::sasl(&user, &password)))
    }

    /// The system properties that zkCli would have, and those of the client's configuration file.
    fn properties(&self) -> Result<Vec<(String, String)>, String> {
        let mut found = Vec::new();
        for variable in ["JVMFLAGS", "CLIENT_JVMFLAGS"] {
            let flags = env::var(variable).unwrap_or_default();
            let defines = flags
                .split_whitespace()
                .filter_map(|flag| flag.strip_prefix("-D"));
            let pairs = defines.filter_map(|define| define.split_once('='));
            found.extend(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
        }
        if let Some(file) = &self.client_configuration {
            let properties = parse_properties(read(file)?.as_bytes());
            let properties = properties.map_err(|error| format!("{file}: {error}"))?;
            let pair = |Property { key, value, .. }| (key, value);
            found.extend(properties.into_iter().map(pair));
        }
        Ok(found)
    }
}

/// Parses the value of `--auth`.
pub(crate) fn parse_auth(text: &str) -> Result<Auth, String> {
    let (scheme, auth) = text
        .split_once(':')
        .ok_or("--auth must be SCHEME:AUTH, such as digest:super:PASSWORD")?;
    Ok(Auth {
        scheme: scheme.into(),
        auth: auth.into(),
    })
}

/// The last value of a property; earlier values do not count.
fn last<'a>(properties: &'a [(String, String)], wanted: &str) -> Option<&'a str> {
    let found = properties.iter().rev().find(|(key, _)| key == wanted);
    found.map(|(_, value)| value.as_str())
}

fn read(file: &str) -> Result<String, String> {
    let bytes = fs::read(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
    decode(&bytes).ok_or_else(|| format!("{file} is not UTF-8 text; save it as UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(line: &str) -> (SessionOptions, String) {
        let words = line.split(' ').map(str::to_owned).collect();
        let (options, rest) = SessionOptions::take(words).unwrap();
        (options, rest.join(" "))
    }

    #[test]
    fn options_of_zk_cli_are_taken_before_the_command() {
        let (options, rest) = take(
            "vivarium -q shell -server h:1,i:2/app -timeout 5 -r -waitforconnection --json get -r /a",
        );
        assert_eq!(
            rest,
            "vivarium -q shell --server h:1,i:2/app --timeout 5 --json get -r /a"
        );
        assert!(options.read_only && options.wait);
    }

    #[test]
    fn a_user_needs_a_password_file() {
        let (options, rest) = take("vivarium shell -s h --user bob --password-file=f ls /");
        assert_eq!(options.user, Some(("bob".to_owned(), "f".to_owned())));
        assert_eq!(rest, "vivarium shell -s h ls /");
        for line in [
            "vivarium shell --user bob",
            "vivarium shell --user",
            "vivarium shell -server",
        ] {
            let words = line.split(' ').map(str::to_owned).collect();
            SessionOptions::take(words).unwrap_err();
        }
    }

    #[test]
    fn tls_is_an_option_of_every_command_that_connects() {
        for command in ["shell", "status", "members list", "migrate finish"] {
            let line = format!("vivarium {command} --tls -s h:1 --cert c --key=k --ca a --json");
            let (options, rest) = take(&line);
            assert_eq!(rest, format!("vivarium {command} -s h:1 --json"));
            let TlsFlags {
                on, cert, key, ca, ..
            } = options.tls;
            let files = [cert, key, ca].map(|file| file.unwrap().display().to_string());
            assert!(on && files == ["c", "k", "a"]);
        }
    }

    #[test]
    fn every_command_that_opens_a_session_accepts_a_sasl_user() {
        for command in [
            "shell",
            "members list",
            "migrate finish",
            "--log-format json shell",
        ] {
            let (options, rest) = take(&format!("vivarium {command} --user u --password-file f"));
            assert_eq!(options.user, Some(("u".to_owned(), "f".to_owned())));
            assert_eq!(rest, format!("vivarium {command}"));
        }
    }

    #[test]
    fn other_subcommands_keep_their_words() {
        for line in [
            "vivarium serve shell -r",
            "vivarium status -s shell",
            "vivarium",
        ] {
            assert_eq!(take(line).1, line);
        }
    }
}
