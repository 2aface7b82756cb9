//! Credentials and TLS settings, from the command line and from the properties of the Java client.

use crate::prompt::{self, Prompt};
use crate::stderr::err;
use crate::tls_flags::TlsFlags;
use clap::{Args, ValueHint};
use std::env;
use std::path::PathBuf;
use text_file::{decode, entries, read_file, read_password, trim};
use vivarium_client::tls::TlsOptions;
use vivarium_client::{Auth, ConnectSettings, Tls};
use zoo_cfg::{Property, client_login, lacks_section, parse_properties};

/// The options of every command that talks to an ensemble. They are global, so they work on either
/// side of a nested subcommand such as `members list`.
#[derive(Clone, Debug, Args)]
#[command(args_override_self = true)]
pub struct SessionOptions {
    /// Print results as JSON
    #[arg(long, global = true)]
    pub json: bool,
    /// Credentials, as `SCHEME:AUTH`.
    #[arg(help = AUTH_HELP, long, global = true, help_heading = "Credentials", value_name = "SCHEME:AUTH")]
    auth: Vec<String>,
    /// Read credentials from FILE, one SCHEME:AUTH per line
    #[arg(long, global = true, help_heading = "Credentials", value_name = "FILE", value_hint = ValueHint::FilePath)]
    auth_file: Option<String>,
    /// Authenticate as NAME; asks for the password unless --password-file has it
    #[arg(long, global = true, help_heading = "Credentials", value_name = "NAME")]
    pub user: Option<String>,
    /// Read the password for --user from FILE
    #[arg(long, global = true, help_heading = "Credentials", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub password_file: Option<PathBuf>,
    /// Read the user and the password from a JAAS file's Client section
    #[arg(long, global = true, help_heading = "Credentials", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub jaas: Option<String>,
    /// TLS to the servers.
    #[command(flatten)]
    pub tls: TlsFlags,
    /// Read Java client properties, including TLS settings
    #[arg(long, global = true, help_heading = "TLS", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub client_configuration: Option<String>,
    #[arg(skip)]
    prompt: Prompt,
}

// Brackets would be links in the documentation of a field.
const AUTH_HELP: &str = "Credentials, such as digest:super, which asks for the password; may be repeated [env: VIVARIUM_AUTH]";

