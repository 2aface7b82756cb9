//! An intruder on the quorum and election ports that tries to authenticate without valid
//! credentials.

use sim_environment::Rng;
use sim_model::login::digest_md5::{FOR_CLIENTS, FOR_PEERS, Response, directive};
use sim_oracles::peer_auth::{IN_PROGRESS, SUCCESS, packet};
use sim_script::members::address;
use sim_script::policy::REALM;

/// An attempt of two packets: the first begins an exchange, the second answers the server's token.
#[derive(Clone, Debug)]
pub(super) enum Attempt {
    /// A DIGEST-MD5 response with a wrong user or password.
    Guess(&'static str, &'static str),
    /// The right response to another connection's challenge.
    Replay,
    /// The right password, hashed for the client port.
    OtherService,
    /// The intruder declares the exchange a success.
    Claim,
    /// A valid ticket for this service, of a principal that is not a server's.
    Ticket { service: String, principal: String },
}

impl Attempt {
    pub(super) fn draw(rng: &mut Rng, server: usize) -> Attempt {
        let host = address(server);
        let principal = match rng.below(11) {
            0 => return Attempt::Guess("zk", "guess"),
            1 => return Attempt::Guess("zk", ""),
            2 => return Attempt::Guess("nobody", ""),
            3 => return Attempt::Replay,
            4 => return Attempt::OtherService,
            5 => return Attempt::Claim,
            6 => format!("zkquorum/{host}@OTHER"),
            7 => format!("zkquorum/{host}"),
            8 => format!("zkquorum/{host}99@{REALM}"),
            9 => format!("zkquorum/{host}@{REALM}ULATED"),
            _ => format!("alice@{REALM}"),
        };
        let service = format!("zkquorum/{host}@{REALM}");
        Attempt::Ticket { service, principal }
    }

    pub(super) fn first(&self) -> Vec<u8> {
        match self {
            Attempt::Ticket { service, .. } => {
                packet(IN_PROGRESS, format!("\x60{service}").as_bytes())
            }
            Attempt::Guess(..) | Attempt::Replay | Attempt::OtherService | Attempt::Claim => {
                packet(IN_PROGRESS, b"")
            }
        }
    }

    pub(super) fn second(&self, token: &[u8]) -> Vec<u8> {
        let nonce = directive(token, "nonce").unwrap_or_default();
        let token = match self {
            Attempt::Guess(user, password) => Response::new(FOR_PEERS, user, nonce).token(password),
            Attempt::Replay => Response::new(FOR_PEERS, "zk", "another").token("secret"),
            Attempt::OtherService => Response::new(FOR_CLIENTS, "zk", nonce).token("secret"),
            Attempt::Claim => return packet(SUCCESS, b""),
            Attempt::Ticket { principal, .. } => principal.clone().into_bytes(),
        };
        packet(IN_PROGRESS, &token)
    }
}
