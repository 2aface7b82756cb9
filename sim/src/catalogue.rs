//! The kinds of faults, parsed from `sim/faults.txt`. That file's first lines describe its format.

/// The text of the catalogue: one row for each kind of fault, under headings.
pub const CATALOGUE: &str = include_str!("../faults.txt");

/// A kind of fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogueEntry {
    /// The fault's number in the catalogue.
    pub number: u32,
    /// The heading above its row: network, disks, processes.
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
///
/// # Panics
///
/// If the file, which is compiled in, has a malformed row.
pub fn catalogue() -> Vec<CatalogueEntry> {
    parse(CATALOGUE).unwrap_or_else(|line| {
        panic!("sim/faults.txt:{line}: expected NUMBER | KIND | COUNTERS | TESTS | REACTION")
    })
}

/// Fails with the number of the first malformed line.
fn parse(text: &'static str) -> Result<Vec<CatalogueEntry>, usize> {
    let mut family = "";
    let mut kinds = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if let Some(heading) = line.strip_circumfix('[', ']') {
            family = heading;
        } else if !line.is_empty() && !line.starts_with('#') {
            kinds.push(parse_row(family, line).ok_or(index + 1)?);
        }
    }
    Ok(kinds)
}

fn parse_row(family: &'static str, row: &'static str) -> Option<CatalogueEntry> {
    let cells = Vec::from_iter(row.split('|').map(str::trim));
    let [number, name, counters, scenarios, reaction] = cells[..] else {
        return None;
    };
    Some(CatalogueEntry {
        number: number.parse().ok()?,
        family,
        name,
        counters: items(counters),
        scenarios: items(scenarios),
        reaction,
    })
}

fn items(cell: &'static str) -> Vec<&'static str> {
    cell.split_terminator(';').map(str::trim).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use sim_script::settings::FaultKind;

    #[test]
    fn a_row_has_its_heading_and_a_malformed_one_is_not_skipped() {
        let kinds = parse("# A | comment\n\n[Disks]\n7 | rot | a, b; c | t::u | D: x; y").unwrap();
        let expected = CatalogueEntry {
            number: 7,
            family: "Disks",
            name: "rot",
            counters: vec!["a, b", "c"],
            scenarios: vec!["t::u"],
            reaction: "D: x; y",
        };
        assert_eq!(kinds, [expected]);
        assert_eq!(parse("[Disks]\n7 | rot | a | D"), Err(2));
        assert_eq!(parse("x | rot | a | t::u | D"), Err(1));
    }

    #[test]
    fn whatever_a_seed_may_draw_is_in_the_catalogue() {
        let counters: Vec<&str> = catalogue()
            .into_iter()
            .flat_map(|kind| kind.counters)
            .collect();
        for fault in FaultKind::ALL {
            let name = fault.name();
            assert!(counters.contains(&name), "sim/faults.txt misses {name:?}");
        }
    }
}
