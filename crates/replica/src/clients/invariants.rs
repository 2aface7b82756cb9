//! Checks the totals, indexes and queues against the connections.

use super::Clients;
use super::connection::Phase;
use crate::api::Reading;
use zk_types::{Violated, invariants};

impl Clients {
    pub(crate) fn recount(&self, violated: &mut Violated) {
        let all = &self.connections;
        let [
            mut buffered,
            mut oversize,
            mut identities,
            mut requests,
            mut request_bytes,
        ] = [0; 5];
        let [mut sessions, mut handshakes, mut paused, mut large] = [0; 4];
        for connection in all.iter_unordered() {
            let input = connection.decoder.held() + connection.paused_input.len();
            buffered += input;
            oversize += input.saturating_sub(self.config.frame_bytes_max);
            identities += connection.identity_memory();
            requests += connection.throttled.requests;
            request_bytes += connection.throttled.bytes;
            let session = connection.session();
            sessions += usize::from(session.is_some());
            handshakes += usize::from(matches!(connection.phase, Phase::Handshake { .. }));
            paused += usize::from(!connection.paused_input.is_empty());
            large += usize::from(connection.awaits_intake);
            invariants! { violated;
                "a session has one connection" =>
                    session.is_none_or(|it| all.of_session(it) == Some(connection.conn)),
                "a socket is read while its buffer has room" =>
                    (connection.reading == Reading::Resumed)
                        == (connection.paused_input.len() < self.budget.paused_input()),
            }
        }
        let mut reserved = self
            .intake
            .reserved
            .iter()
            .map(|(conn, ..)| conn)
            .chain(self.spare.deadlines.iter().map(|(_, conn)| conn));
        invariants! { violated;
            "the memory of input and identities equals a recount" =>
                [self.buffered, self.oversize_bytes, self.identity_memory]
                    == [buffered, oversize, identities],
            "throttled requests equal a recount" =>
                (self.throttled.len(), self.throttled.bytes()) == (requests, request_bytes),
            "the indexes of connections equal a recount" =>
                [all.by_session.len(), all.handshakes.len(), all.paused.len()]
                    == [sessions, handshakes, paused],
            "connections per address equal a recount" =>
                usize::try_from(all.counted()) == Ok(all.len()),
            "a large frame waits in the intake queue" => self.intake.waiting.len() == large,
            "reservations end with their connection" =>
                reserved.all(|conn| all.get(*conn).is_some()),
            "every local session has a deadline" => self.locals.has_all_deadlines(),
        }
    }
}
