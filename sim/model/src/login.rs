//! A model of authentication on one client connection: which identities each request has, and which
//! requests the server must reject. Written from `client-protocol.md` §8.3 to §8.8.

pub mod digest_md5;

use self::digest_md5::{Response, directive};
use crate::acl::{Caller, Id};
use crate::bytes::Bytes;
use crate::evidence::KEEPER_FLAGS;
use crate::model::code;
use crate::wire::Request;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use core::net::IpAddr;
use sha1::{Digest, Sha1};
use sim_script::policy::{
    ENSEMBLE, IDENTITIES_MAX, Kerberos, LAYERS, Origin, Policy, REALM, SASL_SUPER, SASL_USERS,
    SUPER_LOGIN, X509_SUPER,
};
use smol_str::SmolStr;
use std::collections::BTreeMap;

/// A request that authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    Packet { scheme: SmolStr, auth: Vec<u8> },
    Sasl(Vec<u8>),
}

/// The reply that authentication dictates for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    /// No error.
    Accepted,
    /// A token with a new nonce.
    Challenge,
    Token(Option<Vec<u8>>),
    /// This error, and no further reply on the connection.
    Rejected(i32),
    /// No reply at all.
    Closed,
}

#[derive(Clone, Debug, Default)]
enum DigestStage {
    #[default]
    Fresh,
    Challenged,
    Finished,
}

/// The authentication of one connection. Requests are named by their index among the connection's
/// frames.
#[derive(Clone, Debug, Default)]
pub struct Logins {
    caller: Caller,
    /// Earlier callers, each with the first frame that it does not apply to.
    before: Vec<(usize, Caller)>,
    expected: BTreeMap<usize, Expected>,
    exchange: DigestStage,
    /// The nonce of the challenge, once the client has received it.
    nonce: Option<String>,
    is_in_kerberos: bool,
    /// A server overlooks one failed SASL token at most.
    has_failed: bool,
}

impl Logins {
    pub fn new(policy: Policy, origin: Origin) -> Logins {
        let address = match origin.ip.to_canonical() {
            IpAddr::V4(ip) => ip.to_string(),
            IpAddr::V6(ip) => ip.segments().map(|group| format!("{group:x}")).join(":"),
        };
        let mut ids = vec![Id::new("ip", &address)];
        if let Some(subject) = origin.subject.filter(|_| policy.has_x509) {
            ids.push(Id::new("x509", subject));
            ids.extend((subject == X509_SUPER).then(|| Id::new("super", subject)));
        }
        Logins {
            caller: Caller {
                policy,
                ids,
                knows_keeper: false,
            },
            ..Logins::default()
        }
    }

    /// The sender of a request.
    pub fn caller(&self, frame: usize) -> &Caller {
        let before = self.before.iter().find(|(until, _)| frame < *until);
        before.map_or(&self.caller, |(_, caller)| caller)
    }

    /// `None` for a request that the tree decides.
    pub fn expected(&self, frame: usize) -> Option<&Expected> {
        self.expected.get(&frame)
    }

    /// The nonce of the server's challenge.
    pub fn nonce(&self) -> Option<&str> {
        self.nonce.as_deref()
    }

    /// The client sends a request.
    pub(super) fn sent(&mut self, frame: usize, request: &Request) {
        let mut required = self.caller.policy.required.names().peekable();
        let expected = if let Request::Login(login) = request {
            self.before.push((frame + 1, self.caller.clone()));
            match &**login {
                Login::Packet { scheme, auth } => self.on_auth_packet(scheme, auth),
                Login::Sasl(token) => self.sasl(token),
            }
        } else if required.peek().is_some() && !required.any(|it| self.caller.has_scheme(it)) {
            Expected::Rejected(code::AUTH_REQUIRED)
        } else if request.is_keeper_only() && !self.caller.knows_keeper {
            Expected::Rejected(code::UNIMPLEMENTED)
        } else {
            return;
        };
        self.expected.insert(frame, expected);
    }

    /// The client receives a reply without an error.
    pub(super) fn answered(&mut self, frame: usize, request: &Request, body: &[u8]) {
        if matches!(request, Request::GetData { path, .. } if path == KEEPER_FLAGS) {
            self.before.push((frame, self.caller.clone()));
            self.caller.knows_keeper = true;
        }
        if matches!(request, Request::Login(_)) && self.nonce.is_none() {
            self.nonce = nonce_in(body).map(str::to_owned);
        }
    }

