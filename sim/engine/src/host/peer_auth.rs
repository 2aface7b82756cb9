//! Authentication between servers, with passwords or simulated Kerberos tickets.

use super::{Context, Host, HostEvent, Waiting};
use crate::event::Event;
use replica::auth::{Password, PeerAuthRules};
use replica::{PeerKerberosAnswer, PeerKerberosToken};
use sim_environment::{Domain, Micros};
use sim_script::members::address;
use sim_script::settings::security::PeerAuth;

impl Host {
    pub(super) fn ask_kerberos(&mut self, request: &PeerKerberosToken, cx: &mut Context<'_>) {
        let principal = format!("zkquorum/{}@SIM", address(self.index));
        let answer = Waiting::Kerberos(request.link, answer(&principal, request));
        self.delay_kerberos_answer(answer, request.link.0, cx);
    }

    /// A KDC may be slow, so an answer can come after its connection has closed.
    pub(super) fn delay_kerberos_answer(
        &mut self,
        answer: Waiting,
        asker: u64,
        cx: &mut Context<'_>,
    ) {
        let (mut due, settings) = (cx.queue.now(), cx.settings);
        if settings.kerberos_delay > 0 && due < settings.faults_end {
            let key = (self.process_key(), asker ^ self.batches << 16);
            let halvings = cx.noise.range(Domain::Wakeup, key, 0, 9);
            due += (settings.kerberos_delay >> halvings).min(settings.faults_end - due);
            cx.queue.at(
                due,
                Event::Host(self.index, self.process, HostEvent::Kerberos),
            );
        }
        self.tokens.push((due, answer));
    }

    /// Queues the answers that are due. The server receives them in its next batch.
    pub(super) fn answer_kerberos_tokens(&mut self, now: Micros) {
        let due = self.tokens.extract_if(.., |(due, _)| *due <= now);
        self.inbox.extend(due.map(|(_, answer)| answer));
    }
}

/// Simulates one step of the exchange. The dialling server sends a ticket (the ASN.1 tag 0x60 and
/// the service name), the accepting server replies `layers`, and the dialling server ends with its
/// principal.
fn answer(principal: &str, request: &PeerKerberosToken) -> PeerKerberosAnswer {
    match (&request.service, &request.token[..]) {
        (Some(service), _) => PeerKerberosAnswer::Token([b"\x60", service.as_bytes()].concat()),
        (None, [b'\x60', service @ ..]) if service == principal.as_bytes() => {
            PeerKerberosAnswer::Token(b"layers".to_vec())
        }
        (None, b"layers") => PeerKerberosAnswer::Last(principal.into()),
        (None, [b'\x60', ..]) => PeerKerberosAnswer::Refused("it is for another service".into()),
        (None, name) => PeerKerberosAnswer::Proven(String::from_utf8_lossy(name).into_owned()),
    }
}

pub(super) fn rules(scheme: PeerAuth) -> PeerAuthRules {
    let mut rules = PeerAuthRules::default();
    match scheme {
        PeerAuth::Off => return rules,
        PeerAuth::Password => {
            let user = ("zk".to_owned(), Password("secret".to_owned()));
            rules.users = [user.clone()].into();
            rules.login = Some(user);
        }
        PeerAuth::Ticket => {
            rules.service = Some("zkquorum/_HOST@SIM".to_owned());
            rules.realm = Some("SIM".to_owned());
        }
    }
    rules.required = true;
    rules
}
