//! Compares what recipes report about their writes with the committed history.

use crate::workload::recipe_client::{COUNTER, QUEUE_ITEMS};
use sim_model::txn::{Change, Entry};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use std::collections::BTreeMap;

/// A write of a recipe, by what identifies it in the history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Write {
    /// With the item's data.
    Put(String),
    /// With the session and the item's name.
    Acknowledgement(i64, String),
    /// With the token in the marker's name. All attempts of an addition count as one transaction.
    Transaction(String),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Report {
    #[default]
    Unknown,
    Done,
    /// An error promises that nothing was applied.
    Failed,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Writes {
    /// The latest report of each write, and how often it was committed.
    known: BTreeMap<Write, (Report, u32)>,
    /// How often the counter was written.
    pub(super) additions: i64,
}

impl Writes {
    pub(super) fn on_report(&mut self, write: &Write, report: Report) -> Result<(), Violation> {
        self.known.entry(write.clone()).or_default().0 = report;
        self.check(write)
    }

    pub(super) fn on_commit(&mut self, entry: &Entry) -> Result<(), Violation> {
        let Change::Multi(parts) = &entry.change else {
            return Ok(());
        };
        if parts.iter().any(|part| matches!(part, Change::Error(_))) {
            return Ok(());
        }
        for part in parts {
            let is_addition = matches!(part, Change::SetData { path, .. } if path == COUNTER);
            self.additions += i64::from(is_addition);
            if let Some(write) = identify(entry.session, part) {
                self.known.entry(write.clone()).or_default().1 += 1;
                self.check(&write).map_err(|it| it.at(entry.zxid))?;
            }
        }
        Ok(())
    }

    fn check(&self, write: &Write) -> Result<(), Violation> {
        Rule::ReportedOutcome.checked();
        match self.known[write] {
            (Report::Done | Report::Unknown, 1) | (Report::Failed | Report::Unknown, 0) => Ok(()),
            (report, commits) => Err(Rule::ReportedOutcome.violated(format!(
                "{write:?} has {commits} commits, and its recipe reports {report:?}"
            ))),
        }
    }
}

fn identify(session: i64, part: &Change) -> Option<Write> {
    if let Change::Delete { path } = part {
        let name = path.strip_prefix(QUEUE_ITEMS)?;
        return Some(Write::Acknowledgement(session, name.to_owned()));
    }
    let Change::Create(node) = part else {
        return None;
    };
    if node.path.starts_with(QUEUE_ITEMS) {
        return Some(Write::Put(
            String::from_utf8_lossy(node.data.as_ref()?).into(),
        ));
    }
    let (_, marker) = node.path.strip_prefix(COUNTER)?.split_once("/_t_")?;
    Some(Write::Transaction(marker.split('-').next()?.to_owned()))
}
