//! `vivarium.sessionSecretsFile`: the secrets for sessions that have no random password.

use crate::files::text;
use crate::library::broken_rule;
use crate::migration::migrate_from;
use crate::settings::{ConfigError, Settings, Warning};
use crate::values::{ReadFile, config_error};
use replica::{SessionSecret, SessionSecrets};
use text_file::{entries, trim};

const KEY: &str = "vivarium.sessionSecretsFile";
/// The line that stands for Apache's function.
const APACHE: &str = "apache";
const REMEDY: &str = "generate one with `openssl rand -hex 32`";

/// Reads the file of secrets. No message quotes a line of it.
pub(crate) fn session_secrets(
    settings: &Settings,
    read: ReadFile<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<SessionSecrets, ConfigError> {
    let Some((file, _)) = settings.get(KEY) else {
        return Ok(SessionSecrets::apache());
    };
    if file.is_empty() {
        return Err(config_error(format!(
            "{KEY} is empty; set it to the file of secrets, or remove the line"
        )));
    }
    let text = text(file, read)?;
    let lines = entries(&text).map_err(|error| config_error(format!("{file} {error}")))?;
    let mut secrets = Vec::new();
    for (number, line) in lines {
        let line = trim(line);
        let at = format!("{file} line {number}");
        secrets.push(secret(line).map_err(|why| config_error(format!("{at}: {why}")))?);
        // Sessions may have their passwords from the line with its comment, or without it.
        if let Some(before) = before_comment(line) {
            let shorter = SessionSecret::new(before.as_bytes());
            let outcome = match shorter {
                Some(_) => "is accepted too",
                None => "is too short to be accepted",
            };
            warnings.push(Warning::actionable(format!(
                "{at}: the comment is part of the secret, and the text before it {outcome}; editing the comment \
                 ends the sessions that this line has issued, so leave it until they have ended"
            )));
            secrets.extend(shorter);
        }
    }
    let secrets = SessionSecrets::new(secrets).ok_or_else(|| {
        config_error(format!(
            "{file}, which {KEY} names, has no secret (lines that start with # are comments); {REMEDY}"
        ))
    })?;
    let from = migrate_from(settings)?;
    if broken_rule(|it| (it.migrate_from, it.session_secrets) = (from, secrets.clone())).is_some() {
        return Err(config_error(format!(
            "migrate.from requires `{APACHE}` as the first line of {file}, because Apache's servers accept no \
             other session passwords; put it first, or remove migrate.from if the migration is finished"
        )));
    }
    Ok(secrets)
}

/// A `#` with no white space beside it is an ordinary character of a generated secret.
fn before_comment(line: &str) -> Option<&str> {
    let splits = || {
        line.match_indices('#')
            .map(|(at, _)| (&line[..at], &line[at + 1..]))
    };
    let (before, _) = splits()
        .find(|(before, _)| before.ends_with(char::is_whitespace))
        .or_else(|| splits().find(|(_, after)| after.starts_with(char::is_whitespace)))?;
    Some(trim(before))
}

fn secret(line: &str) -> Result<SessionSecret, String> {
    let mut words = line.split(|it: char| it.is_whitespace() || it == '#');
    let first = words.next().unwrap_or_default();
    match (first.eq_ignore_ascii_case(APACHE), words.next()) {
        (true, None) => Ok(SessionSecret::APACHE),
        // With a trailing comment, the line would be a secret that is easy to guess.
        (true, Some(_)) => Err(format!("`{APACHE}` must be alone on its line")),
        (false, _) => SessionSecret::new(line.as_bytes()).ok_or_else(|| {
            let min = SessionSecret::BYTES_MIN;
            format!("expected `{APACHE}` or a secret of at least {min} bytes; {REMEDY}")
        }),
    }
}
