//! Generates correct and mistaken arguments for `vivarium migrate finish`. `old` lists the Apache
//! servers, and `new` the Vivarium servers.

use crate::migration::apache::Apache;
use ops_core::finish::Options;
use sim_environment::{Node, Rng};
use sim_script::names::server_name;
use sim_script::settings::migration::{Setup, host};
use std::time::Duration;

/// The suffix that turns a host name into an alias of the same host.
const DOMAIN: &str = ".example";

pub(super) fn correct(setup: Setup, servers: usize, rng: &mut Rng) -> Options {
    let old = (0..setup.servers()).filter(|server| setup.down != Some(*server));
    let timeout = Duration::from_millis(rng.log_uniform(500, 8_000));
    let mut options = Options::new(
        (0..servers).map(server_name).collect(),
        old.map(host).collect(),
        timeout,
    );
    let id = |server: usize| u64::try_from(server + 1).expect("few servers");
    options.down.extend(setup.down.map(id));
    options
}

/// Makes a mistake in about every other command line.
pub(super) fn add_mistake(options: &mut Options, rng: &mut Rng) {
    let Options { new, old, down, .. } = options;
    let (one_new, one_old) = (rng.index(new.len()), rng.index(old.len()));
    let alias_of_next =
        |list: &[String], at: usize| format!("{}{DOMAIN}", list[(at + 1) % list.len()]);
    match rng.below(24) {
        0..3 => drop(old.remove(one_old)),
        3..5 => old[one_old] = alias_of_next(old, one_old),
        5 => old[one_old].clone_from(&new[one_new]),
        6 => old.clear(),
        7 => down.clear(),
        8..11 => drop(new.remove(one_new)),
        11 => new[one_new] = alias_of_next(new, one_new),
        12 => new[one_new].clone_from(&old[one_old]),
        _ => {}
    }
}

/// The node that a host name resolves to.
pub(super) fn resolve(name: &str, apache: &Apache) -> Node {
    let number = name.trim_matches(|character: char| !character.is_ascii_digit());
    let server = number.parse::<usize>().expect("every name has a number") - 1;
    if name.starts_with(&host(server)) {
        apache.node(server)
    } else {
        server
    }
}
