//! One file per suite.

pub(super) mod c;
pub(super) mod certificates;
pub(super) mod clickhouse;
pub(super) mod console;
pub(super) mod curator;
pub(super) mod go;
pub(super) mod java_shell;
pub(super) mod kazoo;
pub(super) mod kazoo_tests;
pub(super) mod kerberos;
pub(super) mod locks;
pub(super) mod members;
pub(super) mod memory;
pub(super) mod migration;
pub(super) mod node;
pub(super) mod rust;
pub(super) mod sasl;
pub(super) mod shared;
pub(super) mod systems;
pub(super) mod testbeds;
pub(super) mod tls;
pub(super) mod upgrade;
