//! Formats the ACL of a request without secrets.
//!
//! People type passwords into the id of any scheme, as in `auth:user:password:cdrwa`, and the log
//! also has the requests that failed. So only what is known to be a name is shown.

use super::{FIELD_BYTES_MAX, cut};
use alloc::string::String;
use auth::DigestAlgorithm;
use core::net::IpAddr;
use zk_types::{Perms, RawAcl};

const HIDDEN: &str = "…";

/// `is_stored` says that the ACL was accepted, so that its ids are valid.
pub(super) fn format_acl(
    entries: &[RawAcl<'_>],
    is_stored: bool,
    digest: DigestAlgorithm,
) -> String {
    let letters = [
        (Perms::CREATE, 'c'),
        (Perms::DELETE, 'd'),
        (Perms::READ, 'r'),
        (Perms::WRITE, 'w'),
        (Perms::ADMIN, 'a'),
    ];
    let mut text = String::new();
    for entry in entries {
        if text.len() > FIELD_BYTES_MAX {
            break;
        }
        if !text.is_empty() {
            text.push(',');
        }
        let scheme = entry.scheme.as_deref().unwrap_or_default();
        let id = entry.id.as_deref().unwrap_or_default();
        match (scheme, id.split_once(':')) {
            // The server ignores this id.
            ("auth", _) => text.push_str("auth:"),
            ("digest", Some(_)) => text.extend(["digest:", digest.user_of(id)]),
            ("sasl", Some((user, _))) => text.extend(["sasl:", user, ":", HIDDEN]),
            ("x509", Some((name, _))) if is_name(scheme, name, is_stored) => {
                text.extend(["x509:", name, ":", HIDDEN]);
            }
            _ if is_name(scheme, id, is_stored) => text.extend([scheme, ":", id]),
            ("world" | "ip" | "digest" | "x509", _) => text.extend([scheme, ":", HIDDEN]),
            _ => text.extend([HIDDEN, ":", HIDDEN]),
        }
        text.push(':');
        let given = letters
            .iter()
            .filter(|(perm, _)| entry.perms.intersects(*perm));
        text.extend(given.map(|(_, letter)| letter));
    }
    cut(&text, FIELD_BYTES_MAX)
}

/// Whether an id has the form of a name in its scheme.
fn is_name(scheme: &str, id: &str, is_stored: bool) -> bool {
    match scheme {
        "world" => id == "anyone",
        "ip" => {
            let (address, bits) = id.split_once('/').unwrap_or((id, "0"));
            is_stored || address.parse::<IpAddr>().is_ok() && bits.parse::<u8>().is_ok()
        }
        "sasl" => true,
        "x509" => id.contains('=') && !id.contains(':'),
        _ => false,
    }
}
