//! Client protocol tests against in-memory servers.

mod acl;
mod audit;
mod authentication;
mod bootstrap;
mod check_order;
mod digests;
mod durability;
mod ensemble;
mod finish;
mod four_letter;
mod framing;
mod growing;
mod handshake;
mod holding;
mod keeper;
mod kerberos;
mod large_values;
mod leases;
mod limits;
mod local_sessions;
mod memory;
mod migration;
mod multi;
#[cfg(mutants)]
mod mutants;
mod observers;
mod operators;
mod ordering;
mod pages;
mod peer_auth;
mod read_only;
mod reconfig;
mod released_data;
mod reserves;
mod sessions;
mod stale_members;
mod status;
#[path = "../support/mod.rs"]
mod support;
mod transcripts;
mod turns;
mod waiting;
mod watch_replay;
mod watches;
mod worked_packets;
mod znodes;
