//! The macros behind the tables in `fault.rs`. They generate the enums, their printer and parser,
//! and field accessors.

use super::syntax::Part;
use super::{Crash, Fault};
use crate::names::ConnName;
use crate::words::{Parsed, SyntaxError, Words};
use core::fmt;
use core::str::FromStr;
use sim_environment::Micros;

/// One row of the table of faults.
pub(super) struct Row {
    /// Keywords and placeholders, some of them empty.
    pub(super) usage: &'static [&'static str],
    pub(super) doc: &'static str,
    pub(super) read: fn(&mut Words) -> Parsed<Fault>,
}

macro_rules! faults {
    ($($family:ident {$(
        #[doc = $doc:literal]
        $name:ident = $verb:literal $({ $($($keyword:literal)? $field:ident: $syntax:ty),* })?
    )*})*) => {
        /// One thing that is done to a run. Servers and clients count from 0, and a key seeds the
        /// details.
        #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Fault {$($(
            #[doc = $doc]
            $name $({ $($field: <$syntax as Syntax>::Value),* })?,
        )*)*}

        impl Fault {
            const ROWS: &[table::Row] = &[$($(table::Row {
                usage: &[$verb, $($($($keyword,)? <$syntax>::PLACEHOLDER),*)?],
                doc: $doc,
                read: |words| {
                    words.expect($verb)?;
                    $($(
                        $(words.expect($keyword)?;)?
                        let $field = <$syntax>::read(words)?;
                    )*)?
                    Ok(Fault::$name $({ $($field),* })?)
                },
            },)*)*];

            pub fn family(&self) -> Family {
                match self {$($(Fault::$name { .. })|* => Family::$family,)*}
            }

            fn words(&self) -> String {
                match self {$($(Fault::$name $({ $($field),* })? => {
                    table::join(&[$verb, $($($($keyword,)? &<$syntax>::print($field)),*)?])
                })*)*}
            }

            fn parts(&mut self) -> Vec<Part<'_>> {
                let mut parts = Vec::new();
                match self {$($(Fault::$name $({ $($field),* })? => {
                    $($(<$syntax>::add_parts($field, &mut parts);)*)?
                })*)*}
                parts
            }
        }
    };
}

macro_rules! fault_kinds {
    ($($family:ident {$($name:ident = $counter:literal, $weight:literal, $servers:literal;)*})*) => {
        /// A kind of incident. The nemesis turns it into one or more [`Fault`]s that fit the state
        /// of the run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum FaultKind {$($($name,)*)*}

        impl FaultKind {
            pub const ALL: &[FaultKind] = &[$($(FaultKind::$name,)*)*];

            /// The name of its counter in reports.
            pub fn name(self) -> &'static str {
                match self {$($(FaultKind::$name => $counter,)*)*}
            }

            pub fn names() -> impl Iterator<Item = &'static str> {
                FaultKind::ALL.iter().map(|kind| kind.name())
            }

            pub fn family(self) -> Family {
                match self {$($(FaultKind::$name)|* => Family::$family,)*}
            }

            pub(crate) fn weight(self) -> u32 {
                match self {$($(FaultKind::$name => $weight,)*)*}
            }

            pub fn servers_min(self) -> usize {
                match self {$($(FaultKind::$name => $servers,)*)*}
            }
        }
    };
}

pub(super) use {fault_kinds, faults};

pub(super) fn join(words: &[&str]) -> String {
    let words: Vec<&str> = words
        .iter()
        .copied()
        .filter(|word| !word.is_empty())
        .collect();
    words.join(" ")
}

impl Fault {
    /// The rows of the syntax table in `docs/scenario-reference.md`.
    pub fn syntax_table() -> String {
        let line = |row: &Row| {
            format!(
                "| `{}` |{} |\n",
                join(row.usage).replace('|', "\\|"),
                row.doc
            )
        };
        Fault::ROWS.iter().map(line).collect()
    }

    /// Each statement's name, with the placeholder of a machine that directly follows it.
    pub(crate) fn beginnings() -> impl Iterator<Item = String> {
        let rows = Fault::ROWS.iter().filter_map(|row| match row.usage {
            [] | ["", ..] => None,
            [name, machine @ ("SERVER" | "CLIENT" | "MACHINE"), ..] => {
                Some(format!("{name} {machine}"))
            }
            [name, ..] => Some((*name).to_owned()),
        });
        let partitions = [
            "isolate SERVER",
            "mute MACHINE",
            "part MACHINE",
            "separate SERVER",
        ];
        rows.chain(partitions.map(str::to_owned))
    }

    /// The servers that the fault names, in the order of its fields.
    pub fn servers(&self) -> Vec<usize> {
        let mut servers = Vec::new();
        for part in self.clone().parts() {
            match part {
                Part::Server(server) => servers.push(server),
                Part::Conn(conn) => {
                    servers.extend(conn.from.server().into_iter().chain(conn.to.server()));
                }
                Part::Duration(_) | Part::Crash(_) => {}
            }
        }
        servers
    }

    pub fn conn(&self) -> Option<ConnName> {
        self.clone()
            .parts()
            .into_iter()
            .find_map(|part| match part {
                Part::Conn(conn) => Some(conn),
                Part::Server(_) | Part::Duration(_) | Part::Crash(_) => None,
            })
    }

    pub fn crash(&self) -> Option<Crash> {
        self.clone().crash_mut().copied()
    }

    pub fn crash_mut(&mut self) -> Option<&mut Crash> {
        self.parts().into_iter().find_map(|part| match part {
            Part::Crash(crash) => Some(crash),
            Part::Server(_) | Part::Duration(_) | Part::Conn(_) => None,
        })
    }

    /// All durations and delays, including the time until a restart.
    pub fn durations_mut(&mut self) -> impl Iterator<Item = &mut Micros> {
        self.parts().into_iter().filter_map(|part| match part {
            Part::Duration(duration) => Some(duration),
            Part::Crash(crash) => crash.restart_after.as_mut(),
            Part::Server(_) | Part::Conn(_) => None,
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words())
    }
}

impl FromStr for Fault {
    type Err = SyntaxError;

    /// Tries every row. If none fits, the error is that of the row that matched the most words.
    fn from_str(line: &str) -> Parsed<Fault> {
        let start = Words::of(line)?;
        let mut furthest = 0;
        let mut message =
            format!("unknown fault `{line}`; docs/scenario-reference.md lists the faults");
        for row in Fault::ROWS {
            let words = &mut start.clone();
            match (row.read)(words).and_then(|fault| words.end().map(|()| fault)) {
                Ok(fault) => return Ok(fault),
                Err(error) if words.position() > furthest => {
                    furthest = words.position();
                    message = format!("{error}; the syntax is `{}`", join(row.usage));
                }
                Err(_) => {}
            }
        }
        Err(SyntaxError(message))
    }
}
