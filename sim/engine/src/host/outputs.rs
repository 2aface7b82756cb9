//! Carries out a server's outputs on the simulated network and disk. Most also enter the trace
//! hash, the fingerprint that shows whether two runs are identical; the numbers 30 to 35 tag their
//! kinds there.

use super::{ConnKind, Context, Host, Step, catch_panic};
use crate::host::clean_stop::is_clean;
use crate::host::notices::notice_text;
use replica::io::Output;
use replica::{Notice, PeerPort, Reading};
use sim_environment::{ConnNumber, Port, Side};
use sim_oracles::checks::views::check_evicted;
use sim_oracles::observation::PeerLink;
use sim_oracles::replication::Sending;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::fault::Crash;
use sim_script::names::server_name;
use sim_trace::trace::Kind;
use wal::DiskOp;

impl Host {
    pub(super) fn apply_outputs(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        if let Some(replica) = &self.replica {
            let (current, pending) = replica.known_members();
            cx.oracles.on_members(self.index, current, pending);
        }
        self.check_lease_steps(cx)?;
        let mut bound = Bound::default();
        loop {
            bound.step();
            let Some(replica) = self.replica.as_mut() else {
                return Ok(Step::Alive);
            };
            let Some(output) = catch_panic(self.index, || replica.poll())? else {
                return Ok(Step::Alive);
            };
            self.records.output(&output);
            if is_crash_point(&output) {
                match &mut self.crash_at_output {
                    Some((0, crash)) if !is_clean(*crash, cx) => return Ok(Step::Crashes(*crash)),
                    Some((left, _)) => *left = left.saturating_sub(1),
                    None => {}
                }
                self.effects += 1;
            }
            if matches!(output, Output::Restart) {
                return self.restart(cx);
            }
            self.observe_output(&output, cx)?;
            self.apply_output(output, cx)?;
        }
    }

    /// Only a server that is not whole has a reason to start again: its disk has changed.
    fn restart(&self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        if cx.oracles.is_whole(self.index) {
            return Err(Rule::Restart.violated_by(self.index, "is whole, and asks for a restart"));
        }
        let text = "asks for a restart, because its disk has changed".to_owned();
        cx.notes.add(cx.queue.now(), server_name(self.index), text);
        Ok(Step::Crashes(Crash::process().back_after(0)))
    }

    /// Logs a notice that is not part of the trace hash.
    fn log_notice(&mut self, notice: Notice, cx: &mut Context<'_>) {
        if let Notice::SessionsExpired { first, .. } = &notice {
            return cx
                .notes
                .transcript
                .on_expired(cx.queue.now(), self.index, first);
        }
        if let Notice::Audit(_) = notice {
            return;
        }
        let (now, name) = (cx.queue.now(), server_name(self.index));
        let text = notice_text(&notice);
        cx.notes.add(now, name, text);
        // A server that has a part of the log reports an older list, which changes no deployment.
        if let Notice::Members(members) = notice
            && members.version() >= self.reported.version()
        {
            self.reported = members;
        }
    }

