//! Parses scenario files (`docs/scenarios.md`). A knob is a setting; noise is low-level randomness,
//! such as latency.

use super::layout::{first_word, split_once_unquoted, strip_if_possible, without_comment};
use super::{
    Anchored, Expect, ExpectedLine, Fact, Mechanisms, Scenario, StatedReply, Verdict, What,
};
use super::{knobs, old_spellings, requests, slips};
use crate::fault::Injection;
use crate::options::Profile;
use crate::script::{Ask, Line, Op, Script};
use crate::settings::Settings;
use crate::words::{Parsed, SyntaxError, Words, duration, invalid, numbered};
use sim_environment::{Domain, NoiseRules, Rule};
use std::collections::BTreeMap;

/// An invalid line in a scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct ReadError {
    /// Counted from 1.
    pub line: usize,
    pub what: String,
}

/// The oracles keep a set of servers in 32 bits.
const SERVERS_MAX: usize = 32;
/// Servers and clients together. Their addresses differ in one byte.
const MACHINES_MAX: usize = 255;

const VERDICT: &str = "verdict";
const MECHANISMS: &str = "mechanisms";

impl Scenario {
    /// Reads a scenario.
    ///
    /// # Errors
    /// The first invalid line.
    pub fn read(text: &str) -> Result<Scenario, ReadError> {
        let scenario = Scenario::read_over(Settings::default(), text)?;
        match scenario.mechanisms {
            Mechanisms::Bare => Ok(scenario),
            // A second pass, so that the times follow the tick, wherever its line is.
            Mechanisms::Shipped => {
                Scenario::read_over(Settings::shipped(scenario.script.knobs.tick), text)
            }
        }
    }

