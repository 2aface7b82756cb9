//! Ensembles whose members may change.

use super::{Process, TestDir, free_ports, run, shell_ok};

/// A server with its files.
pub(crate) struct Machine {
    pub(crate) process: Process,
    _home: TestDir,
}

impl Machine {
    /// Starts server `id` with these `server.N` lines.
    pub(crate) fn start(id: usize, lines: &[String]) -> Machine {
        let home = TestDir::new();
        home.write_myid(id);
        let lines = lines.join("\n");
        let file = home.config(&format!(
            "dataDir=DATA\ntickTime=200\ninitLimit=50\nsyncLimit=25\nreconfigEnabled=true\n\
             skipACL=yes\nstandaloneEnabled=false\n{lines}\n"
        ));
        let mut process = Process::start(&["serve", &file]);
        process.wait_for_client_port();
        Machine {
            process,
            _home: home,
        }
    }

    pub(crate) fn address(&self) -> String {
        self.process.address()
    }

    /// Runs `vivarium members` with this server alone: exit code, standard output, standard error.
    pub(crate) fn members(&self, words: &[&str]) -> (Option<i32>, String, String) {
        let server = ["members", "--timeout", "20", "-s", &self.address()];
        run(&[&server[..], words].concat())
    }

    /// The ID, role and mode of each member.
    pub(crate) fn list(&self) -> Vec<[String; 3]> {
        let (code, table, stderr) = self.members(&["list"]);
        assert_eq!(code, Some(0), "{stderr}");
        let row = |line: &str| {
            let mut cells = line.split_whitespace();
            [(); 3].map(|()| cells.next().unwrap().to_owned())
        };
        table.lines().skip(1).map(row).collect()
    }

    /// The index of the leader among the members.
    pub(crate) fn leader(&self) -> usize {
        let list = self.list();
        let leads = |[_, _, mode]: &[String; 3]| mode == "leader";
        list.iter().position(leads).unwrap()
    }
}

/// The line of a server with these ports: quorum, election, clients.
pub(crate) fn line(id: usize, [quorum, election, client]: [u16; 3]) -> String {
    format!("server.{id}=127.0.0.1:{quorum}:{election};127.0.0.1:{client}")
}

/// Lines for the servers from 1 to `N`, on free ports.
pub(crate) fn lines<const N: usize>() -> [String; N] {
    let ports: [u16; 12] = free_ports();
    std::array::from_fn(|index| line(index + 1, ports.as_chunks().0[index]))
}

/// Starts a server for each line, and waits until all serve.
pub(crate) fn ensemble(lines: &[String]) -> Vec<Machine> {
    let start = |id| Machine::start(id, lines);
    let machines: Vec<Machine> = (1..=lines.len()).map(start).collect();
    for machine in &machines {
        shell_ok(&machine.address(), &["--wait", "ls", "/"]);
    }
    machines
}
