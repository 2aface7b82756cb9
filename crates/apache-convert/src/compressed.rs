//! Decompresses Apache ZooKeeper snapshots. The format is detected from the first bytes, not the
//! file name.
//!
//! Source: `operations.md` §5.3.

use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::io::{self, BufRead, Cursor, Read};

/// The beginning of a snapshot that is not compressed.
pub(crate) const APACHE_MAGIC: &[u8] = b"ZKSN";
pub(crate) const GZIP: [u8; 2] = [0x1f, 0x8b];
const SNAPPY: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// The magic and two versions.
const SNAPPY_HEADER_BYTES: usize = 16;

/// Returns the decompressed contents, or the file itself if it is not compressed.
///
/// # Errors
/// When it is compressed and damaged.
pub(crate) fn decompress(file: &[u8]) -> io::Result<Cow<'_, [u8]>> {
    Ok(decompress_within(file, u64::MAX)?.expect("no memory is that large"))
}

/// Like [`decompress`]; `None` unless the file and its contents are shorter than `bytes_max`.
pub(crate) fn decompress_within(file: &[u8], bytes_max: u64) -> io::Result<Option<Cow<'_, [u8]>>> {
    let contents = if file.len() as u64 >= bytes_max {
        return Ok(None);
    } else if file.starts_with(&GZIP) || file.starts_with(&SNAPPY) {
        let mut contents = Vec::new();
        decompressing(file)?
            .take(bytes_max)
            .read_to_end(&mut contents)?;
        Cow::Owned(contents)
    } else {
        Cow::Borrowed(file)
    };
    Ok(((contents.len() as u64) < bytes_max).then_some(contents))
}

/// A reader of the decompressed contents, or of the file itself if it is not compressed.
pub(crate) fn decompressing<'f>(mut file: impl Read + 'f) -> io::Result<Box<dyn Read + 'f>> {
    let header = read_up_to(&mut file, SNAPPY_HEADER_BYTES)?;
    Ok(if header.starts_with(&GZIP) {
        Box::new(MultiGzDecoder::new(Cursor::new(header).chain(file)))
    } else if !header.starts_with(&SNAPPY) {
        Box::new(Cursor::new(header).chain(file))
    } else if header.len() == SNAPPY_HEADER_BYTES {
        let block = Cursor::default();
        Box::new(SnappyDecoder { file, block })
    } else {
        return Err(truncated());
    })
}

/// Whether the decompressed contents may start with one of `magics`, judging only by the file's
/// first bytes.
pub(crate) fn may_begin_with(beginning: &[u8], magics: &[&[u8]]) -> bool {
    let has_magic = |contents: &[u8]| magics.iter().any(|magic| contents.starts_with(magic));
    if !beginning.starts_with(&GZIP) {
        return beginning.starts_with(&SNAPPY) || has_magic(beginning);
    }
    // As long as the longest magic, and shorter than any snapshot.
    let mut first = [0; 8];
    let read = MultiGzDecoder::new(beginning).read_exact(&mut first);
    // A script may have compressed a snapshot that was compressed already.
    read.is_ok() && (has_magic(&first) || first == SNAPPY || first.starts_with(&GZIP))
}

/// Reads the blocks of `snappy-java`'s stream format, each of which follows its length.
struct SnappyDecoder<R> {
    file: R,
    block: Cursor<Vec<u8>>,
}

/// Apache writes blocks of 32 KiB. The limit keeps a corrupt length from filling the memory.
const SNAPPY_BLOCK_BYTES_MAX: usize = 32 << 20;

impl<R: Read> Read for SnappyDecoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.block.fill_buf()?.is_empty() {
            let prefix = read_up_to(&mut self.file, 4)?;
            if prefix.is_empty() {
                return Ok(0);
            }
            let length = u32::from_be_bytes(prefix.try_into().map_err(|_| truncated())?) as usize;
            let block = read_up_to(&mut self.file, check_block_length(length)?)?;
            if block.len() < length {
                return Err(truncated());
            }
            check_block_length(snap::raw::decompress_len(&block)?)?;
            self.block = Cursor::new(snap::raw::Decoder::new().decompress_vec(&block)?);
        }
        self.block.read(buffer)
    }
}

fn check_block_length(length: usize) -> io::Result<usize> {
    if length > SNAPPY_BLOCK_BYTES_MAX {
        let why = "the length of a compressed block is not valid";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(length)
}

fn read_up_to(file: &mut impl Read, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(length as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn truncated() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the file is cut short")
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::Write;

    #[test]
    fn the_content_type_is_detected_from_the_first_bytes() {
        let gzip = |magic: &[u8]| {
            let contents: Vec<u8> = (0..100_000_u32).flat_map(u32::to_be_bytes).collect();
            let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
            gzip.write_all(&[magic, &contents].concat()).unwrap();
            gzip.finish().unwrap()
        };
        let may = |file: &[u8]| may_begin_with(&file[..file.len().min(64 << 10)], &[b"ZKSN"]);
        assert!(may(&gzip(b"ZKSN")) && may(b"ZKSN and more") && may(&SNAPPY));
        assert!(may(&gzip(&SNAPPY)) && may(&gzip(&GZIP)));
        assert!(!may(&gzip(b"another archive")) && !may(b"PK\x03\x04") && !may(&GZIP));
    }

    #[test]
    fn all_three_formats_are_read_unless_truncated() {
        let contents: Vec<u8> = (0..100_000_u32).flat_map(u32::to_be_bytes).collect();
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&contents).unwrap();
        let gzip = gzip.finish().unwrap();
        let mut snappy = [&SNAPPY[..], &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        for block in contents.chunks(32 << 10) {
            let block = snap::raw::Encoder::new().compress_vec(block).unwrap();
            snappy.extend(u32::try_from(block.len()).unwrap().to_be_bytes());
            snappy.extend(block);
        }
        assert_eq!(*decompress(&contents).unwrap(), contents);
        for file in [gzip, snappy] {
            assert_eq!(*decompress(&file).unwrap(), contents);
            for length in [9, 15, 18, file.len() - 1] {
                assert!(decompress(&file[..length]).is_err(), "{length}");
            }
        }
    }
}
