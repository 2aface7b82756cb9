//! Says how the reply to a read differs from the model's.

use super::{Reader, announcement, reads_top};
use sim_model::acl::Acl;
use sim_model::bytes::{Bytes, Malformed};
use sim_model::describe::{contrast, excerpt, outcome};
use sim_model::query::Query;
use sim_model::wire::{Request, stat};

/// The facts of a reply, and those of the model.
#[derive(Default)]
struct Sides {
    seen: Vec<String>,
    expected: Vec<String>,
}

impl Sides {
    fn add(&mut self, seen: String, expected: String) {
        self.seen.push(seen);
        self.expected.push(expected);
    }

    fn add_names<'n>(&mut self, seen: &[&str], expected: impl Iterator<Item = &'n str>) {
        self.seen
            .extend(seen.iter().map(|name| format!("entry {name}")));
        self.expected
            .extend(expected.map(|name| format!("entry {name}")));
    }
}

impl Reader<'_> {
    /// What a wrong reply has, and what was expected.
    pub(crate) fn difference(&self, request: &Request, error: i32, body: &[u8]) -> String {
        let mut sides = Sides::default();
        if self
            .compare(request, error, &mut Bytes(body), &mut sides)
            .is_err()
        {
            return format!("{} malformed bytes; expected a valid reply", body.len());
        }
        contrast(sides.seen, sides.expected)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other reads show nothing")]
    fn compare(
        &self,
        request: &Request,
        error: i32,
        bytes: &mut Bytes<'_>,
        sides: &mut Sides,
    ) -> Result<(), Malformed> {
        if reads_top(request) {
            let is_super = self.caller.has_scheme("super");
            let expected = if is_super {
                "the load report"
            } else {
                "NoAuth"
            };
            sides.add(outcome(error), expected.to_owned());
            return Ok(());
        }
        if let Some(data) = announcement(request) {
            let seen = if error == 0 {
                excerpt(bytes.buffer()?)
            } else {
                outcome(error)
            };
            sides.add(seen, excerpt(Some(data)));
            return Ok(());
        }
        let expected = self.outcome(request).err().unwrap_or(0);
        if (error, expected) != (0, 0) {
            sides.add(outcome(error), outcome(expected));
            return Ok(());
        }
        let with_stat = match request {
            Request::Exists { path, .. } => Some(path.as_str()),
            Request::GetData { path, .. } => {
                sides.add(
                    excerpt(bytes.buffer()?),
                    excerpt(self.existing(path).data.as_deref()),
                );
                Some(path.as_str())
            }
            Request::GetChildren {
                path, with_stat, ..
            } => {
                let children = self.timeline.children(path, self.stamp);
                sides.add_names(&bytes.words()?, children.map(|(name, _)| name));
                with_stat.then_some(path.as_str())
            }
            Request::Query(query) => self.compare_query(query, bytes, sides)?,
            _ => None,
        };
        if let Some(path) = with_stat {
            sides.seen.extend(stat(bytes)?.facts());
            sides.expected.extend(self.existing(path).stat().facts());
        }
        Ok(())
    }

    /// Returns the znode whose stat comes next in the reply.
    fn compare_query<'q>(
        &self,
        query: &'q Query,
        bytes: &mut Bytes<'_>,
        sides: &mut Sides,
    ) -> Result<Option<&'q str>, Malformed> {
        match query {
            Query::Acl { path } => {
                let (seen, node) = (Acl::read(bytes)?, self.existing(path));
                if seen.entries() != node.acl.shown_to(self.caller) {
                    sides.add(
                        format!("ACL {seen}"),
                        format!("the caller's view of {}", node.acl),
                    );
                }
                return Ok(Some(path));
            }
            Query::List(list) => {
                sides.add_names(&bytes.words()?, self.listed(list).map(|(name, _)| name));
                return Ok(Some(&list.path));
            }
            Query::Page { path, .. } => {
                let seen = format!("the page [{}]", bytes.words()?.join(" "));
                let children = self.timeline.children(path, self.stamp).count();
                sides.add(
                    seen,
                    format!("the next of {children} children, latest first"),
                );
                return Ok(Some(path));
            }
            Query::Subtree { path, .. } => {
                let seen = format!("[{}]", bytes.words()?.join(" "));
                let all = self.timeline.below(path, self.stamp).count();
                sides.add(
                    seen,
                    format!("the readable ones of {all} descendants, shallowest first"),
                );
            }
            Query::Ephemerals { prefix } => {
                sides.add_names(&bytes.words()?, self.ephemerals(prefix).into_iter());
            }
            Query::Descendants { path } => {
                let all = self.timeline.below(path, self.stamp).count();
                sides.add(format!("{} descendants", bytes.int()?), all.to_string());
            }
            Query::WhoAmI => {
                sides.seen = bytes.list(|id| Ok(format!("{}:{}", id.word()?, id.word()?)))?;
                let own = self.caller.ids.iter();
                sides
                    .expected
                    .extend(own.map(|id| format!("{}:{}", id.scheme, id.user())));
            }
            Query::Many(parts) => self.compare_parts(parts, bytes, sides)?,
            Query::Guard(_) | Query::Watches { .. } => {}
        }
        Ok(None)
    }

    /// Compares the first wrong part of a multi-read.
    fn compare_parts(
        &self,
        parts: &[Request],
        bytes: &mut Bytes<'_>,
        sides: &mut Sides,
    ) -> Result<(), Malformed> {
        for (number, part) in (1..).zip(parts) {
            let mut start = bytes.clone();
            if self.part_is_right(part, bytes)? {
                continue;
            }
            let (_, _, error) = (start.int()?, start.byte()?, start.int()?);
            self.compare(part, error, &mut start, sides)?;
            for fact in sides.seen.iter_mut().chain(&mut sides.expected) {
                *fact = format!("{fact} in operation {number}");
            }
            break;
        }
        Ok(())
    }
}
