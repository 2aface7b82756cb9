//! A shell for `Replica` needs only `replica` and `wal-fs`. This file names no other crate of ours.

include!("readme/bare_replica.rs");

use replica::io::{EvictError, Input, Output, RestoreError};
use replica::{
    Command, ConnId, DialAddress, Epoch, ErrorCode, FileTicket, FileUpdate, KerberosAnswer,
    KerberosToken, LinkId, ListenAddress, Member, MemberAddress, Membership, MembershipError,
    Notice, PeerKerberosAnswer, PeerKerberosToken, PeerPort, PortRole, Reading, RestoreStep, Role,
    ServerId, SessionId, SettingsError, ShellMistake, StartError, Zxid, accepted_link,
};
use std::sync::mpsc;
use wal_fs::wal::RecoveryError;
use wal_fs::{
    Directory, DiskError, DiskTask, File, FreeSpace, TaskId, VectoredBytes, VectoredTask,
};

/// Compiles only if the value has this type.
fn is<T>(_: &T) {}

#[expect(clippy::wildcard_enum_match_arm, reason = "the rest use `std` types")]
fn name_the_types_of_an_input(input: &Input<'_>) {
    match input {
        Input::ClientConnected { conn, .. } => is::<ConnId>(conn),
        Input::ClientKerberos { answer, .. } => is::<KerberosAnswer>(answer),
        Input::PeerAccepted { link, .. } => is::<[LinkId; 2]>(&[*link, accepted_link(0)]),
        Input::PeerKerberos { answer, .. } => is::<PeerKerberosAnswer>(answer),
        Input::DiskDone { id, .. } => is::<TaskId>(id),
        Input::DiskFull(free) => is::<FreeSpace>(free),
        Input::FileUpdated { ticket, .. } => is::<FileTicket>(ticket),
        Input::Command(command) => is::<Command>(command),
        Input::Restore(steps) => is::<Vec<RestoreStep>>(steps),
        Input::Evict { session, .. } => is::<SessionId>(session),
        _ => {}
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the rest add no type")]
fn name_the_types_of_an_output(output: &Output) {
    match output {
        Output::ClientReading { reading, .. } => is::<Reading>(reading),
        Output::ClientKerberos(token) => is::<KerberosToken>(token),
        Output::PeerDial {
            to, port, address, ..
        } => is::<(&ServerId, &PeerPort, &DialAddress)>(&(to, port, address)),
        Output::PeerSendVectored { bytes, .. } => is::<VectoredBytes>(bytes),
        Output::PeerKerberos(token) => is::<PeerKerberosToken>(token),
        Output::Listen(ports) => {
            is::<Option<PortRole>>(&ports.first().map(|it: &ListenAddress| it.role));
        }
        Output::UpdateFile {
            update: FileUpdate::Members { members, .. },
            ..
        } => {
            is::<Membership>(members);
            is::<Option<&Member>>(&members.get(ServerId(1)));
            is::<Option<&MemberAddress>>(
                &members.get(ServerId(1)).and_then(|it| it.addresses.first()),
            );
        }
        Output::Disk(task) => is::<DiskTask>(task),
        Output::DiskVectored(task) => is::<VectoredTask>(task),
        Output::OutOfSpace(directory) => is::<Directory>(directory),
        Output::SnapshotUnreadable(file) => is::<File>(file),
        Output::Restored(Err(RestoreError::Rejected(code))) => is::<ErrorCode>(code),
        Output::Restored(Ok(zxid)) => is::<Zxid>(zxid),
        Output::Evicted { outcome, .. } => is::<Result<(), EvictError>>(outcome),
        Output::Notice(Notice::Role(Role::Leading { epoch })) => is::<Epoch>(epoch),
        Output::Notice(Notice::ShellMistake(mistake)) => is::<ShellMistake>(mistake),
        _ => {}
    }
}

// The errors of a start.
const _: fn(&str) -> Result<Membership, MembershipError> = Membership::parse;
const _: fn(RecoveryError<DiskError>) -> StartError<DiskError> = StartError::Recovery;
const _: fn(&Settings) -> Result<(), SettingsError> = Settings::check;

#[test]
fn the_guide_starts_a_replica_on_real_files() {
    let guide = include_str!("../../../docs/writing-a-shell.md");
    assert!(guide.contains(include_str!("readme/bare_replica.rs")));
    let home = tempfile::tempdir().unwrap();
    let replica = start_and_lead(home.path()).unwrap();
    assert_eq!(replica.role(), Role::Leading { epoch: Epoch(1) });
}

fn start_and_lead(data: &Path) -> Result<Replica, Box<dyn Error>> {
    let (now, wall) = (Instant::ZERO, WallTime(0));
    let (send, reports) = mpsc::channel();
    let directory = (data, WhenMissing::Create);
    let mut settings = Settings::new(ServerId(1));
    settings.config.seed = [7; 32];
    let (mut replica, threads) = start(settings, directory, (now, wall), send)?;
    let drain = |replica: &mut Replica| {
        while let Some(output) = replica.poll() {
            name_the_types_of_an_output(&output);
            if let Output::Disk(task) = output {
                threads.push(task);
            }
        }
    };
    let step = |replica: &mut Replica, input: Input<'_>| {
        name_the_types_of_an_input(&input);
        replica.step(now, wall, input);
        drain(replica);
    };
    drain(&mut replica);
    loop {
        step(&mut replica, Input::BatchEnd);
        if replica.is_serving() {
            return Ok(replica);
        }
        match reports.recv_timeout(crate::support::settings::TIMEOUT)? {
            DiskReport::Done { id, bytes } => step(&mut replica, Input::DiskDone { id, bytes }),
            DiskReport::FreeSpace(free) => step(&mut replica, Input::DiskFull(free)),
            DiskReport::Full(_, error) | DiskReport::Failed(error) => return Err(error.into()),
        }
    }
}
