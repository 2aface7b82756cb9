//! The watchers of one path, each with its watch modes. A single watcher is stored inline, and a
//! few in a sorted list. Many are stored in one set per mode, so that an event visits only the
//! matching watchers.

use crate::modes::Modes;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;

#[derive(Clone, Debug)]
pub(crate) enum Watchers<W> {
    None,
    One(W, Modes),
    Few(Box<Few<W>>),
    Many(Box<Many<W>>),
}

/// Ascending by watcher, 1 to [`FEW_MAX`] of them.
#[derive(Clone, Debug)]
pub(crate) struct Few<W>(Vec<(W, Modes)>);

/// A set per mode, in the order of [`Modes::EACH`].
#[derive(Clone, Debug)]
pub(crate) struct Many<W>([BTreeSet<W>; 4]);

const FEW_MAX: usize = 8;

impl<W: Copy + Ord> Watchers<W> {
    /// The modes of a watcher.
    pub(crate) fn modes_of(&self, watcher: W) -> Modes {
        match self {
            Watchers::None => Modes::NONE,
            Watchers::One(only, modes) => {
                if *only == watcher {
                    *modes
                } else {
                    Modes::NONE
                }
            }
            Watchers::Few(few) => few.position(watcher).map_or(Modes::NONE, |at| few.0[at].1),
            Watchers::Many(many) => many.modes_of(watcher),
        }
    }

    /// Adds modes to a watcher; `modes` must not be empty.
    pub(crate) fn add(&mut self, watcher: W, modes: Modes) {
        match self {
            Watchers::None => *self = Watchers::One(watcher, modes),
            Watchers::One(only, held) => {
                if *only == watcher {
                    *held = held.union(modes);
                } else {
                    let mut few = Few(Vec::with_capacity(2));
                    few.0.push((*only, *held));
                    few.add(watcher, modes);
                    *self = Watchers::Few(Box::new(few));
                }
            }
            Watchers::Few(few) => {
                few.add(watcher, modes);
                if few.0.len() > FEW_MAX {
                    *self = Watchers::Many(Box::new(Many::from_few(few)));
                }
            }
            Watchers::Many(many) => many.add(watcher, modes),
        }
    }

    /// Removes modes from a watcher.
    pub(crate) fn remove(&mut self, watcher: W, modes: Modes) {
        match self {
            Watchers::None => {}
            Watchers::One(only, held) => {
                if *only == watcher {
                    *held = held.without(modes);
                }
            }
            Watchers::Few(few) => {
                if let Some(at) = few.position(watcher) {
                    few.0[at].1 = few.0[at].1.without(modes);
                    if few.0[at].1.is_empty() {
                        few.0.remove(at);
                    }
                }
            }
            Watchers::Many(many) => many.remove(watcher, modes),
        }
        self.shrink();
    }

    /// Appends the watchers with any of `modes`, possibly repeated.
    pub(crate) fn collect(&self, modes: Modes, into: &mut Vec<W>) {
        match self {
            Watchers::None => {}
            Watchers::One(only, held) => {
                if held.intersects(modes) {
                    into.push(*only);
                }
            }
            Watchers::Few(few) => {
                into.extend(
                    few.0
                        .iter()
                        .filter(|(_, held)| held.intersects(modes))
                        .map(|&(w, _)| w),
                );
            }
            Watchers::Many(many) => {
                for (mode, set) in Modes::EACH.into_iter().zip(&many.0) {
                    if mode.intersects(modes) {
                        into.extend(set);
                    }
                }
            }
        }
    }

    /// Whether any watcher has one of `modes`.
    pub(crate) fn has_any(&self, modes: Modes) -> bool {
        match self {
            Watchers::None => false,
            Watchers::One(_, held) => held.intersects(modes),
            Watchers::Few(few) => few.0.iter().any(|(_, held)| held.intersects(modes)),
            Watchers::Many(many) => Modes::EACH
                .into_iter()
                .zip(&many.0)
                .any(|(mode, set)| mode.intersects(modes) && !set.is_empty()),
        }
    }

