use super::progress::{OwnLast, Stamp};
use super::*;
use apache_files::LogWriter;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::{SessionId, Txn, TxnHeader, WallTime};

const EPOCH: u64 = 1 << 32;

/// A server with a `dataLogDir`.
struct Server(tempfile::TempDir);

impl Server {
    /// It first started at time 200, empty, beside Apache's renamed data.
    fn moved() -> Server {
        let server = Server(tempfile::tempdir().unwrap());
        server.log(RENAMED, EPOCH + 5, 100);
        server.write("data/version-2.apache/currentEpoch", b"1");
        server.write("data/vivarium-1/lock", b"");
        assert!(server.starts(OwnLast::Nothing));
        server.write("log/vivarium-1/identity", b"");
        server
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
    }

    fn log(&self, place: &str, zxid: u64, time: i64) {
        let header = TxnHeader {
            session: SessionId(1),
            cxid: 1,
            zxid: Zxid(zxid),
            time: WallTime(time),
        };
        let mut log = LogWriter::new();
        log.append(&header, &Txn::CreateSession { timeout_ms: 1 }, None);
        self.write(&format!("log/{place}/log.{zxid:x}"), &log.take());
    }

    /// It found nothing of Apache at time 200.
    fn born() -> Server {
        let server = Server(tempfile::tempdir().unwrap());
        server.write(
            "data/vivarium-1/apache-seen",
            Absence(200).text().as_bytes(),
        );
        server.write("log/vivarium-1/identity", b"");
        server
    }

    fn starts(&self, last: OwnLast) -> bool {
        self.start(last).is_ok()
    }

    /// Returns the directory that the server says it ignores. Its newest znode is from time 400, in
    /// epoch 1.
    fn start(&self, last: OwnLast) -> Result<Option<PathBuf>, Refusal> {
        let (time, zxid) = (400, Zxid(EPOCH + 7));
        let own = Own {
            last,
            zxid,
            newest_znode: Some(Stamp { time, zxid }),
        };
        let (data, log) = (self.path("data"), self.path("log"));
        let accepted = judge([&data, &log], 200, || Some(own))?;
        if let Some(seen) = accepted.record {
            record(&data, &seen.text()).unwrap();
        }
        Ok(accepted.ignored)
    }
}

#[test]
fn only_a_new_run_of_apache_stops_a_start() {
    for place in PLACES {
        for (what, zxid, time, starts) in [
            ("a copy", EPOCH + 5, 100, true),
            ("a purged log from a backup", EPOCH + 1, 50, true),
            ("a log that was kept elsewhere", EPOCH + 9, 150, true),
            ("a write in the same epoch", EPOCH + 9, 300, false),
            ("a run with a slow clock", 2 * EPOCH + 1, 150, false),
            ("a run on an empty directory", 1, 300, false),
        ] {
            let (server, own) = (Server::moved(), OwnLast::LoggedAt(900));
            fs::remove_dir_all(server.path("log/version-2.apache")).unwrap();
            assert!(server.starts(own));
            server.log(place, zxid, time);
            let twice = [server.starts(own), server.starts(own)];
            assert_eq!(twice, [starts; 2], "{what} in {place}");
        }
    }
}

#[test]
fn a_run_that_logged_nothing_stops_a_start_until_the_server_is_wiped() {
    for name in ["currentEpoch", "snapshot.100000009.gz"] {
        let server = Server::moved();
        server.write(&format!("data/{RENAMED}/{name}"), b"2");
        assert!(!server.starts(OwnLast::LoggedAt(900)));
        fs::remove_dir_all(server.path("log/vivarium-1")).unwrap();
        assert!(server.starts(OwnLast::Nothing));
    }
}

#[test]
fn without_a_valid_record_the_later_transaction_decides_once() {
    let server = Server::moved();
    let text = fs::read_to_string(server.path("data/vivarium-1/apache-seen")).unwrap();
    let fields = "1 100000005 100 200";
    let hash = xxh3_64(fields.as_bytes());
    assert_eq!(text, format!("{fields} {hash:016x}\n"));
    for torn in ["", &text[..18]] {
        server.write("data/vivarium-1/apache-seen", torn.as_bytes());
        assert!(!server.starts(OwnLast::LoggedAt(99)));
        assert!(server.starts(OwnLast::LoggedAt(100)));
        assert!(server.starts(OwnLast::LoggedAt(99)));
    }
}

#[test]
fn files_that_cannot_be_read_are_neither_refused_nor_recorded() {
    let server = Server::moved();
    let seen = server.path("data/vivarium-1/apache-seen");
    fs::remove_file(&seen).unwrap();
    // Even root cannot read a directory.
    fs::create_dir(server.path("log/version-2.apache/log.100000006")).unwrap();
    assert!(server.starts(OwnLast::LoggedAt(900)) && !seen.exists());
}

#[test]
fn an_import_of_0_1_5_keeps_its_protection_and_its_operator_s_choice() {
    let (server, own) = (Server::moved(), OwnLast::LoggedAt(900));
    fs::remove_file(server.path("data/vivarium-1/apache-seen")).unwrap();
    let listed = b"snapshot.2 4\nlog.3 0 2d06800538d394c2\n";
    server.write("data/vivarium-1/imported-from", listed);
    server.write("log/version-2/log.3", b"");
    server.write("data/version-2/snapshot.2", b"ha");
    server.log(IN_USE, 1, 10);
    assert!(server.starts(own));
    server.write("log/version-2/log.3", b"more");
    assert!(!server.starts(own));
}

