//! Reads the files that the options name.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The size limit of a store or a password file. A bundle of all public CAs has a quarter of a MiB.
pub(crate) const STORE_MIB_MAX: u64 = 32;

/// The size limit of the revocation lists, which grow with the number of certificates.
pub(crate) const REVOCATIONS_MIB_MAX: u64 = 256;

/// Reads a whole file. The limit keeps a wrong name, such as that of a log or a device, from filling
/// the memory.
pub(crate) fn read(path: &Path, mib_max: u64) -> io::Result<Vec<u8>> {
    let (file, bytes_max, mut bytes) = (File::open(path)?, mib_max << 20, Vec::new());
    // Devices and pipes report no size.
    if file.metadata()?.len() > bytes_max
        || file.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max
    {
        let why = format!("it is larger than {mib_max} MiB; check that it is the right file");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// Reads a password file without the line end.
pub(crate) fn read_password(path: &Path) -> io::Result<String> {
    let no_text = |_| io::Error::new(io::ErrorKind::InvalidData, "it is not a text file");
    let text = String::from_utf8(as_utf8(read(path, STORE_MIB_MAX)?)).map_err(no_text)?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Strips a byte-order mark and converts UTF-16 to UTF-8. No binary store begins with such a mark.
pub(crate) fn as_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let units = |text: &[u8], unit: fn([u8; 2]) -> u16| {
        let pairs = text.chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
        String::from_utf16_lossy(&pairs.collect::<Vec<_>>()).into_bytes()
    };
    match &bytes[..] {
        [0xef, 0xbb, 0xbf, text @ ..] => text.to_vec(),
        [0xff, 0xfe, text @ ..] => units(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => units(text, u16::from_be_bytes),
        _ => bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_reach_the_limit_but_not_exceed_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 20).unwrap();
        assert_eq!(read(file.path(), 1).unwrap().len(), 1 << 20);
        file.as_file().set_len((1 << 20) + 1).unwrap();
        let error = read(file.path(), 1).unwrap_err();
        assert!(error.to_string().contains("larger than 1 MiB"), "{error}");
    }

    #[cfg(unix)]
    #[test]
    fn a_device_without_an_end_is_refused() {
        let error = read_password(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
