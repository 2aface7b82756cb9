//! The client against a server that a test plays by hand.

mod bench;
mod moving;
mod properties;
mod proving;
mod sessions;
mod traffic;
mod watching;
