//! Decodes protocol frames into the short descriptions that a trace shows, such as `commit 1.2`.

use sim_model::peer_frames::{PeerMessage, PeerState, Reader};
use sim_model::wire::{FrameKind, Request, Tap};
use sim_script::names::zxid_name;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Description {
    pub(super) words: String,
    pub(super) zxids: Option<(u64, u64)>,
    pub(super) session: Option<i64>,
    pub(super) path: Option<String>,
}

impl Description {
    fn of(words: String) -> Self {
        Description {
            words,
            ..Description::default()
        }
    }

    fn at(mut self, zxid: u64) -> Self {
        self.zxids = (zxid != 0).then_some((zxid, zxid));
        self
    }
}

/// The meaning of a complete frame between servers.
pub(super) fn between_servers(frame: &[u8]) -> Description {
    match Reader::default().push(frame).as_deref() {
        Ok([PeerMessage::App { .. } | PeerMessage::Handshake { .. } | PeerMessage::Other]) => {
            Description::of(unparsed_name(frame))
        }
        Ok([parsed]) => describe_peer_message(parsed),
        Ok(
            &[
                PeerMessage::Proposal { zxid: first, .. },
                ..,
                PeerMessage::Proposal { zxid: last, .. },
            ],
        ) => Description {
            zxids: Some((first, last)),
            ..Description::of(format!(
                "proposal {} to {}",
                zxid_name(first),
                zxid_name(last)
            ))
        },
        Ok(_) | Err(_) => Description::of(format!("{} malformed bytes", frame.len())),
    }
}

/// The name of a frame that no oracle parses.
fn unparsed_name(frame: &[u8]) -> String {
    let message = match frame.get(4..6) {
        Some([2, message]) => *message,
        Some([4, _]) => return "members".to_owned(),
        Some([5, _]) => return "members wanted".to_owned(),
        Some(_) | None => return "hello".to_owned(),
    };
    let name = match message {
        3 => "diff",
        7 => "snapchunk",
        19 => "request or answer",
        _ => "another message",
    };
    name.to_owned()
}

fn describe_peer_message(parsed: &PeerMessage) -> Description {
    let with =
        |word: &str, zxid: u64| Description::of(format!("{word} {}", zxid_name(zxid))).at(zxid);
    match *parsed {
        PeerMessage::LeaderInfo { epoch } => Description::of(format!("leaderinfo epoch {epoch}")),
        PeerMessage::AckEpoch {
            ref segments,
            counted,
        } => {
            let last = segments.last().copied().unwrap_or_default();
            let mut description = with("ackepoch with", last);
            if !counted {
                description.words.push_str(", not to be counted");
            }
            description
        }
        PeerMessage::Trunc { to } => with("trunc to", to),
        PeerMessage::Snap { zxid } => with("snap", zxid),
        PeerMessage::SnapDone { last } => with("snapdone", last),
        PeerMessage::Proposal { zxid, .. } => with("proposal", zxid),
        PeerMessage::Ack { zxid } => with("ack", zxid),
        PeerMessage::Commit { zxid } => with("commit", zxid),
        PeerMessage::NewLeader { epoch, target } => {
            let words = format!("newleader epoch {epoch} at {}", zxid_name(target));
            Description::of(words).at(target)
        }
        PeerMessage::UpToDate { committed } => with("uptodate", committed),
        PeerMessage::Ping { round, committed } => {
            Description::of(format!("ping {round}, committed {}", zxid_name(committed)))
        }
        PeerMessage::Heartbeat { timeout_ms } => {
            Description::of(format!("heartbeat, timeout {timeout_ms} ms"))
        }
        PeerMessage::FollowerInfo { .. } => Description::of("followerinfo".to_owned()),
        PeerMessage::SnapWant => Description::of("snapwant".to_owned()),
        PeerMessage::Readmitted => Description::of("readmitted".to_owned()),
        PeerMessage::Sync { .. } => Description::of("sync".to_owned()),
        PeerMessage::SyncDone { .. } => Description::of("syncdone".to_owned()),
        PeerMessage::Pong { round } => Description::of(format!("pong {round}")),
        PeerMessage::Notification(notification) => {
            let looking = if notification.state == PeerState::Looking {
                "looking"
            } else {
                "settled"
            };
            Description::of(match notification.vote {
                None => format!("no vote, {looking}"),
                Some((epoch, zxid, server)) => {
                    let zxid = zxid_name(zxid);
                    format!("vote s{server} at {zxid} (epoch {epoch}), {looking}")
                }
            })
        }
        PeerMessage::App { .. } | PeerMessage::Handshake { .. } | PeerMessage::Other => {
            Description::of("another message".to_owned())
        }
    }
}

