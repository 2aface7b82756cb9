//! Tests of the client against scripted server replies.

mod harness;
mod probes;
mod properties;
mod sasl;
mod server_list;
mod sessions;
mod traffic;
mod watching;
