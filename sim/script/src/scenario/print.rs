//! Prints a scenario in the syntax of scenario files (`docs/scenarios.md`).

use super::{Expect, Mechanisms, Scenario, What, requests};
use crate::names::client_name;
use crate::script::Line;
use crate::settings::Settings;
use crate::words::Time;
use serde_json::Value;
use sim_environment::{Domain, Rule};

impl Scenario {
    /// The text of the scenario, in the form that [`Scenario::read`] reads.
    ///
    /// # Errors
    /// If the scenario language cannot express one of the requests.
    pub fn print(&self) -> Result<String, String> {
        let mut lines: Vec<String> = self.title.iter().map(|line| format!("# {line}")).collect();
        self.print_settings(&mut lines);
        let script = &self.script;
        let (mut ops, mut faults) = (
            script.ops.iter().peekable(),
            script.faults.iter().peekable(),
        );
        loop {
            let op_first = match (ops.peek(), faults.peek()) {
                (Some(op), Some(injection)) => op.at <= injection.at,
                (Some(_), None) => true,
                (None, Some(_)) => false,
                (None, None) => break,
            };
            if op_first {
                let op = ops.next().expect("it was seen");
                let words = requests::print(&op.ask)?;
                lines.push(format!(
                    "at {}: {} {words}{}",
                    Time(op.at),
                    client_name(op.client),
                    ending(&op.line)
                ));
            } else {
                let injection = faults.next().expect("it was seen");
                lines.push(format!(
                    "at {}: {}{}",
                    Time(injection.at),
                    injection.fault,
                    ending(&injection.line)
                ));
            }
        }
        for anchored in &self.anchored {
            let words = match &anchored.what {
                What::Ask { client, ask } => {
                    format!("{} {}", client_name(*client), requests::print(ask)?)
                }
                What::Do(fault) => fault.to_string(),
            };
            lines.push(format!(
                "when {}: {words}{}",
                anchored.fact,
                ending(&anchored.line)
            ));
        }
        lines.push(format!("faults end at {}", Time(script.knobs.faults_end)));
        for line in &self.expected_lines {
            lines.push(line.to_string());
        }
        lines.push(match &self.expect {
            Expect::Pass => "expect pass".to_owned(),
            Expect::Void => "expect void".to_owned(),
            Expect::Violation { verdict, rule } => {
                let verdict = serde_json::to_value(verdict).expect("a verdict is a word");
                format!("expect {} {rule:?}", verdict.as_str().unwrap_or_default())
            }
        });
        lines.push(String::new());
        Ok(lines.join("\n"))
    }

    fn print_settings(&self, lines: &mut Vec<String>) {
        let script = &self.script;
        let knobs = &script.knobs;
        let (servers, clients) = (knobs.servers, knobs.clients);
        lines.push(format!("ensemble {servers} servers {clients} clients"));
        if self.mechanisms == Mechanisms::Bare {
            lines.push("bare mechanisms".to_owned());
        }
        let defaults = Settings {
            servers,
            clients,
            faults_end: knobs.faults_end,
            has_scripted_faults: true,
            ..self.default_knobs()
        };
        let (Value::Object(defaults), Value::Object(own)) = (as_value(&defaults), as_value(knobs))
        else {
            unreachable!("knobs have names");
        };
        for (name, value) in own
            .iter()
            .filter(|(name, value)| defaults.get(*name) != Some(value))
        {
            lines.push(format!("knob {name} = {value}"));
        }
        for domain in Domain::ALL {
            let rule = script.noise.0.get(&domain).unwrap_or(&Rule::On);
            if *rule != Rule::Off {
                let name = as_value(&domain);
                let name = name.as_str().expect("a domain is a word");
                lines.push(format!("noise {name} {}", as_value(rule)));
            }
        }
        if self.has_seed {
            lines.push(format!("seed {} {}", script.seed, script.profile));
        }
    }
}

/// What follows the action.
fn ending(line: &Line) -> String {
    let reply = line.reply.as_ref().map(|reply| format!(" -> {reply}"));
    reply.unwrap_or_default() + if line.is_optional { " if possible" } else { "" }
}

fn as_value(value: &impl serde::Serialize) -> Value {
    serde_json::to_value(value).expect("it is plain data")
}
