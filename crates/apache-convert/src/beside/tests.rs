use super::*;
use crate::check_start;
use replica::StoredState;
use session::Sessions;
use std::assert_matches;
use std::collections::BTreeMap;
use vivarium_log::Level;
use wal::{DataIdentity, Directory, Disk, DiskOp, File};
use wal_fs::DiskError;
use zk_types::{Epoch, ServerId};
use znode_tree::{Tree, TreeConfig};

/// Every file with its contents, and every directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(directory)
        .unwrap()
        .map(|it| it.unwrap().path())
    {
        if path.is_dir() {
            all.extend(contents(&path));
        }
        all.insert(path.clone(), fs::read(path).ok());
    }
    all
}

/// Runs so many operations. Before the next one fails, it shows what a kill would leave.
struct Failing<'a>(&'a mut FileDisk, usize, &'a dyn Fn());

impl Disk for Failing<'_> {
    type Error = DiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        if let Some(left) = self.1.checked_sub(1) {
            self.1 = left;
            return self.0.run(op);
        }
        self.2();
        let file = |name: &str| File {
            directory: Directory::Log,
            name: name.to_owned(),
        };
        let (from, to) = (file("missing"), file("other"));
        self.0.run(&DiskOp::Rename { from, to })
    }
}

struct Server {
    home: tempfile::TempDir,
    data: PathBuf,
    log: PathBuf,
}

impl Server {
    fn new(log_dir: &str) -> Server {
        let home = tempfile::tempdir().unwrap();
        let (data, log) = (home.path().join("data"), home.path().join(log_dir));
        for (directory, name) in [(&data, "snapshot.1"), (&log, "log.1"), (&log, "log.2")] {
            fs::create_dir_all(directory.join("version-2")).unwrap();
            fs::write(directory.join("version-2").join(name), name).unwrap();
        }
        fs::write(data.join("myid"), "2").unwrap();
        Server { home, data, log }
    }

    fn import(&self, steps: usize, at_failure: &dyn Fn()) -> Result<(), MoveError> {
        let source = Source::of(&ApacheFiles::beside(&self.data, &self.log))?;
        let state = StoredState::new(Tree::new(TreeConfig::new([1, 2])), Sessions::new());
        let identity = DataIdentity {
            server: ServerId(2),
            storage_id: 7,
        };
        let log = Log::new(Level::Error);
        write([&self.data, &self.log], &source, log, |disk| {
            Ok(state.found(&mut Failing(disk, steps, at_failure), identity, Epoch(1))?)
        })
    }

    fn refusal(&self) -> Option<String> {
        let checked = check_start([&self.data, &self.log], None, false);
        checked.err().map(|refusal| refusal.to_string())
    }
}

#[test]
fn an_import_that_fails_at_any_step_leaves_the_directories_as_they_were() {
    for log_dir in ["data", "log"] {
        let server = Server::new(log_dir);
        let before = contents(server.home.path());
        let apache_is_intact = || {
            let mut now = contents(server.home.path());
            now.retain(|path, _| !path.iter().any(|part| part == "vivarium-1"));
            assert_eq!(now, before);
        };
        let succeeds = |steps: &usize| {
            let outcome = server.import(*steps, &apache_is_intact);
            assert!(outcome.is_ok() || contents(server.home.path()) == before);
            outcome.is_ok()
        };
        assert!((0..100).find(succeeds).unwrap() > 20);
        apache_is_intact();
        assert_eq!(server.refusal(), None);

        let imported = contents(server.home.path());
        let again = server.import(0, &|| {});
        assert_matches!(again, Err(MoveError::HasData(_)));
        assert_eq!(contents(server.home.path()), imported);
    }
}

#[test]
fn an_import_that_cannot_create_its_second_directory_removes_the_first() {
    let server = Server::new("log");
    fs::write(ours(&server.log), "a file").unwrap();
    let before = contents(server.home.path());
    assert!(server.import(usize::MAX, &|| {}).is_err());
    assert_eq!(contents(server.home.path()), before);
}

#[test]
fn a_start_is_refused_before_the_import_and_after_apache_has_written_again() {
    let server = Server::new("log");
    fs::create_dir(ours(&server.data)).unwrap();
    assert!(server.refusal().unwrap().contains("--to-log-dir"));
    server.import(usize::MAX, &|| {}).unwrap();
    for (name, text) in [("log.2", "LOG.2"), ("log.1", "longer"), ("log.3", "")] {
        let path = server.log.join("version-2").join(name);
        fs::write(&path, text).unwrap();
        assert!(server.refusal().unwrap().contains(name));
        fs::remove_file(path).unwrap();
        assert_eq!(server.refusal(), None);
    }
}

// The import finds open files through `/proc` or `lsof`.
#[test]
#[cfg(any(target_os = "linux", target_os = "macos"))]
fn an_import_is_refused_while_the_log_is_open() {
    let server = Server::new("data");
    let _apache = fs::File::open(server.log.join("version-2/log.2")).unwrap();
    let refused = server.import(usize::MAX, &|| {});
    assert_matches!(refused, Err(MoveError::StillRunning(_)));
}
