//! Compares the bytes of a reply with the model's prediction.

use crate::reads::{announcement, reads_top, top_is_right};
use sim_model::acl::{Caller, perms};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::describe::contrast;
use sim_model::model::{Answer, Node};
use sim_model::wire::{Request, WireStat, opcode, stat};

/// Whether the zxids and times in a `Stat` are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stamps {
    Compared,
    Ignored,
}

impl Stamps {
    fn stats_match(self, shown: &WireStat, right: &WireStat) -> bool {
        let without_stamps = |stat: &WireStat| WireStat {
            czxid: 0,
            mzxid: 0,
            pzxid: 0,
            ctime: 0,
            mtime: 0,
            ..*stat
        };
        match self {
            Stamps::Compared => shown == right,
            Stamps::Ignored => without_stamps(shown) == without_stamps(right),
        }
    }
}

pub(super) fn answer_matches(
    expected: &Answer,
    request: &Request,
    error: i32,
    body: &[u8],
    stamps: Stamps,
) -> Result<bool, Malformed> {
    let mut bytes = Bytes(body);
    match expected {
        Answer::Error(code) => Ok(error == *code),
        Answer::Multi(results) => {
            if error != 0 {
                return Ok(false);
            }
            let Request::Multi(parts) = request else {
                return Ok(false);
            };
            multi_matches(results, parts, &mut bytes, stamps)
        }
        Answer::Created { .. } | Answer::Stat(_) | Answer::Void => {
            Ok(error == 0 && one_matches(expected, &mut bytes, stamps)? && bytes.is_empty())
        }
    }
}

/// What the wrong reply to a write has, and what was expected.
pub(super) fn difference(expected: &Answer, request: &Request, error: i32, body: &[u8]) -> String {
    let seen = match error {
        0 => decode(request, &mut Bytes(body)),
        code => Ok(Answer::Error(code)),
    };
    let malformed = |_| vec![format!("{} malformed bytes", body.len())];
    let seen = seen.map_or_else(malformed, |answer| answer.facts());
    contrast(seen, expected.facts())
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other writes show nothing")]
fn decode(request: &Request, bytes: &mut Bytes<'_>) -> Result<Answer, Malformed> {
    Ok(match request {
        Request::Create { with_stat, .. } => Answer::Created {
            path: bytes.text()?,
            stat: with_stat.then(|| stat(bytes)).transpose()?,
        },
        Request::SetData { .. } | Request::SetAcl { .. } => Answer::Stat(stat(bytes)?),
        Request::Multi(parts) => {
            let result = |part| match (bytes.int()?, bytes.byte()?, bytes.int()?) {
                (-1, ..) => bytes.int().map(Err),
                _ => decode(part, bytes).map(Ok),
            };
            Answer::Multi(parts.iter().map(result).collect::<Result<_, _>>()?)
        }
        _ => Answer::Void,
    })
}

fn one_matches(
    expected: &Answer,
    bytes: &mut Bytes<'_>,
    stamps: Stamps,
) -> Result<bool, Malformed> {
    match expected {
        Answer::Created { path, stat: shown } => {
            let path_is_right = bytes.word()? == path;
            match shown {
                Some(shown) => Ok(path_is_right && stamps.stats_match(&stat(bytes)?, shown)),
                None => Ok(path_is_right),
            }
        }
        Answer::Stat(shown) => Ok(stamps.stats_match(&stat(bytes)?, shown)),
        Answer::Void => Ok(true),
        Answer::Multi(_) | Answer::Error(_) => Ok(false),
    }
}

fn multi_matches(
    results: &[Result<Answer, i32>],
    parts: &[Request],
    bytes: &mut Bytes<'_>,
    stamps: Stamps,
) -> Result<bool, Malformed> {
    for (result, part) in results.iter().zip(parts) {
        let kind = bytes.int()?;
        let done = bytes.byte()?;
        let header_error = bytes.int()?;
        let right = match result {
            Ok(answer) => {
                kind == result_opcode(part)
                    && header_error == 0
                    && one_matches(answer, bytes, stamps)?
            }
            Err(code) => kind == -1 && header_error == *code && bytes.int()? == *code,
        };
        if done != 0 || !right {
            return Ok(false);
        }
    }
    Ok(bytes.int()? == -1 && bytes.byte()? == 1)
}

/// The error of a reply, or of the first failed part of a multi; 0 for a success.
pub(crate) fn failure(request: &Request, error: i32, body: &[u8]) -> i32 {
    if error != 0 || !matches!(request, Request::Multi(_)) {
        return error;
    }
    multi_failure(body)
}

/// The error of the first failed part in the reply to a multi; 0 for a success.
pub fn multi_failure(body: &[u8]) -> i32 {
    let mut bytes = Bytes(body);
    while let (Ok(-1), Ok(0), Ok(error), Ok(_)) =
        (bytes.int(), bytes.byte(), bytes.int(), bytes.int())
    {
        if error != 0 {
            return error;
        }
    }
    0
}

fn result_opcode(part: &Request) -> i32 {
    match part {
        Request::Create {
            with_stat: true, ..
        } => opcode::CREATE2,
        Request::Create {
            may_exist: true, ..
        } => opcode::CREATE_IF_NOT_EXISTS,
        Request::Create { .. } => opcode::CREATE,
        Request::Keeper(write) => write.opcode(),
        Request::Delete { .. } => opcode::DELETE,
        Request::SetData { .. } => opcode::SET_DATA,
        Request::Check { .. } => opcode::CHECK,
        Request::Multi(_)
        | Request::Exists { .. }
        | Request::GetData { .. }
        | Request::GetChildren { .. }
        | Request::Sync
        | Request::Ping
        | Request::SetWatches(_)
        | Request::AddWatch { .. }
        | Request::SetAcl { .. }
        | Request::Query(_)
        | Request::CloseSession
        | Request::Login(_)
        | Request::Other(_) => 0,
    }
}

/// Whether a read returns this node, ignoring zxids and times.
pub(super) fn read_matches(
    node: Option<&Node>,
    request: &Request,
    caller: &Caller,
    error: i32,
    body: &[u8],
) -> Result<bool, Malformed> {
    if announcement(request).is_some() {
        return Ok(error == 0);
    }
    if reads_top(request) {
        return top_is_right(caller, error, body);
    }
    let mut bytes = Bytes(body);
    let Some(node) = node else {
        return Ok(error == sim_model::model::code::NO_NODE);
    };
    if let Err(refusal) = node.allows(perms::READ, caller) {
        return Ok(error == refusal);
    }
    let mut data_is_right = error == 0;
    if let Request::GetData { .. } = request {
        data_is_right &= error != 0 || bytes.buffer()? == node.data.as_deref();
    }
    if let Request::GetChildren { with_stat, .. } = request {
        let count = i32::try_from(bytes.words()?.len());
        data_is_right &= count == Ok(node.children);
        if !with_stat {
            return Ok(data_is_right);
        }
    }
    Ok(data_is_right && Stamps::Ignored.stats_match(&stat(&mut bytes)?, &node.stat()))
}
