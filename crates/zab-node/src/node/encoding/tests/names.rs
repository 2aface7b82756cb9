//! A command is tried only if its shape is new, so a shape must determine the names.

use super::*;

fn shape_of(value: &impl Serialize) -> writer::Shape {
    writer::store(value, Vec::new()).unwrap().2
}

proptest! {
    /// Changing a byte often keeps the shape, and sometimes changes a name.
    #[test]
    fn equal_shapes_have_equal_names(values in vec(shapes(), 8), changes in vec(any::<(usize, u8)>(), 32)) {
        let mut known = BTreeMap::new();
        for value in values {
            let bytes = encode(&value).unwrap();
            let changed = changes.iter().filter_map(|(at, byte)| {
                let (mut bytes, at) = (bytes.clone(), at % bytes.len());
                bytes[at] = [0, 1, bytes[at] ^ 1, *byte][usize::from(byte % 4)];
                Encoding::Tokens.decode::<Shape>(&bytes).ok()
            });
            for value in changed.chain([value]) {
                // An address is stored as a string, and has parts only in its compact form.
                if !format!("{value:?}").contains("Address(") {
                    let names = names_in(&value);
                    prop_assert_eq!(&*known.entry(shape_of(&value)).or_insert(names.clone()), &names);
                }
            }
        }
    }
}

#[test]
fn the_names_of_an_array_do_not_grow_with_its_combinations() {
    let board = |bits: u16| -> [Result<(), ()>; 10] {
        core::array::from_fn(|at| (bits >> at & 1 == 0).ok_or(()))
    };
    let all = &names_in(&board(0)) | &names_in(&board(u16::MAX));
    assert!((0..1_024).all(|bits| names_in(&board(bits)).is_subset(&all)));
}
