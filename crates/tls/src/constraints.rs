//! The name constraints that webpki cannot check: on distinguished names, email addresses and URIs.
//!
//! Source: RFC 5280 §4.2.1.10.

use crate::asn1::{DerReader, MALFORMED, SEQUENCE, encode};
use crate::certificate::{
    ADDRESS, ALTERNATIVE_NAMES, Certificate, DIRECTORY, DNS, EMAIL, NAME_CONSTRAINTS, URI,
};
use crate::subject::{canonical, comparable, values_of};
use der::asn1::ObjectIdentifier;

/// The `NameConstraints` of a CA, reduced to host names and addresses; `None` if nothing remains.
pub(crate) fn host_constraints(
    authority: &Certificate<'_>,
) -> Result<Option<Vec<u8>>, &'static str> {
    let mut lists = Vec::new();
    for list in [PERMITTED, EXCLUDED] {
        let bases = bases(authority, list)?.into_iter();
        let hosts = bases.filter(|(form, _)| is_host(*form));
        let subtree = |(form, base)| encode(SEQUENCE, &[&encode(form, &[base])]);
        let subtrees: Vec<u8> = hosts.flat_map(subtree).collect();
        if !subtrees.is_empty() {
            lists.extend(encode(list, &[&subtrees]));
        }
    }
    Ok((!lists.is_empty()).then(|| encode(SEQUENCE, &[&lists])))
}

/// Whether each certificate of a path, leaf first, satisfies the non-host constraints of all CAs
/// above it.
pub(crate) fn are_satisfied(path: &[&Certificate<'_>]) -> Result<bool, &'static str> {
    for (height, authority) in path.iter().enumerate().skip(1) {
        let (permitted, excluded) = (bases(authority, PERMITTED)?, bases(authority, EXCLUDED)?);
        if permitted.is_empty() && excluded.is_empty() {
            continue;
        }
        for (at, certificate) in path[..height].iter().enumerate() {
            // A CA that renews its own key is exempt.
            if at > 0 && certificate.is_self_issued() {
                continue;
            }
            // A subject that cannot be parsed could hide an excluded name, an email address or a
            // host, so it satisfies no constraint of any form.
            let Some(subject) = comparable(certificate.subject) else {
                return Ok(false);
            };
            let emails = values_of(&subject, EMAIL_ADDRESS);
            let mut names = certificate.members(ALTERNATIVE_NAMES)?;
            if names.is_empty() {
                names.extend(emails.iter().map(|email| (EMAIL, email.as_bytes())));
            }
            names.retain(|(form, _)| !is_host(*form));
            if certificate.subject != [SEQUENCE, 0] {
                names.push((DIRECTORY, certificate.subject));
            }
            if !names
                .iter()
                .all(|name| is_allowed(*name, &permitted, &excluded))
            {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// A `GeneralName`: its form (the ASN.1 tag) and its content. A constraint's "base" is the root of
/// a subtree of names.
type Name<'a> = (u8, &'a [u8]);

/// A name that cannot be compared with a constraint on its form is not allowed.
fn is_allowed((form, name): Name<'_>, permitted: &[Name<'_>], excluded: &[Name<'_>]) -> bool {
    let compare = |bases: &[Name<'_>]| -> Vec<Option<bool>> {
        let same_form = bases.iter().filter(|(other, _)| *other == form);
        same_form
            .map(|(_, base)| is_within(form, name, base))
            .collect()
    };
    let (permitted, excluded) = (compare(permitted), compare(excluded));
    (permitted.is_empty() || permitted.contains(&Some(true)))
        && excluded.iter().all(|is_within| *is_within == Some(false))
}

fn is_within(form: u8, name: &[u8], base: &[u8]) -> Option<bool> {
    if form == DIRECTORY {
        let name = canonical(&comparable(name)?);
        // A name that can be parsed does not begin with one that cannot.
        return Some(comparable(base).is_some_and(|base| name.starts_with(&canonical(&base))));
    }
    let lower = |text| str::from_utf8(text).ok().map(str::to_ascii_lowercase);
    let (name, base) = (lower(name)?, lower(base)?);
    let host = match form {
        EMAIL if base.contains('@') => return Some(name == base),
        EMAIL => name.rsplit_once('@')?.1,
        URI => {
            let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
            authority.rsplit('@').next()?.split(':').next()?
        }
        _ => return None,
    };
    Some(host == base || base.is_empty() || (base.starts_with('.') && host.ends_with(&base)))
}

/// The bases of the permitted or of the excluded subtrees.
fn bases<'a>(authority: &Certificate<'a>, list: u8) -> Result<Vec<Name<'a>>, &'static str> {
    let mut bases = Vec::new();
    for (tag, subtrees) in authority.members(NAME_CONSTRAINTS)? {
        if tag == list {
            for (_, subtree) in DerReader::of(subtrees)?.all()? {
                // The RFC forbids a minimum and a maximum.
                let [base] = DerReader::of(subtree)?.all()?[..] else {
                    return Err(MALFORMED);
                };
                bases.push(base);
            }
        } else if tag != PERMITTED && tag != EXCLUDED {
            return Err(MALFORMED);
        }
    }
    Ok(bases)
}

fn is_host(form: u8) -> bool {
    form == DNS || form == ADDRESS
}

const PERMITTED: u8 = 0xa0;
const EXCLUDED: u8 = 0xa1;
const EMAIL_ADDRESS: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.1");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_is_a_mailbox_a_host_or_with_a_dot_all_hosts_below() {
        for (form, name, base, expected) in [
            (EMAIL, "a@Example.org", "example.org", Some(true)),
            (EMAIL, "a@mail.example.org", "example.org", Some(false)),
            (EMAIL, "a@mail.example.org", ".example.org", Some(true)),
            (EMAIL, "a@example.org", "b@example.org", Some(false)),
            (EMAIL, "example.org", "example.org", None),
            (URI, "spiffe://example.org/zk", "example.org", Some(true)),
            (
                URI,
                "https://me@a.example.org:1/",
                ".example.org",
                Some(true),
            ),
            (
                URI,
                "https://example.org@evil.test/",
                "example.org",
                Some(false),
            ),
            (
                URI,
                "https://evil.test/@example.org",
                "example.org",
                Some(false),
            ),
            (URI, "urn:example.org", "example.org", None),
        ] {
            let found = is_within(form, name.as_bytes(), base.as_bytes());
            assert_eq!(found, expected, "{name} in {base}");
        }
    }

    #[test]
    fn a_name_that_cannot_be_compared_is_refused_only_where_its_form_is_constrained() {
        let other: Name<'_> = (0xa0, b"name");
        assert!(is_allowed(other, &[(EMAIL, b"example.org")], &[]));
        assert!(!is_allowed(other, &[other], &[]));
        assert!(!is_allowed(other, &[], &[(0xa0, b"another")]));
    }
}
