//! Repeats address checks while the protocol is paused, to show whether an election could succeed.
//! They carry no votes, so they cannot make a server join anything.

use super::{Links, PeerPort, Purpose};
use core::time::Duration;
use quorum_proto::Handshake;
use zab_core::LinkId;
use zk_types::{Instant, ServerId};

/// The pause after a failure. It is short, because the voter may only have started later.
const RETRY: Duration = Duration::from_secs(1);

/// The first and the longest pause after a failed login. A KDC may lock out a principal that keeps
/// failing.
const LOGIN_RETRY: (Duration, Duration) = (Duration::from_secs(8), Duration::from_secs(60));

/// The attempts to reach one voter. Each tries its election port, and then its quorum port.
#[derive(Clone, Default)]
pub(super) struct VoterCheck {
    link: Option<(LinkId, PeerPort)>,
    is_answered: bool,
    has_ended_in_login: bool,
    /// When the link times out, or else when the next attempt begins.
    due: Option<Instant>,
    login_pause: Duration,
    /// The voter's process, from its latest handshake.
    incarnation: Option<u64>,
    /// Where the latest completed attempt failed, and whether in the login.
    failure: Option<(PeerPort, bool)>,
}

impl Links {
    /// Advances a voter's checks of the other voters. Call this after each batch.
    #[doc(hidden)]
    pub fn check_voters(&mut self, now: Instant) {
        if self.observes() {
            return;
        }
        let mut checks = core::mem::take(&mut self.voter_checks);
        for (voter, peer) in &mut self.mesh {
            // A question from `ask_voters` would be redialled without the pause for logins.
            peer.stop_redialling();
            checks.entry(*voter).or_default();
        }
        for (voter, check) in &mut checks {
            self.advance_voter_check(now, *voter, check);
        }
        self.voter_checks = checks;
    }

    fn advance_voter_check(&mut self, now: Instant, to: ServerId, check: &mut VoterCheck) {
        let has_ended = |(link, _)| !self.links.contains_key(&link);
        if check.due.is_some_and(|due| now < due) && !check.link.is_some_and(has_ended) {
            return;
        }
        let port = match check.link.take() {
            None => PeerPort::Election,
            Some((_, PeerPort::Election)) if check.is_answered => PeerPort::Quorum,
            Some((link, port)) => {
                self.close(link);
                check.failure = (!check.is_answered).then_some((port, check.has_ended_in_login));
                let last_pause = core::mem::take(&mut check.login_pause);
                let pause = if check.is_answered {
                    self.link_age_max
                } else if check.has_ended_in_login {
                    check.login_pause = (last_pause * 2).clamp(LOGIN_RETRY.0, LOGIN_RETRY.1);
                    check.login_pause
                } else {
                    RETRY
                };
                check.due = Some(now + pause);
                return;
            }
        };
        let link = self.dial(Purpose::AddressCheck { to, port }, to, port);
        check.link = Some((link, port));
        (check.is_answered, check.has_ended_in_login) = (false, false);
        // One timeout for connecting, and one for the handshake.
        check.due = Some(now + self.handshake_timeout * 2);
    }

    /// Abandons the attempts under way, and keeps the results of earlier ones.
    #[doc(hidden)]
    pub fn pause_voter_checks(&mut self) {
        while let Some((link, _)) = self.voter_checks.values_mut().find_map(|check| {
            check.due = None;
            check.link.take()
        }) {
            self.close(link);
        }
    }

    /// When [`Links::check_voters`] is due.
    #[doc(hidden)]
    pub fn voter_check_deadline(&self) -> Option<Instant> {
        self.voter_checks.values().filter_map(|it| it.due).min()
    }

    /// A voter whose latest completed check has failed, the port, and whether the login failed.
    #[doc(hidden)]
    pub fn unreached_voter(&self) -> Option<(ServerId, (PeerPort, bool))> {
        let mut checks = self.voter_checks.iter();
        checks.find_map(|(voter, check)| Some((*voter, check.failure?)))
    }

    /// A voter that has restarted may have new credentials, so it is checked at once.
    pub(super) fn recheck_restarted_voter(&mut self, handshake: &Handshake) {
        let incarnation = Some(handshake.process.incarnation);
        if let Some(check) = self.voter_checks.get_mut(&handshake.hello.sender)
            && core::mem::replace(&mut check.incarnation, incarnation) != incarnation
            && check.link.is_none()
        {
            check.due = None;
        }
    }

    pub(super) fn note_check_answered(&mut self, id: LinkId) {
        if let Some(check) = self.voter_check_on(id) {
            check.is_answered = true;
        }
    }

    pub(super) fn note_check_ended(&mut self, id: LinkId) {
        let is_in_login = self.auth.is_open(id);
        if let Some(check) = self.voter_check_on(id) {
            check.has_ended_in_login = is_in_login;
        }
    }

    fn voter_check_on(&mut self, id: LinkId) -> Option<&mut VoterCheck> {
        let mut checks = self.voter_checks.values_mut();
        checks.find(|check| check.link.is_some_and(|(link, _)| link == id))
    }
}
