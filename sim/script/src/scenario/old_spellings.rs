//! Reads what earlier releases wrote: `do JSON` lines, and old knob names and values.

use crate::fault::Fault;
use crate::words::{Parsed, invalid};
use serde_json::{Value, json};

/// Pairs of an old name and today's name.
type Renames = &'static [(&'static str, &'static str)];

const RENAMED_KNOBS: Renames = &[
    ("by_hand", "has_scripted_faults"),
    ("demands_proof", "requires_auth"),
    ("depth", "pipeline_depth"),
    ("is_watched", "has_console"),
    ("late", "late_servers"),
    ("marked", "initialized_servers"),
    ("masters", "observer_masters"),
    ("minority", "read_only"),
    ("peer_proofs", "peer_auth"),
    ("safety", "faults_end"),
    ("think", "think_time"),
    ("together", "grouped_faults_percent"),
];

/// Knobs that are ignored: they imitated earlier releases, or only steered the draws of a seed.
const REMOVED_KNOBS: &[&str] = &[
    "earlier_handshakes",
    "faults_least",
    "feeds_only_members",
    "holds_first_clients",
    "ops_least",
    "random_passwords",
    "sharing",
    "status_sharing",
];

/// Fields of knobs that are ignored, for the same reasons.
pub(super) const REMOVED_FIELDS: &[&str] = &["phrases_only"];

const RENAMED_KINDS: Renames = &[
    ("rot", "bit-flip"),
    ("nonsense", "malformed-traffic"),
    ("rudeness", "misbehaving-clients"),
    ("migration", "vm-migration"),
    ("members", "reconfig"),
    ("trouble", "io-errors"),
    ("rotten-copy", "corrupt-copy"),
    ("other-limits", "changed-limits"),
    ("herd", "reconnect-herd"),
    ("cut-snapshot", "truncated-snapshot"),
];

const RENAMED_FAULTS: Renames = &[
    ("die", "crash"),
    ("die-after", "crash-at-output"),
    ("die-again", "crash-after-start"),
    ("die-at-file", "crash-at-file"),
    ("die-in-recovery", "crash-in-recovery"),
    ("block", "partition"),
    ("cut", "reset-after"),
    ("rot", "flip-bit"),
    ("promise-loss", "lose-promise"),
    ("wall-jump", "jump-clock"),
    ("members", "reconfig"),
    ("rude", "misbehaving-client"),
    ("probe", "probes"),
    ("hostile", "malformed-traffic"),
    ("slow", "delay"),
    ("cap", "throttle"),
    ("lose-after", "blackhole-after"),
    ("finish", "close"),
    ("halve", "blackhole"),
    ("dials", "fail-dials"),
    ("lead", "misresolve"),
    ("freeze-wall", "freeze-clock"),
    ("retune", "set-limits"),
    ("trouble", "io-errors"),
    ("fill", "fill-disk"),
    ("stall-lane", "stall-queue"),
    ("misdirect", "misdirect-write"),
    ("misread", "misdirect-read"),
    ("unreadable", "break-sector"),
    ("cut-snapshot", "truncate-snapshot"),
    ("rot-copy", "corrupt-copy"),
    ("lose-copies", "corrupt-copies"),
    ("litter", "add-stray-files"),
    ("lie", "lying-disk"),
    ("restore", "restore-backup"),
    ("swap", "swap-disks"),
    ("restate", "restate-members"),
    ("ports", "change-ports"),
    ("copy", "move-all"),
    ("correct", "correct-addresses"),
];

const RENAMED_FIELDS: Renames = &[
    ("fate", "crash"),
    ("length", "duration"),
    ("rift", "partition"),
    ("trouble", "error"),
    ("by", "delay"),
    ("seats", "roles"),
    ("effects", "outputs"),
];

fn renamed(names: Renames, name: &str) -> &str {
    names
        .iter()
        .find(|(old, _)| *old == name)
        .map_or(name, |(_, new)| new)
}

/// Today's name of a knob, or `None` if the knob is ignored.
pub(super) fn knob_name(name: &str) -> Option<&str> {
    (!REMOVED_KNOBS.contains(&name)).then(|| renamed(RENAMED_KNOBS, name))
}

/// Rewrites the old spellings in a knob's value.
pub(super) fn upgrade_knob(name: &str, value: &mut Value) {
    let ("faults", Value::Array(entries)) = (name, value) else {
        return;
    };
    for kind in entries.iter_mut().filter_map(|entry| entry.get_mut(0)) {
        let nested = kind.get("mishap").or(kind.get("disk"));
        if let Some(name) = nested.unwrap_or(kind).as_str() {
            *kind = renamed(RENAMED_KINDS, name).into();
        }
    }
}

/// Reads the JSON of a `do` line.
pub(super) fn fault(text: &str) -> Parsed<Fault> {
    serde_json::from_str(text)
        .and_then(|old| serde_json::from_value(flatten(&old).unwrap_or(old)))
        .or_else(|error| invalid(format_args!("`{text}` is not a fault: {error}")))
}

/// Turns the nested enums of the old format into one variant of [`Fault`].
fn flatten(old: &Value) -> Option<Value> {
    let (outer_name, outer) = variant(old)?;
    let (name, inner) = match outer_name {
        "mishap" | "deploy" => variant(outer)?,
        "disk" => variant(&outer["harm"])?,
        _ => (outer_name, outer),
    };
    // The server and the crash of a disk fault are in the outer object.
    let shared = outer.as_object().filter(|_| outer_name == "disk");
    let fields: serde_json::Map<String, Value> = shared
        .into_iter()
        .chain(inner.as_object())
        .flatten()
        .map(|(field, value)| (renamed(RENAMED_FIELDS, field).to_owned(), value.clone()))
        .collect();
    let name = renamed(RENAMED_FAULTS, name);
    Some(if fields.is_empty() {
        json!(name)
    } else {
        json!({ name: fields })
    })
}

/// The name and the content of an enum variant in serde's default representation.
fn variant(value: &Value) -> Option<(&str, &Value)> {
    if let Some(name) = value.as_str() {
        return Some((name, &Value::Null));
    }
    let object = value.as_object().filter(|object| object.len() == 1)?;
    object
        .iter()
        .next()
        .map(|(name, content)| (name.as_str(), content))
}
