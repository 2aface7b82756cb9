#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

pub mod hash;
pub mod notes;
pub mod replay;
pub mod shared_list;
pub mod story;
pub mod trace;
pub mod view;
