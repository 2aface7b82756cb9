//! Decodes protocol frames into the short descriptions that a trace shows, such as `commit 1.2`.

use super::application::Application;
use super::description::{Description, describe_request};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::describe;
use sim_model::peer_frames::{PeerMessage, PeerState, Reader};
use sim_model::wire::{FrameKind, Tap};
use sim_oracles::history::multi_failure;
use sim_script::names::zxid_name;
use std::collections::BTreeMap;

/// The meaning of a complete frame between servers.
pub(super) fn between_servers(
    application: &mut Application,
    frame: &[u8],
    is_from_learner: bool,
) -> Description {
    match Reader::default().push(frame).as_deref() {
        Ok([parsed]) => describe_peer_message(parsed)
            .or_else(|| describe_unparsed(application, frame, is_from_learner).ok())
            .unwrap_or_else(|| malformed(frame)),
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
        Ok(_) | Err(_) => malformed(frame),
    }
}

fn malformed(frame: &[u8]) -> Description {
    Description::of(format!("{} malformed bytes", frame.len()))
}

/// The meaning of a frame whose content no oracle parses.
fn describe_unparsed(
    application: &mut Application,
    frame: &[u8],
    is_from_learner: bool,
) -> Result<Description, Malformed> {
    let mut bytes = Bytes(frame);
    let _length = bytes.int()?;
    Ok(Description::of(match bytes.byte()? {
        1 => "hello",
        2 => match bytes.number()? {
            3 => "diff",
            7 => "snapchunk",
            19 => return application.describe(&mut bytes, is_from_learner, None),
            21 => "heartbeat ack",
            22 => "history id and epoch nonces",
            24 => "snapallowance",
            _ => return Err(Malformed),
        },
        4 => "members",
        5 => "members wanted",
        _ => return Err(Malformed),
    }))
}

fn describe_peer_message(parsed: &PeerMessage) -> Option<Description> {
    let with =
        |word: &str, zxid: u64| Description::of(format!("{word} {}", zxid_name(zxid))).at(zxid);
    Some(match *parsed {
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
        PeerMessage::App { .. }
        | PeerMessage::Handshake { .. }
        | PeerMessage::SnapAllowance
        | PeerMessage::Other => {
            return None;
        }
    })
}

/// Decodes one client connection, and remembers its requests so that a reply can name them.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientFrames {
    tap: Tap,
    /// By xid.
    requests: BTreeMap<i32, Description>,
}

impl ClientFrames {
    /// The meaning of a complete frame from or to the client.
    pub(super) fn describe(&mut self, frame: &[u8], is_up: bool) -> Description {
        let read = if is_up {
            self.tap.up((0, 0), frame)
        } else {
            self.tap.down((0, 0), frame)
        };
        let description = match (read, self.tap.frames.pop()) {
            (Ok(()), Some(frame)) => describe_client_frame(&frame.what, &mut self.requests),
            // The tap holds back the reply to a ping that has overtaken other replies.
            (Ok(()), None) => Description::of("pong"),
            (Err(_), _) => malformed(frame),
        };
        Description {
            session: description.session.or(self.tap.session),
            ..description
        }
    }
}

fn describe_client_frame(
    what: &FrameKind,
    requests: &mut BTreeMap<i32, Description>,
) -> Description {
    match what {
        FrameKind::Connect { session: 0, .. } => Description::of("connect for a new session"),
        FrameKind::Connect {
            last_seen, session, ..
        } => Description {
            session: Some(*session),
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
        FrameKind::Request { xid, request } => {
            let description = describe_request(*xid, request);
            requests.insert(*xid, description.clone());
            description
        }
        FrameKind::Reply { xid: -2, .. } => Description::of("pong".to_owned()),
        FrameKind::Reply {
            xid,
            zxid,
            error,
            body,
        } => {
            let zxid = zxid.cast_unsigned();
            // The entry stays, because requests such as `addauth` share one xid.
            let request = requests.get(xid).cloned();
            let request =
                request.unwrap_or_else(|| Description::of(format!("unknown request #{xid}")));
            // The header of a failed multi has no error.
            let is_multi = *error == 0 && request.words.starts_with("multi [");
            let error = if is_multi {
                multi_failure(body)
            } else {
                *error
            };
            let outcome = match error {
                0 => "ok".to_owned(),
                code => describe::outcome(code),
            };
            request
                .answered(&format!("{outcome} at {}", zxid_name(zxid)))
                .at(zxid)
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
