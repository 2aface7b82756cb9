//! Escapes untrusted text for terminals.

/// Escapes control and bidirectional characters, because paths and user names come from untrusted
/// clients.
pub(crate) fn printable(text: &str) -> String {
    zk_types::Printable::new(text).to_string()
}

/// Like [`printable`], but keeps lines and tabs.
pub(crate) fn printable_lines(text: &str) -> String {
    let line = |line: &str| {
        line.split('\t')
            .map(printable)
            .collect::<Vec<_>>()
            .join("\t")
    };
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// JSON on one line, with the same characters escaped.
pub(crate) fn printable_json(json: &serde_json::Value) -> String {
    zk_types::Printable::json(&json.to_string()).to_string()
}
