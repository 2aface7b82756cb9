//! The lines of the audit log: Apache's, or JSON.

use super::{Entry, Event};
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::fmt::Write;
use vivarium_log::Date;
use zk_types::{Printable, WallTime};
use zoo_cfg::AuditFormat;

pub(super) struct Formatter {
    format: AuditFormat,
    /// The user that runs the server.
    user: String,
}

type Field<'a> = (&'static str, Cow<'a, str>);

impl Formatter {
    pub(super) fn new(format: AuditFormat, user: String) -> Formatter {
        Formatter { format, user }
    }

    pub(super) fn entry(&self, entry: &Entry, out: &mut String) {
        match &entry.event {
            Event::Change(change) => self.line(entry.at, change.fields(&self.user), out),
            Event::Server(operation, result) => {
                let fields = [
                    ("user", self.user.as_str()),
                    ("operation", operation),
                    ("result", result),
                ];
                let fields = fields.map(|(name, value)| (name, Cow::Borrowed(value)));
                self.line(entry.at, fields.into_iter(), out);
            }
        }
    }

    /// A line that tells the number of lost lines.
    pub(super) fn lost(&self, at: WallTime, lines: u64, out: &mut String) {
        let fields = [
            ("lostLines", Cow::Owned(lines.to_string())),
            ("result", Cow::Borrowed("failure")),
        ];
        self.line(at, fields.into_iter(), out);
    }

    fn line<'a>(&self, at: WallTime, fields: impl Iterator<Item = Field<'a>>, out: &mut String) {
        let date = Date::of(at);
        match self.format {
            AuditFormat::Text => {
                let fields: Vec<String> = fields
                    .map(|(name, value)| format_field(name, &value))
                    .collect();
                let is_failure = fields.last().is_some_and(|last| last == "result=failure");
                let level = if is_failure { "ERROR" } else { "INFO" };
                // Apache's layout, which has no zone.
                let date = format!("{}", date.log()).replace('.', ",");
                let (date, fields) = (date.trim_end_matches('Z'), fields.join("\t"));
                writeln!(out, "{date} {level} audit.Slf4jAuditLogger: {fields}")
            }
            AuditFormat::Json | _ => {
                let time = Value::from(date.iso());
                let fields = fields.map(|(name, value)| (name.to_owned(), Value::from(value)));
                let fields: Map<_, _> = [("time".to_owned(), time)]
                    .into_iter()
                    .chain(fields)
                    .collect();
                writeln!(
                    out,
                    "{}",
                    Printable::json(&Value::Object(fields).to_string())
                )
            }
        }
        .expect("writing to a string cannot fail");
    }
}

/// Formats `name=value`, escaping control characters so that a user name cannot break the line.
fn format_field(name: &str, value: &str) -> String {
    format!("{name}={}", Printable::new(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(format: AuditFormat, fields: &[(&'static str, &'static str)]) -> String {
        let mut out = String::new();
        let fields = fields
            .iter()
            .map(|(name, value)| (*name, Cow::Borrowed(*value)));
        let formatter = Formatter::new(format, "zookeeper".to_owned());
        formatter.line(WallTime(1_795_321_609_007), fields, &mut out);
        out
    }

    #[test]
    fn a_text_line_has_apaches_format_and_escapes_newlines() {
        let fields = [("user", "a\nb\tc"), ("znode", "/ü"), ("result", "failure")];
        assert_eq!(
            line(AuditFormat::Text, &fields),
            "2026-11-22 04:26:49,007 ERROR audit.Slf4jAuditLogger: user=a\\nb\\tc\tznode=/ü\tresult=failure\n"
        );
    }

    #[test]
    fn json_has_the_same_fields() {
        let fields = [("user", "a\n\""), ("result", "success")];
        let value: Value = serde_json::from_str(&line(AuditFormat::Json, &fields)).unwrap();
        assert_eq!(value["time"], "2026-11-22T04:26:49.007Z");
        assert_eq!(
            (&value["user"], &value["result"]),
            (&"a\n\"".into(), &"success".into())
        );
    }
}
