//! A field that the type does not know is refused, unless it is empty.

use super::*;
use core::cell::Cell;
use core::time::Duration;

#[derive(Clone, Serialize, Deserialize)]
struct Old {
    id: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct New<T> {
    id: u64,
    fee: T,
}

#[derive(Serialize, Deserialize)]
struct Nested<T> {
    inner: T,
}

#[derive(Serialize, Deserialize)]
enum External<T> {
    Only { inner: T },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
pub(super) enum Tagged<T> {
    Only(T),
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", content = "value")]
enum WithContent<T> {
    Only(T),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum WithoutTag<T> {
    Number(u8),
    Only(T),
}

#[derive(Serialize, Deserialize)]
struct Flat<T> {
    name: String,
    #[serde(flatten)]
    inner: T,
}

fn flat<T>(inner: T) -> Flat<T> {
    let name = "a".into();
    Flat { name, inner }
}

fn convert<T: Serialize + DeserializeOwned>(
    encoding: Encoding,
    value: &impl Serialize,
) -> Result<(), String> {
    let bytes = encoding.encode(value, Vec::new()).unwrap();
    encoding.decode::<T>(&bytes).map(drop)
}

/// Reads `value` as a `T`, by itself and inside each kind of type.
fn everywhere<T: Serialize + DeserializeOwned>(
    encoding: Encoding,
    value: &impl Serialize,
) -> [Result<(), String>; 11] {
    let map = HashMap::<String, _>::from_iter((0..9).map(|key| (key.to_string(), value)));
    [
        convert::<T>(encoding, value),
        convert::<Nested<Option<T>>>(encoding, &Nested { inner: Some(value) }),
        convert::<(u8, Vec<T>)>(encoding, &(1_u8, vec![value; 3])),
        convert::<HashMap<String, T>>(encoding, &map),
        convert::<External<T>>(encoding, &External::Only { inner: value }),
        convert::<Tagged<T>>(encoding, &Tagged::Only(value)),
        convert::<WithContent<T>>(encoding, &WithContent::Only(value)),
        convert::<WithoutTag<T>>(encoding, &WithoutTag::Only(value)),
        convert::<Flat<T>>(encoding, &flat(value)),
        convert::<Flat<HashMap<String, T>>>(encoding, &flat(&map)),
        convert::<Vec<Tagged<Flat<T>>>>(encoding, &vec![Tagged::Only(flat(value))]),
    ]
}

#[track_caller]
fn assert_read<T: Serialize + DeserializeOwned>(encoding: Encoding, value: &impl Serialize) {
    assert_eq!(everywhere::<T>(encoding, value), [const { Ok(()) }; 11]);
}

#[track_caller]
fn assert_names_fee(result: &Result<(), String>) {
    let names_it = |error: &String| error.starts_with("unknown field `fee`");
    assert!(result.as_ref().is_err_and(names_it), "{result:?}");
}

#[track_caller]
fn assert_refused<T: Serialize + DeserializeOwned>(encoding: Encoding, value: &impl Serialize) {
    for result in everywhere::<T>(encoding, value) {
        assert_names_fee(&result);
    }
}

#[test]
fn an_unknown_field_is_named_wherever_it_is_unless_it_is_empty() {
    for encoding in [Encoding::Tokens, Encoding::Cbor] {
        assert_refused::<Old>(encoding, &New { id: 1, fee: 5_u8 });
        assert_read::<Old>(encoding, &New { id: 1, fee: 0_u8 });
    }
}

#[test]
fn only_none_zero_false_and_empty_values_are_skipped() {
    fn check(fee: impl Serialize, is_empty: bool) {
        let new = New { id: 1, fee };
        let plain = convert::<Old>(Encoding::Tokens, &new);
        let tagged = convert::<Tagged<Old>>(Encoding::Tokens, &Tagged::Only(new));
        for result in [plain, tagged] {
            match is_empty {
                true => result.unwrap(),
                false => assert_names_fee(&result),
            }
        }
    }
    check((None::<u8>, 0_i64, 0_u16, 0.0, false, (), [0_u8; 3]), true);
    check(("", ByteBuf::new(), Vec::<u8>::new()), true);
    check((BTreeMap::<u8, u8>::new(), Duration::ZERO), true);
    check(Some(0), false);
    check(-1, false);
    check(0.5, false);
    check(true, false);
    check("a", false);
    check(vec![0_u8], false);
    check(BTreeMap::from([("a", 0)]), false);
    check(Duration::from_nanos(1), false);
    check(Shape::Unit, false);
}

#[test]
fn a_field_that_is_known_but_written_differently_is_read() {
    #[derive(Serialize, Deserialize)]
    struct Aliased {
        #[serde(alias = "id", default = "one")]
        number: u64,
    }
    #[derive(Serialize, Deserialize)]
    struct Omitted {
        #[serde(default = "one", skip_serializing_if = "is_one")]
        id: u64,
    }
    #[derive(Serialize, Deserialize)]
    struct Grown {
        id: u16,
        #[serde(default = "one")]
        tries: u64,
    }
    fn one() -> u64 {
        1
    }
    fn is_one(number: &u64) -> bool {
        *number == 1
    }
    for encoding in [Encoding::Tokens, Encoding::Cbor] {
        assert_read::<Aliased>(encoding, &Old { id: 1 });
        assert_read::<Omitted>(encoding, &Old { id: 1 });
        assert_read::<Grown>(encoding, &Old { id: 1 });
        assert_refused::<Aliased>(encoding, &New { id: 1, fee: 1 });
    }
}

#[test]
fn an_alias_in_one_variant_excuses_no_field_of_another() {
    #[derive(Serialize)]
    #[serde(tag = "kind")]
    enum Stored {
        Pay { fee: u8 },
        Refund { fee: u8 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Known {
        Pay {
            #[serde(alias = "fee")]
            cost: u8,
        },
        Refund,
    }
    let mut stored = Vec::from_iter((0..99).map(|fee| Stored::Pay { fee }));
    convert::<Vec<Known>>(Encoding::Tokens, &stored).unwrap();
    stored.push(Stored::Refund { fee: 1 });
    assert_names_fee(&convert::<Vec<Known>>(Encoding::Tokens, &stored));
}

#[test]
fn the_tag_of_a_struct_is_no_unknown_field() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    struct Order {
        id: u64,
    }
    #[derive(Serialize)]
    #[serde(tag = "kind", rename = "Order")]
    struct Later {
        id: u64,
        fee: u8,
    }
    let read = |fee| convert::<Order>(Encoding::Tokens, &Later { id: 1, fee });
    read(0).unwrap();
    assert_names_fee(&read(1));
}

#[test]
fn a_unit_variant_drops_no_value_unless_it_stands_for_all_others() {
    #[derive(Serialize)]
    enum Stored {
        Clear { fee: u8 },
        Reset(u8),
        Later { fee: u8 },
    }
    #[derive(Serialize, Deserialize)]
    enum Known {
        Clear,
        Reset,
        #[serde(other)]
        Other,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Lenient {
        #[serde(other)]
        Other,
    }
    let read = |stored| convert::<Known>(Encoding::Tokens, &stored);
    for harmless in [
        Stored::Clear { fee: 0 },
        Stored::Reset(0),
        Stored::Later { fee: 1 },
    ] {
        read(harmless).unwrap();
    }
    assert_names_fee(&read(Stored::Clear { fee: 1 }));
    let error = read(Stored::Reset(1)).unwrap_err();
    assert!(
        error.contains("variant `Reset` should have no value"),
        "{error}"
    );
    let both = (
        Stored::Later { fee: 1 },
        Tagged::Only(New { id: 1, fee: 1 }),
    );
    convert::<(Known, Lenient)>(Encoding::Tokens, &both).unwrap();
}

#[test]
fn only_types_that_serde_buffers_are_encoded_again() {
    std::thread_local!(static WRITES: Cell<u32> = const { Cell::new(0) });
    #[derive(Deserialize)]
    struct Counted<T>(T);
    impl<T: Serialize> Serialize for Counted<T> {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            WRITES.set(WRITES.get() + 1);
            self.0.serialize(to)
        }
    }
    fn writes<T: Serialize + DeserializeOwned>(value: &impl Serialize) -> u32 {
        convert::<Counted<T>>(Encoding::Tokens, value).unwrap();
        WRITES.take()
    }
    let fee = (Duration::ZERO, Vec::<u8>::new());
    let (new, json) = (New { id: 1, fee }, serde_json::json!({"a": [1, {"b": 2}]}));
    assert_eq!(writes::<(Old, serde_json::Value)>(&(&new, json)), 0);
    assert_eq!(writes::<Tagged<Old>>(&Tagged::Only(&new)), 1);

    // The entries of a map are not tried one by one.
    #[derive(Serialize, Deserialize)]
    struct Renamed {
        #[serde(alias = "id")]
        number: u64,
    }
    let map = BTreeMap::from_iter((1..2_000).map(|id| (id.to_string(), Old { id })));
    assert!(writes::<Flat<BTreeMap<String, Renamed>>>(&flat(map)) < 9);
}
