//! Tests `vivarium import` by repeatedly importing Apache's data directory while scripts run. Each
//! copy holds a different history, which often ends in a partly written transaction.

use crate::ensemble::binary;
use crate::process::{program, target};
use anyhow::{Context, Result, ensure};
use std::cmp::Reverse;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// An unused log page. Scanning Apache's 64 MiB of preallocated zeros byte by byte would take a
/// second.
const ZEROS: [u8; 4096] = [0; 4096];

/// Imports `data` until `is_over` is set, and then once more. Returns how many imports matched
/// Apache's last digest.
///
/// After a failed multi, Apache's leader logs wrong digests until all its proposals are applied, so
/// a mismatch is only left out of the count. The final import contains every earlier record, and
/// must match.
pub(super) fn import(data: &Path, should_stop: &AtomicBool) -> Result<u64> {
    let binary = binary()?;
    // Keep the copy outside the ensemble's temporary directory, so that a failed import can be
    // examined.
    let copy = target().join("interop").join("history");
    let ours = data.with_extension("imported");
    let mut count = 0;
    loop {
        let is_last = should_stop.load(Relaxed);
        for folder in [&copy, &ours] {
            if folder.exists() {
                fs::remove_dir_all(folder)?;
            }
        }
        copy_files(&data.join("version-2"), &copy.join("version-2"))?;
        let mut import = program(&binary);
        import
            .arg("import")
            .arg(&copy)
            // Apache may begin a log after the files were listed, and before the snapshot is copied.
            .args((!is_last).then_some("--accept-fuzzy-snapshot"))
            .args(["--myid", "1", "--to"]);
        let result = import.arg(&ours).output().context("cannot start it")?;
        let errors = String::from_utf8_lossy(&result.stderr);
        if !is_last && errors.contains("holds no transaction") {
            // The server has just started.
            continue;
        }
        let digest_matches = !errors.contains("digest");
        ensure!(
            result.status.success() && (digest_matches || !is_last),
            "the data of Apache's server is imported wrongly: {errors}; it is in {}",
            copy.display()
        );
        count += u64::from(digest_matches);
        if is_last {
            return Ok(count);
        }
    }
}

/// Copies files that may still be growing, without the logs' trailing zeros. Snapshots are copied
/// first, then logs from newest to oldest, so that no transaction is missing between two copied
/// files.
fn copy_files(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    let mut names = Vec::new();
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let (kind, number) = name.split_once('.').unwrap_or((&name, ""));
        let first = u64::from_str_radix(number, 16).unwrap_or(0);
        names.push((kind == "log", Reverse(first), name));
    }
    names.sort();
    for (_, _, name) in names {
        let mut contents = fs::read(from.join(&name))?;
        let is_used = |page: &[u8]| page != &ZEROS[..page.len()];
        let used = contents.chunks(ZEROS.len()).rposition(is_used);
        contents.truncate(used.map_or(0, |last| (last + 1) * ZEROS.len()));
        fs::write(to.join(name), contents)?;
    }
    Ok(())
}
