#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod acceptor;
mod established;
mod handshaker;
mod messages;
mod stream;

pub use established::Established;
pub use handshaker::Handshaker;
pub use stream::Stream;
