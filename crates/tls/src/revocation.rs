//! Certificate revocation lists.
//!
//! The operator supplies the file, like the trust store, and a list grants no trust. So every entry
//! of every list counts, whatever the list's date, scope or signature.
//!
//! Source: RFC 5280 §5.

use crate::asn1::{DerReader, GENERALIZED_TIME, INTEGER, OID, SEQUENCE, UTC_TIME};
use crate::certificate::{Certificate, DIRECTORY, extensions};
use crate::pem;
use crate::subject::canonical;
use std::collections::{BTreeMap, BTreeSet};
use text_file::{as_utf8, decode};

/// The revoked serial numbers, by the canonical name of their issuer.
#[derive(Debug, Default)]
pub(crate) struct Revoked(BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>);

impl Revoked {
    /// Parses a file with one or more lists, either all as PEM or all as DER.
    pub(crate) fn parse(mut file: Vec<u8>) -> Result<Revoked, &'static str> {
        // Without its zero bytes, ASCII looks the same in UTF-16 as in UTF-8. PowerShell also turns
        // DER into UTF-16 when it joins files.
        let narrow = Vec::from_iter(file.iter().copied().filter(|it| *it != 0));
        let labels = count_labels(&narrow);
        // The PEM reader skips all but its blocks. It would drop a list in any other form, and the
        // certificates on that list would be accepted.
        if labels > 0 && has_der(&narrow) {
            return Err("it mixes DER and PEM; convert each DER list with \
                        `openssl crl -inform DER -in LIST`, and join the results");
        }
        file = as_utf8(&file).into_owned();
        if count_labels(&file) < labels {
            return Err(
                "it has lists in an unexpected text encoding; save each as UTF-8, and join them again",
            );
        }
        let mut lists = Vec::new();
        for block in pem::blocks(&decode(&file), "CRL") {
            lists.extend(block.decode()?);
        }
        if lists.is_empty() && file.first() == Some(&SEQUENCE) {
            lists = file;
        }
        if lists.is_empty() {
            return Err("it holds no certificate revocation list");
        }
        let (mut lists, mut revoked) = (DerReader::of(&lists)?, Revoked::default());
        while !lists.is_empty() {
            revoked.add(lists.inner()?.inner()?)?;
        }
        Ok(revoked)
    }

    /// Adds the entries of a `TBSCertList`.
    fn add(&mut self, mut list: DerReader<'_>) -> Result<(), &'static str> {
        let (_version, _algorithm) = (list.optional(INTEGER)?, list.expect(SEQUENCE)?);
        let mut issuer = canonical(list.raw_tlv()?);
        let _this_update = list.time()?;
        let _next_update = (list.optional(UTC_TIME)?, list.optional(GENERALIZED_TIME)?);
        let mut entries = DerReader::of(list.optional(SEQUENCE)?.unwrap_or_default())?;
        while !entries.is_empty() {
            let mut entry = entries.inner()?;
            let (serial, _date) = (entry.expect(INTEGER)?, entry.raw_tlv()?);
            let extensions = extensions(entry.optional(SEQUENCE)?.unwrap_or_default())?;
            // In an indirect list, this names the issuer of this entry and of those after it.
            if let Some(names) = extensions.get(CERTIFICATE_ISSUER) {
                issuer = canonical(DerReader::of(names.value)?.inner()?.expect(DIRECTORY)?);
            }
            if extensions
                .get(REASON)
                .is_none_or(|it| it.value != REMOVE_FROM_CRL)
            {
                let serials = self.0.entry(issuer.clone()).or_default();
                serials.insert(unpadded(serial).to_vec());
            }
        }
        Ok(())
    }

    pub(crate) fn contains(&self, certificate: &Certificate<'_>) -> bool {
        !self.0.is_empty() && {
            let serials = self.0.get(&canonical(certificate.issuer));
            serials.is_some_and(|serials| serials.contains(unpadded(certificate.serial)))
        }
    }
}

/// Counts the `BEGIN` and `END` lines of PEM lists.
fn count_labels(file: &[u8]) -> usize {
    String::from_utf8_lossy(file).matches("CRL-----").count()
}

/// Looks for the start of an `AlgorithmIdentifier`, which every DER list has. Text has none,
/// because the tag of an OID is a control character.
fn has_der(file: &[u8]) -> bool {
    file.windows(3)
        .any(|it| matches!(it, [SEQUENCE, 1..0x80, OID]))
}

/// Not every CA encodes a serial number in the same way in a certificate and in a list.
fn unpadded(serial: &[u8]) -> &[u8] {
    &serial[serial.iter().take_while(|byte| **byte == 0).count()..]
}

const REASON: &[u8] = &[0x55, 0x1d, 21];
const CERTIFICATE_ISSUER: &[u8] = &[0x55, 0x1d, 29];
/// The reason with which a delta list ends a hold.
const REMOVE_FROM_CRL: [u8; 3] = [0x0a, 1, 8];
