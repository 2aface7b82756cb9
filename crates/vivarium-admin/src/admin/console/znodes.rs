//! Reads one znode.

use super::failure::{Failure, Outcome, required};
use super::viewer::Viewer;
use crate::admin::Admin;
use crate::admin::json::{Members, member};
use crate::http::Request;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use replica::Replica;
use zk_types::Stat;
use znode_tree::AclEntry;

/// A znode's metadata, which the page polls to notice changes.
pub(super) async fn stat(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let read = move |replica: &Replica, path: &str| {
        let stat = replica.tree().exists(path, &viewer.identities());
        stat.map_err(Failure::unreadable)
    };
    let stat = viewer.read(admin, required(request, "path")?, read).await?;
    Ok(metadata(&stat))
}

/// A znode's data, ACL and metadata.
pub(super) async fn node(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let path = required(request, "path")?;
    let read = move |replica: &Replica, path: &str| {
        let (tree, identities) = (replica.tree(), viewer.identities());
        let (data, stat) = (tree.get_data(path, &identities)).map_err(Failure::unreadable)?;
        let (acl, _) = (tree.get_acl(path, &identities)).map_err(Failure::unreadable)?;
        let entry = |it: AclEntry<'_>| format!("{}:{}:{}", it.scheme, it.id, it.perms.letters());
        let acl: Vec<String> = acl.map(entry).collect();
        Ok((data.cloned(), acl, stat))
    };
    let (data, acl, stat) = viewer.read(admin, path, read).await?;
    let data = data.as_deref().unwrap_or_default();
    let mut members = vec![
        member("path", path),
        member("data", STANDARD.encode(data)),
        member("is_text", is_text(data)),
        member("acl", acl.join(",")),
    ];
    members.extend(metadata(&stat));
    Ok(members)
}

/// The part of a znode's metadata that listings show.
pub(super) fn summary(stat: &Stat) -> Members {
    let owner = stat.ephemeral_owner;
    vec![
        member("children", stat.num_children),
        member("bytes", stat.data_length),
        member("owner", (owner.0 != 0).then(|| owner.to_string())),
    ]
}

/// Zxids are text, because they can have more digits than a JavaScript number.
fn metadata(stat: &Stat) -> Members {
    let mut members = summary(stat);
    members.extend([
        member("version", stat.version),
        member("acl_version", stat.aversion),
        member("child_version", stat.cversion),
        member("created", stat.ctime.0),
        member("changed", stat.mtime.0),
        member("czxid", stat.czxid.to_string()),
        member("mzxid", stat.mzxid.to_string()),
        member("pzxid", stat.pzxid.to_string()),
    ]);
    members
}

/// Whether a text field returns the same bytes. Browsers replace invalid UTF-8, normalise line ends and drop a
/// byte-order mark.
fn is_text(data: &[u8]) -> bool {
    let text = std::str::from_utf8(data);
    text.is_ok_and(|text| !text.contains('\r') && !text.starts_with('\u{feff}'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_text_field_keeps_is_text() {
        for text in ["", "two\nlines\t\0", "\u{1f600}", "a\u{feff}"] {
            assert!(is_text(text.as_bytes()), "{text:?}");
        }
        let face = "\u{1f600}".as_bytes();
        // The first input is as long as its replacement character.
        for data in [&face[..3], b"\r\r\xff", b"a\r\n", "\u{feff}a".as_bytes()] {
            assert!(!is_text(data), "{data:x?}");
        }
    }
}
