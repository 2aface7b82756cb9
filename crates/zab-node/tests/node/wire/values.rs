//! The tokens and the digest of every kind of value. Two releases must hash equal states equally.

use super::parse;
use base16ct::lower::encode_string;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use zab_node::{Snapshot, StateDigest};

#[track_caller]
fn check<T: Serialize + DeserializeOwned>(mut value: T, tokens: &str, digest: &str) {
    let piece = parse(&format!("d9 d9 f7 ff ff 74 6f 6b {tokens}"));
    assert_eq!(
        encode_string(&value.save().next().unwrap()),
        encode_string(&piece)
    );
    let expected = encode_string(&parse(digest));
    let encode =
        |digest: Option<StateDigest>| encode_string(&postcard::to_vec(&digest.unwrap()).unwrap());
    assert_eq!(encode(value.state_digest()), expected);
    assert_eq!(encode(postcard::from_bytes(&parse(digest)).ok()), expected);
    value.restore(&piece).unwrap();
    assert_eq!(encode(value.state_digest()), expected);
}

#[test]
fn scalars() {
    let unsigned = (1_u8, 2_u16, 3_u32, 4_u64, 5_u128);
    let signed = (-1_i8, -2_i16, -3_i32, -4_i64, -5_i128);
    let floats = (1.5_f32, -2.5_f64, f64::from_bits(0x7ff8 << 48));
    check(
        (
            (),
            false,
            true,
            None::<u8>,
            Some('é'),
            unsigned,
            signed,
            floats,
        ),
        "17 01 04 05 02 0311e901  17 8001 0602 0703 0804 0905 00  17 0a01 0b03 0c05 0d07 0e09 00
         17 0f3fc00000 10c004000000000000 107ff8000000000000 00  00",
        "e89092d4b1bdfb9019 e89092d4b1bdfb9019  01 0091fd81b0daf4e4b5a801  3b",
    );
}

#[test]
fn strings_bytes_and_a_type_with_a_compact_form() {
    let (long, address) = ("b".repeat(64), SocketAddr::from(([127, 0, 0, 1], 80)));
    let tokens = format!(r#"17 41 "a" 12 40 "{long}" 13 02 01 02 4c "127.0.0.1:80" 00"#);
    check(
        ("a".to_owned(), long, ByteBuf::from([1, 2]), address),
        &tokens,
        "c3d5fad6ef8bb2b3c601 c3d5fad6ef8bb2b3c601  03 00cece9e958fb8d0fa47
         cbef9881e6ffa0e19e0183d2c5b6c1cfd7b53a fbfaae96cfbf95e8b4018fe3eae68e89c0c68601  5a",
    );
}

#[test]
fn collections() {
    let (queue, set) = (VecDeque::from([3_u16, 4]), BTreeSet::from([5_u16, 6]));
    let map = BTreeMap::from([(7_u16, true), (8, false)]);
    check(
        (vec![1_u8, 2], queue, set, map),
        "17  16 81 01 02 00  16 0603 0604 00  16 0605 0606 00  18 0607 05 0608 04 00  00",
        "98c7f297facef9b9fa01 c5bbd6a3b79ba6acc301  01 00cece9e958fb8d0fa47  1b",
    );
}

#[test]
fn fields_and_variants() {
    #[derive(Serialize, Deserialize)]
    enum Plain {
        Unit,
        Fields {
            #[serde(skip_serializing_if = "Option::is_none")]
            skipped: Option<u8>,
        },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Only { field: bool },
    }
    #[derive(Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        map: BTreeMap<String, bool>,
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        plain: Vec<Plain>,
        tagged: Tagged,
        flat: Flat,
    }
    let map = BTreeMap::from([("key".into(), false)]);
    let state = State {
        plain: vec![Plain::Unit, Plain::Fields { skipped: None }],
        tagged: Tagged::Only { field: true },
        flat: Flat { map },
    };
    check(
        state,
        r#"19 45 "plain" 16 14 00 44 "Unit" 15 01 46 "Fields" 19 00 00
           46 "tagged" 19 44 "kind" 44 "Only" 45 "field" 05 00  44 "flat" 1a 43 "key" 04 00 00"#,
        "d19fc098fce093a8c401 b8859890aaa4ee8da801  07 00eab9b0abeeb3d4f78801
         ba87d2b5d5ffdcb015a29fd6a8e6a4fdc08e01 f390eccffbc6e8884ade86a0b88aac81e4d401
         fbb39082fd87a2a468efb88798849fe6aa31 f5b4cbcb9cc5bbdd8a01adaec8c788be9bd89701
         dcfe9ee1b4a4ade0900185fbd0f4c385e1d472 a6fdaaa190caeebde80194f593a2f38c83fc18  4c",
    );
}
