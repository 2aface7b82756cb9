//! Looks ahead in tokens, for what they do not state: lengths and depth.

use super::token::{Error, Tokens, tag};
use alloc::collections::VecDeque;

/// Skips a value of at most `levels` levels. Appends the length of each sequence in it to
/// `lengths`, in the order in which they begin.
pub(super) fn skip(
    tokens: &mut Tokens<'_>,
    levels: usize,
    lengths: &mut VecDeque<usize>,
) -> Result<(), Error> {
    let levels = levels.checked_sub(1).ok_or(Error::TooDeep)?;
    match tokens.tag()? {
        tag::UNIT | tag::NONE | tag::FALSE | tag::TRUE => {}
        tag::U8_RUN => _ = tokens.array::<1>()?,
        tag::U16..=tag::I128 | tag::CHAR => _ = tokens.unsigned::<u128>()?,
        tag::F32 => _ = tokens.array::<4>()?,
        tag::F64 => _ = tokens.array::<8>()?,
        tag::UNIT_VARIANT => _ = tokens.variant()?,
        tag::SOME => skip(tokens, levels, lengths)?,
        tag::VARIANT => {
            tokens.variant()?;
            skip(tokens, levels, lengths)?;
        }
        tag::SEQ => {
            let index = lengths.len();
            lengths.push_back(0);
            lengths[index] = skip_parts(tokens, levels, lengths)?;
        }
        tag::TUPLE..=tag::FLATTENED => _ = skip_parts(tokens, levels, lengths)?,
        tag => _ = tokens.contents(tag)?,
    }
    Ok(())
}

/// Skips the parts of a compound value and its end, and returns their number.
fn skip_parts(
    tokens: &mut Tokens<'_>,
    levels: usize,
    lengths: &mut VecDeque<usize>,
) -> Result<usize, Error> {
    let mut count = 0;
    while tokens.peek() != Some(tag::END) {
        skip(tokens, levels, lengths)?;
        count += 1 + tokens.skip_run()?;
    }
    tokens.tag()?;
    Ok(count)
}
