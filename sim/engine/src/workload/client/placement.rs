//! A client that knows only one server, its *home*, so that the oracles can tell what it is owed.

use super::{ClientMode, SimClient};
use crate::host::Context;
use client_core::Loss;
use sim_environment::Micros;
use sim_model::wire::Tap;
use sim_oracles::availability::{ClientState, Incident};
use sim_oracles::violation::Violation;

impl SimClient {
    pub(crate) fn point_at(
        &mut self,
        server: usize,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        self.home = Some(server);
        // Leaving the old server is no incident.
        let incidents = std::mem::take(&mut self.incidents);
        self.go_home(taps, cx)?;
        self.incidents = incidents;
        Ok(())
    }

    pub(super) fn go_home(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let Some(home) = self.home.filter(|_| self.mode == ClientMode::Work) else {
            return Ok(());
        };
        (self.roams, self.has_roamed) = (true, true);
        self.use_servers(1 << home, taps, cx)
    }

    pub(super) fn record(&mut self, now: Micros, server: usize, incident: Incident) {
        if self.home.is_some() && !self.is_closing {
            self.incidents.push((now, server, incident));
        }
    }

    /// A client that keeps sending requests sends no pings. If its oldest write takes longer than
    /// its read timeout, a server has nothing that it may send.
    pub(super) fn record_loss(&mut self, now: Micros, server: usize, loss: Loss, has_pinged: bool) {
        let is_unavoidable = loss == Loss::ReadTimeout && !has_pinged;
        if std::mem::take(&mut self.is_established) && !is_unavoidable {
            let incident = match loss == Loss::Closed {
                true => Incident::ClosedByServer,
                false => Incident::ReadTimeout,
            };
            self.record(now, server, incident);
        }
    }

    pub(crate) fn take_state(&mut self, has_global_session: bool) -> Option<ClientState> {
        Some(ClientState {
            server: self.home?,
            timeout: Micros::try_from(self.machine.session_timeout().as_micros()).ok()?,
            is_frozen: self.paused,
            is_connected: self.is_established(),
            session: (!self.is_closing).then(|| self.session().0),
            has_global_session,
            oldest_request: self.pending.keys().next().map(|ticket| ticket.0),
            incidents: std::mem::take(&mut self.incidents),
        })
    }

    pub(crate) fn is_established(&self) -> bool {
        self.is_established && !self.has_session_ended
    }
}
