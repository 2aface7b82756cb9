//! The API of earlier releases.

use crate::links::Links;
use zab_core::Zab;

impl Links {
    /// Does nothing.
    #[deprecated(note = "the list now comes as an effect, like any other input of the protocol")]
    pub fn update_first_members(&mut self, _: &mut Zab) {}
}
