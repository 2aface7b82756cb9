//! The oracles. They look at disks, connections and applied transactions, and share no code with the servers. They also
//! check real servers, so no module below imports the simulation; `evidence` defines their input.

pub(crate) mod acl;
pub(crate) mod admission;
pub(crate) mod asked;
pub(crate) mod broken;
pub(crate) mod bytes;
pub(crate) mod chains;
pub(crate) mod clients;
pub(crate) mod closes;
pub(crate) mod durability;
pub(crate) mod evidence;
pub(crate) mod failover;
pub(crate) mod history;
pub(crate) mod holding;
pub(crate) mod image;
pub(crate) mod keeper;
pub(crate) mod ledger;
pub(crate) mod liveness;
pub(crate) mod login;
#[cfg(test)]
mod made_up;
pub(crate) mod memory;
pub(crate) mod model;
pub(crate) mod peer_auth;
pub(crate) mod peer_frames;
pub(crate) mod peers;
pub(crate) mod policy;
pub(crate) mod quorum_model;
pub(crate) mod reads;
pub(crate) mod reaping;
pub(crate) mod resumes;
pub(crate) mod sessions;
pub(crate) mod syncs;
pub(crate) mod timeline;
pub(crate) mod txn;
pub(crate) mod views;
pub(crate) mod votes;
pub(crate) mod watches;
pub(crate) mod wire;
