//! Reads a `knob` statement, which changes one setting.

use super::layout::escape_controls;
use super::old_spellings;
use crate::settings::Settings;
use crate::words::{Parsed, invalid};
use serde_json::{Map, Value};
use zk_types::Zxid;

/// `text` is what follows the word `knob`. A recorded file may have any field that its release had.
pub(super) fn read(settings: &mut Settings, text: &str, is_recorded: bool) -> Parsed<()> {
    let Some((name, text)) = text.split_once('=') else {
        return invalid("a knob has a name, `=` and a value, as in `knob tick = 200000`");
    };
    let Some(name) = old_spellings::knob_name(name.trim()) else {
        return Ok(());
    };
    let mut knobs = by_name(settings);
    // `migration` is a valid knob, but is not serialized while it is unset.
    if !knobs.contains_key(name) && name != "migration" {
        let names = Vec::from_iter(knobs.keys().map(String::as_str)).join(", ");
        return invalid(format_args!(
            "there is no knob `{name}`; the knobs are {names}"
        ));
    }
    let advice = || format!("for example, write `knob {name} = {}`", example(name));
    let wrong = |error: serde_json::Error| {
        // Only these messages help: they name the choices. The others speak of Rust's types.
        let error = error.to_string();
        let detail = match error.starts_with("unknown ") || error.starts_with("missing ") {
            true => format!(" ({})", error.replace("unknown variant", "unknown word")),
            false => String::new(),
        };
        escape_controls(&format!(
            "`{}` is not a valid value of `{name}`{detail}; {}",
            text.trim(),
            advice()
        ))
    };
    let mut value = serde_json::from_str(text.trim())
        .map_err(wrong)
        .or_else(invalid)?;
    old_spellings::upgrade_knob(name, &mut value);
    check_range(name, &value).or_else(|error| invalid(format_args!("{error}; {}", advice())))?;
    knobs.insert(name.to_owned(), value);
    let knobs = Value::Object(knobs);
    *settings = serde_json::from_value(knobs.clone())
        .map_err(wrong)
        .or_else(invalid)?;
    if !is_recorded && let Some(field) = ignored_field(&knobs, &format!("/{name}")) {
        let error = format!("`{name}` has no field `{field}`; {}", advice());
        return invalid(escape_controls(&error));
    }
    Ok(())
}

/// The first field at or below the JSON pointer that nothing reads. No setting is a fraction, so
/// only such a field can hold one.
fn ignored_field(knobs: &Value, pointer: &str) -> Option<String> {
    let value = knobs.pointer(pointer)?;
    if let Value::Array(items) = value {
        return (0..items.len()).find_map(|at| ignored_field(knobs, &format!("{pointer}/{at}")));
    }
    let fields = value.as_object()?.keys();
    let mut fields = fields.filter(|it| !old_spellings::REMOVED_FIELDS.contains(&it.as_str()));
    fields.find_map(|field| {
        let mut changed = knobs.clone();
        changed.pointer_mut(pointer)?[field] = Value::from(0.5);
        match serde_json::from_value::<Settings>(changed) {
            Ok(_) => Some(field.clone()),
            Err(_) => ignored_field(knobs, &format!("{pointer}/{field}")),
        }
    })
}

fn by_name(settings: &Settings) -> Map<String, Value> {
    let Ok(Value::Object(knobs)) = serde_json::to_value(settings) else {
        unreachable!("knobs are plain data with names");
    };
    knobs
}

/// A valid value: the default, unless that is empty and so shows nothing.
fn example(knob: &str) -> String {
    let example = match knob {
        "read_only" => r#""on""#,
        "first_counter" => return Zxid::LATE_FIRST_COUNTERS[0].to_string(),
        "failover_timeout" | "scrub_interval" | "undo_window" | "probes" | "adversary"
        | "turn_budget" => "100000",
        "weights" => "[2,1,1]",
        "memory_limits" => "[1048576,1048576,1048576]",
        "faults" => r#"[["process-crash",10]]"#,
        "targets" => r#"["bootstrap"]"#,
        "session_targets" => r#"["creation"]"#,
        "watch_batch" | "never_used_ms" => "2",
        "client_request_bytes" => "1024",
        "crowd" => r#"{"turn_work":256,"turn_time":2000}"#,
        "degraded" => r#"{"clients":[{"server":1,"timeout":4000000}]}"#,
        "migration" => r#"{"release":"V3_9","observers":0,"allows_all_words":true,"aborts":false}"#,
        _ => return by_name(&Settings::default())[knob].to_string(),
    };
    example.to_owned()
}

/// Rejects the values with which a run would hang or panic.
fn check_range(knob: &str, value: &Value) -> Parsed<()> {
    let mut clients = value["clients"].as_array().into_iter().flatten();
    if knob == "degraded" && clients.any(|client| client["server"] == 0) {
        return invalid(format_args!("servers are numbered from 1"));
    }
    let [middle, late] = Zxid::LATE_FIRST_COUNTERS.map(u64::from);
    if knob == "first_counter"
        && value
            .as_u64()
            .is_some_and(|it| ![1, middle, late].contains(&it))
    {
        return invalid(format_args!("`{knob}` must be null, 1, {middle} or {late}"));
    }
    let (least, unit) = match knob {
        "tick" | "failover_timeout" => (1_000, " microseconds"),
        "scrub_interval" | "think_time" => (1, " microsecond"),
        "client_request_bytes" => (1_024, ""),
        "servers" | "init_limit" | "sync_limit" | "backlog_bytes_max" | "chunk_bytes"
        | "counter_max" | "watch_batch" => (1, ""),
        _ => return Ok(()),
    };
    if value.as_u64().is_some_and(|value| value < least) {
        return invalid(format_args!("`{knob}` must be at least {least}{unit}"));
    }
    Ok(())
}
