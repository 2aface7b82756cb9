//! Turns a scenario file into a plan: the requests and faults that can be carried out on real
//! server processes.

use client_core::ClientRequest;
use core::fmt;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_environment::{Micros, Port, Survival};
use sim_script::fault::{Crash, CrashKind, Fault, Partition};
use sim_script::names::{Machine, server_name};
use sim_script::scenario::{Expect, ExpectedLine, Fact, Mechanisms, Scenario, What};
use sim_script::script::{Ask, Line, Script};
use sim_script::settings::Settings;
use std::fmt::Write as _;
use std::ops::RangeInclusive;

/// The kind of servers that a scenario is played against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// Vivarium processes.
    Vivarium,
    /// Apache ZooKeeper's servers, to test the oracles.
    Apache,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Target::Vivarium => "vivarium",
            Target::Apache => "apache",
        })
    }
}

/// The bytes from one machine to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Direction {
    /// The sender.
    pub from: Machine,
    /// The receiver.
    pub to: Machine,
    /// Over connections of one kind only.
    pub port: Option<Port>,
}

/// A request or fault for real servers. Servers and clients count from 0, and times are in
/// microseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A client sends a request.
    Ask {
        /// The client.
        client: usize,
        /// The request.
        ask: Ask,
    },
    /// A process is killed.
    Kill {
        /// The server.
        server: usize,
        /// Whether the server's data is wiped too.
        wipes: bool,
        /// When the server restarts. With `None`, it stays down until all faults end.
        back: Option<Micros>,
    },
    /// A server is paused.
    Pause {
        /// The server.
        server: usize,
        /// How long.
        length: Micros,
    },
    /// A client is paused.
    PauseClient {
        /// The client.
        client: usize,
        /// How long.
        length: Micros,
    },
    /// A client may use only one server until the faults end.
    Point {
        /// The client.
        client: usize,
        /// The server.
        server: usize,
    },
    /// Clients lose their connections, and are paused.
    Disconnect {
        /// The clients.
        clients: RangeInclusive<usize>,
        /// How long they are paused.
        length: Micros,
    },
    /// A partition.
    Block {
        /// The blocked paths.
        ways: Vec<Direction>,
        /// How long.
        length: Micros,
    },
}

impl Operation {
    fn is_for_clients(&self) -> bool {
        !matches!(
            self,
            Operation::Kill { .. } | Operation::Pause { .. } | Operation::Block { .. }
        )
    }
}

/// A scenario as real servers can play it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// How many servers.
    pub servers: usize,
    /// How many clients.
    pub clients: usize,
    /// The servers' tick.
    pub tick: Micros,
    /// The session timeout that clients ask for.
    pub session_timeout: Micros,
    /// Lines of the servers' `zoo.cfg`, including line ends.
    pub lines: String,
    /// The operations, sorted by time.
    pub timed: Vec<(Micros, Operation, Line)>,
    /// The `when` lines, in order.
    pub anchored: Vec<(Fact, Operation, Line)>,
    /// When the operations end and all faults are healed.
    pub ends: Micros,
    /// How long service may take to come back then.
    pub recovery_timeout: Micros,
    /// Faults that are milder here than in the simulator.
    pub milder: Vec<String>,
    /// The lines that are not checked. One may still state that a request fails.
    pub expected_lines: Vec<ExpectedLine>,
}

/// Knobs that real servers and clients have too, and knobs without an effect on servers.
const SUPPORTED_KNOBS: [&str; 9] = [
    "servers",
    "clients",
    "tick",
    "init_limit",
    "sync_limit",
    "session_timeout",
    "snapshot_txns",
    "faults_end",
    "has_scripted_faults",
];

/// The shortest tick and the longest duration of a seeded run.
const TICK_MIN: Micros = 400_000;
const LENGTH_MAX: Micros = 40_000_000;

impl Plan {
    /// The plan of a scenario for real servers, with all times `slower` times as long.
    ///
    /// # Errors
    /// The lines that real servers cannot play, with reasons.
    pub fn of(scenario: &Scenario, slower: u64) -> Result<Plan, Vec<String>> {
        let mut translator = Translator::of(&scenario.script.knobs, slower);
        translator.check_knobs(scenario);
        translator.check_claims(scenario);
        let mut timed = Vec::new();
        for op in &scenario.script.ops {
            let (client, ask) = (op.client, op.ask.clone());
            timed.push((
                op.at * slower,
                Operation::Ask { client, ask },
                stretched(&op.line, slower),
            ));
        }
        for injection in &scenario.script.faults {
            let operation = translator.operation(&injection.fault);
            timed.extend(operation.map(|it| (injection.at * slower, it, injection.line.clone())));
        }
        // A simulated request takes time to reach a server, so it meets every fault of the same
        // instant. A real one could outrun them.
        timed.sort_by_key(|(at, operation, line)| (*at, operation.is_for_clients(), line.number));
        let mut anchored = Vec::new();
        for line in &scenario.anchored {
            let operation = match &line.what {
                What::Ask { client, ask } => Some(Operation::Ask {
                    client: *client,
                    ask: ask.clone(),
                }),
                What::Do(fault) => translator.operation(fault),
            };
            anchored
                .extend(operation.map(|it| (line.fact.clone(), it, stretched(&line.line, slower))));
        }
        if !translator.refused.is_empty() {
            return Err(translator.refused);
        }
        let knobs = &scenario.script.knobs;
        Ok(Plan {
            expected_lines: scenario.expected_lines.clone(),
            ..Plan::with(knobs, slower, timed, anchored, translator.milder)
        })
    }

