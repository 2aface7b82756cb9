//! Selects the notes in which a server says why it refused a request or closed a connection.

use sim_oracles::violation::Violation;
use sim_script::members::address;
use sim_script::names::client_name;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// What a note explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// A closed link between servers.
    Link,
    /// The error `QuotaExceeded`. The leader explains it, whichever server has the client.
    Quota,
    /// Another refusal, or a client's closed connection.
    Client,
}

/// How the notes begin. The first match counts.
const BEGINNINGS: [(&str, Topic); 12] = [
    ("rejected a peer", Topic::Link),
    ("has lost server", Topic::Link),
    ("received an illegal message", Topic::Link),
    ("leaves its silent leader", Topic::Link),
    ("rejects writes", Topic::Quota),
    ("finds the quota", Topic::Quota),
    ("refused ", Topic::Client),
    ("rejected ", Topic::Client),
    ("disconnect", Topic::Client),
    ("closed ", Topic::Client),
    ("evicted ", Topic::Client),
    ("has no SASL users", Topic::Client),
];

/// `None` if a server's note gives no reason.
pub fn topic(note: &str) -> Option<Topic> {
    let found = BEGINNINGS.iter().find(|(start, _)| note.starts_with(start));
    found.map(|(_, topic)| *topic)
}

/// The words of a violation, with the addresses and the session of its clients.
pub(crate) struct Concerned(BTreeSet<String>);

impl Concerned {
    pub(crate) fn new(violation: &Violation, servers: usize, session: Option<i64>) -> Self {
        let mut words = BTreeSet::from_iter(names(&violation.seen).map(str::to_owned));
        words.extend(violation.who.iter().cloned());
        words.extend(session.map(|id| format!("{id:#x}")));
        for node in servers..usize::from(u8::MAX) {
            if words.contains(&client_name(node - servers)) {
                words.insert(address(node).to_string());
            }
        }
        Concerned(words)
    }

    pub(crate) fn has_machine(&self, node: usize) -> bool {
        node < usize::from(u8::MAX) && self.0.contains(&address(node).to_string())
    }

    /// Whether the note gives a reason that bears on the violation. Those for other clients do not.
    pub(crate) fn is_reason(&self, who: &str, note: &str) -> bool {
        let Some(topic) = topic(note).filter(|_| is_server(who)) else {
            return false;
        };
        let has_any = |is_of_kind: fn(&str) -> bool| self.0.iter().any(|word| is_of_kind(word));
        let is_by_concerned = self.0.contains(who) || !has_any(is_server);
        let clients = || names(note).filter(|word| is_client(word));
        match topic {
            Topic::Link => is_by_concerned && !has_any(is_client),
            Topic::Quota => self.0.contains("QuotaExceeded"),
            Topic::Client if has_any(is_client) && clients().next().is_some() => {
                clients().any(|word| self.0.contains(word))
            }
            Topic::Client => is_by_concerned,
        }
    }
}

/// The words of a text. IPv6 addresses stay whole.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split([' ', '\'']);
    words.map(|word| word.trim_matches(|letter: char| letter.is_ascii_punctuation()))
}

fn is_server(word: &str) -> bool {
    word.strip_prefix('s')
        .is_some_and(|id| id.parse::<u8>().is_ok())
}

/// Servers name a client by its session or its address.
fn is_client(word: &str) -> bool {
    word.starts_with("0x") || word.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_oracles::rule::Rule;

    #[test]
    fn only_the_reasons_for_the_concerned_client_count() {
        let violation = Rule::WriteResult.violated("seen").client(0).server(0);
        let concerned = Concerned::new(&violation, 3, Some(0x1f));
        for (who, note, counts) in [
            ("s1", "refused 10.0.0.4: 2 connections are open", true),
            ("s1", "refused 10.0.0.5: 2 connections are open", false),
            ("s3", "refused a request of session 0x1f: why", true),
            ("s1", "refused a request of session 0x20: why", false),
            ("s1", "closed 2 held connections: why", true),
            ("s2", "closed 2 held connections: why", false),
            ("s1", "rejected a peer: why", false),
            ("s1", "refused a connection from fd00::1: why", false),
        ] {
            assert_eq!(concerned.is_reason(who, note), counts, "{who} {note}");
        }
    }
}