#[test]
fn after_an_absence_only_what_is_later_than_the_record_and_the_server_stops_a_start() {
    for place in PLACES {
        for (what, own, (zxid, time), epoch, starts) in [
            ("an old backup", 500, (9 * EPOCH, 100), "9", true),
            (
                "files older than the server's",
                500,
                (9 * EPOCH, 450),
                "9",
                true,
            ),
            (
                "files older than the record",
                50,
                (9 * EPOCH, 100),
                "9",
                true,
            ),
            ("an export", 500, (EPOCH + 7, 400), "1", true),
            (
                "a run with its log elsewhere",
                500,
                (EPOCH + 7, 400),
                "2",
                false,
            ),
            ("a run on an empty directory", 500, (1, 600), "0", false),
        ] {
            let (server, own) = (Server::born(), OwnLast::LoggedAt(own));
            server.log(place, zxid, time);
            server.write(&format!("data/{place}/currentEpoch"), epoch.as_bytes());
            let twice = [server.starts(own), server.starts(own)];
            assert_eq!(twice, [starts; 2], "{what} in {place}");
        }
    }
}

#[test]
fn files_that_were_not_imported_are_named_at_the_first_start_that_finds_them() {
    let own = OwnLast::LoggedAt(900);
    for has_record in [true, false] {
        let server = Server::born();
        if !has_record {
            fs::remove_file(server.path("data/vivarium-1/apache-seen")).unwrap();
        }
        server.log(IN_USE, EPOCH + 1, 100);
        let twice = [server.start(own).unwrap(), server.start(own).unwrap()];
        assert_eq!(twice, [Some(server.path("log/version-2")), None]);
    }
    assert_eq!(Server::moved().start(own).unwrap(), None);

    let imported = Server::born();
    imported.log(IN_USE, EPOCH + 1, 100);
    let listed = line(&imported.path("log/version-2/log.100000001"), true).unwrap();
    imported.write("data/vivarium-1/imported-from", listed.as_bytes());
    assert_eq!(imported.start(own).unwrap(), None);
}

#[test]
fn an_absence_does_not_let_an_empty_server_start_beside_apache_s_data() {
    for (place, starts) in [(IN_USE, false), (RENAMED, true)] {
        let server = Server::born();
        server.log(place, EPOCH + 1, 100);
        assert_eq!(server.starts(OwnLast::Nothing), starts);
    }
}

#[test]
fn an_absence_is_recorded_only_if_it_is_certain_and_replaces_no_record() {
    let is_new = |server: &Server| is_newly_absent([&server.path("data"), &server.path("log")]);
    let server = Server::moved();
    fs::remove_dir_all(server.path("log/version-2.apache")).unwrap();
    assert!(!is_new(&server) && !is_new(&Server::born()));
    fs::remove_file(server.path("data/vivarium-1/apache-seen")).unwrap();
    assert!(is_new(&server));
    // Even root cannot list a link to itself.
    std::os::unix::fs::symlink(IN_USE, server.path("data/version-2")).unwrap();
    assert!(!is_new(&server));
    fs::remove_file(server.path("data/version-2")).unwrap();
    server.log(RENAMED, 1, 1);
    assert!(!is_new(&server));

    let text = Absence(200).text();
    assert_eq!(text, format!("2 200 {:016x}\n", xxh3_64(b"2 200")));
    assert_eq!(Seen::parse(&text), None);
}

#[test]
fn a_log_of_several_pieces_has_the_hash_that_earlier_imports_recorded() {
    let (server, own) = (Server::born(), OwnLast::LoggedAt(900));
    server.log(IN_USE, 1, 10);
    let mut bytes = fs::read(server.path("log/version-2/log.1")).unwrap();
    bytes.resize(2_500_000, 0);
    server.write("log/version-2/log.1", &bytes);
    let listed = format!("log.1 2500000 {:016x}\n", xxh3_64(&bytes));
    assert_eq!(
        line(&server.path("log/version-2/log.1"), true).unwrap(),
        listed
    );
    server.write("data/vivarium-1/imported-from", listed.as_bytes());
    assert!(server.starts(own));
    bytes[2_499_999] = 1;
    server.write("log/version-2/log.1", &bytes);
    assert!(!server.starts(own));
}

#[test]
fn only_a_transaction_raises_the_last_renamed_zxid() {
    let server = Server::moved();
    let last = || last_renamed([&server.path("data"), &server.path("log")]).map(|it| it.0);
    assert_eq!(last(), Some(EPOCH + 5));
    // An election, and a crash before the first record of the next log.
    server.write(&format!("data/{RENAMED}/currentEpoch"), b"2");
    server.write(&format!("data/{RENAMED}/snapshot.200000000"), b"");
    server.write(&format!("log/{RENAMED}/log.200000001"), b"");
    assert_eq!(last(), Some(EPOCH + 5));
    // The clock was set back.
    server.log(RENAMED, 2 * EPOCH + 1, 50);
    assert_eq!(last(), Some(2 * EPOCH + 1));
    server.write(&format!("data/{RENAMED}/snapshot.200000009.gz"), b"");
    assert_eq!(last(), Some(2 * EPOCH + 9));
}
