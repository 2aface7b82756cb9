#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]
#![allow(missing_docs, reason = "items that were private in shell-std")]

pub mod addresses;
pub mod around;
pub mod by_socket;
pub mod clock;
pub mod compat;
pub mod descriptors;
pub mod encryption;
pub mod event;
pub mod failure;
pub mod file_updates;
pub mod listening;
pub mod look;
pub mod server_loop;
pub mod settings;
pub mod starting;
pub mod unsent;

pub use around::Listener;
pub use clock::Clock;
