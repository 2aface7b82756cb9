//! Finds the settings that the old ensemble's data needs, and that this server lacks.
//!
//! A search of the tree is too slow for every `srvr`. So a snapshot is searched once, and each
//! transaction adds to the result. That also notices short-lived znodes.

use super::outcome::parts_of;
use ops_core::finish::{Setting, Settings};
use zk_types::{Acl, NodeKind, Txn};
use znode_tree::{Limit, Tree, TreeConfig};

/// The schemes that `config` rejects in an ACL, although Apache may accept them.
fn missing_schemes(config: &TreeConfig) -> impl Iterator<Item = (&'static str, Setting)> {
    let schemes = [
        (config.digest, "digest", Setting::Digest),
        (config.sasl, "sasl", Setting::Sasl),
        (config.x509, "x509", Setting::X509),
    ];
    let missing = schemes.into_iter().filter(|(is_on, ..)| !is_on);
    missing.map(|(_, scheme, setting)| (scheme, setting))
}

pub(crate) fn note_snapshot(lacks: &mut Settings, tree: &Tree, config: &TreeConfig) {
    if !config.extended_types && tree.has_ttl_nodes() {
        lacks.insert(Setting::ExtendedTypes);
    }
    for (scheme, setting) in missing_schemes(config) {
        if tree.has_acl_of_scheme(scheme) {
            lacks.insert(setting);
        }
    }
}

pub(crate) fn note_transaction(lacks: &mut Settings, txn: &Txn, config: &TreeConfig) {
    for part in parts_of(txn) {
        let acl: &[Acl] = if let Txn::Create(create) = part {
            if !config.extended_types && matches!(create.kind, NodeKind::Ttl(_)) {
                lacks.insert(Setting::ExtendedTypes);
            }
            &create.acl
        } else if let Txn::SetAcl { acl, .. } = part {
            acl
        } else {
            continue;
        };
        for (scheme, setting) in missing_schemes(config) {
            if acl.iter().any(|entry| entry.scheme == scheme) {
                lacks.insert(setting);
            }
        }
    }
}

/// Quotas are few, so they are read as they are now.
pub(crate) fn note_quotas(lacks: &mut Settings, tree: &Tree, config: &TreeConfig) {
    let mut limits = tree
        .quotas()
        .flat_map(|it| [it.limits.count, it.limits.bytes]);
    if !config.enforce_quota && limits.any(|limit| matches!(limit, Some(Limit::Hard(_)))) {
        lacks.insert(Setting::EnforceQuota);
    }
}
