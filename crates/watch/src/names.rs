//! Storage of the watched paths. Paths of equal length share an array, so a path takes its length
//! and eight bytes, without an allocation.

use crate::chunks::Chunks;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// Longer paths have an allocation each, so that a client cannot create arrays for a million
/// lengths.
const SHORT_BYTES_MAX: usize = 255;

/// A handle to a stored path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Name {
    slot: u32,
    bytes: u32,
}

impl Name {
    /// The handle of the empty path.
    pub(crate) const EMPTY: Name = Name { slot: 0, bytes: 0 };
}

/// Paths by [`Name`].
#[derive(Clone, Debug)]
pub(crate) struct Names {
    /// Indexed by length.
    short: Vec<Slots>,
    long: Vec<Box<str>>,
    long_free: Vec<u32>,
}

/// Paths of one length.
#[derive(Clone, Debug)]
struct Slots {
    paths: Chunks<u8>,
    free: Vec<u32>,
}

impl Names {
    pub(crate) fn new() -> Self {
        Names {
            short: Vec::new(),
            long: Vec::new(),
            long_free: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, path: &str) -> Name {
        let bytes = path.len();
        let slot = if bytes == 0 {
            0
        } else if bytes <= SHORT_BYTES_MAX {
            self.short
                .extend((self.short.len()..=bytes).map(Slots::new));
            self.short[bytes].add(path.as_bytes())
        } else if let Some(slot) = self.long_free.pop() {
            self.long[to_usize(slot)] = Box::from(path);
            slot
        } else {
            self.long.push(Box::from(path));
            to_u32(self.long.len() - 1)
        };
        Name {
            slot,
            bytes: to_u32(bytes),
        }
    }

    pub(crate) fn bytes(&self, name: Name) -> &[u8] {
        let bytes = to_usize(name.bytes);
        if bytes == 0 {
            &[]
        } else if bytes <= SHORT_BYTES_MAX {
            self.short[bytes].paths.row(name.slot)
        } else {
            self.long[to_usize(name.slot)].as_bytes()
        }
    }

    pub(crate) fn path(&self, name: Name) -> &str {
        core::str::from_utf8(self.bytes(name)).expect("stored paths are UTF-8")
    }

    /// Removes a path. The last path of a length frees the array.
    pub(crate) fn remove(&mut self, name: Name) {
        let bytes = to_usize(name.bytes);
        if bytes == 0 {
            return;
        }
        if bytes <= SHORT_BYTES_MAX {
            self.short[bytes].remove(name.slot, bytes);
            return;
        }
        self.long[to_usize(name.slot)] = Box::from("");
        self.long_free.push(name.slot);
        if self.long_free.len() == self.long.len() {
            self.long = Vec::new();
            self.long_free = Vec::new();
        }
    }
}

impl Slots {
    fn new(path_bytes: usize) -> Self {
        Slots {
            paths: Chunks::new(path_bytes),
            free: Vec::new(),
        }
    }

    fn add(&mut self, path: &[u8]) -> u32 {
        let Some(slot) = self.free.pop() else {
            return self.paths.push(path.iter().copied());
        };
        self.paths.row_mut(slot).copy_from_slice(path);
        slot
    }

    fn remove(&mut self, slot: u32, path_bytes: usize) {
        self.free.push(slot);
        if self.free.len() == to_usize(self.paths.rows()) {
            *self = Slots::new(path_bytes);
        }
    }
}

fn to_u32(count: usize) -> u32 {
    u32::try_from(count).expect("fewer paths than 2^32, none of which is that long")
}

fn to_usize(number: u32) -> usize {
    usize::try_from(number).expect("the address space holds every path")
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;

    #[test]
    fn handles_stay_valid_across_insertions_and_removals() {
        let mut names = Names::new();
        let mut kept: Vec<(Name, String)> = Vec::new();
        for step in 0..2_000_usize {
            let length = step * 7_919 % (SHORT_BYTES_MAX + 9);
            let path: String = ('a'..='z').cycle().skip(step % 26).take(length).collect();
            kept.push((names.add(&path), path));
            if step % 3 != 0 {
                let (name, path) = kept.swap_remove(step * 31 % kept.len());
                assert_eq!(names.path(name), path);
                names.remove(name);
            }
        }
        for (name, path) in kept {
            assert_eq!(names.path(name), path);
            names.remove(name);
        }
        assert!(names.long.is_empty(), "nothing is left of long paths");
        assert!(
            names.short.iter().all(|slots| slots.paths.rows() == 0),
            "nothing is left of short paths"
        );
    }
}
