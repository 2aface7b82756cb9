//! The audit log of a server.

use crate::support::{Process, TestDir, expect_exit, shell, shell_ok};
use serde_json::Value;
use std::fs;

#[test]
fn the_audit_file_records_start_changes_and_stop() {
    let home = TestDir::new();
    let file = home.path().join("audit.log");
    let settings = format!("audit.enable=true\naudit.file={}\n", file.display());
    let mut server = Process::serve(&home.standalone(&settings));
    shell_ok(&server.address(), &["create", "/a", "secret"]);
    server.stop();
    let lines = fs::read_to_string(&file).unwrap();
    let lines: Vec<&str> = lines.lines().collect();
    assert_eq!(lines.len(), 3, "{lines:?}");
    assert!(lines[0].ends_with("operation=serverStart\tresult=success"));
    let created = "user=127.0.0.1\tip=127.0.0.1\toperation=create\tznode=/a\t\
                   znode_type=persistent\tresult=success";
    assert!(lines[1].contains(" INFO audit.Slf4jAuditLogger: session=0x"));
    assert!(lines[1].ends_with(created), "{lines:?}");
    assert!(lines[2].ends_with("operation=serverStop\tresult=invoked"));
}

#[test]
fn json_goes_to_stderr_and_an_unwritable_file_prevents_startup() {
    let home = TestDir::new();
    let mut server = Process::serve(&home.standalone("audit.enable=true\naudit.format=json\n"));
    shell(&server.address(), &["delete", "/none"]);
    shell(&server.address(), &["create", "/none/without-data"]);
    server.stop();
    let lines = server.standard_error();
    let entries = lines.lines().filter(|line| line.starts_with('{'));
    let entries: Vec<Value> = entries
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(entries.len(), 4, "{lines}");
    assert_eq!(entries[1]["operation"], "delete");
    assert_eq!(entries[1]["result"], "failure");
    assert_eq!(entries[2]["znode"], "/none/without-data");

    let settings = "audit.enable=true\naudit.file=/no/such/folder/audit.log\n";
    let error = expect_exit(2, &["serve", &home.standalone(settings)]);
    assert!(
        error.contains("audit.file /no/such/folder/audit.log: No such file"),
        "{error}"
    );
}
