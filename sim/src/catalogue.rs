//! The kinds of faults, parsed from the tables in `sim/faults.md`.

const FAULTS: &str = include_str!("../faults.md");

/// A kind of fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogueEntry {
    /// The fault's number in the catalogue.
    pub number: u32,
    /// The heading of its table: network, disks, processes.
    pub family: &'static str,
    /// What happens, as text.
    pub name: &'static str,
    /// Counters of a report that rise when the fault happens.
    pub counters: Vec<&'static str>,
    /// Tests and scenario files in which the fault happens by itself.
    pub scenarios: Vec<&'static str>,
    /// The reaction that servers must show.
    pub reaction: &'static str,
}

/// All kinds of faults.
pub fn catalogue() -> Vec<CatalogueEntry> {
    rows(FAULTS)
        .filter_map(|(family, cells)| fault(family, &cells))
        .collect()
}

/// The rows of the tables, with the tables' headings.
fn rows(page: &'static str) -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let mut heading = "";
    page.lines().filter_map(move |line| {
        heading = line.strip_prefix("## ").unwrap_or(heading);
        let cells = line.strip_prefix('|')?.strip_suffix('|')?;
        Some((heading, cells.split('|').map(str::trim).collect()))
    })
}

fn fault(family: &'static str, cells: &[&'static str]) -> Option<CatalogueEntry> {
    let [number, name, counters, scenarios, reaction] = cells[..] else {
        return None;
    };
    Some(CatalogueEntry {
        number: number.parse().ok()?,
        family,
        name,
        counters: quoted(counters),
        scenarios: quoted(scenarios),
        reaction,
    })
}

fn quoted(cell: &'static str) -> Vec<&'static str> {
    cell.split('`').skip(1).step_by(2).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use sim_script::settings::FaultKind;

    #[test]
    fn whatever_a_seed_may_draw_is_in_the_catalogue() {
        let counters: Vec<&str> = catalogue()
            .into_iter()
            .flat_map(|kind| kind.counters)
            .collect();
        for fault in FaultKind::ALL {
            let name = fault.name();
            assert!(counters.contains(&name), "sim/faults.md misses {name:?}");
        }
    }
}
