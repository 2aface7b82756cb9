//! Simplifies a failing run by resetting as many settings ("knobs") as possible to the shipped ones.

use super::Shrinker;
use super::ddmin::ddmin;
use serde_json::Value;
use sim_script::settings::Settings;

/// The script's names and times depend on these settings.
const NEVER_RESET: [&str; 9] = [
    "servers",
    "clients",
    "tick",
    "session_timeout",
    "faults_end",
    "migration",
    "neighbours",
    "crowd",
    "degraded",
];

impl Shrinker<'_> {
    /// Works on the settings as JSON, so that a new setting needs no code here.
    pub(super) fn reset_knobs(&mut self) {
        let as_json =
            |settings: &Settings| serde_json::to_value(settings).expect("settings are plain data");
        let defaults = as_json(&Settings {
            has_scripted_faults: true,
            ..Settings::shipped(self.best.knobs.tick)
        });
        let current = as_json(&self.best.knobs);
        let names = current.as_object().expect("settings have names").keys();
        let changed: Vec<&String> = names
            .filter(|name| current[name] != defaults[name] && !NEVER_RESET.contains(&name.as_str()))
            .collect();
        // Stricter rules apply to a run without faults, and a script with faults must not turn into
        // one.
        let had_faults = !self.best.knobs.is_fault_free();
        ddmin(changed.clone(), &mut |kept| {
            let mut candidate: Value = current.clone();
            for name in changed.iter().filter(|name| !kept.contains(name)) {
                candidate[name] = defaults[name].clone();
            }
            let mut settings: Settings =
                serde_json::from_value(candidate).expect("all values are valid");
            settings.has_scripted_faults |= had_faults;
            self.try_change(|script| script.knobs = settings)
        });
    }
}
