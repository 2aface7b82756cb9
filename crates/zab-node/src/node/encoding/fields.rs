//! Lists the named fields in tokens, and hashes their data.
//!
//! A hash is 0 if and only if its value is *empty*: `None`, zero, false, a unit, a string or
//! collection without elements, or a struct or tuple of such values. An empty field of a struct adds
//! nothing to the struct's hash, and the order of fields and elements does not matter.

use super::digest::mix;
use super::token::{DEPTH_MAX, Error, Tokens, tag};
use core::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// A field of a struct, or an entry of a map whose key is a string.
pub(super) struct Field<'b> {
    pub(super) name: &'b str,
    /// Of the name and the value, or 0 if the value is empty.
    pub(super) hash: u64,
    /// The bytes of the name and the value.
    pub(super) entry: Range<usize>,
    pub(super) is_in_struct: bool,
    pub(super) place: Place,
}

/// What surrounds a field. Tokens do not name types, so this is the only hint at a field's type.
#[derive(Clone, Default)]
pub(super) struct Place {
    /// A hash of the enclosing field or variant. It depends on no data.
    pub(super) owner: u64,
    /// A hash of what tells variants apart: the earlier fields, and the tag. It may depend on data.
    pub(super) shape: u64,
    /// The bytes of the enclosing variant's name.
    pub(super) variant: Option<Range<usize>>,
    /// The bytes of what may be the enclosing enum's `tag`: those of its entry, and of its value.
    pub(super) tag: Option<(Range<usize>, Range<usize>)>,
}

/// Calls `visit` for each field of the next value, and returns the value's hash. Returns `None` if
/// the tokens are malformed.
pub(super) fn walk<'b>(tokens: Tokens<'b>, visit: &mut dyn FnMut(Field<'b>)) -> Option<u64> {
    let mut walk = Walk {
        length: tokens.bytes_left(),
        tokens,
        visit,
    };
    walk.value(&Place::default(), 2 * DEPTH_MAX + 2).ok()
}

pub(super) fn hash(tokens: Tokens<'_>) -> Option<u64> {
    walk(tokens, &mut drop)
}

fn not_empty(first: u64, second: u64) -> u64 {
    mix(first, second) | 1
}

fn hash_bytes(bytes: &[u8]) -> u64 {
    if bytes.is_empty() {
        0
    } else {
        xxh3_64(bytes) | 1
    }
}

fn hash_number(number: u128) -> u64 {
    if number == 0 {
        0
    } else {
        hash_bytes(&number.to_be_bytes())
    }
}

fn hash_float(number: f64) -> u64 {
    hash_number(if number == 0.0 {
        0
    } else {
        number.to_bits().into()
    })
}

struct Walk<'v, 'b> {
    tokens: Tokens<'b>,
    length: usize,
    visit: &'v mut dyn FnMut(Field<'b>),
}

impl<'b> Walk<'_, 'b> {
    fn offset(&self) -> usize {
        self.length - self.tokens.bytes_left()
    }

    fn peek_name(&self) -> Option<&'b str> {
        let mut tokens = self.tokens.clone();
        match tokens.tag().ok()? {
            tag::UNIT_VARIANT => tokens.variant().ok().map(|(_, name)| name),
            tag @ (tag::STR | tag::SHORT_STR..tag::U8_RUN) => tokens.text(tag).ok(),
            _ => None,
        }
    }

    fn value(&mut self, place: &Place, levels: usize) -> Result<u64, Error> {
        let levels = levels.checked_sub(1).ok_or(Error::TooDeep)?;
        match self.tokens.tag()? {
            tag::SOME => Ok(not_empty(0, self.value(place, levels)?)),
            tag::VARIANT => self.variant(levels),
            tag @ (tag::SEQ | tag::TUPLE) => self.elements(tag, place, levels),
            tag @ tag::MAP..=tag::FLATTENED => self.entries(tag, place, levels),
            tag => self.scalar(tag),
        }
    }

    fn scalar(&mut self, tag: u8) -> Result<u64, Error> {
        let tokens = &mut self.tokens;
        Ok(match tag {
            tag::UNIT | tag::NONE | tag::FALSE => 0,
            tag::TRUE => 1,
            tag::U8_RUN => hash_number(u8::from_be_bytes(tokens.array()?).into()),
            tag::U16..=tag::I128 | tag::CHAR => hash_number(tokens.unsigned()?),
            tag::F32 => hash_float(f32::from_be_bytes(tokens.array()?).into()),
            tag::F64 => hash_float(f64::from_be_bytes(tokens.array()?)),
            tag::UNIT_VARIANT => hash_bytes(tokens.variant()?.1.as_bytes()) | 1,
            _ => hash_bytes(tokens.contents(tag)?),
        })
    }

    fn variant(&mut self, levels: usize) -> Result<u64, Error> {
        self.tokens.unsigned::<u32>()?;
        let (start, tag) = (self.offset(), self.tokens.tag()?);
        let name = hash_bytes(self.tokens.contents(tag)?);
        let place = Place {
            owner: name,
            variant: Some(start..self.offset()),
            ..Place::default()
        };
        Ok(not_empty(name, self.value(&place, levels)?))
    }

    fn elements(&mut self, tag: u8, outer: &Place, levels: usize) -> Result<u64, Error> {
        let (mut sum, mut index, mut place) = (0_u64, 0, outer.clone());
        while self.tokens.peek() != Some(tag::END) {
            if tag == tag::TUPLE {
                index += 1;
                place.owner = mix(outer.owner, index);
            }
            let element = self.value(&place, levels)?;
            if element != 0 || tag == tag::SEQ {
                sum = sum.wrapping_add(not_empty(index, element));
            }
        }
        self.tokens.tag()?;
        Ok(sum)
    }

    fn entries(&mut self, tag: u8, outer: &Place, levels: usize) -> Result<u64, Error> {
        let (mut sum, first, mut place) = (0_u64, self.offset(), outer.clone());
        let is_in_struct = tag == tag::STRUCT;
        while self.tokens.peek() != Some(tag::END) {
            let (start, name) = (self.offset(), self.peek_name());
            let key = self.value(&place, levels)?;
            let mut inner = place.clone();
            (inner.owner, inner.shape) = match is_in_struct {
                true => (key, 0),
                false => (mix(place.owner, 0), key),
            };
            let (middle, may_be_tag) =
                (self.offset(), start == first && self.peek_name().is_some());
            let value = self.value(&inner, levels)?;
            let (hash, end) = (not_empty(key, value), self.offset());
            if value != 0 || tag == tag::MAP {
                sum = sum.wrapping_add(hash);
            }
            if let Some(name) = name {
                (self.visit)(Field {
                    name,
                    hash: if value == 0 { 0 } else { hash },
                    entry: start..end,
                    is_in_struct,
                    place: place.clone(),
                });
            }
            if may_be_tag {
                (place.shape, place.tag) =
                    (mix(place.shape, hash), Some((start..end, middle..end)));
            } else if is_in_struct {
                place.shape = mix(place.shape, key);
            }
        }
        self.tokens.tag()?;
        Ok(sum)
    }
}
