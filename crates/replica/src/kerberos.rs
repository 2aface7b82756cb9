//! The messages between a server and its shell's Kerberos library.

use crate::api::ConnId;
use alloc::string::String;
use alloc::vec::Vec;

/// A token of a client; see [`crate::io::Output::ClientKerberos`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KerberosToken {
    /// The client's connection.
    pub conn: ConnId,
    /// The GSSAPI token.
    pub token: Vec<u8>,
}

/// The result of processing a token; see [`crate::io::Input::ClientKerberos`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KerberosAnswer {
    /// The next token for the client.
    Token(Vec<u8>),
    /// The client is this principal.
    Proven(String),
    /// Authentication failed.
    Refused,
}
