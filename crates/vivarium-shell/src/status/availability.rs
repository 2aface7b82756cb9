//! The lines below the table that say who lacks something, and how much more the ensemble can lose.

use super::rows::Row;
use crate::printable::printable;
use std::collections::BTreeSet;

pub(super) fn lines(rows: &[Row]) -> String {
    let mut lines = Vec::new();
    // The row of a server that is down has its reason.
    for row in rows.iter().filter(|row| row.status.is_ok()) {
        if let Some(reason) = &row.availability.reason {
            lines.push(printable(&format!("{}: {}.", row.server, reason.message)));
        }
    }
    let accounts = rows.iter().map(|row| &row.availability);
    lines.extend(
        match accounts.clone().filter_map(|it| it.spare_voters).min() {
            None => None,
            Some(0) => Some("The ensemble cannot lose another voter.".to_owned()),
            Some(1) => Some("The ensemble can lose 1 more voter.".to_owned()),
            Some(spare) => Some(format!("The ensemble can lose {spare} more voters.")),
        },
    );
    let small: BTreeSet<_> = accounts.flat_map(|it| &it.small_voters).collect();
    lines.extend(small.into_iter().map(|id| {
        format!("Server {id} has less memory than the data limit, and stops serving if the data outgrows it.")
    }));
    lines.iter().flat_map(|line| ["\n\n", line]).collect()
}
