//! `members list`: asks one of the named servers about the whole ensemble, and then each member
//! that it could not describe. Apache servers describe only themselves.

use super::status::Status;
use super::{Input, Output};
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use server_metrics::status::{EnsembleView, MemberRole, MemberView, aligned, client_address};
use zk_types::{Member, Membership, PeerRole, ServerId};

/// One row of `members list`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedMember {
    /// The server's ID.
    pub id: ServerId,
    /// Whether it votes.
    pub role: PeerRole,
    /// Its mode, as in `srvr`; or `syncing`, `looking`, `unreachable` (from the leader), `down` or
    /// `not known`.
    pub mode: String,
    /// Its last zxid, if that is known.
    pub zxid: Option<u64>,
    /// How many transactions it lacks, if it is in the newest epoch.
    pub behind: Option<u64>,
    /// Its version, if it has reported one.
    pub version: Option<String>,
    /// Its client address, or else its quorum address.
    pub address: String,
}

/// A listing in progress.
#[derive(Clone, Debug)]
pub(super) struct Listing {
    /// The members, or the reason why no session could be opened.
    members: Result<Membership, String>,
    /// The named servers that were not asked for their view yet.
    unasked: VecDeque<String>,
    view: Option<EnsembleView>,
    /// Each queried member's response to `srvr`; `None` if it is down.
    statuses: BTreeMap<ServerId, Option<Status>>,
    awaited: Option<ServerId>,
}

impl Listing {
    pub(super) fn new(members: Result<Membership, String>, servers: &str) -> Listing {
        let servers = servers.split('/').next().unwrap_or_default().split(',');
        Listing {
            members,
            unasked: servers.map(|server| server.trim().to_owned()).collect(),
            view: None,
            statuses: BTreeMap::new(),
            awaited: None,
        }
    }

    /// Records the response to the last request.
    pub(super) fn on_answer(&mut self, answer: Input) {
        match (self.awaited.take(), answer) {
            (Some(id), Input::Answered(text)) => _ = self.statuses.insert(id, Status::parse(&text)),
            (Some(id), _) => _ = self.statuses.insert(id, None),
            (None, Input::Ensemble(view)) => {
                // Keep the view that describes the most members, and stop asking once one describes
                // them all.
                let known = |view: &EnsembleView| {
                    let members = view.members.iter();
                    members.filter(|it| it.role != MemberRole::Unknown).count()
                };
                if known(&view) == view.members.len() {
                    self.unasked.clear();
                }
                if self.view.as_ref().is_none_or(|it| known(it) < known(&view)) {
                    self.view = Some(view);
                }
            }
            (None, _) => {}
        }
    }

    /// The next request, if there is anything left to ask.
    pub(super) fn next_request(&mut self) -> Option<Output> {
        if let Some(server) = self.unasked.pop_front() {
            return Some(Output::AskEnsemble(server));
        }
        let needs_query = |id| {
            let role = self
                .member_view(id)
                .map_or(MemberRole::Unknown, |it| it.role);
            !self.statuses.contains_key(&id)
                && matches!(role, MemberRole::Unknown | MemberRole::Unreachable)
        };
        let (id, address) = (self.members.as_ref().ok()?.iter())
            .filter(|(id, _)| needs_query(*id))
            .find_map(|(id, member)| Some((id, client_address(member, None)?)))?;
        self.awaited = Some(id);
        Some(Output::AskStatus(address))
    }

    /// The rows, and why the command fails if it does.
    pub(super) fn finish(&self) -> (Vec<ListedMember>, Option<String>) {
        let (reason, view) = match (&self.members, &self.view) {
            (Ok(members), _) => {
                let row = |(id, member)| self.row(id, member);
                return (members.iter().map(row).collect(), None);
            }
            (Err(reason), None) => return (Vec::new(), Some(reason.clone())),
            (Err(reason), Some(view)) => (reason, view),
        };
        let reason = view.why_out_of_date().unwrap_or_else(|| reason.clone());
        (view.members.iter().map(row_of).collect(), Some(reason))
    }

