//! PEM files, read as leniently as Apache reads them: blocks need not start on a line of their own,
//! lines may have any length, and text between blocks is ignored.

use crate::asn1::DerReader;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use text_file::check_line;

const BEGIN: &str = "-----BEGIN ";

/// The text between `BEGIN` and `END`.
pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    body: Option<&'a str>,
}

/// The blocks whose label ends in `kind`, except those that are commented out.
pub(crate) fn blocks<'a>(text: &'a str, kind: &'a str) -> impl Iterator<Item = Block<'a>> {
    let mut before = "";
    let parts = text.split(BEGIN).enumerate();
    parts.filter_map(move |(index, part)| {
        let line = std::mem::replace(&mut before, part).rsplit('\n').next()?;
        if index == 0 || line.trim_start().starts_with('#') {
            return None;
        }
        let (label, rest) = part.split_once("-----").unwrap_or((kind, ""));
        let body = rest.split_once("-----END ").map(|(body, _)| body);
        label.ends_with(kind).then_some(Block { label, body })
    })
}

/// Refuses a file whose blocks are all hidden by NULs, which would otherwise seem empty. Any bytes may
/// stand between blocks, and Base64 admits no wrong ones within them.
pub(crate) fn check_encoding(text: &str) -> Result<(), String> {
    if text.contains(BEGIN) {
        return Ok(());
    }
    let mut lines = (1..).zip(text.lines());
    match lines.find(|(_, line)| line.replace('\0', "").contains(BEGIN)) {
        Some((number, line)) => check_line(number, line).map_err(|error| error.to_string()),
        None => Ok(()),
    }
}

/// All certificates. OpenSSL's `TRUSTED CERTIFICATE` has settings after the certificate, which are
/// dropped.
pub(crate) fn certificates(text: &str) -> Result<Vec<Vec<u8>>, &'static str> {
    let first = |block: Block<'_>| Ok(DerReader::of(&block.decode()?)?.raw_tlv()?.to_vec());
    blocks(text, "CERTIFICATE").map(first).collect()
}

/// A certificate from a JKS or PKCS #12 store, as DER. Java also accepts PEM there.
#[cfg(feature = "key-stores")]
pub(crate) fn stored_certificate(bytes: &[u8]) -> Result<Vec<u8>, &'static str> {
    if bytes.first() == Some(&crate::asn1::SEQUENCE) {
        return Ok(bytes.to_vec());
    }
    let decoded = certificates(&String::from_utf8_lossy(bytes))?;
    Ok(decoded.into_iter().next().unwrap_or_else(|| bytes.to_vec()))
}

impl Block<'_> {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.body?.lines().filter_map(|line| line.split_once(':'));
        let (_, value) = headers.find(|(key, _)| key.trim() == name)?;
        Some(value.trim())
    }

    pub(crate) fn decode(&self) -> Result<Vec<u8>, &'static str> {
        let body = self.body.ok_or("a PEM block in it has no END line")?;
        let lines = body.lines().filter(|line| !line.contains(':'));
        let digits: String = lines.flat_map(str::split_whitespace).collect();
        let decoded = STANDARD_NO_PAD.decode(digits.trim_end_matches('='));
        decoded.map_err(|_| "a PEM block in it is not valid Base64")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &str = "-----BEGIN CERTIFICATE-----\nMA\n A=\n-----END CERTIFICATE-----";

    #[test]
    fn every_block_counts_unless_it_is_commented_out() {
        let commented = format!("# {}\n", BLOCK.replace('\n', "\n# "));
        let request = BLOCK.replace("CERTIFICATE", "CERTIFICATE REQUEST");
        let text = format!("subject: x\n{commented}{BLOCK}{BLOCK}\r\n{request}");
        assert_eq!(certificates(&text), Ok(vec![vec![0x30, 0]; 2]));
    }

    #[test]
    fn a_file_that_is_cut_short_is_an_error() {
        for length in "-----BEGIN ".len()..BLOCK.find("END").unwrap() {
            assert!(certificates(&format!("{BLOCK}\n{}", &BLOCK[..length])).is_err());
        }
    }
}
