//! Enforces the connection limits. A connection over a limit waits briefly for another to close,
//! and is rejected if none does.
//!
//! A client may close all its connections and open as many again, and the server can see the new
//! ones before the closes.

use super::connection::Connection;
use super::{Clients, Effect};
use crate::api::{ConnId, Reading};
use crate::io::Output;
use crate::notice::Notice;
use alloc::borrow::ToOwned;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use zk_types::{Instant, WallTime};

const WAIT_TIMEOUT: Duration = Duration::from_millis(100);

/// How many connections may wait beyond `maxCnxns`. Shells reserve about 200 descriptors for files.
pub(super) const OVER_LIMIT_MAX: usize = 50;

/// Connections that wait for a free slot, oldest first.
#[derive(Clone, Default)]
pub(super) struct Admission {
    waiters: VecDeque<Waiter>,
}

#[derive(Clone)]
struct Waiter {
    conn: ConnId,
    ip: IpAddr,
    port: u16,
    until: Instant,
    /// Whether `until` had passed at the previous timeout.
    is_late: bool,
    /// Bytes that arrived before the shell paused the connection.
    bytes: Vec<u8>,
    is_encrypted: bool,
    /// The subject of the client's certificate.
    subject: Option<String>,
}

impl Admission {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.waiters.front().map(|first| first.until)
    }

    pub(super) fn on_bytes(&mut self, conn: ConnId, bytes: &[u8]) {
        if let Some(waiter) = self.waiters.iter_mut().find(|waiter| waiter.conn == conn) {
            waiter.bytes.extend_from_slice(bytes);
        }
    }

    pub(super) fn on_encrypted(&mut self, conn: ConnId) {
        if let Some(waiter) = self.waiters.iter_mut().find(|waiter| waiter.conn == conn) {
            waiter.is_encrypted = true;
        }
    }

    pub(super) fn on_certificate(&mut self, conn: ConnId, subject: &str) {
        if let Some(waiter) = self.waiters.iter_mut().find(|waiter| waiter.conn == conn) {
            waiter.subject = Some(subject.to_owned());
        }
    }

    pub(super) fn forget(&mut self, conn: ConnId) {
        self.waiters.retain(|waiter| waiter.conn != conn);
    }

    fn count_from(&self, ip: IpAddr) -> usize {
        self.waiters.iter().filter(|waiter| waiter.ip == ip).count()
    }
}

impl Clients {
    /// Returns `true` if the new connection is admitted at once. Otherwise it waits, or is
    /// rejected.
    pub(crate) fn on_connected(
        &mut self,
        now: Instant,
        wall: WallTime,
        conn: ConnId,
        ip: IpAddr,
        port: u16,
    ) -> bool {
        self.counts.connected += 1;
        self.delay_first_handshakes(now);
        if !self.is_at_limit(ip) || self.take_spare(now, conn, ip) {
            self.admit(now, wall, conn, ip, port);
            return true;
        }
        if self.may_wait(ip) {
            self.admission.waiters.push_back(Waiter {
                conn,
                ip,
                port,
                until: now + WAIT_TIMEOUT,
                is_late: false,
                bytes: Vec::new(),
                is_encrypted: false,
                subject: None,
            });
            self.set_waiter_reading(conn, Reading::Paused);
        } else {
            self.refuse_connection(conn, ip);
        }
        false
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.admission.waiters.is_empty()
    }

    /// Admits one waiting connection if there is a free slot, and returns the bytes that it has
    /// sent meanwhile.
    pub(crate) fn admit_waiting(
        &mut self,
        now: Instant,
        wall: WallTime,
    ) -> Option<(ConnId, Vec<u8>)> {
        let has_slot = |waiter: &Waiter| !self.is_at_limit(waiter.ip);
        let index = self.admission.waiters.iter().position(has_slot)?;
        let Waiter {
            conn,
            ip,
            port,
            bytes,
            is_encrypted,
            subject,
            ..
        } = self.admission.waiters.remove(index)?;
        self.admit(now, wall, conn, ip, port);
        if is_encrypted {
            self.on_encrypted(conn);
        }
        if let Some(subject) = subject {
            self.on_certificate(conn, &subject);
        }
        self.set_waiter_reading(conn, Reading::Resumed);
        Some((conn, bytes))
    }

    /// Rejects waiting connections that have timed out. A shell reports closed connections after a
    /// batch's timeout, so each gets one extra batch.
    pub(super) fn refuse_timed_out(&mut self, now: Instant) {
        for mut waiter in core::mem::take(&mut self.admission.waiters) {
            if waiter.is_late {
                self.refuse_connection(waiter.conn, waiter.ip);
            } else {
                waiter.is_late = waiter.until <= now;
                self.admission.waiters.push_back(waiter);
            }
        }
    }

    fn admit(&mut self, now: Instant, wall: WallTime, conn: ConnId, ip: IpAddr, port: u16) {
        let timeout = self.config.limits.greeting;
        zk_types::mutant!("handshake-timeout-doubled", timeout = timeout * 2);
        let until = now + timeout;
        let frame_bytes_max = self.config.frame_bytes_max;
        let connection = Connection::new(conn, ip, port, wall, frame_bytes_max, until);
        self.connections.insert(connection);
    }

    fn refuse_connection(&mut self, conn: ConnId, ip: IpAddr) {
        self.counts.rejected += 1;
        self.effects
            .push_back(Effect::Output(Output::ClientClose { conn }));
        let open = self.connections.count_from(ip);
        let notice = Notice::ConnectionRefused { ip, open };
        self.effects.push_back(Effect::Notice(notice));
    }

    fn set_waiter_reading(&mut self, conn: ConnId, reading: Reading) {
        let output = Output::ClientReading { conn, reading };
        self.effects.push_back(Effect::Output(output));
    }

    fn is_at_limit(&self, ip: IpAddr) -> bool {
        let (per_ip, total) = self.connection_limits();
        if self.connections.count_from(ip) >= per_ip {
            return true;
        }
        zk_types::mutant!(
            "one-connection-too-many",
            return self.connections.len() > total
        );
        self.connections.len() >= total
    }

    /// An address may have as many connections waiting as it may have open. Each takes a
    /// descriptor.
    fn may_wait(&self, ip: IpAddr) -> bool {
        let (per_ip, total) = self.connection_limits();
        let per_ip = usize::try_from(per_ip).unwrap_or(usize::MAX);
        let all = self.connections.len() + self.admission.waiters.len();
        self.admission.count_from(ip) < per_ip && all < total.saturating_add(OVER_LIMIT_MAX)
    }

    /// The limits on open connections: per address, and in total.
    pub(super) fn connection_limits(&self) -> (u32, usize) {
        let limit = |limit: u32| if limit == 0 { u32::MAX } else { limit };
        let total = limit(self.config.connections_max);
        (
            limit(self.config.connections_per_ip_max),
            usize::try_from(total)
                .unwrap_or(usize::MAX)
                .min(self.budget.connections_max()),
        )
    }
}
