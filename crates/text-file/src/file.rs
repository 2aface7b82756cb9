//! Reads whole files, unless their size or beginning shows that they are of the wrong kind.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// A list of users grows with the deployment. A bundle of all public CAs has a quarter of a MiB.
const FILE_MIB_MAX: u64 = 32;

/// Reads a whole file of settings, secrets or certificates.
///
/// # Errors
/// If the file cannot be read, or is larger than 32 MiB.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(path, FILE_MIB_MAX)
}

/// Reads a whole file. The limit keeps a wrong name, such as that of a log or a device, from filling
/// the memory.
///
/// # Errors
/// If the file cannot be read, or is larger than `mib_max` MiB.
pub fn read_at_most(path: &Path, mib_max: u64) -> io::Result<Vec<u8>> {
    let (file, bytes_max, mut bytes) = (File::open(path)?, mib_max << 20, Vec::new());
    // Devices and pipes report no size.
    if file.metadata()?.len() > bytes_max
        || file.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max
    {
        let why = format!(
            "it is larger than {mib_max} MiB, the limit for such a file; check that it is the right file"
        );
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// Reads a file of a kind that has no size limit. If `is_plausible` rejects the first 256 KiB of a
/// longer file, only those are returned, and the caller's parser reports what is wrong with them.
///
/// # Errors
/// If the file cannot be read.
pub fn read_if(path: &Path, is_plausible: impl FnOnce(&[u8]) -> bool) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let length = file
        .by_ref()
        .take(BEGINNING_BYTES)
        .read_to_end(&mut bytes)?;
    if length as u64 == BEGINNING_BYTES && is_plausible(&bytes) {
        file.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

const BEGINNING_BYTES: u64 = 256 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plausible_file_is_read_beyond_its_beginning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 20).unwrap();
        assert_eq!(read_if(file.path(), |_| true).unwrap().len(), 1 << 20);
        assert_eq!(read_if(file.path(), |_| false).unwrap().len(), 256 << 10);
    }

    #[test]
    fn a_file_may_reach_the_limit_but_not_exceed_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 20).unwrap();
        assert_eq!(read_at_most(file.path(), 1).unwrap().len(), 1 << 20);
        file.as_file().set_len((1 << 20) + 1).unwrap();
        let error = read_at_most(file.path(), 1).unwrap_err();
        assert!(error.to_string().contains("larger than 1 MiB"), "{error}");
    }

    #[cfg(unix)]
    #[test]
    fn a_device_without_an_end_is_refused() {
        let error = read_file(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
