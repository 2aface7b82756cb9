//! Decodes the APP messages between servers, such as forwarded requests and their answers. Source:
//! `docs/formats/peer-wire.md`.

use super::description::{Description, describe_request};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::describe;
use sim_model::wire::request;
use sim_script::names::zxid_name;
use std::collections::BTreeMap;

/// The first bytes of the messages that are neither requests nor answers.
const DIGESTS: u8 = 0x7d;
const STATUS: u8 = 0x7e;
const RELAY: u8 = 0x7f;

/// The opcodes of the requests that a server makes on its own behalf.
const RESTORE: i32 = -1_000;
const REJOIN: i32 = -1_001;
const RENEW: i32 = -1_002;

/// Added to an opcode to allow TTL nodes.
const TTL_NODES: i32 = 1 << 30;

/// Decodes one link, and remembers its requests so that an answer can name them.
#[derive(Clone, Debug, Default)]
pub(super) struct Application {
    /// By the observer for which it was relayed, if any, and by tag.
    requests: BTreeMap<(Option<u64>, u64), Description>,
}

impl Application {
    pub(super) fn describe(
        &mut self,
        bytes: &mut Bytes<'_>,
        is_from_learner: bool,
        observer: Option<u64>,
    ) -> Result<Description, Malformed> {
        let mut bytes = Bytes(blob(bytes)?);
        match bytes.byte()? {
            DIGESTS => digests(&mut bytes).map(Description::of),
            STATUS => Ok(Description::of("status report")),
            RELAY => self.relay(&mut bytes),
            index if is_from_learner => self.request(index, &mut bytes, observer),
            index => self.answer(index, &mut bytes, observer),
        }
    }

    fn request(
        &mut self,
        index: u8,
        bytes: &mut Bytes<'_>,
        observer: Option<u64>,
    ) -> Result<Description, Malformed> {
        if index == 2 {
            return Ok(Description::of("session activity"));
        }
        let (tag, session) = (bytes.number()?, signed(bytes)?);
        let mut description = match index {
            0 => forwarded(bytes)?,
            1 => Description::of(format!("revalidation of session {session:#x}")),
            _ => return Err(Malformed),
        };
        description.session = (session != 0).then_some(session);
        self.requests.insert((observer, tag), description.clone());
        Ok(description)
    }

    fn answer(
        &mut self,
        index: u8,
        bytes: &mut Bytes<'_>,
        observer: Option<u64>,
    ) -> Result<Description, Malformed> {
        match index {
            2 => {
                let session = signed(bytes)?;
                return Ok(Description {
                    session: Some(session),
                    ..Description::of(format!("session {session:#x} has moved"))
                });
            }
            4 => return Ok(Description::of("lease renewed")),
            5 | 6 => return Ok(Description::of("session activity table")),
            _ => {}
        }
        let tag = bytes.number()?;
        let outcome = match (index, bytes.number()?) {
            (0, 0) => describe::outcome(int(bytes)?),
            (0, _) => "failed".to_owned(),
            (1, 0) => "valid".to_owned(),
            (1, _) => "expired".to_owned(),
            (3, _) => "ok".to_owned(),
            _ => return Err(Malformed),
        };
        let request = self.requests.remove(&(observer, tag));
        let request = request.unwrap_or_else(|| Description::of("a request on an earlier link"));
        Ok(request.answered(&outcome))
    }

    fn relay(&mut self, bytes: &mut Bytes<'_>) -> Result<Description, Malformed> {
        Ok(Description::of(match bytes.number()? {
            0 => "offer to relay for observers",
            1 => "acceptance of relaying",
            index @ (2 | 3) => {
                let observer = bytes.number()?;
                let mut description = self.describe(bytes, index == 2, Some(observer))?;
                description.words = format!("{} (relayed for s{observer})", description.words);
                return Ok(description);
            }
            4 => "list of fed observers",
            5 => "ping for observers",
            6 => "pong of an observer",
            7 => "route challenge",
            8 => "route response",
            9 => "status report on delivered watch events",
            _ => return Err(Malformed),
        }))
    }
}

/// A forwarded request, from the field after its session.
fn forwarded(bytes: &mut Bytes<'_>) -> Result<Description, Malformed> {
    let (_scope, xid, opcode) = (bytes.number()?, int(bytes)?, int(bytes)?);
    // Each identity is a scheme and an id.
    for _ in 0..bytes.number()? {
        let _identity = (blob(bytes)?, blob(bytes)?);
    }
    Ok(match opcode {
        RESTORE => Description::of("restore steps"),
        REJOIN => Description::of("rejoin"),
        RENEW => Description::of("lease renewal"),
        _ => {
            let opcode = if opcode >= TTL_NODES {
                opcode - TTL_NODES
            } else {
                opcode
            };
            describe_request(xid, &request(opcode, &mut Bytes(blob(bytes)?))?)
        }
    })
}

fn digests(bytes: &mut Bytes<'_>) -> Result<String, Malformed> {
    let name = match bytes.number()? {
        0 => return Ok("offer to compare digests".to_owned()),
        1 => "digest request",
        2 => "digest",
        3 => "digest diverged",
        4 => "digest mismatch",
        5 => return Ok("origin of its tree".to_owned()),
        6 => "digest verified",
        _ => return Err(Malformed),
    };
    Ok(format!("{name} at {}", zxid_name(bytes.number()?)))
}

fn blob<'a>(bytes: &mut Bytes<'a>) -> Result<&'a [u8], Malformed> {
    let length = usize::try_from(bytes.number()?).map_err(|_| Malformed)?;
    bytes.take(length)
}

/// A signed number, in zigzag encoding.
fn signed(bytes: &mut Bytes<'_>) -> Result<i64, Malformed> {
    let number = bytes.number()?;
    Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
}

fn int(bytes: &mut Bytes<'_>) -> Result<i32, Malformed> {
    i32::try_from(signed(bytes)?).map_err(|_| Malformed)
}
