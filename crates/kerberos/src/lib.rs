#![doc = include_str!("../README.md")]

mod context;
mod exchange;
mod library;
mod login;
mod tickets;

pub use exchange::{Exchange, Keytab, Step};
pub use login::{Login, ServiceExchange, ServiceStep};

/// A Kerberos setup or authentication failure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KerberosError(String);
