//! Explains why a server calls a message illegal, since its complaint has only the message's name.

use super::link::Stage;
use super::{Link, Links};
use sim_model::peer_frames::PeerMessage;
use sim_script::members::id;
use sim_script::names::zxid_name;
use zab_core::Summary;
use zk_types::ServerId;

impl Link {
    /// Why this message may not come next, as far as the link's earlier messages show.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the link shows too little of the others"
    )]
    pub(super) fn flaw_of(&self, message: &PeerMessage) -> Option<String> {
        let beyond = |zxid: u64, limit: u64, what: &str| {
            let names = || (zxid_name(zxid), zxid_name(limit));
            let (zxid, limit) = (zxid > limit).then(names)?;
            Some(format!(
                "it names {zxid}, but the learner {what} only {limit}"
            ))
        };
        let (stages, flaw) = match *message {
            PeerMessage::AckEpoch { .. } | PeerMessage::LeaderInfo { .. } => {
                (Stage::Discovery..=Stage::Discovery, None)
            }
            PeerMessage::Trunc { to } => (
                Stage::AwaitsPlan..=Stage::AwaitsPlan,
                beyond(to, self.sent, "has"),
            ),
            PeerMessage::Snap { .. } | PeerMessage::SnapAllowance => {
                (Stage::AwaitsPlan..=Stage::AwaitsPlan, None)
            }
            PeerMessage::SnapWant | PeerMessage::SnapDone { .. } => {
                (Stage::Transfer..=Stage::Transfer, None)
            }
            PeerMessage::NewLeader { .. } => (Stage::AwaitsPlan..=Stage::CatchingUp, None),
            PeerMessage::Ack { zxid } => (
                Stage::Announced..=Stage::Serving,
                beyond(zxid, self.sent, "was sent"),
            ),
            PeerMessage::Commit { zxid } => (
                Stage::Synchronised..=Stage::Serving,
                beyond(zxid, self.sent, "was sent"),
            ),
            PeerMessage::UpToDate { committed } => (
                Stage::Synchronised..=Stage::Synchronised,
                beyond(committed, self.acked, "has acknowledged"),
            ),
            PeerMessage::Readmitted if !self.is_amnesiac() => {
                return Some("the learner has not lost its vote".to_owned());
            }
            PeerMessage::Pong { round } if round > self.last_ping.round => {
                return Some(format!("ping {round} was never sent"));
            }
            PeerMessage::Readmitted | PeerMessage::Sync { .. } | PeerMessage::App { .. } => {
                (Stage::Serving..=Stage::Serving, None)
            }
            _ => return None,
        };
        if stages.contains(&self.stage) {
            return flaw;
        }
        Some(format!("it may not come {}", describe(self.stage)))
    }
}

impl Links {
    pub(super) fn why_illegal(&self, peer: ServerId, message: &str, zab: &Summary) -> String {
        let Some(link) = self.links.iter().rfind(|link| id(link.peer) == peer) else {
            return "the two have no quorum link".to_owned();
        };
        if let Some(flaw) = &link.flaw {
            return flaw.clone();
        }
        let demand = match message {
            "PROPOSAL" | "PROPOSALS" => {
                "follow DIFF or TRUNC, and continue the zxids and the hash chain of the log"
            }
            "SNAP" => "offer a well-formed snapshot that the log lacks",
            "SNAPWANT" => {
                "name a chunk of the offered snapshot, within the allowed number of requests"
            }
            "SNAPCHUNK" => "be the oldest requested chunk, with its checksum",
            "SYNCDONE" => "answer the oldest open SYNC",
            "TRUNC" => "name a record of the log, other than the last",
            "ACK" => "reach NEWLEADER's record, and not go back",
            "ACKEPOCH" | "SNAPDONE" => "state a commit point within the learner's log",
            _ => "fit the receiver's role, epoch and log",
        };
        let (stage, last) = (describe(link.stage), zxid_name(zab.last.0));
        format!("it must {demand}; it came {stage}, and the receiver's log ends at {last}")
    }
}

fn describe(stage: Stage) -> &'static str {
    match stage {
        Stage::Discovery => "before ACKEPOCH",
        Stage::AwaitsPlan => "while the learner awaits its synchronisation",
        Stage::Transfer => "during a snapshot transfer",
        Stage::CatchingUp => "while the learner catches up, before NEWLEADER",
        Stage::Announced => "between NEWLEADER and its ACK",
        Stage::Synchronised => "between NEWLEADER's ACK and UPTODATE",
        Stage::Serving => "after UPTODATE",
    }
}
