//! Paged listing of children, a Vivarium extension.
//!
//! ```text
//! request  ustring path | boolean watch | i32 names_max | i64 before | ustring after
//! reply    vector of ustring names | Stat of the parent | i64 next
//! ```
//!
//! Source: `docs/formats/client-extensions.md`.

use crate::records::{read_stat, read_strings, write_stat, write_strings};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use jute::{DecodeError, Reader, Writer};
use zk_types::{RawPath, Stat};

/// Asks for a page of children, the latest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest<'a> {
    /// Node.
    pub path: RawPath<'a>,
    /// Whether to set a one-shot watch, as `getChildren` does.
    pub watch: bool,
    /// The desired page size, at least 1. The server may return fewer names, or more to keep the
    /// children from one transaction together.
    pub names_max: i32,
    /// The previous page's [`ChildrenPage::next`]; 0 for the first page.
    pub before: i64,
    /// The previous page's last name; null for the first page. It is only a lookup hint, and does
    /// not affect the result.
    pub after: RawPath<'a>,
}

/// A page of children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildrenPage<'a> {
    /// Names; no other page repeats a name.
    pub names: Vec<Cow<'a, str>>,
    /// The parent's Stat as of this page.
    pub stat: Stat,
    /// The [`PageRequest::before`] for the next page; 0 on the last page.
    pub next: i64,
}

impl<'a> PageRequest<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(PageRequest {
            path: reader.ustring("path")?,
            watch: reader.boolean("watch")?,
            names_max: reader.int("names_max")?,
            before: reader.long("before")?,
            after: reader.ustring("after")?,
        })
    }

    pub(crate) fn write(&self, writer: &mut Writer<'_>) {
        writer.ustring(self.path.as_deref());
        writer.boolean(self.watch);
        writer.int(self.names_max);
        writer.long(self.before);
        writer.ustring(self.after.as_deref());
    }
}

impl<'a> ChildrenPage<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(ChildrenPage {
            names: read_strings(reader, "names")?,
            stat: read_stat(reader)?,
            next: reader.long("next")?,
        })
    }

    pub(crate) fn write(&self, writer: &mut Writer<'_>) {
        write_strings(writer, &self.names);
        write_stat(writer, &self.stat);
        writer.long(self.next);
    }
}
