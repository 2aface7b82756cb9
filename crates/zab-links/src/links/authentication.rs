//! Authentication between servers: the exchange on a link before the handshake. If a server
//! presents a Kerberos ticket instead of a password, the shell asks the Kerberos library.
//!
//! Source: `operations.md` §10.3.

use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use auth::{NONCE_BYTES, PeerAuthRules, PeerKerberosAnswer, PeerProof, PeerStep};
use core::time::Duration;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use zab_core::LinkId;
use zk_types::{Instant, Membership, ServerId, mutant};

/// How long an exchange may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A token for the Kerberos library.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerKerberosToken {
    /// The link to the other server.
    pub link: LinkId,
    /// The service for which this server needs a ticket. Only the first token of a link that this
    /// server dialled names one.
    pub service: Option<String>,
    /// The peer's token. Empty if this server starts the exchange.
    pub token: Vec<u8>,
}

/// The exchanges that are under way.
#[derive(Clone)]
pub(super) struct Authentication {
    rules: PeerAuthRules,
    nonces: ChaCha8Rng,
    open: BTreeMap<LinkId, PeerProof>,
    /// Deadlines of the exchanges on dialled links.
    deadlines: BTreeSet<(Instant, LinkId)>,
    /// The hosts of the members that are in force or proposed, the dialled one first.
    hosts: BTreeMap<ServerId, Vec<String>>,
    /// Tokens that the shell has not taken.
    tokens: VecDeque<PeerKerberosToken>,
    /// Answers from the Kerberos library that are not processed yet.
    answers: VecDeque<(LinkId, PeerKerberosAnswer)>,
}

/// The meaning of bytes that came over a link.
pub(super) enum Received<'a> {
    /// The bytes are frames, or the beginning of frames.
    Frames(Cow<'a, [u8]>),
    /// The bytes belong to an exchange. The contained bytes are the answer for the other server.
    Exchange(Vec<u8>),
    /// The bytes ended the exchange.
    Authenticated {
        /// The last bytes for the other server.
        send: Vec<u8>,
        /// The frames after the exchange.
        rest: Vec<u8>,
        /// False if the other server has skipped an exchange that is optional.
        has_credentials: bool,
    },
    /// The other server failed to authenticate.
    Rejected {
        /// The last bytes for the other server.
        send: Vec<u8>,
        /// The reason, for the log.
        why: String,
    },
}

impl Authentication {
    pub(super) fn new(rules: PeerAuthRules, nonces: ChaCha8Rng) -> Authentication {
        Authentication {
            rules,
            nonces,
            open: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            hosts: BTreeMap::new(),
            tokens: VecDeque::new(),
            answers: VecDeque::new(),
        }
    }

    /// Only principals on the hosts of these members count as servers.
    pub(super) fn set_members(&mut self, members: &Membership, pending: Option<&Membership>) {
        self.hosts.clear();
        for (id, member) in pending
            .into_iter()
            .chain([members])
            .flat_map(Membership::iter)
        {
            let hosts = member.addresses.iter().map(|address| address.host.clone());
            self.hosts.entry(id).or_default().extend(hosts);
        }
    }

    /// A peer dialled this server.
    pub(super) fn on_accepted(&mut self, link: LinkId) {
        if self.rules.accept_proofs() {
            let nonce = self.nonce();
            self.open.insert(link, PeerProof::accepted(nonce));
        }
    }

    /// A link to the server `to` is up. Returns the first bytes of the exchange, which may be none
    /// yet, if this server has to authenticate. `hinted` is the host of a server that only a hint
    /// names.
    pub(super) fn on_connected(
        &mut self,
        now: Instant,
        link: LinkId,
        to: ServerId,
        hinted: Option<&String>,
    ) -> Option<Vec<u8>> {
        let known = self.hosts.get(&to).and_then(|hosts| hosts.first());
        let host = known.or(hinted);
        let service = self.rules.service_at(host.map_or("", String::as_str));
        let (exchange, bytes) = if service.is_some() {
            self.ask(link, service, Vec::new());
            (PeerProof::with_ticket(), Vec::new())
        } else {
            self.rules.login.as_ref()?;
            PeerProof::dialled(self.nonce())
        };
        self.open.insert(link, exchange);
        self.deadlines.insert((now + TIMEOUT, link));
        Some(bytes)
    }

    pub(super) fn on_bytes<'a>(&mut self, link: LinkId, bytes: &'a [u8]) -> Received<'a> {
        let Some(exchange) = self.open.get_mut(&link) else {
            return Received::Frames(Cow::Borrowed(bytes));
        };
        let step = exchange.step(&self.rules, bytes);
        self.on_step(link, step)
    }

    fn on_step(&mut self, link: LinkId, step: PeerStep) -> Received<'static> {
        match step {
            PeerStep::GoOn(send) => Received::Exchange(send),
            PeerStep::Ask(token) => {
                self.ask(link, None, token);
                Received::Exchange(Vec::new())
            }
            PeerStep::Over { send, rest } => {
                let has_credentials = self.open[&link].has_authenticated();
                mutant!("skipped-exchange-authenticates", has_credentials = true);
                self.forget(link);
                Received::Authenticated {
                    send,
                    rest,
                    has_credentials,
                }
            }
            PeerStep::Refused { send, why } => Received::Rejected { send, why },
        }
    }

    fn ask(&mut self, link: LinkId, service: Option<String>, token: Vec<u8>) {
        self.tokens.push_back(PeerKerberosToken {
            link,
            service,
            token,
        });
    }

    pub(super) fn poll_token(&mut self) -> Option<PeerKerberosToken> {
        self.tokens.pop_front()
    }

    pub(super) fn on_answer(&mut self, link: LinkId, answer: PeerKerberosAnswer) {
        self.answers.push_back((link, answer));
    }

    /// Processes the next answer from the Kerberos library.
    pub(super) fn next_answered(&mut self) -> Option<(LinkId, Received<'static>)> {
        while let Some((link, answer)) = self.answers.pop_front() {
            // The link may have gone in the meantime.
            mutant!(
                "kerberos-answer-needs-its-link",
                assert!(self.open.contains_key(&link))
            );
            if let Some(exchange) = self.open.get_mut(&link) {
                let mut hosts = self.hosts.values().flatten();
                let is_host = |host: &str| hosts.any(|known| known.eq_ignore_ascii_case(host));
                let step = exchange.answered(&self.rules, answer, is_host);
                return Some((link, self.on_step(link, step)));
            }
        }
        None
    }

    /// When the next exchange times out.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(until, _)| *until)
    }

    /// A dialled link whose exchange has missed its deadline, and why.
    pub(super) fn timed_out(&self, now: Instant) -> Option<(LinkId, &'static str)> {
        let (until, link) = self.deadlines.first()?;
        let why = if self.open[link].awaits_library() {
            "this server waits for a Kerberos ticket: look whether the key distribution centre of krb5.conf answers"
        } else {
            "it does not answer in the exchange of quorum.auth"
        };
        (*until <= now).then_some((*link, why))
    }

    pub(super) fn is_open(&self, link: LinkId) -> bool {
        self.open.contains_key(&link)
    }

    pub(super) fn forget(&mut self, link: LinkId) {
        if self.open.remove(&link).is_some() {
            self.deadlines.retain(|(_, late)| *late != link);
        }
    }

    fn nonce(&mut self) -> [u8; NONCE_BYTES] {
        let mut nonce = [0; NONCE_BYTES];
        self.nonces.fill_bytes(&mut nonce);
        nonce
    }
}
