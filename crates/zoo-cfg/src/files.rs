//! Reads the config file, and the text files that it refers to, such as JAAS and password files.

use super::jaas::parse_jaas;
use super::settings::{ConfigError, Settings, Warning};
use super::text::{decode, hint, trim, visible};
use super::values::{ReadFile, config_error};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

pub(crate) const CONFIG_MIB_MAX: u64 = 1;

/// A list of users grows with the deployment.
const FILE_MIB_MAX: u64 = 32;

/// Reads a whole file of settings or secrets.
///
/// # Errors
/// If the file cannot be read, or is larger than 32 MiB.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(path, FILE_MIB_MAX)
}

/// The limit keeps a wrong name, such as that of a log or a device, from filling the memory.
pub(crate) fn read_at_most(path: &Path, mib_max: u64) -> io::Result<Vec<u8>> {
    let (bytes_max, mut bytes) = (mib_max << 20, Vec::new());
    let mut file = File::open(path)?.take(bytes_max + 1);
    if file.read_to_end(&mut bytes)? as u64 > bytes_max {
        let why = format!(
            "it is larger than {mib_max} MiB, the limit for such a file; check that it is the right file"
        );
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// The name and the text of the JAAS file, if there is one.
pub(super) fn jaas_text(
    settings: &Settings,
    read: ReadFile<'_>,
) -> Result<Option<(String, String)>, ConfigError> {
    let Some((file, _)) = settings.get("java.security.auth.login.config") else {
        return Ok(None);
    };
    let file = file.trim_start_matches('=');
    let file = file.strip_prefix("file:").unwrap_or(file);
    // Java decodes this file as lossy UTF-8, so invalid bytes are accepted unless they are in an
    // option.
    let lenient = |path: &Path| {
        let bytes = read(path)?;
        let lossy = String::from_utf8_lossy(&bytes).into_owned();
        let is_usable = decode(&bytes).is_none() && has_intact_values(&lossy);
        Ok(if is_usable { lossy.into_bytes() } else { bytes })
    };
    Ok(Some((file.to_owned(), text(file, &lenient)?)))
}

fn has_intact_values(jaas: &str) -> bool {
    parse_jaas(jaas).is_ok_and(|sections| {
        let modules = sections.iter().flat_map(|section| &section.modules);
        let mut words = modules
            .flat_map(|module| &module.options)
            .flat_map(|(key, value)| [key, value]);
        !words.any(|word| word.contains(char::REPLACEMENT_CHARACTER))
    })
}

pub(super) fn text(file: &str, read: ReadFile<'_>) -> Result<String, ConfigError> {
    let bytes = read(Path::new(file)).map_err(|error| {
        let name = visible(file);
        config_error(format!("{name} cannot be read: {error}{}", hint(file)))
    })?;
    decode(&bytes)
        .ok_or_else(|| config_error(format!("{file} is not UTF-8 text; save it as UTF-8")))
}

/// The password in a password file: its only line that is not blank. White space around it is kept,
/// with a warning on standard error.
///
/// # Errors
/// A message that names the file and the cause.
pub fn read_password(file: &Path) -> Result<String, String> {
    let name = file.display();
    let bytes = read_file(file).map_err(|error| format!("{name} cannot be read: {error}"))?;
    let password = password(&bytes).map_err(|why| format!("the password file {name} {why}"))?;
    if let Some(warning) = outer_space_warning(file, &bytes) {
        // The login does not depend on the warning.
        _ = writeln!(io::stderr(), "warning: {warning}");
    }
    Ok(password)
}

/// Warns about white space around the passwords of key stores and trust stores.
pub(super) fn password_path_warnings(settings: &Settings, read: ReadFile<'_>) -> Vec<Warning> {
    let files = settings
        .with_prefix("")
        .filter(|(key, ..)| key.ends_with(".passwordPath"));
    let files = files.map(|(_, file, _)| Path::new(file));
    let warnings = files.filter_map(|file| outer_space_warning(file, &read(file).ok()?));
    warnings.map(Warning::actionable).collect()
}

fn outer_space_warning(file: &Path, bytes: &[u8]) -> Option<String> {
    let text = decode(bytes)?;
    let (number, line) = (1..)
        .zip(text.lines())
        .find(|(_, line)| !trim(line).is_empty())?;
    (trim(line) != line).then(|| {
        format!(
            "{} line {number}: the white space around the password is part of it; remove it unless it is meant",
            file.display()
        )
    })
}

fn password(bytes: &[u8]) -> Result<String, &'static str> {
    let text = decode(bytes).ok_or("is not UTF-8 text; save it as UTF-8")?;
    let mut lines = text.lines().filter(|line| !trim(line).is_empty());
    match (lines.next(), lines.next()) {
        (Some(line), None) => Ok(line.to_owned()),
        (None, _) => Err("is empty"),
        (Some(_), Some(_)) => Err("has more than one line; it must contain only the password"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;

    #[test]
    fn only_the_comments_of_a_jaas_file_may_be_in_another_encoding() {
        let mut settings = Settings::default();
        settings.set("java.security.auth.login.config", "/jaas", Place::Define);
        let read = |bytes: &[u8]| jaas_text(&settings, &|_| Ok(bytes.to_vec()));
        let (_, text) = read(b"// donn\xe9es\nA { B required c=d; };")
            .unwrap()
            .unwrap();
        assert!(text.ends_with("c=d; };"));
        let error = read(b"A { B required c=\"\xe9\"; };").unwrap_err();
        assert!(error.to_string().contains("UTF-8"), "{error}");
    }

    #[test]
    fn white_space_around_a_password_gets_a_warning() {
        let warning = |bytes: &[u8]| outer_space_warning(Path::new("/p"), bytes);
        assert_eq!(warning(b"p w\r\n \n"), None);
        assert!(warning(b"\nsecret \n").unwrap().starts_with("/p line 2: "));
    }

    #[test]
    fn a_password_is_the_only_line_that_is_not_blank() {
        for file in [
            "p w",
            "p w\n",
            "p w\r\n\r\n",
            "\np w\n \n",
            "\u{feff}p w\n\t",
        ] {
            assert_eq!(password(file.as_bytes()).as_deref(), Ok("p w"), "{file:?}");
        }
        assert_eq!(password(b" p \n").as_deref(), Ok(" p "));
        assert_eq!(password(b"\n"), Err("is empty"));
        assert!(
            password(b"a\nb")
                .unwrap_err()
                .contains("more than one line")
        );
        assert!(password(b"p\xe9w").unwrap_err().contains("UTF-8"));
    }
}
