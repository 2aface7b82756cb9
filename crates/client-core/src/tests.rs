//! Tests of the client against scripted server replies.

mod attempts;
mod closing;
mod harness;
mod mixed_watches;
mod properties;
mod renewal;
mod sasl;
mod server_list;
mod sessions;
mod traffic;
mod unknown;
mod watching;
