//! The ends of sessions, which no message shows while a client is cut off, and their ephemeral
//! znodes.

use super::{Row, SessionRow, Timeline, parent};
use replica::Replica;
use sim_environment::Micros;
use std::collections::BTreeMap;
use std::{fmt, mem};
use zk_types::{SessionId, Zxid};

/// The paths are copied after every transaction, so those of a larger session are only counted.
const PATHS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Sessions {
    /// The last transaction that any server has applied, and the sessions after it.
    applied: Zxid,
    pub(super) open: BTreeMap<SessionId, Ephemerals>,
    /// The client of each session, until it asks to close it.
    pub(super) owners: BTreeMap<SessionId, usize>,
}

/// The ephemeral znodes of a session.
#[derive(Clone, Default)]
pub(super) struct Ephemerals {
    count: usize,
    paths: Vec<String>,
}

impl Timeline {
    /// The last transaction that any server has applied.
    pub(crate) fn applied(&self) -> Zxid {
        self.sessions.applied
    }

    /// Notes the sessions whose end this server is the first to apply.
    pub(crate) fn observe_server(&mut self, now: Micros, replica: &Replica) {
        if replica.applied() <= self.sessions.applied || !replica.is_serving() {
            return;
        }
        self.note_lapses(now);
        self.sessions.applied = replica.applied();
        let open = replica.sessions().iter();
        let open = open.map(|(id, _)| (id, Ephemerals::of(id, replica)));
        for (id, owned) in mem::replace(&mut self.sessions.open, open.collect()) {
            if !replica.sessions().contains(id)
                && let Some(client) = self.sessions.owners.remove(&id)
            {
                self.leases.remove(&id);
                let mut text = format!("its session {id} expires, with any ephemeral znodes");
                if !owned.is_empty() {
                    text += &format!(": {owned}");
                }
                self.push(now, Row::SessionEnd(owned.into_row(client, text)));
            }
        }
    }

    pub(crate) fn client_gave_up(&mut self, now: Micros, client: usize, id: SessionId) {
        let text = format!("gives up its session {id}, without a connection");
        let row = Ephemerals::default().into_row(client, text);
        self.push(now, Row::SessionEnd(row));
        self.leases.remove(&id);
    }
}

impl Ephemerals {
    fn of(session: SessionId, replica: &Replica) -> Ephemerals {
        let tree = replica.tree();
        let (count, mut paths) = (tree.ephemeral_count_of(session), Vec::new());
        if count <= PATHS_MAX {
            tree.ephemerals_of(session, "/", &mut |path| paths.push(path.to_owned()));
            paths.sort_unstable();
        }
        Ephemerals { count, paths }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn into_row(self, client: usize, text: String) -> SessionRow {
        SessionRow {
            client,
            text,
            ephemerals: self.paths,
        }
    }
}

impl fmt::Display for Ephemerals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.count > PATHS_MAX {
            return write!(f, "{} znodes", self.count);
        }
        // A lock has two znodes with long names.
        let siblings = self.paths.chunk_by(|a, b| parent(a) == parent(b));
        let name = |paths: &[String]| match paths {
            [path] => path.clone(),
            _ => {
                let parent = parent(&paths[0]).trim_end_matches('/');
                format!("{parent}/* ({} znodes)", paths.len())
            }
        };
        f.write_str(&siblings.map(name).collect::<Vec<_>>().join(", "))
    }
}
