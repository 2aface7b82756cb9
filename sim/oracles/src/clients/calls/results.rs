//! Compares a result that the client library returns with the reply on the wire.

use client_core::{ClientError, PageEnd, PartError, PartResponse, Response};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::model::code;
use sim_model::query::Query;
use sim_model::wire::{self, Exchange, Request, opcode};
use zk_types::{Acl, ErrorCode, Identity, Perms, SessionId, Stat, WallTime, Zxid};

/// The opcode in the result of a part that has failed.
const FAILED: i32 = -1;

pub(super) fn is_result_of(
    chroot: &str,
    result: &Result<Response, ClientError>,
    exchange: &Exchange<'_>,
) -> bool {
    let mut body = Body {
        bytes: Bytes(exchange.body),
        chroot,
    };
    match (exchange.error, exchange.request) {
        (0, request) => body.response(request).map(Ok).as_ref() == Ok(result),
        (code::NO_NODE, Request::Exists { .. }) => *result == Ok(Response::Exists(None)),
        (error, _) => matches!(result, Err(ClientError::Server(own)) if own.code() == error),
    }
}

struct Body<'b> {
    bytes: Bytes<'b>,
    chroot: &'b str,
}

impl Body<'_> {
    fn response(&mut self, request: &Request) -> Result<Response, Malformed> {
        Ok(match request {
            Request::Create { with_stat, .. } => Response::Created {
                path: self.path()?,
                stat: with_stat.then(|| self.stat()).transpose()?,
            },
            Request::SetData { .. } | Request::SetAcl { .. } => Response::Set(self.stat()?),
            Request::Exists { .. } => Response::Exists(Some(self.stat()?)),
            Request::GetData { .. } | Request::Other(opcode::RECONFIG) => Response::Data {
                data: self.data()?,
                stat: self.stat()?,
            },
            Request::GetChildren { .. } => Response::Children {
                names: self.names()?,
                stat: self.stat()?,
            },
            Request::Multi(_) => self.parts()?,
            Request::Query(query) => self.answer(query)?,
            Request::Delete { .. } | Request::Sync | Request::AddWatch { .. } => Response::Done,
            Request::Check { .. }
            | Request::Keeper(_)
            | Request::Ping
            | Request::SetWatches(_)
            | Request::CloseSession
            | Request::Login(_)
            | Request::Other(_) => return Err(Malformed),
        })
    }

    fn answer(&mut self, query: &Query) -> Result<Response, Malformed> {
        Ok(match query {
            Query::Acl { .. } => Response::Acl {
                acl: self.bytes.list(|entry| {
                    let perms = Perms(entry.int()?);
                    let Identity { scheme, id } = identity(entry)?;
                    Ok(Acl { perms, scheme, id })
                })?,
                stat: self.stat()?,
            },
            Query::Ephemerals { .. } => {
                let paths = (0..self.bytes.int()?).map(|_| self.path());
                Response::Ephemerals(paths.collect::<Result<_, _>>()?)
            }
            Query::Descendants { .. } => Response::Number(self.bytes.int()?),
            Query::WhoAmI => Response::WhoAmI(self.bytes.list(identity)?),
            Query::Many(_) => self.parts()?,
            Query::Page { .. } => {
                let (names, stat, zxid) = (self.names()?, self.stat()?, self.bytes.long()?);
                let last = names.last().filter(|_| zxid != 0).cloned();
                let end = last.map(|name| PageEnd { zxid, name });
                Response::Page { names, stat, end }
            }
            Query::Watches { .. } => Response::Done,
            Query::Guard(_) | Query::List(_) | Query::Subtree { .. } => return Err(Malformed),
        })
    }

    fn parts(&mut self) -> Result<Response, Malformed> {
        let mut parts = Vec::new();
        loop {
            let (kind, is_done, error) = (self.bytes.int()?, self.bytes.byte()?, self.bytes.int()?);
            if is_done != 0 {
                return Ok(Response::Multi(parts));
            }
            let error = if kind == FAILED {
                self.bytes.int()?
            } else {
                error
            };
            parts.push(match (kind, error) {
                (FAILED, 0) => Err(PartError::RolledBack),
                (_, 0) => Ok(self.part(kind)?),
                _ => Err(PartError::Failed(
                    ErrorCode::from_code(error).ok_or(Malformed)?,
                )),
            });
        }
    }

    fn part(&mut self, kind: i32) -> Result<PartResponse, Malformed> {
        Ok(match kind {
            opcode::CREATE | opcode::CREATE2 => PartResponse::Created {
                path: self.path()?,
                stat: (kind == opcode::CREATE2).then(|| self.stat()).transpose()?,
            },
            opcode::SET_DATA => PartResponse::Set(self.stat()?),
            opcode::GET_DATA => PartResponse::Data {
                data: self.data()?,
                stat: self.stat()?,
            },
            opcode::GET_CHILDREN => PartResponse::Children(self.names()?),
            _ => PartResponse::Done,
        })
    }

    /// A path as the caller sees it.
    fn path(&mut self) -> Result<String, Malformed> {
        let below = self
            .bytes
            .word()?
            .strip_prefix(self.chroot)
            .ok_or(Malformed)?;
        Ok(if below.is_empty() { "/" } else { below }.to_owned())
    }

    fn data(&mut self) -> Result<Option<Vec<u8>>, Malformed> {
        Ok(self.bytes.buffer()?.map(<[u8]>::to_vec))
    }

    fn names(&mut self) -> Result<Vec<String>, Malformed> {
        self.bytes.list(|name| name.word().map(str::to_owned))
    }

    fn stat(&mut self) -> Result<Stat, Malformed> {
        let stat = wire::stat(&mut self.bytes)?;
        Ok(Stat {
            czxid: Zxid(stat.czxid),
            mzxid: Zxid(stat.mzxid),
            ctime: WallTime(stat.ctime),
            mtime: WallTime(stat.mtime),
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            ephemeral_owner: SessionId(stat.owner),
            data_length: stat.data_length,
            num_children: stat.children,
            pzxid: Zxid(stat.pzxid),
        })
    }
}

fn identity(bytes: &mut Bytes<'_>) -> Result<Identity, Malformed> {
    Ok(Identity {
        scheme: bytes.word()?.to_owned(),
        id: bytes.word()?.to_owned(),
    })
}
