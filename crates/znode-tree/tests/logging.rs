//! Transactions as bytes, and the short way to make requests.

use znode_tree::{Acl, Bytes, CreateOp, CreateTxn, ErrorCode, KeeperTxn, NodeKind, Op, Txn};
use znode_tree::{Refusal, Requester, SessionId, Tree, TreeConfig, TxnHeader, WallTime, Zxid};

fn prepare(op: &Op<'_>) -> Result<Txn, Refusal> {
    let header = TxnHeader::new(SessionId(7), Zxid(1), WallTime(0));
    let mut tree = Tree::new(TreeConfig::new([1, 2]));
    tree.prepare(&header, &Requester::new(&[], Ok(())), op)
}

fn create(op: CreateOp<'_>) -> CreateTxn {
    match prepare(&Op::Create(op)) {
        Ok(Txn::Create(txn)) => txn,
        other => panic!("{other:?}"),
    }
}

fn every_part() -> Vec<Txn> {
    let (path, version) = (|| Box::from("/a"), 3);
    let set = |data| Txn::SetData {
        path: path(),
        data,
        version,
    };
    vec![
        Txn::CreateSession { timeout_ms: 9 },
        Txn::CloseSession {
            paths: vec![path()],
        },
        Txn::Create(create(CreateOp::new("/a", b"data").ephemeral())),
        Txn::Delete { path: path() },
        Txn::DeleteContainer { path: path() },
        set(None),
        set(Some(Bytes::from([]))),
        Txn::SetAcl {
            path: path(),
            acl: Acl::open().to_vec(),
            version,
        },
        Txn::Check {
            path: path(),
            version,
        },
        Txn::Error(ErrorCode::NoNode),
        Txn::Keeper(KeeperTxn::Exists { path: path() }),
    ]
}

#[test]
fn every_transaction_reads_back_alone_and_in_a_multi() {
    for txn in every_part().into_iter().chain([Txn::Multi(every_part())]) {
        let bytes = postcard::to_vec(&txn).unwrap();
        assert_eq!(postcard::from_bytes(&bytes), Ok(txn));
        assert!((0..bytes.len()).all(|end| postcard::from_bytes::<Txn>(&bytes[..end]).is_err()));
    }
}

/// Users keep these bytes in their logs.
#[test]
fn the_encoding_is_stable() {
    let bytes = postcard::to_vec(&Txn::Multi(every_part())).unwrap();
    let expected = b"\x08\x0b\x00\x12\x01\x01\x02/a\
        \x02\x02/a\x01\x04data\x01\x3e\x05world\x06anyone\x01\x0e\x02\x00\
        \x03\x02/a\x04\x02/a\x05\x02/a\x00\x06\x05\x02/a\x01\x00\x06\
        \x06\x02/a\x01\x3e\x05world\x06anyone\x06\x07\x02/a\x06\x09\xc9\x01\x0a\x03\x02/a";
    assert_eq!(bytes, expected);
}

#[test]
fn large_data_is_compact_in_a_self_describing_format() {
    let txn = Txn::Multi(vec![Txn::Create(create(CreateOp::new(
        "/a",
        &[200; 10_000],
    )))]);
    let mut bytes = Vec::new();
    ciborium::into_writer(&txn, &mut bytes).unwrap();
    assert!(bytes.len() < 10_200, "{}", bytes.len());
    assert_eq!(ciborium::from_reader::<Txn, _>(&bytes[..]).unwrap(), txn);
}

#[test]
fn nested_multis_and_unknown_codes_are_rejected() {
    for bytes in [vec![8, 1, 8, 0], [8, 1].repeat(1_000_000), vec![9, 2]] {
        assert!(postcard::from_bytes::<Txn>(&bytes).is_err());
    }
}

#[test]
fn create_modes_combine() {
    let new = || CreateOp::new("/a", b"");
    let (ephemeral, numbered) = (NodeKind::Ephemeral(SessionId(7)), "/a0000000000");
    for (op, kind, path) in [
        (new(), NodeKind::Persistent, "/a"),
        (new().sequential(), NodeKind::Persistent, numbered),
        (new().ephemeral(), ephemeral, "/a"),
        (new().sequential().ephemeral(), ephemeral, numbered),
        (new().ephemeral().sequential(), ephemeral, numbered),
        (CreateOp::container("/a", b""), NodeKind::Container, "/a"),
    ] {
        let txn = create(op);
        assert_eq!((txn.kind, &*txn.path), (kind, path));
    }
    let both = Op::Create(CreateOp::container("/a", b"").ephemeral());
    assert!(prepare(&both).is_err());
}

#[test]
fn a_refusal_names_the_operation_that_failed() {
    let create = || Op::Create(CreateOp::new("/a", b""));
    let refusal = prepare(&Op::Multi(vec![create(), create(), create()])).unwrap_err();
    let error: Box<dyn std::error::Error> = refusal.into();
    let expected = "the multi failed at index 1: the node already exists";
    assert_eq!(error.to_string(), expected);
}