    fn apply_output(&mut self, output: Output, cx: &mut Context<'_>) -> Result<(), Violation> {
        let now = cx.queue.now();
        let entity = self.noise_key();
        match output {
            Output::ClientSend { conn, bytes } => {
                cx.trace_hash.push(now, 30, entity, &bytes);
                if let Some(conn) = self.conns.get(&conn) {
                    self.record_sending(*conn, Side::Accepter, &bytes, cx);
                    cx.net.send(*conn, Side::Accepter, bytes);
                }
            }
            Output::ClientClose { conn } | Output::ClientCut { conn } => {
                cx.trace_hash.push(now, 31, entity, &conn.0.to_be_bytes());
                if let Some(number) = self.conns.remove(&conn) {
                    self.conn_kinds.remove(&number);
                    cx.net.close(number, Side::Accepter);
                }
            }
            Output::ClientResetOnClose { conn } => {
                if let Some(&number) = self.conns.get(&conn) {
                    cx.net.discard_sent(number, Side::Accepter);
                }
            }
            Output::ClientReading { conn, reading } => {
                if let Some(&number) = self.conns.get(&conn) {
                    let reading = reading == Reading::Resumed;
                    cx.net.set_reading(number, Side::Accepter, reading);
                    self.set_reading(number, reading);
                }
            }
            Output::PeerDial {
                link,
                to,
                port,
                address,
            } => {
                cx.trace_hash.push(now, 32, entity, &to.0.to_be_bytes());
                let port = match port {
                    PeerPort::Election => Port::Election,
                    PeerPort::Quorum => Port::Quorum,
                };

                let conn = self.dial(to, port, &address, cx)?;
                self.conn_kinds.insert(conn, ConnKind::Peer(link));
                self.add_peer_link(conn, Side::Dialler, cx);
                if let Some(peer) = self.peer_links.get(&conn).and_then(|end| end.peer) {
                    cx.oracles.on_peer_dial(self.index, now, peer, port)?;
                }
                self.links.insert(link, (conn, Side::Dialler));
            }
            Output::PeerSend { link, bytes } => {
                cx.trace_hash.push(now, 33, entity, &bytes);
                Rule::ClosedLink.checked();
                let Some((conn, side)) = self.links.get(&link).copied() else {
                    let seen = format!("{} sends on a closed link", server_name(self.index));
                    return Err(Rule::ClosedLink.violated(seen).server(self.index));
                };
                self.record_sending(conn, side, &bytes, cx);
                self.check_peer_send(conn, side, &bytes, cx)?;
                cx.net.send(conn, side, bytes);
            }
            Output::PeerClose { link } => {
                cx.trace_hash.push(now, 34, entity, &link.0.to_be_bytes());
                if let Some((conn, side)) = self.links.remove(&link) {
                    self.conn_kinds.remove(&conn);
                    self.peer_links.remove(&conn);
                    cx.oracles.on_peer_close(self.index, now, conn);
                    cx.net.close(conn, side);
                }
            }
            Output::Disk(task) => {
                let lane = super::disk_lanes::lane_index(task.lane);
                cx.notes
                    .record(|recorder| recorder.disk_asked(self.index, lane));
                if !task.is_verdict() {
                    cx.oracles.check_disk_task(self.index)?;
                }
                self.check_staging(&task)?;
                if let DiskOp::Rename { from, to } = &task.op
                    && from.name == "staged.tmp"
                {
                    self.loaded_from = Some(format!("its leader's `{}`", to.name));
                }
                cx.oracles
                    .check_snapshot_read(self.index, &task, &self.disk)?;
                self.lanes[lane].waiting.push_back(task);
                if self.lanes[lane].running.is_none() {
                    self.start_op(lane, cx)?;
                }
            }
            Output::Listen(ports) => cx.net.listen(self.index, ports),
            Output::UpdateFile { ticket, update } => {
                self.begin_file_update(ticket, update);
            }
            Output::PeerKerberos(token) => self.ask_kerberos(&token, cx),
            Output::ClientKerberos(asked) => {
                let answer = super::security::kerberos_answer(&asked.token);
                let answer = super::Waiting::ClientKerberos(asked.conn, answer);
                match cx.settings.kerberos_delay {
                    0 => self.inbox.push_back(answer),
                    _ => self.delay_kerberos_answer(answer, asked.conn.0, cx),
                }
            }
            Output::Restored(outcome) => self.restores.answered(outcome),
            Output::Evicted { session, outcome } => {
                let replica = self.replica.as_ref().expect("the server is running");
                if outcome.is_ok() {
                    check_evicted(self.index, session, replica.sessions().contains(session))?;
                }
            }
            Output::SnapshotUnreadable(_) => self.must_stop = true,
            Output::OutOfSpace(directory) => {
                self.check_stop_for_space(directory, now)?;
                self.out_of_space = Some(directory);
            }
            Output::Notice(notice) => {
                self.check_notice(&notice, cx)?;
                if is_hashed(&notice) {
                    self.log_and_hash_notice(&notice, notice_text(&notice), cx);
                } else {
                    self.log_notice(notice, cx);
                }
            }
            Output::ClientsWaiting(_) | _ => {}
        }
        Ok(())
    }

    fn record_sending(&self, conn: ConnNumber, side: Side, bytes: &[u8], cx: &mut Context<'_>) {
        cx.notes.record(|recorder| {
            recorder.sent(self.index, conn, side, cx.net.ends(conn), bytes);
        });
    }

    fn check_peer_send(
        &self,
        conn: ConnNumber,
        side: Side,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let Some(link @ PeerLink { peer: Some(to), .. }) = self.peer_links.get(&conn).copied()
        else {
            return Ok(());
        };
        let applied = || {
            let replica = self.replica.as_ref().expect("the server is running");
            replica.observe().applied.0
        };
        let now = cx.queue.now();
        let unwritten = || {
            let replica = self.replica.as_ref().expect("the server is running");
            let summary = replica.summary();
            (summary.durable != summary.last).then_some(summary.last.0)
        };
        let sending = Sending {
            applied: &applied,
            unwritten: &unwritten,
            incarnation: cx.oracles.incarnation(self.index),
            time: now,
            conn,
            side,
            from: self.index,
            to,
            bytes,
        };
        cx.oracles
            .on_peer_send(link, &sending, cx.trace_hash.events(), &self.disk)
    }

    fn log_and_hash_notice(&mut self, notice: &Notice, text: String, cx: &mut Context<'_>) {
        let now = cx.queue.now();
        cx.trace_hash
            .push(now, 35, self.noise_key(), text.as_bytes());
        let kind = if matches!(notice, Notice::Role(_)) {
            Kind::Became
        } else {
            Kind::Note
        };
        cx.notes.add_as(kind, now, server_name(self.index), text);
    }
}

/// Whether a planned crash can happen just before this output. Saved scenarios locate a crash by
/// counting these outputs, so new kinds of output must not be added here.
#[expect(clippy::wildcard_enum_match_arm, reason = "no new output counts")]
fn is_crash_point(output: &Output) -> bool {
    match output {
        Output::ClientSend { .. }
        | Output::ClientClose { .. }
        | Output::ClientCut { .. }
        | Output::ClientReading { .. }
        | Output::PeerDial { .. }
        | Output::PeerSend { .. }
        | Output::PeerClose { .. }
        | Output::Disk(_) => true,
        Output::Notice(notice) => is_hashed(notice),
        _ => false,
    }
}

/// Whether a notice is part of the trace hash. A new kind of notice is not, so it changes no run.
fn is_hashed(notice: &Notice) -> bool {
    if let Notice::Note(note) = notice {
        return !matches!(note, zab_core::io::Note::LearnerLost { .. });
    }
    matches!(
        notice,
        Notice::Role(_)
            | Notice::SlowSync { .. }
            | Notice::SnapshotTaken { .. }
            | Notice::QuotaPassed(_)
            | Notice::ClientAuthFailed { .. }
            | Notice::PeerRejected { .. }
    )
}
