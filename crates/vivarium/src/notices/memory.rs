//! Log messages about the memory limit.

use super::messages::UNDESCRIBED;
use replica::MemoryPressure;
use vivarium_log::Level;

pub(super) fn message(pressure: MemoryPressure) -> (Level, String) {
    let text = match pressure {
        MemoryPressure::High {
            used,
            limit,
            server,
        } => format!(
            "the data takes {} KiB, {} % of the {} KiB that server {server}'s memory limit allows; delete znodes or \
             raise vivarium.memoryLimit, because writes that exceed it fail with QuotaExceeded; set \
             vivarium.legacyErrorCodes=true if you use node-zookeeper-client, kazoo before 2.10 or a Java client before \
             3.7, which crash on that code",
            used >> 10,
            used * 100 / limit.max(1),
            limit >> 10
        ),
        MemoryPressure::WritesRefused { server } => format!(
            "is refusing writes that grow the data, because server {server}'s memory limit is reached; delete znodes \
             or raise vivarium.memoryLimit"
        ),
        MemoryPressure::Disconnected {
            session,
            ip,
            port,
            bytes,
            watch_bytes,
            ..
        } => format!(
            "disconnected {}{} to free memory: it held {} KiB of watches and {} KiB of unread replies, requests and \
             identities; fix that client, or raise vivarium.memoryLimit",
            std::net::SocketAddr::new(ip, port),
            session.map_or_else(String::new, |session| format!(" (session {session})")),
            watch_bytes >> 10,
            (bytes - watch_bytes) >> 10
        ),
        MemoryPressure::Normal => {
            return (
                Level::Info,
                "the data is well below the memory limit again".to_owned(),
            );
        }
        _ => return (Level::Info, UNDESCRIBED.to_owned()),
    };
    (Level::Warn, text)
}
