//! What cannot be read must not lift a restriction.

use super::{CertAndKey, Pki, assert_refused, authority, connect, leaf};
use rcgen::{DistinguishedName, DnType, DnValue, GeneralSubtree, NameConstraints};
use tls::Acceptor;

#[test]
fn a_file_of_revocation_lists_counts_in_full_or_is_refused() {
    let pki = Pki::new();
    let mut options = pki.options("server.pem", &pki.issue(leaf("localhost", 2)));
    let clients = [3, 4, 5].map(|serial| pki.client(&pki.issue(leaf("app", serial))));
    let lists = [3, 4, 5].map(|serial| {
        let pem = format!(
            "\u{feff}Issuer: Café\r\n{}",
            pki.root.revoke_as_pem(&[serial])
        );
        #[expect(clippy::little_endian_bytes, reason = "Windows saves UTF-16 so")]
        let utf16 = pem.encode_utf16().flat_map(u16::to_le_bytes).collect();
        [
            pki.root.revoke(&[serial]).der().to_vec(),
            pem.into_bytes(),
            utf16,
        ]
    });
    for number in 0..27 {
        let forms = [number % 3, number / 3 % 3, number / 9];
        let file = [0, 1, 2].map(|at| &lists[at][forms[at]][..]).concat();
        options.revocation_lists = Some(pki.write("lists", file));
        let server = Acceptor::new(&options);
        if forms == [forms[0]; 3] {
            for client in &clients {
                assert_refused(connect(client, server.as_ref().unwrap()), "revoked");
            }
        } else if forms.contains(&0) {
            assert_refused(server, "mixes DER and PEM");
        } else {
            assert_refused(server, "text encoding");
        }
    }
}

#[test]
fn a_der_list_is_noticed_after_powershell_has_joined_it_to_a_pem_list() {
    let pki = Pki::new();
    let mut options = pki.options("server.pem", &pki.issue(leaf("localhost", 2)));
    let pem = pki.root.revoke_as_pem(&[3]);
    let joined = [pem.as_bytes(), pki.root.revoke(&[4]).der()].concat();
    let utf16 = joined.into_iter().flat_map(|byte| [byte, 0]);
    let file = Vec::from_iter([0xff, 0xfe].into_iter().chain(utf16));
    options.revocation_lists = Some(pki.write("lists", file));
    assert_refused(Acceptor::new(&options), "mixes DER and PEM");
}

#[test]
fn an_unusual_subject_does_not_escape_name_constraints() {
    let pki = Pki::new();
    let options = pki.options("server.pem", &pki.issue(leaf("localhost", 2)));
    let server = Acceptor::new(&options).unwrap();
    let name = |common: DnValue| {
        let mut name = DistinguishedName::new();
        name.push(DnType::CommonName, common);
        name
    };
    let universal = |common: &str| name(DnValue::UniversalString(common.try_into().unwrap()));
    let unparsable = |common: &str| {
        let mut name = name(common.into());
        name.push(DnType::CustomDnType(vec![2, 25, u64::MAX]), "1");
        name
    };
    let verdict = |subject, parent: &CertAndKey| {
        let mut params = leaf("app", 4);
        params.subject_alt_names.clear();
        params.distinguished_name = subject;
        connect(&pki.client(&CertAndKey::new(params, Some(parent))), &server)
    };
    verdict(unparsable("good.test"), &pki.root).unwrap();
    for excluded in [
        GeneralSubtree::DnsName("bad.test".to_owned()),
        GeneralSubtree::DirectoryName(name("bad.test".into())),
        GeneralSubtree::DirectoryName(universal("bad.test")),
    ] {
        let mut params = authority(3);
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: Vec::new(),
            excluded_subtrees: vec![excluded],
        });
        let parent = pki.issue(params);
        for subject in [name("good.test".into()), universal("good.test")] {
            verdict(subject, &parent).unwrap();
        }
        for subject in [
            name("bad.test".into()),
            universal("bad.test"),
            unparsable("bad.test"),
            unparsable("good.test"),
        ] {
            assert_refused(verdict(subject, &parent), "name constraints");
        }
    }
}