    fn member_view(&self, id: ServerId) -> Option<&MemberView> {
        self.view.as_ref()?.member(id)
    }

    fn row(&self, id: ServerId, member: &Member) -> ListedMember {
        let member_view = self.member_view(id);
        let address = client_address(member, None).or_else(|| member_view?.address.clone());
        let mut row = ListedMember {
            role: member.role,
            address: address.unwrap_or_else(|| member.addresses[0].to_string()),
            ..member_view.map_or_else(|| unknown(id), row_of)
        };
        match self.statuses.get(&id) {
            Some(Some(Status { mode, zxid })) => {
                let asked = self.statuses.values().flatten().map(|it| it.zxid);
                let member_view = self.view.iter().flat_map(|view| &view.members);
                let member_view = member_view.filter_map(|it| Some(it.zxid?.0));
                let newest = asked.chain(member_view).max().unwrap_or_default();
                (row.mode, row.zxid) = (mode.clone(), Some(*zxid));
                row.behind = (zxid >> 32 == newest >> 32).then(|| newest - zxid);
            }
            Some(None) => (row.mode, row.zxid) = ("down".to_owned(), None),
            // A server that lacks the leader's view of the ensemble knows its zxid, but not its
            // lag.
            None if row.behind.is_none() => row.behind = self.lag_behind_queried_members(row.zxid),
            None => {}
        }
        row
    }

    fn lag_behind_queried_members(&self, zxid: Option<u64>) -> Option<u64> {
        let newest = self.statuses.values().flatten().map(|it| it.zxid).max()?;
        let zxid = zxid.filter(|zxid| zxid >> 32 >= newest >> 32)?;
        Some(newest.saturating_sub(zxid))
    }
}

fn unknown(id: ServerId) -> ListedMember {
    ListedMember {
        id,
        role: PeerRole::Participant,
        mode: "not known".to_owned(),
        zxid: None,
        behind: None,
        version: None,
        address: String::new(),
    }
}

fn row_of(member: &MemberView) -> ListedMember {
    let address = member.address.as_ref().or(member.quorum_address.as_ref());
    let row = ListedMember {
        role: match member.voter {
            true => PeerRole::Participant,
            false => PeerRole::Observer,
        },
        version: member.status.as_ref().map(|status| status.version.clone()),
        address: address.cloned().unwrap_or_default(),
        ..unknown(member.id)
    };
    if member.role == MemberRole::Unknown {
        return row;
    }
    ListedMember {
        mode: member.role.name().to_owned(),
        zxid: member.zxid.map(|zxid| zxid.0),
        behind: member.lag,
        ..row
    }
}

/// The text of `members list`.
pub fn table(rows: &[ListedMember]) -> String {
    let line = |cells: [&str; 5]| Vec::from(cells.map(str::to_owned));
    let newest = rows.iter().filter_map(|row| row.zxid).max();
    let mut lines = Vec::from([line(["SERVER", "ROLE", "MODE", "BEHIND", "ADDRESS"])]);
    for row in rows {
        let behind = match (row.behind, row.zxid.zip(newest)) {
            (Some(behind), _) => behind.to_string(),
            (None, Some((zxid, newest))) if zxid >> 32 < newest >> 32 => "an epoch".to_owned(),
            (None, _) => String::new(),
        };
        let (id, role) = (row.id.to_string(), row.role.to_string());
        // The server may well answer, and be refused. The JSON keeps the role's name.
        let is_disconnected = row.mode == MemberRole::Unreachable.name();
        let mode = if is_disconnected {
            "disconnected"
        } else {
            &row.mode
        };
        lines.push(line([&id, &role, mode, &behind, &row.address]));
    }
    aligned(&lines).join("\n") + "\n"
}
