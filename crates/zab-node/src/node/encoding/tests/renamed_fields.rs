//! An empty field that a snapshot's reader skips does not come back as another value.

use super::unknown_fields::Tagged;
use super::*;

fn yes() -> bool {
    true
}

#[derive(Serialize, Deserialize)]
struct Old {
    enabled: bool,
}

#[derive(Serialize, Deserialize)]
struct Renamed {
    #[serde(default = "yes")]
    active: bool,
}

const OFF: Old = Old { enabled: false };

fn load<T: Serialize + DeserializeOwned>(value: &impl Serialize) -> Result<(), String> {
    Encoding::decode_state::<T>(&Encoding::Tokens.encode(value, Vec::new()).unwrap()).map(drop)
}

/// Loads `value` as a `T`: by itself, in a list, and inside an enum with `tag`.
fn everywhere<T: Serialize + DeserializeOwned>(value: &impl Serialize) -> [Result<(), String>; 3] {
    [
        load::<T>(value),
        load::<Vec<T>>(&vec![value; 2]),
        load::<Tagged<T>>(&Tagged::Only(value)),
    ]
}

#[track_caller]
fn assert_names_both(result: Result<(), String>) {
    let start =
        "unknown field `enabled` is empty, but the missing field `active` has another default";
    assert_matches!(result, Err(error) if error.starts_with(start));
}

#[test]
fn a_renamed_field_with_another_default_is_refused() {
    #[derive(Serialize, Deserialize)]
    struct Omitted {
        #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
        active: bool,
    }
    let results = [everywhere::<Renamed>(&OFF), everywhere::<Omitted>(&OFF)];
    results.into_iter().flatten().for_each(assert_names_both);
}

#[test]
fn other_variants_with_either_name_do_not_hide_it() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Rule<T> {
        Kept(Old),
        Other(Renamed),
        Changed(T),
    }
    let rules = [
        Rule::Kept(OFF),
        Rule::Other(Renamed { active: true }),
        Rule::Changed(OFF),
    ];
    assert_names_both(load::<[Rule<Renamed>; 3]>(&rules));
}

#[test]
fn added_empty_fields_are_skipped() {
    #[derive(Default, Serialize)]
    struct Added {
        active: bool,
        enabled: bool,
        note: Option<String>,
        count: u64,
    }
    assert_eq!(
        everywhere::<Renamed>(&Added::default()),
        [const { Ok(()) }; 3]
    );
}

#[test]
fn an_alias_is_read_also_beside_a_new_field() {
    #[derive(Serialize, Deserialize)]
    struct Aliased {
        #[serde(default, alias = "enabled")]
        active: bool,
        #[serde(default = "yes")]
        is_visible: bool,
    }
    assert_eq!(everywhere::<Aliased>(&OFF), [const { Ok(()) }; 3]);
}