    /// Removes `modes` from all watchers. Calls `on_removed` with the watcher, the removed modes
    /// and the remaining modes.
    pub(crate) fn strip(&mut self, modes: Modes, mut on_removed: impl FnMut(W, Modes, Modes)) {
        match self {
            Watchers::None => {}
            Watchers::One(only, held) => {
                if held.intersects(modes) {
                    on_removed(*only, held.intersection(modes), held.without(modes));
                    *held = held.without(modes);
                }
            }
            Watchers::Few(few) => few.0.retain_mut(|(watcher, held)| {
                if held.intersects(modes) {
                    on_removed(*watcher, held.intersection(modes), held.without(modes));
                    *held = held.without(modes);
                }
                !held.is_empty()
            }),
            Watchers::Many(many) => many.strip(modes, on_removed),
        }
        self.shrink();
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Watchers::None)
    }

    /// Returns to a smaller representation when few watchers remain.
    fn shrink(&mut self) {
        let small = match self {
            Watchers::None => return,
            Watchers::One(_, modes) => {
                if modes.is_empty() {
                    *self = Watchers::None;
                }
                return;
            }
            Watchers::Few(few) => {
                if few.0.len() > 1 {
                    return;
                }
                mem::take(&mut few.0)
            }
            Watchers::Many(many) => match many.to_few() {
                Some(few) => few,
                None => return,
            },
        };
        *self = match small[..] {
            [] => Watchers::None,
            [(watcher, modes)] => Watchers::One(watcher, modes),
            _ => Watchers::Few(Box::new(Few(small))),
        };
    }
}

impl<W: Copy + Ord> Few<W> {
    fn position(&self, watcher: W) -> Option<usize> {
        self.0
            .binary_search_by(|(other, _)| other.cmp(&watcher))
            .ok()
    }

    fn add(&mut self, watcher: W, modes: Modes) {
        match self.0.binary_search_by(|(other, _)| other.cmp(&watcher)) {
            Ok(at) => self.0[at].1 = self.0[at].1.union(modes),
            Err(at) => self.0.insert(at, (watcher, modes)),
        }
    }
}

impl<W: Copy + Ord> Many<W> {
    fn from_few(few: &Few<W>) -> Self {
        let mut many = Many([const { BTreeSet::new() }; 4]);
        for &(watcher, modes) in &few.0 {
            many.add(watcher, modes);
        }
        many
    }

    /// Converts to a list when no set exceeds a quarter of the list's capacity.
    fn to_few(&self) -> Option<Vec<(W, Modes)>> {
        if self.0.iter().any(|set| set.len() > FEW_MAX / 4) {
            return None;
        }
        let mut few = Few(Vec::new());
        for (mode, set) in Modes::EACH.into_iter().zip(&self.0) {
            for &watcher in set {
                few.add(watcher, mode);
            }
        }
        Some(few.0)
    }

    fn modes_of(&self, watcher: W) -> Modes {
        Modes::EACH
            .into_iter()
            .zip(&self.0)
            .filter(|(_, set)| set.contains(&watcher))
            .fold(Modes::NONE, |modes, (mode, _)| modes.union(mode))
    }

    fn add(&mut self, watcher: W, modes: Modes) {
        for (mode, set) in Modes::EACH.into_iter().zip(&mut self.0) {
            if mode.intersects(modes) {
                set.insert(watcher);
            }
        }
    }

    fn remove(&mut self, watcher: W, modes: Modes) {
        for (mode, set) in Modes::EACH.into_iter().zip(&mut self.0) {
            if mode.intersects(modes) {
                set.remove(&watcher);
            }
        }
    }

    fn strip(&mut self, modes: Modes, mut on_removed: impl FnMut(W, Modes, Modes)) {
        for at in 0..self.0.len() {
            if Modes::EACH[at].intersects(modes) {
                for watcher in mem::take(&mut self.0[at]) {
                    on_removed(watcher, Modes::EACH[at], self.modes_of(watcher));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::assert_matches;

    #[test]
    #[cfg(target_pointer_width = "64")]
    fn the_watcher_of_a_path_takes_two_words() {
        assert_eq!(size_of::<Watchers<u64>>(), 16);
    }

    #[test]
    fn the_forms_change_with_the_number_of_watchers() {
        let mut watchers = Watchers::None;
        for watcher in 0..20u64 {
            watchers.add(watcher, Modes::STANDARD_DATA);
            match watcher {
                0 => assert_matches!(watchers, Watchers::One(..)),
                1..8 => assert_matches!(watchers, Watchers::Few(_)),
                _ => assert_matches!(watchers, Watchers::Many(_)),
            }
        }
        for watcher in 0..17 {
            watchers.remove(watcher, Modes::ALL);
        }
        assert_matches!(watchers, Watchers::Many(_));
        watchers.remove(17, Modes::ALL);
        assert_matches!(watchers, Watchers::Few(_));
        watchers.remove(18, Modes::ALL);
        assert_matches!(watchers, Watchers::One(19, Modes::STANDARD_DATA));
        watchers.remove(19, Modes::ALL);
        assert!(watchers.is_empty());
    }
}
