//! The simulator's integration tests, in one binary.

mod beyond;
mod breakage;
mod catalogue;
mod debugger;
mod diagrams;
mod disks;
mod failover;
mod golden;
mod integrity;
mod members;
mod migration;
mod mishaps;
mod one_bad_server;
mod operator;
mod output;
mod scenario_files;
mod scenarios;
mod scripts;
mod seeds;
mod shrinking;
mod sweep;
mod volumes;
mod workloads;
