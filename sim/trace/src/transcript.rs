//! What a scenario prints, and checks its expected lines against: the run's notes, and what
//! happens to its clients. It is kept apart from the notes, so that a scenario has the report and
//! the trace of its seed.

use crate::trace::clock;
use sim_environment::Micros;
use sim_script::names::{client_name, server_name};
use std::collections::BTreeMap;
use std::fmt;
use zk_types::SessionId;

#[derive(Clone, Debug)]
pub struct Note {
    pub time: Micros,
    /// The subject: a server (`s1`), a client (`c1`), `all` or `fault`.
    pub who: String,
    pub what: String,
}

impl Note {
    /// Its line, without the time.
    pub fn text(&self) -> String {
        format!("{} {}", self.who, self.what)
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", clock(self.time), self.text())
    }
}

/// The default keeps nothing.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    is_kept: bool,
    /// In the order in which they happened, also within one microsecond.
    lines: Vec<Note>,
    clients: BTreeMap<SessionId, usize>,
}

impl Transcript {
    pub fn keep(&mut self) {
        self.is_kept = true;
    }

    pub fn add(&mut self, time: Micros, who: &str, what: impl fmt::Display) {
        if self.is_kept {
            let (who, what) = (who.to_owned(), what.to_string());
            self.lines.push(Note { time, who, what });
        }
    }

    pub fn on_session(&mut self, session: SessionId, client: usize) {
        if self.is_kept {
            self.clients.insert(session, client);
        }
    }

    /// Names the sessions of clients, and counts those of probes and storms.
    pub fn on_expired(&mut self, time: Micros, server: usize, sessions: &[SessionId]) {
        let server = server_name(server);
        let clients = sessions.iter().filter_map(|it| self.clients.get(it));
        let clients = Vec::from_iter(clients.copied().map(client_name));
        for client in &clients {
            self.add(time, &server, format!("expires the session of {client}"));
        }
        match sessions.len() - clients.len() {
            0 => {}
            1 => self.add(time, &server, "expires another session"),
            others => self.add(time, &server, format!("expires {others} other sessions")),
        }
    }

    pub fn lines(&self) -> &[Note] {
        &self.lines
    }
}