    fn on_auth_packet(&mut self, scheme: &str, auth: &[u8]) -> Expected {
        let is_accepted = match scheme {
            "digest" => {
                let login = String::from_utf8_lossy(auth);
                if login == SUPER_LOGIN {
                    self.add(Id::new("super", ""));
                }
                self.add(Id::new("digest", &digest_id(&login)));
                self.caller.ids.len() <= IDENTITIES_MAX
            }
            "ip" => true,
            "x509" => self.caller.has_scheme("x509"),
            "ensemble" if self.caller.policy.has_ensemble_name => {
                if !auth.is_empty() && auth != ENSEMBLE.as_bytes() {
                    return Expected::Closed;
                }
                true
            }
            _ => false,
        };
        if is_accepted {
            Expected::Accepted
        } else {
            Expected::Rejected(code::AUTH_FAILED)
        }
    }

    fn sasl(&mut self, token: &[u8]) -> Expected {
        let policy = self.caller.policy;
        if !policy.has_sasl {
            return self.tolerate_first_failure();
        }
        let is_in_kerberos = std::mem::take(&mut self.is_in_kerberos);
        let accepted = if policy.has_kerberos && (is_in_kerberos || token.first() == Some(&0x60)) {
            self.kerberos(token)
        } else {
            self.digest_md5(token)
        };
        match accepted {
            Some(expected) => expected,
            None if policy.required.sasl => Expected::Rejected(code::AUTH_REQUIRED),
            None if policy.keeps_failed_sasl => self.tolerate_first_failure(),
            None => Expected::Rejected(code::AUTH_FAILED),
        }
    }

    fn kerberos(&mut self, token: &[u8]) -> Option<Expected> {
        match Kerberos::of(token) {
            Kerberos::Continue => {
                self.is_in_kerberos = true;
                Some(Expected::Token(Some(LAYERS.to_vec())))
            }
            Kerberos::Principal(name) if !name.starts_with("WELLKNOWN/ANONYMOUS@") => {
                // A principal of a trusted foreign realm is never shortened, so it cannot pass for
                // a local user.
                if name.split_once('@')?.1 == REALM {
                    self.add_sasl(name);
                } else {
                    self.add(Id::new("sasl", name));
                }
                Some(Expected::Token(None))
            }
            Kerberos::Principal(_) | Kerberos::Invalid => None,
        }
    }

    fn digest_md5(&mut self, token: &[u8]) -> Option<Expected> {
        let nonce = match std::mem::replace(&mut self.exchange, DigestStage::Finished) {
            DigestStage::Fresh => {
                self.exchange = DigestStage::Challenged;
                return Some(Expected::Challenge);
            }
            DigestStage::Challenged => self.nonce.as_deref()?,
            DigestStage::Finished => return None,
        };
        let (response, hash) = Response::read(token)?;
        let mut users = SASL_USERS.into_iter();
        let (user, password) = users.find(|(user, _)| *user == response.user)?;
        if !response.answers(nonce) || hash != response.hash(password, "AUTHENTICATE") {
            return None;
        }
        self.add_sasl(user);
        let token = format!("rspauth={}", response.hash(password, ""));
        Some(Expected::Token(Some(token.into_bytes())))
    }

    fn tolerate_first_failure(&mut self) -> Expected {
        if std::mem::replace(&mut self.has_failed, true) {
            Expected::Rejected(code::AUTH_FAILED)
        } else {
            Expected::Token(None)
        }
    }

    fn add_sasl(&mut self, principal: &str) {
        let policy = self.caller.policy;
        let mut id = principal.to_owned();
        if let Some((name, realm)) = principal.split_once('@') {
            let service = name.split('/').next().filter(|_| policy.strips_host);
            id = service.unwrap_or(name).to_owned();
            if !policy.strips_realm {
                id = format!("{id}@{realm}");
            }
        }
        if id == SASL_SUPER {
            self.add(Id::new("super", ""));
        }
        self.add(Id::new("sasl", &id));
    }

    fn add(&mut self, id: Id) {
        if !self.caller.ids.contains(&id) {
            self.caller.ids.push(id);
        }
    }
}

/// The `digest` identity of `user:password`.
pub fn digest_id(login: &str) -> String {
    let user = login.split(':').next().unwrap_or_default();
    format!("{user}:{}", STANDARD.encode(Sha1::digest(login)))
}

/// The nonce in the body of a SASL reply.
pub fn nonce_in(body: &[u8]) -> Option<&str> {
    directive(Bytes(body).buffer().ok()??, "nonce")
}