impl SessionOptions {
    /// Checks that `--user` has a password, and `--password-file` a user. clap cannot check that,
    /// because they may be on either side of a nested subcommand.
    ///
    /// # Errors
    /// If only one of them is given, unless the password can be asked for.
    pub fn check_login(&self) -> Result<(), &'static str> {
        match (&self.user, &self.password_file) {
            (Some(_), None) if self.jaas.is_some() => Err("--user needs --password-file"),
            (Some(_), None) if prompt::terminal().is_none() => {
                Err("--user needs --password-file, or a terminal to ask for the password")
            }
            (None, Some(_)) => Err("--password-file needs --user"),
            (Some(_), _) | (None, None) => Ok(()),
        }
    }

    /// Applies the options to the settings of a client.
    pub(crate) fn apply(&self, settings: &mut ConnectSettings) -> Result<(), String> {
        settings.auths.extend(self.login()?);
        for auth in &self.credentials()? {
            settings.auths.push(parse_auth(auth)?);
        }
        let tls = self.tls_options()?.map(Tls::new).transpose();
        settings.tls = tls.map_err(|error| error.to_string())?;
        Ok(())
    }

    /// The TLS settings; `None` for plain text.
    ///
    /// # Errors
    /// If a setting is invalid or unsupported.
    pub fn tls_options(&self) -> Result<Option<TlsOptions>, String> {
        let properties = self.properties()?;
        self.tls.options(|wanted| last_value(&properties, wanted))
    }

    /// All credentials as `SCHEME:AUTH`: those of `--auth` and `--auth-file`, or else
    /// `VIVARIUM_AUTH`.
    ///
    /// # Errors
    /// If the file cannot be read or has no credentials, or a password is not entered.
    pub fn credentials(&self) -> Result<Vec<String>, String> {
        let all = self.auth.iter().map(|auth| self.with_password(auth));
        let mut all = all.collect::<Result<Vec<_>, _>>()?;
        if let Some(file) = &self.auth_file {
            let text = decode(&read(file)?);
            let lines = entries(&text).map_err(|error| format!("{file} {error}"))?;
            let lines: Vec<&str> = lines.into_iter().map(|(_, line)| line.trim()).collect();
            if lines.is_empty() || lines.iter().any(|line| !line.contains(':')) {
                return Err(format!(
                    "{file} must have one SCHEME:AUTH per line, such as digest:super:PASSWORD"
                ));
            }
            all.extend(lines.into_iter().map(str::to_owned));
        }
        if all.is_empty() {
            all.extend(
                env::var("VIVARIUM_AUTH")
                    .ok()
                    .filter(|auth| !auth.is_empty()),
            );
        }
        Ok(all)
    }

    /// A value of `--auth`, with the password that `digest:USER` lacks.
    fn with_password(&self, auth: &str) -> Result<String, String> {
        if auth
            .strip_prefix("digest:")
            .is_none_or(|rest| rest.contains(':'))
        {
            return Ok(auth.to_owned());
        }
        if let Some(password) = self.ask_password(auth)? {
            return Ok(format!("{auth}:{password}"));
        }
        // Digest credentials need no colon.
        err(
            "warning: --auth has no password, and there is no terminal to ask for it; use --auth-file or VIVARIUM_AUTH",
        );
        Ok(auth.to_owned())
    }

    /// Asks for the password of `user`, once; `None` without a terminal.
    ///
    /// # Errors
    /// If none is entered.
    pub fn ask_password(&self, user: &str) -> Result<Option<String>, String> {
        self.prompt.password(user)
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
        let login = self.user_and_password()?;
        Ok(login.map(|(user, password)| Auth::sasl(&user, &password)))
    }

    /// The password in `--password-file`. White space around it is kept, with a warning on standard
    /// error.
    ///
    /// # Errors
    /// If the file cannot be read, or does not hold one password.
    pub fn password(&self) -> Result<Option<String>, String> {
        let Some(file) = &self.password_file else {
            return Ok(None);
        };
        let name = file.display();
        let password = read_password(file)
            .map_err(|error| format!("the password file {name} cannot be read: {error}"))?;
        if trim(&password.text).is_empty() {
            return Err(format!("the password file {name} is empty"));
        }
        if let Some(warning) = password.warning(file) {
            err(&format!("warning: {warning}"));
        }
        Ok(Some(password.text))
    }

    /// The user and the password of the SASL login.
    ///
    /// # Errors
    /// If the password file or the JAAS file cannot be used.
    pub fn user_and_password(&self) -> Result<Option<(String, String)>, String> {
        if let Some(user) = &self.user {
            let password = match self.password()? {
                None if self.jaas.is_none() => self.ask_password(user)?,
                password => password,
            };
            if let Some(password) = password {
                return Ok(Some((user.clone(), password)));
            }
        }
        let properties = self.properties()?;
        let property = |wanted: &str| last_value(&properties, wanted);
        let jaas = self.jaas.as_deref();
        let jaas = jaas.or_else(|| {
            let is_off = property("zookeeper.sasl.client").is_some_and(|value| value == "false");
            property("java.security.auth.login.config").filter(|_| !is_off)
        });
        let Some(file) = jaas else {
            return Ok(None);
        };
        let file = file.trim_start_matches('=');
        let file = file.trim_prefix("file:");
        let section = property("zookeeper.sasl.clientconfig").unwrap_or("Client");
        let text = decode(&read(file)?);
        // `JVMFLAGS` is shared with the server, whose JAAS file need not have a section for
        // clients.
        if self.jaas.is_none() && lacks_section(&text, section) {
            return Ok(None);
        }
        let login = client_login(&text, section);
        login.map(Some).map_err(|why| format!("{file}: {why}"))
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
            let properties = parse_properties(&read(file)?);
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
        .ok_or("--auth and VIVARIUM_AUTH must be SCHEME:AUTH, with a scheme such as digest")?;
    Ok(Auth {
        scheme: scheme.into(),
        auth: auth.into(),
    })
}

/// The last value of a property; earlier values do not count.
fn last_value<'a>(properties: &'a [(String, String)], wanted: &str) -> Option<&'a str> {
    let found = properties.iter().rev().find(|(key, _)| key == wanted);
    found.map(|(_, value)| value.as_str())
}

fn read(file: &str) -> Result<Vec<u8>, String> {
    read_file(file.as_ref()).map_err(|error| format!("{file} cannot be read: {error}"))
}