    fn read_over(knobs: Settings, text: &str) -> Result<Scenario, ReadError> {
        let mut scenario = Scenario::of(Script {
            seed: 0,
            profile: Profile::Swarm,
            knobs,
            ops: Vec::new(),
            faults: Vec::new(),
            noise: NoiseRules::silent(),
        });
        scenario.script.knobs.has_scripted_faults = true;
        scenario.has_seed = (text.lines()).any(|it| first_word(without_comment(it)).0 == "seed");
        // A later line may make room again, so only the final number counts.
        let mut too_many_since = None;
        let mut set_by = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()) {
            let earlier = setting_of(line).and_then(|setting| {
                let earlier = set_by.insert(setting.clone(), number)?;
                Some((setting, earlier, scenario.clone()))
            });
            scenario
                .read_line(number, line.trim())
                .map_err(|SyntaxError(what)| ReadError { line: number, what })?;
            if let Some((setting, earlier, before)) = earlier
                && before != scenario
            {
                let what = format!(
                    "this overrides the {setting} of line {earlier}; delete one of the two"
                );
                let error = ReadError { line: number, what };
                // These say what the file claims, so one of the two claims would go unchecked.
                if [VERDICT, MECHANISMS].contains(&setting.as_str()) {
                    return Err(error);
                }
                scenario.warnings.push(error);
            }
            let Settings {
                servers, clients, ..
            } = scenario.script.knobs;
            let are_too_many = servers > SERVERS_MAX || clients > MACHINES_MAX - servers;
            too_many_since = are_too_many.then(|| too_many_since.unwrap_or(number));
        }
        if let Some(line) = too_many_since {
            let what = format!(
                "a scenario has at most {SERVERS_MAX} servers, and {MACHINES_MAX} machines in all"
            );
            return Err(ReadError { line, what });
        }
        if text.lines().all(|line| without_comment(line).is_empty()) {
            return Err(ReadError {
                line: text.lines().count().max(1),
                what: "the file ends without a statement; see docs/scenarios.md".to_owned(),
            });
        }
        super::machines::check(&scenario)?;
        super::neighbours::check(&scenario)?;
        slips::check(&scenario)?;
        super::promised::check(&scenario)?;
        scenario.script.ops.sort_by_key(|op| op.at);
        scenario.script.faults.sort_by_key(|injection| injection.at);
        Ok(scenario)
    }

    fn read_line(&mut self, number: usize, line: &str) -> Parsed<()> {
        if let Some(title) = line.strip_prefix('#') {
            self.title.push(title.trim().to_owned());
            return Ok(());
        }
        let text = without_comment(line);
        let (verb, rest) = first_word(text);
        match verb {
            "" => Ok(()),
            "ensemble" => self.read_ensemble(rest),
            "shipped" | "bare" => {
                let words = &mut Words::of(rest)?;
                words.expect("mechanisms")?;
                self.mechanisms = match verb {
                    "shipped" => Mechanisms::Shipped,
                    _ => Mechanisms::Bare,
                };
                words.end()
            }
            "knob" => knobs::read(&mut self.script.knobs, rest, self.has_seed),
            "noise" => self.read_noise(rest),
            "seed" => self.read_seed(rest),
            "at" | "when" => {
                let Some((trigger, action)) = split_at_colon(rest) else {
                    return invalid("expected a colon, and then a request or a fault");
                };
                let (what, line) = self.read_action_line(number, text, action)?;
                if verb == "at" {
                    self.read_at(trigger, what, line)
                } else {
                    self.read_when(trigger, what, line)
                }
            }
            "faults" => {
                let words = &mut Words::of(rest)?;
                words.expect("end")?;
                words.expect("at")?;
                self.script.knobs.faults_end = words.duration("a time")?;
                words.end()
            }
            "expect" => self.read_expect(number, text, rest),
            _ => invalid(format_args!("unknown statement `{verb}`")),
        }
    }

    /// `text` is the whole statement, and `action` what follows its colon.
    fn read_action_line(
        &mut self,
        number: usize,
        text: &str,
        action: &str,
    ) -> Parsed<(What, Line)> {
        let optional = strip_if_possible(action);
        let action = optional.unwrap_or(action).trim();
        let (what, reply) = read_action(action)?;
        let mut is_set_up = false;
        if let What::Ask {
            ask: Ask::Request(_),
            ..
        } = &what
            && reply.is_none()
        {
            if let Some((_, after)) = split_once_unquoted(action, "->") {
                let what = "this `->` is part of a path; to state a reply, put spaces around it";
                if slips::looks_like_a_reply(after) {
                    return invalid(format_args!("{what}, and otherwise quote the path"));
                }
                let what = what.to_owned();
                self.warnings.push(ReadError { line: number, what });
            }
            is_set_up = optional.is_none() && !self.is_from_the_shrinker();
        }
        if let Some(what) = reply.as_ref().and_then(StatedReply::warning) {
            self.warnings.push(ReadError { line: number, what });
        }
        let line = Line {
            number,
            text: text.to_owned(),
            is_optional: optional.is_some(),
            is_set_up,
            reply,
        };
        Ok((what, line))
    }

    fn read_ensemble(&mut self, rest: &str) -> Parsed<()> {
        let words = &mut Words::of(rest)?;
        let servers: usize = words.number("number of servers")?;
        if !words.accept("server") {
            words.expect("servers")?;
        }
        let clients: usize = words.number("number of clients")?;
        if !words.accept("client") {
            words.expect("clients")?;
        }
        words.end()?;
        if servers == 0 || servers.saturating_add(clients) > MACHINES_MAX {
            return invalid(format_args!("1 to {MACHINES_MAX} servers and clients"));
        }
        self.script.knobs.servers = servers;
        self.script.knobs.clients = clients;
        Ok(())
    }

    fn read_noise(&mut self, rest: &str) -> Parsed<()> {
        let (name, rule) = first_word(rest);
        let domain: Domain = from_json(&format!("{name:?}"))?;
        let rule = if rule.is_empty() {
            Rule::On
        } else {
            from_json(rule)?
        };
        match rule {
            Rule::On => self.script.noise.0.remove(&domain),
            Rule::Off | Rule::Only(_) | Rule::Except(_) => self.script.noise.0.insert(domain, rule),
        };
        Ok(())
    }

    fn read_seed(&mut self, rest: &str) -> Parsed<()> {
        let words = &mut Words::of(rest)?;
        self.script.seed = words.number("seed")?;
        if !words.is_at_end() {
            self.script.profile = words.number("profile")?;
        }
        words.end()
    }

    fn read_at(&mut self, trigger: &str, what: What, line: Line) -> Parsed<()> {
        let at = duration(trigger.trim())?;
        match what {
            What::Ask { client, ask } => self.script.ops.push(Op {
                at,
                client,
                ask,
                line,
            }),
            What::Do(fault) => self.script.faults.push(Injection {
                at,
                fault,
                kind: None,
                line,
            }),
        }
        Ok(())
    }

    fn read_when(&mut self, trigger: &str, what: What, line: Line) -> Parsed<()> {
        let words = &mut Words::of(trigger)?;
        let fact = Fact::read(words)?;
        words.end()?;
        self.anchored.push(Anchored { fact, what, line });
        Ok(())
    }

    fn read_expect(&mut self, number: usize, text: &str, rest: &str) -> Parsed<()> {
        if let Some(line) = ExpectedLine::read(number, rest) {
            self.expected_lines.push(line);
            return Ok(());
        }
        let (word, rule) = first_word(rest);
        let Ok(verdict) = from_json(&format!("{word:?}")) else {
            return invalid(
                "`expect` takes `pass`, `void`, a rule such as `safety \"S21\"`, or the beginning \
                 of a transcript line without its time, such as `s2 is leading` or `no s2 is leading`",
            );
        };
        self.expect = match verdict {
            Verdict::Pass | Verdict::Void if !rule.is_empty() => {
                return invalid(format_args!(
                    "unexpected `{rule}` after `expect {word}`; \
                     give it an `expect` line of its own, or begin a comment with `#`"
                ));
            }
            Verdict::Pass => Expect::Pass,
            Verdict::Void => Expect::Void,
            Verdict::Safety
            | Verdict::History
            | Verdict::Liveness
            | Verdict::Resource
            | Verdict::Nondeterminism
            | Verdict::Harness => Expect::Violation {
                verdict,
                rule: from_json(rule)?,
            },
        };
        (self.expect_line.number, self.expect_line.text) = (number, text.to_owned());
        Ok(())
    }
}

