//! Reads the text files that the config file refers to, such as JAAS and password files.

use super::settings::{ConfigError, Settings, Warning};
use super::text::{hint, visible};
use super::values::{ReadFile, config_error};
use std::path::Path;
use text_file::{Password, decode};

/// The name and the text of the JAAS file, if there is one.
pub(super) fn jaas_text(
    settings: &Settings,
    read: ReadFile<'_>,
) -> Result<Option<(String, String)>, ConfigError> {
    let Some((file, _)) = settings.get("java.security.auth.login.config") else {
        return Ok(None);
    };
    let file = file.trim_start_matches('=');
    let file = file.trim_prefix("file:");
    Ok(Some((file.to_owned(), text(file, read)?)))
}

/// The decoded text of a file. Its parser must check everything but the comments.
pub(super) fn text(file: &str, read: ReadFile<'_>) -> Result<String, ConfigError> {
    let bytes = read(Path::new(file)).map_err(|error| {
        let name = visible(file);
        config_error(format!("{name} cannot be read: {error}{}", hint(file)))
    })?;
    Ok(decode(&bytes))
}

/// Warns about white space around the passwords of key stores and trust stores.
pub(super) fn password_path_warnings(settings: &Settings, read: ReadFile<'_>) -> Vec<Warning> {
    let files = settings
        .with_prefix("")
        .filter(|(key, ..)| key.ends_with(".passwordPath"));
    let files = files.map(|(_, file, _)| Path::new(file));
    let warnings = files.filter_map(|file| Password::parse(&read(file).ok()?).ok()?.warning(file));
    warnings.map(Warning::actionable).collect()
}
