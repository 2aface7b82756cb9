//! Parses a member's response to `srvr`.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;

/// The state of a member that serves clients.
#[derive(Clone, Debug)]
pub(super) struct Status {
    pub(super) mode: String,
    pub(super) zxid: u64,
}

impl Status {
    /// `None` if the server is not serving.
    pub(super) fn parse(answer: &str) -> Option<Status> {
        let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
        let zxid = field("Zxid: 0x").and_then(|zxid| u64::from_str_radix(zxid, 16).ok());
        Some(Status {
            mode: field("Mode: ")?.to_owned(),
            zxid: zxid.unwrap_or_default(),
        })
    }
}

/// Serving clients is not enough: a partitioned server may be read-only, and a misconfigured one
/// standalone. A voter at that address is another server, such as the one that is being replaced.
/// Its answer would give the vote to a server that may not even run.
pub(super) fn check_caught_up(answer: &str) -> Result<(), String> {
    let Status { mode, .. } = Status::parse(answer).ok_or("it is not serving yet")?;
    match &*mode {
        "observer" => Ok(()),
        "follower" | "leader" => Err(format!(
            "a {mode} answers at its client address; check that no other server uses that address"
        )),
        _ => Err(format!("its mode is {mode}, so it follows no leader")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_with_a_leader_has_caught_up() {
        assert_eq!(check_caught_up("Zxid: 0x1\nMode: observer\n"), Ok(()));
        for answer in ["Mode: read-only\n", "Mode: standalone\n", "not serving\n"] {
            assert!(check_caught_up(answer).is_err(), "{answer}");
        }
    }
}
