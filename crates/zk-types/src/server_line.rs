//! A line `server.N=` of a server with one address.

use crate::member::{ClientAddress, Member, PeerRole, ServerLineError};
use crate::{MemberAddress, ServerId};
use alloc::string::{String, ToString};
use alloc::vec;

/// One server of an ensemble with one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLine {
    /// Its id.
    pub id: ServerId,
    /// Name or address, without brackets.
    pub host: String,
    /// The port that learners connect to.
    pub quorum_port: u16,
    /// The port for election notifications.
    pub election_port: u16,
    /// Whether it votes.
    pub role: PeerRole,
    /// The client address, if the line has one.
    pub client: Option<ClientAddress>,
}

impl ServerLine {
    /// Reads `server.<number>=<text>`.
    ///
    /// # Errors
    /// When the line is malformed, or has several addresses or a TLS port.
    pub fn parse(number: &str, text: &str) -> Result<ServerLine, ServerLineError> {
        let id = number
            .parse::<u64>()
            .ok()
            .filter(|id| i64::try_from(*id).is_ok());
        ServerLine::of(ServerId(id.ok_or(ServerLineError::Id)?), text)
    }

    /// Reads the text after `server.N=` for server `id`.
    ///
    /// # Errors
    /// When the text is malformed, or has several addresses or a TLS port.
    pub fn of(id: ServerId, text: &str) -> Result<ServerLine, ServerLineError> {
        if text.contains('|') {
            return Err(ServerLineError::ManyAddresses);
        }
        let mut secure = text.split(';').skip(2);
        if secure.any(|secure| !secure.trim().is_empty()) {
            return Err(ServerLineError::SecureClientPort);
        }
        let text = text.trim_end_matches([';', ' ']);
        let Member {
            role,
            mut addresses,
            client,
            ..
        } = Member::parse(text)?;
        let address = addresses.pop().expect("a server has an address");
        Ok(ServerLine {
            id,
            host: address.host,
            quorum_port: address.quorum_port,
            election_port: address.election_port,
            role,
            client,
        })
    }

    /// The text after `server.N=` in canonical form.
    pub fn canonical(&self) -> String {
        Member::from(self).to_string()
    }
}

impl From<&ServerLine> for Member {
    fn from(line: &ServerLine) -> Self {
        Member {
            role: line.role,
            addresses: vec![MemberAddress {
                host: line.host.clone(),
                quorum_port: line.quorum_port,
                election_port: line.election_port,
            }],
            client: line.client.clone(),
            ..Member::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical(text: &str) -> Result<String, ServerLineError> {
        ServerLine::parse("1", text).map(|line| line.canonical())
    }

    #[test]
    fn every_form_has_its_canonical_one() {
        for (text, expected) in [
            ("h:2888:3888", "h:2888:3888:participant"),
            ("h:2888:3888:PARTICIPANT", "h:2888:3888:participant"),
            ("h:2888:3888:observer", "h:2888:3888:observer"),
            ("h:2888:3888;2181", "h:2888:3888:participant;0.0.0.0:2181"),
            (
                "h:2888:3888:participant;c:2181",
                "h:2888:3888:participant;c:2181",
            ),
            ("[::1]:1:2;[::2]:3", "[::1]:1:2:participant;[::2]:3"),
            ("h:2888:3888;", "h:2888:3888:participant"),
        ] {
            assert_eq!(canonical(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn malformed_lines_are_rejected() {
        for (text, expected) in [
            ("", ServerLineError::Form),
            ("h", ServerLineError::Form),
            ("h:2888", ServerLineError::Form),
            ("h:2888:x", ServerLineError::Form),
            ("h:2888:3888:leader", ServerLineError::Form),
            ("h:2888:3888:observer:1", ServerLineError::Form),
            ("h:0:3888", ServerLineError::Form),
            (":1:2", ServerLineError::Form),
            ("[::1:1:2", ServerLineError::Form),
            ("h:1:1", ServerLineError::SamePorts),
            ("h:1:2|g:1:2", ServerLineError::ManyAddresses),
            ("h:1:2;;2281", ServerLineError::SecureClientPort),
        ] {
            assert_eq!(canonical(text), Err(expected), "{text}");
        }
        for number in ["-1", "x", "", "9223372036854775808"] {
            let error = ServerLine::parse(number, "h:1:2").unwrap_err();
            assert_eq!(error, ServerLineError::Id, "{number}");
        }
    }
}
