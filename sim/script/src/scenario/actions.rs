//! Actions against a world, in words; rare actions are written as JSON.

use crate::fault::{Action, Crash, CrashKind, Partition};
use crate::names::{Machine, client_name, server_name};
use crate::scenario::words::{Clear, Time, Words, unclear};
use sim_core::internal::{Micros, Survival};

/// Reads an action; `line` is the whole text, for JSON.
pub(super) fn read(words: &mut Words, line: &str) -> Clear<Action> {
    let verb = words.word("what is done")?;
    let action = match verb.as_str() {
        "crash" => {
            let server = words.server()?;
            Action::Die {
                server,
                fate: fate(words)?,
            }
        }
        "wipe" => {
            let server = words.server()?;
            Action::Wipe {
                server,
                fate: fate(words)?,
            }
        }
        "pause" => {
            let name = words.word("who")?;
            let index =
                super::words::numbered(&name, if name.starts_with('c') { 'c' } else { 's' })?;
            let length = lasting(words)?;
            if name.starts_with('c') {
                Action::PauseClient {
                    client: index,
                    length,
                }
            } else {
                Action::Pause {
                    server: index,
                    length,
                }
            }
        }
        "isolate" => Action::Block {
            rift: Partition::Around(words.server()?),
            length: lasting(words)?,
        },
        "mute" => Action::Block {
            rift: Partition::OneWay {
                from: machine(words)?,
                to: machine(words)?,
            },
            length: lasting(words)?,
        },
        "part" => {
            let mut side = Vec::new();
            loop {
                side.push(machine(words)?);
                if words.takes("for") {
                    break;
                }
            }
            Action::Block {
                rift: Partition::Between(side),
                length: words.duration("how long")?,
            }
        }
        "suggest" => Action::Suggest {
            server: words.server()?,
            leader: words.server()?,
        },
        "do" => {
            let json = line.find(" {").and_then(|start| line.get(start + 1..));
            let json = json.unwrap_or_default();
            return serde_json::from_str(json)
                .and_then(serde_json::from_value)
                .or_else(|error| unclear(format_args!("{json:?} is no action: {error}")));
        }
        _ => return unclear(format_args!("nobody can {verb:?}")),
    };
    words.end()?;
    Ok(action)
}

/// As [`read`] reads it.
#[expect(clippy::wildcard_enum_match_arm, reason = "what is rare has no words")]
pub(super) fn print(action: &Action) -> String {
    match action {
        Action::Die { server, fate } if has_words(fate) => {
            format!("crash {}{}", server_name(*server), print_fate(fate))
        }
        Action::Wipe { server, fate } if has_words(fate) => {
            format!("wipe {}{}", server_name(*server), print_fate(fate))
        }
        Action::Pause { server, length } => {
            format!("pause {} for {}", server_name(*server), Time(*length))
        }
        Action::PauseClient { client, length } => {
            format!("pause {} for {}", client_name(*client), Time(*length))
        }
        Action::Suggest { server, leader } => {
            format!("suggest {} {}", server_name(*server), server_name(*leader))
        }
        Action::Block { rift, length } => match print_rift(rift) {
            Some(words) => format!("{words} for {}", Time(*length)),
            None => as_json(action),
        },
        other => as_json(other),
    }
}

fn as_json(action: &Action) -> String {
    let json = serde_json::to_string(action).expect("an action is plain data");
    format!("do {json}")
}

fn print_rift(rift: &Partition) -> Option<String> {
    match rift {
        Partition::Around(server) => Some(format!("isolate {}", server_name(*server))),
        Partition::OneWay { from, to } => Some(format!(
            "mute {} {}",
            print_machine(from)?,
            print_machine(to)?
        )),
        // A partition with an empty side separates nothing, and has no words.
        Partition::Between(side) if side.is_empty() => None,
        Partition::Between(side) => {
            let names: Option<Vec<String>> = side.iter().map(print_machine).collect();
            Some(format!("part {}", names?.join(" ")))
        }
        Partition::Apart(_) | Partition::AtPort { .. } | Partition::Clients(_) => None,
    }
}

fn lasting(words: &mut Words) -> Clear<Micros> {
    words.expect("for")?;
    words.duration("how long")
}

fn machine(words: &mut Words) -> Clear<Machine> {
    let name = words.word("a server or a client")?;
    if name.starts_with('c') {
        super::words::numbered(&name, 'c').map(Machine::Client)
    } else {
        super::words::numbered(&name, 's').map(Machine::Server)
    }
}

fn print_machine(machine: &Machine) -> Option<String> {
    match machine {
        Machine::Server(server) => Some(server_name(*server)),
        Machine::Client(client) => Some(client_name(*client)),
        Machine::Hostile | Machine::Rude | Machine::Apache(_) | Machine::Operator => None,
    }
}

fn has_words(fate: &Crash) -> bool {
    matches!(fate.death, CrashKind::Process | CrashKind::Power(_))
}

/// The fate of a server: `process`, or the fate of unsynced writes in a power failure; then the time of the restart.
fn fate(words: &mut Words) -> Clear<Crash> {
    let death = if words.takes("process") {
        CrashKind::Process
    } else if words.takes("mixed") {
        CrashKind::Power(Survival::Mixed)
    } else if words.takes("torn") {
        CrashKind::Power(Survival::Torn)
    } else {
        words.takes("lost");
        CrashKind::Power(Survival::Lost)
    };
    let key = if words.takes("key") {
        words.number("key")?
    } else {
        0
    };
    let restart_after = if words.takes("back") {
        Some(words.duration("when")?)
    } else {
        None
    };
    Ok(Crash {
        death,
        key,
        restart_after,
    })
}

fn print_fate(fate: &Crash) -> String {
    let mut words = match fate.death {
        CrashKind::Process => " process",
        CrashKind::Power(Survival::Mixed) => " mixed",
        CrashKind::Power(Survival::Torn) => " torn",
        CrashKind::Power(Survival::Lost) | CrashKind::Disk | CrashKind::Refusal => " lost",
    }
    .to_owned();
    if fate.key != 0 {
        words.push_str(&format!(" key {}", fate.key));
    }
    if let Some(after) = fate.restart_after {
        words.push_str(&format!(" back {}", Time(after)));
    }
    words
}