    /// The plan of a seeded run for real servers, without the parts that real servers cannot play.
    /// Clients make the same requests at the same times. Ticks and sessions last as long as
    /// processes on a busy machine need.
    pub fn of_run(script: &Script, slower: u64) -> Plan {
        let drawn = &script.knobs;
        let tick = drawn.tick.max(TICK_MIN);
        let knobs = Settings {
            servers: drawn.servers,
            clients: drawn.clients,
            tick,
            session_timeout: (tick * 4, tick * 10),
            faults_end: drawn.faults_end.min(LENGTH_MAX),
            ..Settings::default()
        };
        let mut translator = Translator::of(&knobs, slower);
        // Real servers take another course than the simulated ones.
        let optional = Line {
            is_optional: true,
            ..Line::default()
        };
        let mut timed = Vec::new();
        for op in script.ops.iter().filter(|op| op.at < knobs.faults_end) {
            if is_same_on_apache(&op.ask) {
                let (client, ask) = (op.client, op.ask.clone());
                timed.push((
                    op.at * slower,
                    Operation::Ask { client, ask },
                    optional.clone(),
                ));
            }
        }
        for injection in script
            .faults
            .iter()
            .filter(|injection| injection.at < knobs.faults_end)
        {
            let operation = translator.operation(&injection.fault);
            timed.extend(operation.map(|it| (injection.at * slower, it, optional.clone())));
        }
        timed.sort_by_key(|(at, ..)| *at);
        translator.milder.sort();
        translator.milder.dedup();
        Plan::with(&knobs, slower, timed, Vec::new(), translator.milder)
    }

    fn with(
        knobs: &Settings,
        slower: u64,
        timed: Vec<(Micros, Operation, Line)>,
        anchored: Vec<(Fact, Operation, Line)>,
        milder: Vec<String>,
    ) -> Plan {
        let limits = Micros::from(knobs.init_limit) + Micros::from(knobs.sync_limit);
        let tick = knobs.tick * slower;
        let session_timeout = knobs.session_timeout.1 * slower;
        Plan {
            servers: knobs.servers,
            clients: knobs.clients,
            tick,
            session_timeout,
            lines: config_lines(knobs, tick),
            timed,
            anchored,
            ends: knobs.faults_end * slower,
            recovery_timeout: tick * (4 * limits + 40) + 30_000_000 + 4 * session_timeout,
            milder,
            expected_lines: Vec::new(),
        }
    }
}

/// A line whose deadline, if it has one, is `slower` times as long.
fn stretched(line: &Line, slower: u64) -> Line {
    let mut line = line.clone();
    if let Some(within) = line.reply.as_mut().and_then(|it| it.within.as_mut()) {
        *within = within.saturating_mul(slower);
    }
    line
}

/// Whether Apache handles a request as Vivarium does.
fn is_same_on_apache(ask: &Ask) -> bool {
    !matches!(
        ask,
        Ask::Request(
            ClientRequest::GetChildrenPage { .. }
                | ClientRequest::ServerFeatures
                | ClientRequest::Reconfig { .. }
        )
    )
}

/// The `zoo.cfg` lines for settings that differ from the defaults.
fn config_lines(knobs: &Settings, tick: Micros) -> String {
    let defaults = Settings::default();
    // Log files are small, because the oracles read them often. Apache's servers support nodes with
    // a time to live only with `extendedTypesEnabled`.
    let mut lines = format!(
        "tickTime={}\npreAllocSize=64\nextendedTypesEnabled=true\n",
        tick.div_ceil(1_000)
    );
    let mut line = |name: &str, value: u32, usual: u32| {
        if value != usual {
            writeln!(lines, "{name}={value}").expect("a string takes all");
        }
    };
    line("initLimit", knobs.init_limit, defaults.init_limit);
    line("syncLimit", knobs.sync_limit, defaults.sync_limit);
    line("snapCount", knobs.snapshot_txns, defaults.snapshot_txns);
    lines
}

/// Translates faults, and collects the lines that it must reject.
struct Translator {
    slower: u64,
    servers: usize,
    clients: usize,
    refused: Vec<String>,
    milder: Vec<String>,
}

impl Translator {
    fn of(knobs: &Settings, slower: u64) -> Self {
        Translator {
            slower,
            servers: knobs.servers,
            clients: knobs.clients,
            refused: Vec::new(),
            milder: Vec::new(),
        }
    }

    fn refuse(&mut self, line: impl fmt::Display, why: &str) {
        self.refused.push(format!("{line}: {why}"));
    }

