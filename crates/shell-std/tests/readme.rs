//! Runs the programs in the shells' READMEs.
#![expect(
    dead_code,
    reason = "each `main` has a fixed directory and a fixed port"
)]

use crate::support::{connect_request, mount_other_data, reserve_port};
use std::error::Error;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

type Program = fn(&Path, &str) -> Result<(), Box<dyn Error>>;

fn assert_serves_until_its_volume_changes(program: Program) {
    let (home, port) = (tempfile::tempdir().unwrap(), reserve_port());
    let (data, address) = (home.path().join("data"), port.address());
    let (end, ended) = mpsc::channel();
    let run = move || program(&data, &address.to_string()).map_err(|it| it.to_string());
    thread::spawn(move || end.send(run()));
    let open_session = || -> io::Result<()> {
        let mut stream = TcpStream::connect(address)?;
        stream.write_all(&connect_request())?;
        stream.read_exact(&mut [0; 4])
    };
    while open_session().is_err() {
        let early = ended.recv_timeout(Duration::from_millis(20));
        assert_eq!(early, Err(RecvTimeoutError::Timeout));
    }
    mount_other_data(&home.path().join("data"));
    assert!(open_session().is_err());
    let failure = ended.recv().unwrap().unwrap_err();
    assert!(failure.contains("other data"), "{failure}");
}

mod on_std {
    include!("readme/on_std.rs");

    #[test]
    fn the_program_serves_until_its_volume_changes() {
        let readme = include_str!("../../shell-std/README.md");
        assert!(readme.contains(include_str!("readme/on_std.rs")));
        super::assert_serves_until_its_volume_changes(serve);
    }
}

mod on_tokio {
    include!("readme/on_tokio.rs");

    #[test]
    fn the_program_serves_until_its_volume_changes() {
        let readme = include_str!("../../shell-tokio/README.md");
        assert!(readme.contains(include_str!("readme/on_tokio.rs")));
        super::assert_serves_until_its_volume_changes(|data, address| {
            crate::conformance::runtime().block_on(serve(data, address))
        });
    }
}

mod on_smol {
    include!("readme/on_smol.rs");

    #[test]
    fn the_program_serves_until_its_volume_changes() {
        let readme = include_str!("../../shell-smol/README.md");
        assert!(readme.contains(include_str!("readme/on_smol.rs")));
        super::assert_serves_until_its_volume_changes(serve);
    }
}
