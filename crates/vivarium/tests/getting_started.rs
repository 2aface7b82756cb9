//! Runs the commands of `docs/getting-started.md`, and compares the output that it quotes.

use crate::support::deadline::{output_of, wait_until};
use crate::support::{TestDir, free_ports, without_wait_notices};
use std::path::Path;
use std::process::Command;
use std::{env, thread};

const PAGE: &str = include_str!("../../../docs/getting-started.md");
const PORTS: [&str; 9] = [
    "2191", "2192", "2193", "2881", "2882", "2883", "3881", "3882", "3883",
];

struct Terminal {
    home: TestDir,
    servers: String,
}

impl Terminal {
    /// Returns whether the script succeeded, and what it printed.
    fn run(&self, script: &str) -> (bool, String) {
        let binaries = Path::new(env!("CARGO_BIN_EXE_vivarium")).parent().unwrap();
        let path = format!("{}:{}", binaries.display(), env::var("PATH").unwrap());
        let output = output_of(
            Command::new("sh")
                .args(["-ec", &format!("exec 2>&1\n{script}")])
                .env("PATH", path)
                .env("S", &self.servers)
                .current_dir(self.home.path()),
        );
        let printed = String::from_utf8(output.stdout).unwrap();
        (output.status.success(), without_wait_notices(&printed))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // Otherwise the page's last command has stopped the servers.
        if thread::panicking() {
            self.run("kill $(cat zk/*.pid)");
        }
    }
}

fn with_free_ports(page: &str) -> String {
    let free = free_ports::<9>();
    let replace = |part: &str| {
        let mut pairs = PORTS.iter().zip(free);
        pairs
            .find_map(|(old, new)| Some(format!("{new}{}", part.strip_prefix(old)?)))
            .unwrap_or_else(|| part.to_owned())
    };
    page.split_inclusive(':').map(replace).collect()
}

/// Leaves out what differs between runs: the table's numbers, and which server leads.
fn stable_parts(report: &str) -> Vec<Vec<&str>> {
    let mut lines = Vec::new();
    for line in report.lines() {
        let exact = line.starts_with("The ensemble");
        let varies = |word: &str| !exact && word.bytes().any(|byte| byte.is_ascii_digit());
        let mask = |word| if varies(word) { "N" } else { word };
        lines.push(line.split_whitespace().map(mask).collect());
    }
    lines.sort();
    lines
}

#[test]
fn the_first_page_of_the_manual_prints_what_it_quotes() {
    let page = with_free_ports(PAGE.split_once("## Start three servers").unwrap().1);
    let servers = page.lines().find_map(|line| line.strip_prefix("S="));
    let terminal = Terminal {
        home: TestDir::new(),
        servers: servers.unwrap().to_owned(),
    };
    let mut blocks = page.split("```").skip(1).step_by(2).peekable();
    while let Some(block) = blocks.next() {
        let script = block.strip_prefix("sh\n").unwrap();
        let quoted = blocks.next_if(|next| next.starts_with("text\n"));
        let quoted = quoted.map_or("", |text| text.trim_start_matches("text\n"));
        if script.starts_with("vivarium status") {
            // The test can be faster than an election.
            wait_until(|| stable_parts(&terminal.run(script).1) == stable_parts(quoted));
        } else {
            assert_eq!(terminal.run(script), (true, quoted.to_owned()), "{script}");
        }
    }
}
