//! Recognises the segment that a server has prepared for later records.

use std::fs;
use std::path::Path;

/// Whether a file is the newest segment, and has only zeros or the records of an earlier use. An
/// older segment with such contents has lost its records. Without a manifest beside it, the file
/// may be a copy of such a segment. `stated` is the generation in its header, or `None` for zeros.
pub(super) fn is_unused_segment(path: &Path, stated: Option<u64>) -> bool {
    let Some(own) = generation(path) else {
        return false;
    };
    let is_blank = stated < Some(own);
    let mut siblings = fs::read_dir(path.with_file_name("."))
        .into_iter()
        .flatten()
        .flatten();
    is_blank
        && path.with_file_name("manifest").is_file()
        && siblings.all(|other| generation(&other.path()) <= Some(own))
}

/// Apache's logs have the same prefix, but no leading zeros.
fn generation(path: &Path) -> Option<u64> {
    let digits = path.file_name()?.to_str()?.strip_prefix("log.0")?;
    u64::from_str_radix(digits, 16).ok()
}
