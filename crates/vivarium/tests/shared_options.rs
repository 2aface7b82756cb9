//! The options that all commands share, and the files that are generated from the command line.

use crate::support::deadline::output_of;
use crate::support::http::wait_for_readyz;
use crate::support::members::{ensemble, lines};
use crate::support::{Process, TestDir, run};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

const SETTINGS: &str = "admin.serverPort=0\nDigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";
const SUPER: &str = "digest:super:secret";

/// The JSON that a command prints with this value of `VIVARIUM_AUTH`, or its error.
fn output(variable: &str, arguments: &[&str]) -> Result<Value, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vivarium"));
    let output = output_of(command.env("VIVARIUM_AUTH", variable).args(arguments));
    if output.status.success() {
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}

#[test]
fn credentials_come_from_a_flag_a_file_or_the_environment() {
    let home = TestDir::new();
    let mut server = Process::serve(&home.standalone(SETTINGS));
    let admin = server
        .wait_for_log_suffix("admin server: http://")
        .replace("/commands", "");
    wait_for_readyz(admin.rsplit(':').next().unwrap());
    let client = server.address();
    let [file, backup] =
        ["auth", "backup.viv"].map(|name| home.path().join(name).display().to_string());
    fs::write(&file, format!("{SUPER}\r\n\n")).unwrap();
    output(
        "",
        &[
            "shell",
            "-s",
            &client,
            "--json",
            "create",
            "/a",
            "x",
            "digest:a:b=:r",
        ],
    )
    .unwrap();
    for (command, address, operands) in [
        ("shell", &client, &["get", "/a"][..]),
        ("backup", &admin, &[&*backup]),
        ("restore", &admin, &[&*backup]),
    ] {
        let with = |variable, flags: &[&str]| {
            let common = [command, "-s", address, "--json", "--timeout", "1m"];
            output(variable, &[&common, flags, operands].concat())
        };
        assert!(with(SUPER, &[]).unwrap().is_object(), "{command}");
        with("digest:super:wrong", &["--auth-file", &file]).unwrap();
        with("", &["--auth", SUPER]).unwrap();
        with("", &[]).unwrap_err();
        with(SUPER, &["--auth", "digest:super:wrong"]).unwrap_err();
    }
    fs::write(&file, "secret\n").unwrap();
    let error = output("", &["backup", "-s", &admin, "--auth-file", &file, &backup]).unwrap_err();
    assert!(
        error.contains("SCHEME:AUTH") && !error.contains("secret"),
        "{error}"
    );
    server.stop();
}

#[test]
fn members_and_migrate_print_json() {
    let machines = ensemble(&lines::<1>());
    let server = machines[0].address();
    let listed = output("", &["members", "list", "-s", &server, "--json"]).unwrap();
    let fields = ["id", "role", "behind", "address"].map(|name| &listed[0][name]);
    assert_eq!(json!(fields), json!([1, "participant", 0, server]));
    let status = output(
        "",
        &[
            "migrate", "status", "-s", &server, "--old", &server, "--json",
        ],
    )
    .unwrap();
    assert_eq!(status["new"][0]["server"], server);
    assert_eq!(status["old"][0]["server"], server);
}

#[test]
fn migrate_status_keeps_a_long_address_apart_from_the_next_column() {
    let machines = ensemble(&lines::<1>());
    // Leading zeros make the address as long as a name in Kubernetes.
    let server = machines[0].address().replace(':', ":00000000000000000000");
    let (code, out, error) = run(&["migrate", "status", "-s", &server, "--old", &server]);
    assert_eq!(code, Some(0), "{error}");
    for next in ["serves its own data", "not available"] {
        assert!(out.contains(&format!("\n{server}  {next}")), "{out}");
    }
}

#[test]
fn completions_and_man_pages_know_the_shared_options() {
    for shell in ["bash", "zsh", "fish"] {
        let (code, script, _) = run(&["completions", shell]);
        assert!(code == Some(0) && script.contains("auth-file"), "{shell}");
    }
    assert!(run(&["man"]).1.contains(".TH vivarium 1"));
    let home = TestDir::new();
    assert_eq!(run(&["man", &home.path().display().to_string()]).0, Some(0));
    let page = fs::read_to_string(home.path().join("vivarium-members-list.1")).unwrap();
    assert!(page.contains(r"auth\-file"), "{page}");
}
