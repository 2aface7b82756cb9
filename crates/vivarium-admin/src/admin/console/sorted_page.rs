//! Selects one sorted page from any number of names, in constant memory.

use std::cmp::Ordering;

/// Separates the names in a batch. No path contains it.
pub(super) const SEPARATOR: &str = "\0";

pub(super) const PAGE_NAMES: usize = 100;

#[derive(Debug, Default)]
pub(super) struct SortedPage {
    /// In lower case.
    filter: String,
    /// What remains of the filter after each match that begins in the parent's path.
    remainders: Vec<String>,
    after: Option<String>,
    /// The first matches after `after`, in order.
    pub(super) names: Vec<String>,
    /// How many names match.
    pub(super) total: usize,
    /// How many matches precede the page.
    pub(super) skipped: usize,
    /// The size of all batches, as a measure of the work.
    pub(super) scanned_bytes: usize,
}

impl SortedPage {
    /// A name matches if its last component contains `filter`, ignoring case. A filter with a slash
    /// may match anywhere in the full path, which is `parent`, with its last slash, and the name.
    pub(super) fn new(parent: &str, filter: &str, after: Option<&str>) -> SortedPage {
        let (parent, filter) = (lower_case(parent), lower_case(filter));
        let splits = filter
            .match_indices('/')
            .map(|(at, _)| filter.split_at(at + 1));
        let mut remainders: Vec<String> = splits
            .filter(|(head, _)| parent.ends_with(head))
            .map(|(_, rest)| rest.to_owned())
            .collect();
        if filter.contains('/') && parent.contains(&filter) {
            remainders.push(String::new());
        }
        SortedPage {
            filter,
            remainders,
            after: after.map(str::to_owned),
            ..SortedPage::default()
        }
    }

    /// Merges a batch of unsorted names into the page.
    pub(super) fn add_batch(&mut self, batch: &str) {
        self.scanned_bytes += batch.len();
        let mut names = self.matches(batch);
        let matches = names.len();
        if let Some(after) = &self.after {
            names.retain(|name| natural_order(name, after).is_gt());
        }
        self.total += matches;
        self.skipped += matches - names.len();
        if names.len() > PAGE_NAMES {
            names.select_nth_unstable_by(PAGE_NAMES, |a, b| natural_order(a, b));
            names.truncate(PAGE_NAMES);
        }
        self.names.extend(names.into_iter().map(str::to_owned));
        self.names.sort_unstable_by(|a, b| natural_order(a, b));
        self.names.truncate(PAGE_NAMES);
    }

    fn matches<'s>(&self, batch: &'s str) -> Vec<&'s str> {
        let names = batch.split('\0').filter(|name| !name.is_empty());
        if self.filter.is_empty() {
            return names.collect();
        }
        let lower = lower_case(batch);
        if self.remainders.is_empty() && !lower.contains(&self.filter) {
            return Vec::new();
        }
        let spans_components = self.filter.contains('/');
        let is_match = |name: &str| match name.rsplit_once('/') {
            Some((_, last)) if !spans_components => last.contains(&self.filter),
            _ => {
                name.contains(&self.filter) || self.remainders.iter().any(|it| name.starts_with(it))
            }
        };
        let pairs = names.zip(lower.split('\0').filter(|name| !name.is_empty()));
        let pairs = pairs.filter(|(_, lower)| is_match(lower));
        pairs.map(|(name, _)| name).collect()
    }
}

/// Also normalises the Greek final sigma, because a filter may end where the name's word continues.
fn lower_case(text: &str) -> String {
    text.to_lowercase().replace('ς', "σ")
}

/// Orders by bytes, except that a shorter run of digits precedes a longer one: `broker-9`,
/// `broker-10`.
fn natural_order(a: &str, b: &str) -> Ordering {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    let common = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let digits = |name: &[u8]| {
        name[common..]
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()
    };
    let (digits_a, digits_b) = (digits(a), digits(b));
    let is_in_number =
        a[..common].last().is_some_and(u8::is_ascii_digit) || digits_a.min(digits_b) > 0;
    if is_in_number && digits_a != digits_b {
        digits_a.cmp(&digits_b)
    } else {
        a[common..].cmp(&b[common..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_sort_by_value_and_the_order_is_total() {
        let sorted = [
            "-", "1", "1-", "1a", "2", "9z", "01", "10", "10a", "A", "a", "a-9", "a-10", "a1",
            "a1b2", "a1b10", "a12", "ab", "é",
        ];
        for (i, a) in sorted.iter().enumerate() {
            for (j, b) in sorted.iter().enumerate() {
                assert_eq!(natural_order(a, b), i.cmp(&j), "{a} {b}");
            }
        }
    }

    #[test]
    fn consecutive_pages_list_every_name_once() {
        let shuffled: Vec<String> = (0..350).map(|at| format!("n{}", at * 101 % 350)).collect();
        let mut listed: Vec<String> = Vec::new();
        for _ in 0..4 {
            let mut page = SortedPage::new("/", "", listed.last().map(String::as_str));
            for batch in shuffled.chunks(160) {
                page.add_batch(&batch.join(SEPARATOR));
            }
            assert_eq!((page.total, page.skipped), (350, listed.len()));
            listed.extend(page.names);
        }
        let expected: Vec<String> = (0..350).map(|at| format!("n{at}")).collect();
        assert_eq!(listed, expected);
    }

    #[test]
    fn a_filter_matches_the_last_component_unless_it_has_a_slash() {
        let batch = "İ\0Jobs\0Jobs/a\0old/jobs-1\0ΟΣΑ\0";
        for (filter, expected) in [
            ("JOB", &["Jobs", "old/jobs-1"][..]),
            ("jobs/", &["Jobs/a"]),
            ("ΟΣ", &["ΟΣΑ"]),
            ("a\0old", &[]),
            ("absent", &[]),
            ("/app/jobs", &["Jobs", "Jobs/a"]),
            ("pp/old/j", &["old/jobs-1"]),
            ("/jobs", &["Jobs", "Jobs/a", "old/jobs-1"]),
            ("/ap", &["Jobs", "Jobs/a", "old/jobs-1", "İ", "ΟΣΑ"]),
            ("app", &[]),
            ("/app/a", &[]),
        ] {
            let mut page = SortedPage::new("/App/", filter, None);
            page.add_batch(batch);
            assert_eq!(page.names, expected, "{filter}");
        }
    }
}