/// Separates a time or a condition from its action. An event's path may have colons of its own.
fn split_at_colon(text: &str) -> Option<(&str, &str)> {
    let (trigger, action) = text.split_once(':')?;
    let after_path = text.split_once(": ").filter(|_| trigger.contains(" sees "));
    after_path.or(Some((trigger, action)))
}

/// What a line sets, if a later line can override that.
fn setting_of(line: &str) -> Option<String> {
    let (verb, rest) = first_word(without_comment(line));
    match verb {
        "ensemble" | "seed" => Some(format!("`{verb}`")),
        "shipped" | "bare" => Some(MECHANISMS.to_owned()),
        "faults" => Some("`faults end`".to_owned()),
        "knob" => Some(format!("`knob {}`", rest.split_once('=')?.0.trim())),
        "noise" => Some(format!("`noise {}`", first_word(rest).0)),
        "expect" if ExpectedLine::read(0, rest).is_none() => Some(VERDICT.to_owned()),
        _ => None,
    }
}

fn read_action(line: &str) -> Parsed<(What, Option<StatedReply>)> {
    let (first, rest) = first_word(line);
    if first == "do" {
        return Ok((What::Do(old_spellings::fault(rest)?), None));
    }
    let Ok(client) = numbered(first, "c") else {
        return Ok((What::Do(line.parse()?), None));
    };
    let words = &mut Words::of(rest)?;
    let ask = requests::read(words)?;
    if !words.accept("->") {
        words.end().or_else(|error| {
            invalid(format_args!(
                "{error}; the syntax is `CLIENT REQUEST [-> REPLY [within TIME]] [if possible]`"
            ))
        })?;
        return Ok((What::Ask { client, ask }, None));
    }
    let reply = match (&ask, words.offset().map(|at| &rest[at..])) {
        (_, None) => return invalid("expected a reply after `->`, such as `ok` or `no reply`"),
        (Ask::Request(_), Some(reply)) => Some(StatedReply::read(reply)?),
        // The transcript says this of every `close`, so there is nothing to check.
        (Ask::Close, Some("closing")) => None,
        (Ask::Close, Some(_)) => {
            return invalid(format_args!(
                "`close` has no reply to state; write `expect {first} has closed its session`"
            ));
        }
        (Ask::Auth(_), Some(_)) => {
            return invalid("`auth` has no reply to state; check the reply to a later request");
        }
    };
    Ok((What::Ask { client, ask }, reply))
}

fn from_json<T: serde::de::DeserializeOwned>(text: &str) -> Parsed<T> {
    // Through `Value`, so that each type's deserialiser is compiled only once.
    serde_json::from_str(text)
        .and_then(serde_json::from_value)
        .or_else(|error| invalid(format_args!("{text}: {error}")))
}
