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
mod split_watches;
mod traffic;
mod unknown;
mod watching;
