//! Files that are longer than the window.

use super::*;
use apache_files::{LogWriter, OPEN_ACCESS, SnapshotWriter};
use std::io::Read;
use zk_types::{Acl, SessionId, StoredStat, Txn, TxnHeader, WallTime};

type Print = fn(&mut Window<'_>, &mut Printer<'_>) -> Result<(), Failure>;

/// Prints a file in pieces, and checks that reading it whole gives the same. Returns the last line
/// or the error, and the size of the last window.
fn print_both_ways(print: Print, file: &[u8]) -> (String, usize) {
    let [(text, window), (whole, _)] = [false, true].map(|is_whole| {
        let (mut window, mut out) = (Window::new(Box::new(file)).unwrap(), Vec::new());
        if is_whole {
            window.extend_to_end().unwrap();
        }
        let printer = &mut Printer {
            out: &mut out,
            subtree: None,
            json: false,
            shows_data: false,
        };
        if let Err(why) = print(&mut window, printer) {
            write!(out, "{why}").unwrap();
        }
        (String::from_utf8(out).unwrap(), window.bytes().len())
    });
    assert_eq!(text.lines().last(), whole.lines().last());
    assert!(text == whole);
    (text.lines().last().unwrap().to_owned(), window)
}

/// Values of 1 kB, and an early one that exceeds the window.
fn values() -> impl Iterator<Item = (u64, Vec<u8>)> {
    (1..=3_000).map(|at| (at, vec![7; if at == 5 { 600_000 } else { 1_000 }]))
}

fn flipped(file: &[u8]) -> Vec<u8> {
    let mut file = file.to_vec();
    file[2_000_000] ^= 1;
    file
}

#[test]
fn an_apache_snapshot_is_verified_in_pieces() {
    let sessions = (1..30_000_i32).map(|id| (SessionId(id.into()), 4_000));
    let mut writer = SnapshotWriter::new(sessions, std::iter::empty::<(i64, &[Acl])>());
    for (at, value) in values() {
        writer.node(
            &format!("/{at}"),
            Some(&value),
            OPEN_ACCESS,
            &StoredStat::default(),
        );
    }
    let file = writer.finish(Zxid(7), 1);
    let print = |file: &[u8]| print_both_ways(print_apache_snapshot, file);
    let (last, window) = print(&file);
    assert!(
        last == "last zxid 0x7" && window < 300_000,
        "{last}, {window}"
    );
    assert!(print(&flipped(&file)).0.contains("checksum"));
    assert!(print(&file[..3_000_000]).0.contains("cannot be decoded"));
}

#[test]
fn an_apache_log_is_verified_in_pieces() {
    let mut writer = LogWriter::new();
    for (at, value) in values() {
        let header = TxnHeader::new(SessionId(1), Zxid(at), WallTime(1));
        let (path, data) = ("/a".into(), Some(value.into()));
        writer.append(
            &header,
            &Txn::SetData {
                path,
                data,
                version: 1,
            },
            None,
        );
    }
    let file = writer.take();
    let print = |file: &[u8]| print_both_ways(print_apache_log, file);
    let (last, window) = print(&file);
    assert!(
        last == "3000 transactions" && window < 300_000,
        "{last}, {window}"
    );
    let padding = vec![0; 4 << 20];
    let padded = print(&[&file, &padding[..]].concat());
    assert!(padded.0 == last && padded.1 < 300_000, "{padded:?}");
    let mut later = LogWriter::new();
    let header = TxnHeader::new(SessionId(1), Zxid(9_000), WallTime(1));
    later.append(&header, &Txn::CloseSession { paths: Vec::new() }, None);
    let with_a_hole = [&file, &padding[..], &later.take()].concat();
    assert!(print(&with_a_hole).0.contains("in the middle"));
    assert!(print(&flipped(&file)).0.contains("in the middle"));
    assert_eq!(print(&file[..file.len() - 9]).0, "2999 transactions");
}

#[test]
fn an_endless_file_of_another_kind_is_refused() {
    let mut out = Vec::new();
    let printer = &mut Printer {
        out: &mut out,
        subtree: None,
        json: false,
        shows_data: false,
    };
    let refusal = print_file(
        Path::new("/dev/urandom"),
        printer,
        Log::new(vivarium_log::Level::Error),
    );
    assert!(
        refusal
            .unwrap_err()
            .to_string()
            .contains("neither a log nor a snapshot")
    );
    let zeros_first = io::repeat(0).take(1 << 20).chain(io::repeat(1));
    assert!(
        !Window::new(Box::new(zeros_first))
            .unwrap()
            .has_only_zeros()
            .unwrap()
    );
}
