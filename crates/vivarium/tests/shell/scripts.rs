//! Scripts on standard input.

use super::{Fixture, output};

#[test]
fn a_script_from_windows_keeps_its_wide_spaces() {
    let zk = Fixture::new();
    let script = "\u{feff}create /a 10\u{a0}000\r\nget /a".encode_utf16();
    let script: Vec<u8> = script
        .map(u16::swap_bytes)
        .flat_map(u16::to_be_bytes)
        .collect();
    let printed = output(&zk.server.address(), &[], &script);
    assert_eq!(printed.stdout, "10\u{a0}000\n".as_bytes());
    assert!(printed.status.success());
}

#[test]
fn a_command_that_is_not_utf_8_is_skipped_and_a_comment_may_hold_any_bytes() {
    let zk = Fixture::new();
    let script = b"create /a \xa3ukasz\r\n # \xe9\0\r\ncreate /b Zx9\0\r\n\xef\xbb\xbfls /\r\n";
    let printed = output(&zk.server.address(), &[], script);
    let error = String::from_utf8(printed.stderr).unwrap();
    assert!(
        error.contains("line 1 was skipped: the text is not UTF-8"),
        "{error}"
    );
    assert!(
        error.contains("line 3 was skipped: the text has a NUL"),
        "{error}"
    );
    assert!(
        !error.contains("line 2") && !error.contains("Zx9"),
        "{error}"
    );
    assert_eq!(printed.stdout, b"[zookeeper]\n");
    assert_eq!(printed.status.code(), Some(1));
}

#[test]
fn a_file_of_credentials_is_refused_with_its_line_and_is_not_quoted() {
    let zk = Fixture::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let unreadable = "line 2: the text is not UTF-8";
    for (option, content, why) in [
        ("--auth-file", &b"# \xe9\ndigest:a:Zx9\xe9"[..], unreadable),
        (
            "--jaas",
            b"// \xe9\nClient { a required password=\"Zx9\xe9\"; };",
            unreadable,
        ),
        (
            "--client-configuration",
            b"# \xe9\na.password=Zx9\xe9",
            unreadable,
        ),
        ("--password-file", b"\nZx9\xe9", unreadable),
        ("--password-file", b" \n", "is empty"),
    ] {
        std::fs::write(path, content).unwrap();
        let mut arguments = vec![option, path];
        if option == "--password-file" {
            arguments.extend(["--user", "ann"]);
        }
        let printed = output(&zk.server.address(), &arguments, b"");
        let error = String::from_utf8(printed.stderr).unwrap();
        assert!(error.contains(why) && !error.contains("Zx9"), "{error}");
        assert!(!printed.status.success());
    }
}

#[test]
fn a_repeated_line_replaces_its_redo_and_no_redo_is_repeated() {
    let zk = Fixture::new();
    let printed = output(
        &zk.server.address(),
        &[],
        b"sync /\nredo 0\n'redo' 2\nhistory\n",
    );
    assert_eq!(
        String::from_utf8(printed.stdout).unwrap(),
        "Sync is OK\nSync is OK\n0 - sync /\n1 - sync /\n2 - 'redo' 2\n3 - history\n"
    );
}

#[test]
fn a_relative_path_never_leaves_the_chroot() {
    let zk = Fixture::new();
    zk.piped("create /app\ncreate /apple\nsetquota -n 5 /apple\n");
    let script = b"delquota le\nlistquota le\nsetquota -n 1 le\ngetEphemerals le\n";
    let printed = output(&format!("{}/app", zk.server.address()), &[], script);
    let error = String::from_utf8(printed.stderr).unwrap();
    assert_eq!(
        error.matches("must start with a slash").count(),
        4,
        "{error}"
    );
    assert!(zk.ok(&["listquota", "/apple"]).contains("count=5,"));
}

#[test]
fn an_oversized_line_is_refused_with_its_number_and_a_comment_may_have_any_length() {
    let zk = Fixture::new();
    let (long, largest) = ("v".repeat(5 << 20), "QUFB".repeat(349_000));
    let script = format!("create /a\n# {long}\ncreate /b {long} \nset -b /a {largest}\nls /\n");
    let printed = output(&zk.server.address(), &[], script.as_bytes());
    let error = String::from_utf8(printed.stderr).unwrap();
    let refusal = "line 3 was skipped: it has more than 2097150 bytes";
    assert!(error.contains(refusal), "{error}");
    assert_eq!(error.matches("skipped").count(), 1, "{error}");
    assert_eq!(printed.stdout, b"[a, zookeeper]\n");
    assert_eq!(printed.status.code(), Some(1));
    assert!(zk.ok(&["stat", "/a"]).contains("dataLength = 1047000"));
}