    /// Refuses a verdict, or a kind of server, that a run on real servers cannot have.
    fn check_claims(&mut self, scenario: &Scenario) {
        let Line { number, text, .. } = &scenario.expect_line;
        let why = match scenario.expect {
            Expect::Pass => None,
            Expect::Void => Some("only a simulated run can be void"),
            Expect::Violation { .. } => {
                Some("real servers have no mutants that could violate a rule")
            }
        };
        if let Some(why) = why {
            self.refuse(text, &format!("{why}; delete line {number}"));
        }
        if scenario.mechanisms == Mechanisms::Bare {
            self.refuse(
                "bare mechanisms",
                "real servers always have the shipped mechanisms; delete the line",
            );
        }
    }

    fn check_knobs(&mut self, scenario: &Scenario) {
        let as_value =
            |knobs: &Settings| serde_json::to_value(knobs).expect("knobs are plain data");
        let (Value::Object(own), Value::Object(defaults)) = (
            as_value(&scenario.script.knobs),
            as_value(&scenario.default_knobs()),
        ) else {
            unreachable!("knobs have names");
        };
        for (name, value) in &own {
            if defaults.get(name) != Some(value) && !SUPPORTED_KNOBS.contains(&name.as_str()) {
                self.refuse(
                    format_args!("knob {name} = {value}"),
                    "only simulated runs have this setting",
                );
            }
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other faults exist only in the simulator"
    )]
    fn operation(&mut self, fault: &Fault) -> Option<Operation> {
        let slower = self.slower;
        match fault {
            Fault::Crash { server, crash } | Fault::Wipe { server, crash } => {
                self.kill(*server, crash, fault)
            }
            Fault::Pause { server, duration } => Some(Operation::Pause {
                server: *server,
                length: duration * slower,
            }),
            Fault::PauseClient { client, duration } => Some(Operation::PauseClient {
                client: *client,
                length: duration * slower,
            }),
            &Fault::Point { client, server } => Some(Operation::Point { client, server }),
            Fault::Disconnect {
                first,
                last,
                duration,
            } => Some(Operation::Disconnect {
                clients: *first..=*last,
                length: duration * slower,
            }),
            Fault::Partition {
                partition,
                duration,
            } => Some(Operation::Block {
                ways: self.blocked_paths(partition),
                length: duration * slower,
            }),
            Fault::Suggest { .. } => {
                self.refuse(fault, "real servers elect their leader themselves");
                None
            }
            _ => {
                self.refuse(fault, "only a simulated run can do this");
                None
            }
        }
    }

    fn kill(&mut self, server: usize, crash: &Crash, of: &Fault) -> Option<Operation> {
        let wipes = matches!(of, Fault::Wipe { .. });
        match crash.kind {
            CrashKind::Process => {}
            CrashKind::Power(Survival::Lost | Survival::Mixed | Survival::Torn) => {
                if !wipes {
                    self.milder.push(format!(
                        "the power of {} goes: its process is killed, and unsynced writes stay",
                        server_name(server)
                    ));
                }
            }
            CrashKind::Disk | CrashKind::Refusal => {
                self.refuse(of, "disks of real servers work");
                return None;
            }
        }
        Some(Operation::Kill {
            server,
            wipes,
            back: crash.restart_after.map(|after| after * self.slower),
        })
    }

    fn blocked_paths(&self, partition: &Partition) -> Vec<Direction> {
        let servers = || (0..self.servers).map(Machine::Server);
        let clients = || (0..self.clients).map(Machine::Client);
        let both = |one: Machine, other: Machine, port: Option<Port>| {
            let way = |from, to| Direction { from, to, port };
            [way(one, other), way(other, one)]
        };
        let others =
            |server: usize| servers().filter(move |other| *other != Machine::Server(server));
        match partition {
            Partition::Between(side) => {
                let outside: Vec<Machine> = servers()
                    .chain(clients())
                    .filter(|machine| !side.contains(machine))
                    .collect();
                let pairs = side
                    .iter()
                    .flat_map(|one| outside.iter().map(move |other| (*one, *other)));
                pairs
                    .filter(|(one, other)| !(is_client(one) && is_client(other)))
                    .flat_map(|(one, other)| both(one, other, None))
                    .collect()
            }
            Partition::OneWay { from, to } => vec![Direction {
                from: *from,
                to: *to,
                port: None,
            }],
            Partition::Isolate(server) => others(*server)
                .flat_map(|other| both(Machine::Server(*server), other, None))
                .collect(),
            Partition::AtPort { server, port } => others(*server)
                .flat_map(|other| both(Machine::Server(*server), other, Some(*port)))
                .collect(),
            Partition::Clients(server) => clients()
                .flat_map(|client| both(Machine::Server(*server), client, None))
                .collect(),
            Partition::Pairs(pairs) => pairs
                .iter()
                .flat_map(|(one, other)| both(Machine::Server(*one), Machine::Server(*other), None))
                .collect(),
        }
    }
}

fn is_client(machine: &Machine) -> bool {
    matches!(machine, Machine::Client(_))
}
