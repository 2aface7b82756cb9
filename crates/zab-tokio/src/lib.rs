#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod builder;
mod changes;
mod clock;
mod driver;
mod error;
mod handle;
mod lifecycle;
mod link;
mod members;
mod network;
mod notice;
mod requests;
mod status;
mod stream;
mod waiting;

pub use builder::Builder;
pub use changes::{Change, Changes};
pub use error::{Error, StartError, StopReason};
pub use handle::Handle;
pub use members::{Members, ParseError, parse_address};
pub use notice::Notice;
pub use serde;
pub use status::Status;
pub use zab_node;
pub use zab_node::{
    Context, MemberAddress, Need, RequestError, Role, ServerId, Settings, Snapshot, StateDigest,
    StateMachine, Zxid,
};