/// The meaning of a complete frame from or to a client.
pub(super) fn with_client(tap: &mut Tap, frame: &[u8], is_up: bool) -> Description {
    let read = if is_up {
        tap.up((0, 0), frame)
    } else {
        tap.down((0, 0), frame)
    };
    let description = match (read, tap.frames.pop()) {
        (Ok(()), Some(frame)) => describe_client_frame(&frame.what),
        (Ok(()), None) | (Err(_), _) => Description::of(format!("{} malformed bytes", frame.len())),
    };
    Description {
        session: description.session.or(tap.session),
        ..description
    }
}

fn describe_client_frame(what: &FrameKind) -> Description {
    match what {
        FrameKind::Connect {
            last_seen, session, ..
        } => Description {
            session: (*session != 0).then_some(*session),
            ..Description::of(format!(
                "connect session {session:#x}, has seen {}",
                zxid_name(*last_seen)
            ))
        },
        FrameKind::Connected { session: 0, .. } => {
            Description::of("refused: session expired".to_owned())
        }
        FrameKind::Connected {
            session,
            timeout_ms,
            read_only,
            ..
        } => Description {
            session: Some(*session),
            ..Description::of(format!(
                "connected session {session:#x} for {timeout_ms} ms{}",
                if *read_only { ", read only" } else { "" }
            ))
        },
        FrameKind::Request { xid, request } => Description {
            path: path_of(request),
            ..Description::of(if *request == Request::Ping {
                "ping".to_owned()
            } else {
                format!("{} #{xid}", request.words())
            })
        },
        FrameKind::Reply { xid: -2, .. } => Description::of("pong".to_owned()),
        FrameKind::Reply {
            xid, zxid, error, ..
        } => {
            let zxid = zxid.cast_unsigned();
            let outcome = match error {
                0 => "ok".to_owned(),
                code => format!("error {code}"),
            };
            Description::of(format!("reply #{xid} {outcome} at {}", zxid_name(zxid))).at(zxid)
        }
        FrameKind::Event { kind, path, zxid } => {
            let zxid = zxid.cast_unsigned();
            let zxid = if zxid == u64::MAX { 0 } else { zxid };
            Description {
                path: Some(path.to_string()),
                ..Description::of(format!("watch: {} {path}", event_name(*kind))).at(zxid)
            }
        }
    }
}

fn event_name(kind: i32) -> String {
    match kind {
        1 => "created".to_owned(),
        2 => "deleted".to_owned(),
        3 => "data changed".to_owned(),
        4 => "children changed".to_owned(),
        other => format!("event {other}"),
    }
}

fn path_of(request: &Request) -> Option<String> {
    match request {
        Request::Create { path, .. }
        | Request::Delete { path, .. }
        | Request::SetData { path, .. }
        | Request::Check { path, .. }
        | Request::Exists { path, .. }
        | Request::GetData { path, .. }
        | Request::GetChildren { path, .. }
        | Request::SetAcl { path, .. }
        | Request::AddWatch { path, .. } => Some(path.to_string()),
        Request::Multi(parts) => parts.iter().find_map(path_of),
        Request::Sync
        | Request::Ping
        | Request::SetWatches(_)
        | Request::CloseSession
        | Request::Query(_)
        | Request::Keeper(_)
        | Request::Login(_)
        | Request::Other(_) => None,
    }
}
