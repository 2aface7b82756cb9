//! An action in a line, for stories.

use super::{Action, Crash, CrashKind, Partition, Seat};
use crate::names::{client_name, server_name};
use core::fmt;

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.death {
            CrashKind::Process => f.write_str("its process dies")?,
            CrashKind::Disk => f.write_str("its disk fails")?,
            CrashKind::Refusal => f.write_str("it cannot use its disk")?,
            CrashKind::Power(survival) => {
                write!(
                    f,
                    "its power goes, unsynced is {survival:?} ({:x})",
                    self.key
                )?;
            }
        }
        match self.restart_after {
            Some(delay) => write!(f, ", back after {} ms", delay / 1_000),
            None => f.write_str(", and stays away"),
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Partition::Between(side) => {
                let names: Vec<String> = side.iter().map(ToString::to_string).collect();
                write!(f, "{} from all others", names.join(" "))
            }
            Partition::OneWay { from, to } => write!(f, "{from} to {to}"),
            Partition::Around(server) => write!(f, "{} from other servers", server_name(*server)),
            Partition::AtPort { server, port } => {
                write!(f, "{port:?} port of {}", server_name(*server))
            }
            Partition::Clients(server) => write!(f, "{} from clients", server_name(*server)),
            Partition::Apart(pairs) => {
                let name = |(one, other): &(usize, usize)| {
                    format!("{} from {}", server_name(*one), server_name(*other))
                };
                let names: Vec<String> = pairs.iter().map(name).collect();
                f.write_str(&names.join(", "))
            }
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Die { server, fate } => write!(f, "{}: {fate}", server_name(*server)),
            Action::DieAfter {
                server,
                effects,
                fate,
            } => write!(
                f,
                "{} after {effects} effects: {fate}",
                server_name(*server)
            ),
            Action::DieAgain {
                server,
                effects,
                fate,
            } => {
                let name = server_name(*server);
                write!(f, "{name} {effects} effects after its start: {fate}")
            }
            Action::DieAtFile {
                server,
                prefix,
                times,
                fate,
            } => {
                let name = server_name(*server);
                write!(f, "{name} with {prefix} for the {times}th time: {fate}")
            }
            Action::DieInRecovery {
                server,
                operations,
                fate,
            } => {
                let name = server_name(*server);
                write!(
                    f,
                    "{name} after {operations} operations of its recovery: {fate}"
                )
            }
            Action::Pause { server, length } => {
                write!(
                    f,
                    "{} stands still for {} ms",
                    server_name(*server),
                    length / 1_000
                )
            }
            Action::Block { rift, length } => write!(f, "{rift} for {} ms", length / 1_000),
            Action::Clog {
                from,
                to,
                port,
                by,
                length,
            } => {
                let (by, length) = (by / 1_000, length / 1_000);
                write!(
                    f,
                    "{from} to {to} at {port:?} {by} ms slower for {length} ms"
                )
            }
            Action::Mishap(mishap) => mishap.fmt(f),
            Action::Misapply { server } => {
                write!(f, "{} misapplies its next write", server_name(*server))
            }
            Action::Reset { conn } => write!(f, "{conn}"),
            Action::Cut { conn, side, bytes } => {
                write!(f, "{conn} after {bytes} bytes of the {side:?}")
            }
            Action::ResetLinks { server, after } => {
                write!(
                    f,
                    "links of {} after {} ms",
                    server_name(*server),
                    after / 1_000
                )
            }
            Action::SlowDisk {
                server,
                times,
                length,
            } => {
                let name = server_name(*server);
                write!(
                    f,
                    "disk of {name} {times} times slower for {} ms",
                    length / 1_000
                )
            }
            Action::StallDisk { server, length } => {
                write!(
                    f,
                    "disk of {} for {} ms",
                    server_name(*server),
                    length / 1_000
                )
            }
            Action::DiskError {
                server,
                trouble,
                fate,
            } => {
                let name = server_name(*server);
                write!(f, "disk of {name}: {}: {fate}", trouble.name())
            }
            Action::Disk { server, harm, fate } => {
                write!(f, "{}: {harm}", server_name(*server))?;
                fate.map_or(Ok(()), |fate| write!(f, ": {fate}"))
            }
            Action::Wipe { server, fate } | Action::PromiseLoss { server, fate } => {
                write!(f, "disk of {}: {fate}", server_name(*server))
            }
            Action::Rot {
                server,
                file,
                offset,
                bit,
                fate,
            } => {
                write!(f, "{} {file} at {offset}, bit {bit}", server_name(*server))?;
                fate.map_or(Ok(()), |fate| write!(f, ": {fate}"))
            }
            Action::WallJump { server, by_ms } => {
                write!(f, "{} by {by_ms} ms", server_name(*server))
            }
            Action::Suggest { server, leader } => {
                let name = server_name(*server);
                write!(f, "{name} is told to follow {}", server_name(*leader))
            }
            Action::Members { seats } => {
                f.write_str("members are to be")?;
                for (server, seat) in seats.iter().enumerate() {
                    let name = server_name(server);
                    match seat {
                        Seat::Out => {}
                        Seat::Observes => write!(f, " {name} (observer)")?,
                        Seat::Votes(1) => write!(f, " {name}")?,
                        Seat::Votes(weight) => write!(f, " {name} (weight {weight})")?,
                    }
                }
                Ok(())
            }
            Action::PauseClient { client, length } => {
                write!(
                    f,
                    "{} stands still for {} ms",
                    client_name(*client),
                    length / 1_000
                )
            }
            Action::Deploy(change) => change.fmt(f),
            Action::Probe { key } => write!(f, "probes connect ({key:x})"),
            Action::Rude { key } => write!(f, "somebody without manners dials ({key:x})"),
            Action::Hostile { key } => write!(f, "somebody dials ({key:x})"),
        }
    }
}
