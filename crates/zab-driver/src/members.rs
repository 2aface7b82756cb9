//! Member lists as text, for command lines and config files.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use zab_node::{MemberAddress, ServerId};
use zk_types::Member;

/// The voters of a cluster. As text: `1=host:2888:3888,2=[::1]:2889:3889`, with the quorum port
/// before the election port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(BTreeMap<ServerId, MemberAddress>);

/// Why a text is not a member list or an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseError {
    /// This entry of a list does not start with an id.
    #[error(
        "invalid member `{0}`; write ID=HOST:QUORUM_PORT:ELECTION_PORT, with an id from 0 to 255"
    )]
    Member(String),
    /// This address is malformed.
    #[error(
        "invalid address `{0}`; write HOST:QUORUM_PORT:ELECTION_PORT, with two different ports"
    )]
    Address(String),
    /// A list has this id twice.
    #[error("node {0} is in the member list twice; give each member its own id")]
    Duplicate(ServerId),
    /// The text is blank.
    #[error("the member list is empty; write ID=HOST:QUORUM_PORT:ELECTION_PORT for each member")]
    Empty,
    /// This entry of a list holds several members.
    #[error("a comma is missing in `{}`; separate the members with commas", .0.escape_debug())]
    MissingComma(String),
    /// A list has a blank entry.
    #[error("the member list has a comma with no member before or after it; remove that comma")]
    ExtraComma,
    /// A list is in the syntax of ZooKeeper's config file.
    #[error(
        "the member list has ZooKeeper's prefix `server.`; remove it, and separate the members with commas"
    )]
    ServerPrefix,
    /// A list has quotes.
    #[error("the member list has quotes; remove them")]
    Quotes,
    /// A list was read from a file in another encoding.
    #[error("the member list is not UTF-8 text; save it as UTF-8, not as UTF-16")]
    NotUtf8,
}

/// Parses `HOST:QUORUM_PORT:ELECTION_PORT`. An IPv6 address is in brackets.
///
/// # Errors
/// When the text has another form.
pub fn parse_address(text: &str) -> Result<MemberAddress, ParseError> {
    // ZooKeeper's syntax also has roles and client ports, which a node would ignore.
    let ends_in_port = text.trim().ends_with(|last: char| last.is_ascii_digit());
    let member = Member::parse(text).ok();
    let member = member.filter(|_| ends_in_port && !text.contains([';', '|']));
    let address = member.and_then(|mut member| member.addresses.pop());
    let address = address.filter(|it| it.quorum_port != it.election_port);
    address.ok_or_else(|| ParseError::Address(text.to_owned()))
}

/// Names the usual mistakes in a list that was typed by hand.
fn check_typing(text: &str) -> Result<(), ParseError> {
    let entries = || text.split(',').map(str::trim);
    // UTF-16 without a byte order mark is valid UTF-8, with a NUL beside each letter.
    if text.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        Err(ParseError::NotUtf8)
    } else if text.trim().is_empty() {
        Err(ParseError::Empty)
    } else if text.contains(['"', '\'', '“', '”', '‘', '’']) {
        Err(ParseError::Quotes)
    } else if entries().any(|entry| entry.starts_with("server.")) {
        Err(ParseError::ServerPrefix)
    } else if let Some(entry) = entries().find(|entry| entry.matches('=').count() > 1) {
        Err(ParseError::MissingComma(entry.to_owned()))
    } else if entries().any(str::is_empty) {
        Err(ParseError::ExtraComma)
    } else {
        Ok(())
    }
}

impl FromStr for Members {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Members, ParseError> {
        check_typing(text)?;
        let mut members = BTreeMap::new();
        for entry in text.split(',') {
            let invalid = || ParseError::Member(entry.to_owned());
            let (id, address) = entry.split_once('=').ok_or_else(invalid)?;
            let id = ServerId(id.trim().parse::<u8>().map_err(|_| invalid())?.into());
            if members.insert(id, parse_address(address)?).is_some() {
                return Err(ParseError::Duplicate(id));
            }
        }
        Ok(Members(members))
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (id, address) in &self.0 {
            match &address.host {
                host if host.contains(':') => write!(f, "{separator}{id}=[{host}]")?,
                host => write!(f, "{separator}{id}={host}")?,
            }
            write!(f, ":{}:{}", address.quorum_port, address.election_port)?;
            separator = ",";
        }
        Ok(())
    }
}

impl FromIterator<(ServerId, MemberAddress)> for Members {
    fn from_iter<I: IntoIterator<Item = (ServerId, MemberAddress)>>(members: I) -> Members {
        Members(members.into_iter().collect())
    }
}

impl Deref for Members {
    type Target = BTreeMap<ServerId, MemberAddress>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
