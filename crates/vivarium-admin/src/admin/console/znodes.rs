//! Reads one znode.

use super::acl;
use super::failure::{Failure, Outcome, required};
use super::viewer::Viewer;
use crate::admin::Admin;
use crate::admin::json::{Fields, Json, field};
use crate::http::Request;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use replica::Replica;
use zk_types::{Acl, NodeKind, Stat};
use znode_tree::{AclEntry, Tree};

/// A znode's metadata, which the page polls to notice changes.
pub(super) async fn stat(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let read = move |replica: &Replica, path: &str| {
        let stat = replica.tree().exists(path, &viewer.identities());
        let stat = stat.map_err(Failure::unreadable)?;
        Ok(metadata(replica.tree(), path, &stat))
    };
    viewer.read(admin, required(request, "path")?, read).await
}

/// A znode's data, ACL and metadata.
pub(super) async fn node(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let path = required(request, "path")?;
    let read = move |replica: &Replica, path: &str| {
        let (tree, identities) = (replica.tree(), viewer.identities());
        let (data, stat) = (tree.get_data(path, &identities)).map_err(Failure::unreadable)?;
        let (acl, _) = (tree.get_acl(path, &identities)).map_err(Failure::unreadable)?;
        let entry = |it: AclEntry<'_>| {
            let entry = Acl {
                perms: it.perms,
                scheme: it.scheme.to_string(),
                id: it.id.to_string(),
            };
            match viewer {
                // Even an ACL that makes everybody an administrator does not show its digests.
                Viewer::Anonymous => acl::show(&acl::without_digest(&entry)),
                Viewer::SuperUser => acl::show(&entry),
            }
        };
        let acl: Vec<String> = acl.map(entry).collect();
        Ok((data.cloned(), acl, metadata(tree, path, &stat)))
    };
    let (data, acl, metadata) = viewer.read(admin, path, read).await?;
    let data = data.as_deref().unwrap_or_default();
    let mut fields = vec![
        field("path", path),
        field("data", STANDARD.encode(data)),
        field("is_text", is_text(data)),
        field("acl", acl.join(",")),
        field("acl_entries", Json::from_iter(acl)),
    ];
    fields.extend(metadata);
    Ok(fields)
}

/// The part of a znode's metadata that listings show.
pub(super) fn summary(tree: &Tree, path: &str, stat: &Stat) -> Fields {
    let owner = stat.ephemeral_owner;
    let (kind, ttl_ms) = match tree.kind_of(path) {
        Some(NodeKind::Ephemeral(_)) => ("ephemeral", None),
        Some(NodeKind::Container) => ("container", None),
        Some(NodeKind::Ttl(ttl_ms)) => ("ttl", Some(ttl_ms)),
        Some(NodeKind::Persistent) | None => ("persistent", None),
    };
    vec![
        field("children", stat.num_children),
        field("bytes", stat.data_length),
        field("owner", (owner.0 != 0).then(|| owner.to_string())),
        field("kind", kind),
        field("ttl_ms", ttl_ms),
    ]
}

/// Zxids are text, because they can have more digits than a JavaScript number.
fn metadata(tree: &Tree, path: &str, stat: &Stat) -> Fields {
    let mut fields = summary(tree, path, stat);
    fields.extend([
        field("version", stat.version),
        field("acl_version", stat.aversion),
        field("child_version", stat.cversion),
        field("created", stat.ctime.0),
        field("changed", stat.mtime.0),
        field("czxid", stat.czxid.to_string()),
        field("mzxid", stat.mzxid.to_string()),
        field("pzxid", stat.pzxid.to_string()),
    ]);
    fields
}

/// Whether a text field returns the same bytes. Browsers replace invalid UTF-8, normalise line ends,
/// and may drop NULs and a byte-order mark.
fn is_text(data: &[u8]) -> bool {
    let text = std::str::from_utf8(data);
    text.is_ok_and(|text| !text.contains(['\r', '\0']) && !text.starts_with('\u{feff}'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_text_field_keeps_is_text() {
        for text in ["", "two\nlines\t", "\u{1f600}", "a\u{feff}"] {
            assert!(is_text(text.as_bytes()), "{text:?}");
        }
        let face = "\u{1f600}".as_bytes();
        // The first input is as long as its replacement character.
        for data in [
            &face[..3],
            b"\r\r\xff",
            b"a\r\n",
            b"a\0",
            "\u{feff}a".as_bytes(),
        ] {
            assert!(!is_text(data), "{data:x?}");
        }
    }
}
