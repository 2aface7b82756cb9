//! The settings of the audit log.
//!
//! Source: `operations.md` §11.

use super::settings::{ConfigError, Settings};
use std::path::PathBuf;

/// Where the audit log goes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditSettings {
    /// The file; `None` for standard error.
    pub file: Option<PathBuf>,
    /// How its lines look.
    pub format: AuditFormat,
}

/// How the lines of the audit log look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuditFormat {
    /// As Apache writes them: fields with a tab between them.
    Text,
    /// A JSON object on each line.
    Json,
}

impl AuditSettings {
    /// `None` without `audit.enable=true`.
    ///
    /// # Errors
    /// For an unknown format.
    pub fn build(settings: &Settings) -> Result<Option<AuditSettings>, ConfigError> {
        let format = settings.parsed("audit.format", "`text` or `json`", |value| match value {
            "text" => Some(AuditFormat::Text),
            "json" => Some(AuditFormat::Json),
            _ => None,
        })?;
        if settings.is_on("audit.enable") != Some(true) {
            return Ok(None);
        }
        let file = settings
            .get("audit.file")
            .map(|(file, _)| PathBuf::from(file));
        Ok(Some(AuditSettings {
            file: file.filter(|file| !file.as_os_str().is_empty()),
            format: format.unwrap_or(AuditFormat::Text),
        }))
    }
}
