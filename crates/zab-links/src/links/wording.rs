//! The rejections whose advice names a setting. The ZooKeeper server has a config file, and a
//! `Node` has `Settings`, so each needs its own words.

use super::Rejection;
use alloc::format;
use alloc::string::ToString;
use quorum_proto::DecodeError;
use zk_types::ServerId;

/// Whose settings a message names.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wording {
    Server,
    Node,
}

impl Wording {
    pub(super) fn wrong_recipient(
        self,
        server: ServerId,
        recipient: ServerId,
        me: ServerId,
    ) -> Rejection {
        let setting = match self {
            Wording::Server => " (`myid`)",
            Wording::Node => "",
        };
        Rejection::Other(format!(
            "server {server} expects server {recipient} at this address, and this is server {me}; \
             check this server's id{setting} first, and then that server's addresses"
        ))
    }

    pub(super) fn has_moved(self, server: ServerId, known: &str) -> Rejection {
        Rejection::Other(match self {
            Wording::Server => format!(
                "server {server} has moved from {known}, and this server still has that address \
                 for it; if you moved it, correct server.{server} in this server's config file and \
                 restart; if it is a copy, stop it or correct all of its server.N lines"
            ),
            Wording::Node => format!(
                "node {server} has moved from {known}, and this node still has that address for \
                 it; if you moved it, correct this node's member list and restart; if it is a \
                 copy, stop it or correct all addresses in its member list"
            ),
        })
    }

    pub(super) fn undecodable(self, error: DecodeError) -> Rejection {
        Rejection::Other(match (self, error) {
            (Wording::Node, DecodeError::Port(kind)) => format!(
                "a handshake is meant for another port (kind {kind}): check that the quorum port \
                 and the election port are not swapped, in a member list or where this node listens"
            ),
            (Wording::Node, DecodeError::Length { claimed, max }) => {
                let hint = match claimed.to_be_bytes() {
                    [0x16, 3, ..] => "it is TLS, and this node does not use TLS",
                    _ => "check that only nodes of this cluster connect to this port",
                };
                format!("a frame claims {claimed} bytes, between 1 and {max} are allowed: {hint}")
            }
            (_, _) => error.to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_server_is_told_of_its_config_file() {
        let length = |claimed| DecodeError::Length { claimed, max: 9 };
        for (wording, is_named) in [(Wording::Server, true), (Wording::Node, false)] {
            let [one, two, three] = [1, 2, 3].map(ServerId);
            for (why, setting) in [
                (wording.wrong_recipient(one, two, three), "myid"),
                (wording.has_moved(one, "a:1:2"), "server.N"),
                (wording.undecodable(DecodeError::Port(1)), "server.N"),
                (wording.undecodable(length(0x1603_0100)), "sslQuorum"),
                (wording.undecodable(length(u32::MAX)), "migrate.from"),
            ] {
                assert_eq!(why.to_string().contains(setting), is_named, "{why}");
            }
        }
    }
}
