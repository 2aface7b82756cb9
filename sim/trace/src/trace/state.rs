//! The state of a server or a client at one moment.

use serde::{Deserialize, Serialize};
use sim_script::names::{server_name, zxid_name};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Server(Box<ServerState>),
    Client(ClientState),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerState {
    pub status: Status,
    /// How often the server has started.
    pub starts: u64,
    /// `None` while the server is down.
    pub role: Option<ServerRole>,
    /// The id of the server's leader.
    pub leader: Option<u64>,
    pub phase: String,
    /// The voter state.
    pub standing: String,
    pub accepted: u32,
    /// The epoch of its last record.
    pub current: u32,
    /// Its last record.
    pub logged: u64,
    /// The last durable record, as far as the server knows.
    pub durable: u64,
    /// The last record that is really durable.
    pub on_disk: u64,
    /// The highest commit point known to the server.
    pub committed: u64,
    pub applied: u64,
    /// The record before the first record in memory.
    pub window_start: u64,
    /// Its vote: epoch, zxid, server.
    pub vote: Option<(u32, u64, u64)>,
    /// Its election round.
    pub round: u64,
    /// A leader's learners, each as text.
    pub learners: Vec<String>,
    pub sessions: usize,
    pub nodes: usize,
    /// Inputs that wait to be handled.
    pub inputs: usize,
    /// Disk operations that wait or are in progress.
    pub disk_operations: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    #[default]
    Down,
    Paused,
    Up,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServerRole {
    Looking,
    PreparingToLead,
    Leading,
    Joining,
    Following,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientState {
    pub connection: String,
    /// The server of the client's connection, counted from 0.
    pub server: Option<usize>,
    /// Its session, 0 for none.
    pub session: i64,
    /// Requests that wait for an answer.
    pub pending: usize,
    pub is_paused: bool,
}

impl State {
    /// Names and values, in the order in which people read them.
    pub(crate) fn rows(&self) -> Vec<(&'static str, String)> {
        match self {
            State::Server(server) => server.rows(),
            State::Client(client) => client.rows(),
        }
    }

    /// The changed rows: name, old value and new value.
    pub(crate) fn differences(
        &self,
        before: Option<&State>,
    ) -> Vec<(&'static str, String, String)> {
        let old = before.map_or_default(State::rows);
        let value = |name: &str| {
            let found = old.iter().find(|(known, _)| *known == name);
            found.map_or_default(|(_, value)| value.clone())
        };
        self.rows()
            .into_iter()
            .map(|(name, now)| (name, value(name), now))
            .filter(|(_, before, now)| before != now)
            .collect()
    }

    pub fn line(&self) -> String {
        match self {
            State::Server(server) => server.line(),
            State::Client(client) => client.line(),
        }
    }
}

impl ServerState {
    /// Whether the server runs, in a word.
    pub(crate) fn status(&self) -> &'static str {
        match self.status {
            Status::Down => "down",
            Status::Paused => "paused",
            Status::Up => "up",
        }
    }

    pub(crate) fn role_text(&self) -> String {
        let role = self.role.map_or_default(|role| match role {
            ServerRole::Looking => "looking",
            ServerRole::PreparingToLead => "preparing to lead",
            ServerRole::Leading => "leading",
            ServerRole::Joining => "joining",
            ServerRole::Following => "following",
        });
        match self.leader {
            Some(leader) => format!("{role} s{leader}"),
            None => role.to_owned(),
        }
    }

    fn rows(&self) -> Vec<(&'static str, String)> {
        let vote = self.vote.map_or_default(|(epoch, zxid, server)| {
            format!("s{server} at {} (epoch {epoch})", zxid_name(zxid))
        });
        vec![
            ("status", self.status().to_owned()),
            ("start", self.starts.to_string()),
            ("role", self.role_text()),
            ("phase", self.phase.clone()),
            ("standing", self.standing.clone()),
            ("accepted epoch", self.accepted.to_string()),
            ("current epoch", self.current.to_string()),
            ("last logged", zxid_name(self.logged)),
            ("known durable", zxid_name(self.durable)),
            ("on disk", zxid_name(self.on_disk)),
            ("last committed", zxid_name(self.committed)),
            ("last applied", zxid_name(self.applied)),
            ("log in memory after", zxid_name(self.window_start)),
            ("vote", vote),
            ("election round", self.round.to_string()),
            ("learners", self.learners.join("\n")),
            ("sessions", self.sessions.to_string()),
            ("nodes", self.nodes.to_string()),
            ("inputs waiting", self.inputs.to_string()),
            ("disk operations", self.disk_operations.to_string()),
        ]
    }

    fn line(&self) -> String {
        if self.status == Status::Down {
            return format!("down, on disk {}", zxid_name(self.on_disk));
        }
        format!(
            "{}{} e{}/{} log {} disk {} commit {} applied {} queues {}/{}",
            if self.status == Status::Paused {
                "paused, "
            } else {
                ""
            },
            self.role_text(),
            self.accepted,
            self.current,
            zxid_name(self.logged),
            zxid_name(self.on_disk),
            zxid_name(self.committed),
            zxid_name(self.applied),
            self.inputs,
            self.disk_operations,
        )
    }
}

impl ClientState {
    fn rows(&self) -> Vec<(&'static str, String)> {
        let server = self.server.map_or_default(server_name);
        vec![
            ("connection", self.connection.clone()),
            ("server", server),
            ("session", format!("{:#x}", self.session)),
            ("pending", self.pending.to_string()),
            (
                "paused",
                if self.is_paused { "yes" } else { "no" }.to_owned(),
            ),
        ]
    }

    fn line(&self) -> String {
        let server = self
            .server
            .map_or_else(|| "no server".to_owned(), server_name);
        format!(
            "{} to {server}, session {:#x}, {} pending",
            self.connection, self.session, self.pending
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_has_the_old_and_the_new_value() {
        let before = State::Server(Box::default());
        let mut now = ServerState {
            status: Status::Up,
            role: Some(ServerRole::Following),
            leader: Some(2),
            ..ServerState::default()
        };
        now.committed = 0x1_0000_0002;
        let differences = State::Server(Box::new(now)).differences(Some(&before));
        let shown: Vec<(&str, &str, &str)> = differences
            .iter()
            .map(|(name, was, is)| (*name, was.as_str(), is.as_str()))
            .collect();
        assert_eq!(
            shown,
            [
                ("status", "down", "up"),
                ("role", "", "following s2"),
                ("last committed", "0.0", "1.2"),
            ]
        );
    }
}
