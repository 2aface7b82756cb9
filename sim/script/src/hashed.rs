//! The text of a fault that goes into the trace hash.
use crate::fault::*;
use crate::names::*;
use core::fmt;
impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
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
            Partition::Isolate(server) => write!(f, "{} from other servers", server_name(*server)),
            Partition::AtPort { server, port } => {
                write!(f, "{port:?} port of {}", server_name(*server))
            }
            Partition::Clients(server) => write!(f, "{} from clients", server_name(*server)),
            Partition::Pairs(pairs) => {
                let name = |(one, other): &(usize, usize)| {
                    format!("{} from {}", server_name(*one), server_name(*other))
                };
                let names: Vec<String> = pairs.iter().map(name).collect();
                f.write_str(&names.join(", "))
            }
        }
    }
}
pub struct Hashed<'f>(pub &'f Fault);
impl fmt::Display for Hashed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Fault::Crash { server, crash } => write!(f, "{}: {crash}", server_name(*server)),
            Fault::CrashAtOutput {
                server,
                outputs,
                crash,
            } => write!(
                f,
                "{} after {outputs} effects: {crash}",
                server_name(*server)
            ),
            Fault::CrashAfterStart {
                server,
                outputs,
                crash,
            } => {
                let name = server_name(*server);
                write!(f, "{name} {outputs} effects after its start: {crash}")
            }
            Fault::CrashAtFile {
                server,
                prefix,
                times,
                crash,
            } => {
                let name = server_name(*server);
                write!(f, "{name} with {prefix} for the {times}th time: {crash}")
            }
            Fault::CrashInRecovery {
                server,
                operations,
                crash,
            } => {
                let name = server_name(*server);
                write!(
                    f,
                    "{name} after {operations} operations of its recovery: {crash}"
                )
            }
            Fault::Pause { server, duration } => {
                write!(
                    f,
                    "{} stands still for {} ms",
                    server_name(*server),
                    duration / 1_000
                )
            }
            Fault::Partition {
                partition,
                duration,
            } => write!(f, "{partition} for {} ms", duration / 1_000),
            Fault::Clog {
                from,
                to,
                port,
                delay,
                duration,
            } => {
                let (delay, duration) = (delay / 1_000, duration / 1_000);
                write!(
                    f,
                    "{from} to {to} at {port:?} {delay} ms slower for {duration} ms"
                )
            }
            Fault::Misapply { server } => {
                write!(f, "{} misapplies its next write", server_name(*server))
            }
            Fault::Reset { conn } => write!(f, "{conn}"),
            Fault::ResetAfter { conn, side, bytes } => {
                write!(f, "{conn} after {bytes} bytes of the {side:?}")
            }
            Fault::ResetLinks { server, after } => {
                write!(
                    f,
                    "links of {} after {} ms",
                    server_name(*server),
                    after / 1_000
                )
            }
            Fault::SlowDisk {
                server,
                times,
                duration,
            } => {
                let name = server_name(*server);
                write!(
                    f,
                    "disk of {name} {times} times slower for {} ms",
                    duration / 1_000
                )
            }
            Fault::StallDisk { server, duration } => {
                write!(
                    f,
                    "disk of {} for {} ms",
                    server_name(*server),
                    duration / 1_000
                )
            }
            Fault::DiskError {
                server,
                error,
                crash,
            } => {
                let name = server_name(*server);
                write!(f, "disk of {name}: {}: {crash}", error.name())
            }
            Fault::Wipe { server, crash } | Fault::LosePromise { server, crash } => {
                write!(f, "disk of {}: {crash}", server_name(*server))
            }
            Fault::FlipBit {
                server,
                file,
                offset,
                bit,
                crash,
            } => {
                write!(f, "{} {file} at {offset}, bit {bit}", server_name(*server))?;
                crash.map_or(Ok(()), |crash| write!(f, ": {crash}"))
            }
            Fault::JumpClock { server, by_ms } => {
                write!(f, "{} by {by_ms} ms", server_name(*server))
            }
            Fault::Suggest { server, leader } => {
                let name = server_name(*server);
                write!(f, "{name} is told to follow {}", server_name(*leader))
            }
            Fault::Reconfig { roles } => {
                f.write_str("members are to be")?;
                for (server, seat) in roles.iter().enumerate() {
                    let name = server_name(server);
                    match seat {
                        MemberRole::Absent => {}
                        MemberRole::Observer => write!(f, " {name} (observer)")?,
                        MemberRole::Voter(1) => write!(f, " {name}")?,
                        MemberRole::Voter(weight) => write!(f, " {name} (weight {weight})")?,
                    }
                }
                Ok(())
            }
            Fault::PauseClient { client, duration } => {
                write!(
                    f,
                    "{} stands still for {} ms",
                    client_name(*client),
                    duration / 1_000
                )
            }
            Fault::Probes { key } => write!(f, "probes connect ({key:x})"),
            Fault::MisbehavingClient { key } => {
                write!(f, "somebody without manners dials ({key:x})")
            }
            Fault::MalformedTraffic { key } => write!(f, "somebody dials ({key:x})"),

            Fault::Delay {
                machine,
                delay,
                duration,
            } => {
                let (delay, duration) = (delay / 1_000, duration / 1_000);
                write!(f, "{machine} {delay} ms slower for {duration} ms")
            }
            Fault::Throttle {
                machine,
                rate,
                duration,
            } => write!(f, "{machine} {rate} B/s for {} ms", duration / 1_000),
            Fault::BlackholeAfter { conn, side, bytes } => {
                write!(f, "{conn} silent after {bytes} bytes of the {side:?}")
            }
            Fault::Close { conn } => write!(f, "{conn} is closed"),
            Fault::Blackhole { conn } => write!(f, "{conn} is gone"),
            Fault::StallReader {
                conn,
                side,
                duration,
            } => {
                let ms = duration / 1_000;
                write!(f, "{conn}: the {side:?} reads nothing for {ms} ms")
            }
            Fault::FailDials {
                server,
                port,
                dials,
                duration,
            } => {
                let name = server_name(*server);
                let ms = duration / 1_000;
                write!(f, "{port:?} port of {name}: {dials:?} for {ms} ms")
            }
            Fault::Misresolve {
                from,
                to,
                instead,
                duration,
            } => {
                let found = instead.map_or_else(|| "nobody".to_owned(), server_name);
                let (name, ms) = (server_name(*to), duration / 1_000);
                write!(f, "{from} finds {found} for {name} for {ms} ms")
            }
            Fault::SlowCpu {
                server,
                times,
                duration,
            } => {
                let (name, ms) = (server_name(*server), duration / 1_000);
                write!(f, "{name} {times} times slower for {ms} ms")
            }
            Fault::FreezeClock { server, duration } => {
                let (name, ms) = (server_name(*server), duration / 1_000);
                write!(f, "clock of {name} for {ms} ms")
            }
            Fault::SetLimits { server, limits } => {
                write!(
                    f,
                    "{} from its next start: {limits:?}",
                    server_name(*server)
                )
            }
            Fault::Storm {
                kind,
                server,
                count,
            } => write!(f, "{count} at {}: {kind:?}", server_name(*server)),

            Fault::RestateMembers => {
                f.write_str("a reconfiguration repeats the leader's member list")
            }
            Fault::ChangePorts { quorum } => {
                write!(f, "a reconfiguration moves s1 to port {quorum}")
            }
            Fault::MoveAll => f.write_str("copies of all volumes start at corrected addresses"),
            Fault::Move { server } => write!(
                f,
                "a copy of {} starts at another address",
                server_name(*server)
            ),
            Fault::CorrectAddresses => {
                f.write_str("the other servers restart with the new address")
            }
            Fault::LoseName { server } => write!(
                f,
                "{} restarts, and its name stops resolving",
                server_name(*server)
            ),
            disk => {
                write!(f, "{}: ", server_name(disk.servers()[0]))?;
                match disk {
                    Fault::IoErrors {
                        error, duration, ..
                    } => {
                        write!(f, "{} for {} ms", error.name(), duration / 1_000)
                    }
                    Fault::FillDisk { free, duration, .. } => {
                        write!(f, "{free} bytes are free for {} ms", duration / 1_000)
                    }
                    Fault::StallQueue {
                        background,
                        duration,
                        ..
                    } => {
                        let lane = if *background { "background" } else { "log" };
                        write!(f, "the {lane} lane stalls for {} ms", duration / 1_000)
                    }
                    Fault::MisdirectWrite { file, offset, .. } => {
                        write!(f, "misdirected write {file} at {offset}")
                    }
                    Fault::MisdirectRead { file, offset, .. } => {
                        write!(f, "misdirected read {file} at {offset}")
                    }
                    Fault::BreakSector { file, offset, .. } => {
                        write!(f, "unreadable {file} at {offset}")
                    }
                    Fault::TruncateSnapshot { permille, .. } => {
                        write!(f, "the newest snapshot keeps {permille} of 1000 parts")
                    }
                    Fault::LoseSegment { .. } => f.write_str("a segment is gone"),
                    Fault::CorruptCopy { file, copy, .. } => {
                        write!(f, "rot in copy {copy} of {file}")
                    }
                    Fault::CorruptCopies { file, .. } => write!(f, "rot in both copies of {file}"),
                    Fault::AddStrayFiles { key, .. } => write!(f, "stray files ({key:x})"),
                    Fault::LyingDisk { kind, key, .. } => {
                        write!(f, "begins: {} ({key:x})", kind.name())
                    }
                    Fault::RestoreBackup { .. } => f.write_str("the backup is restored"),
                    Fault::SwapDisks { with, duration, .. } => {
                        let ms = duration / 1_000;
                        write!(f, "has the disk of {} for {ms} ms", server_name(*with))
                    }
                    _ => unreachable!(),
                }?;
                disk.crash().map_or(Ok(()), |crash| write!(f, ": {crash}"))
            }
        }
    }
}
