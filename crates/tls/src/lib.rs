#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

#[cfg_attr(not(feature = "key-stores"), expect(dead_code, reason = "no BER"))]
mod asn1;
mod certificate;
mod config;
mod constraints;
#[cfg(feature = "key-stores")]
mod decrypt;
mod error;
mod expiry;
#[doc(hidden)]
pub mod fuzzing;
#[cfg(feature = "key-stores")]
mod hashes;
mod hosts;
#[cfg(feature = "key-stores")]
mod jks;
mod keys;
mod names;
mod options;
mod own;
mod path;
mod pem;
#[cfg(feature = "key-stores")]
mod pkcs12;
mod policy;
mod refusal;
mod reload;
mod revocation;
mod session;
mod signature;
mod store;
mod subject;
mod trust;

pub use config::{Acceptor, Connector};
pub use error::TlsError;
pub use expiry::Expiry;
pub use hosts::HostLookup;
pub use options::{ClientAuth, OptionError, Password, Store, StoreKind, TlsOptions};
pub use reload::Stores;
pub use session::{Session, is_tls, wants_tls};
pub use subject::subject_of;
