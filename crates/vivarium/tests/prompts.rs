//! Passwords stay out of the process list: commands ask for them, and nothing teaches otherwise.

use crate::support::{expect_exit, run};
use std::fs;
use std::path::Path;

#[test]
fn without_a_terminal_a_missing_password_is_named() {
    let error = expect_exit(2, &["shell", "--user", "bob", "whoami"]);
    assert!(error.contains("--password-file"), "{error}");
}

// The options of `script` differ on other systems.
#[cfg(target_os = "linux")]
#[test]
fn a_terminal_is_asked_once_and_shows_no_password() {
    use crate::support::http::wait_for_readyz;
    use crate::support::{Process, TestDir};
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    let home = TestDir::new();
    let [users, backup] = ["users", "a.viv"].map(|it| home.path().join(it).display().to_string());
    fs::write(&users, "bob:secret\n").unwrap();
    let settings = format!("{}sasl.usersFile={users}", crate::console::SETTINGS);
    let mut server = Process::serve(&home.standalone(&settings));
    let admin = server.wait_for_log_suffix("admin server: http://");
    let (admin, client) = (admin.trim_end_matches("/commands"), server.address());
    wait_for_readyz(admin.rsplit(':').next().unwrap());
    for (command, typed, is_success, shown) in [
        (
            format!("shell -s {client} --user bob whoami"),
            "secret\n",
            true,
            "sasl: bob",
        ),
        (
            format!("top -s {client} --auth digest:super --once --json"),
            "secret\n",
            true,
            "sessions",
        ),
        (format!("backup -s {admin} {backup}"), "secret\n", true, ""),
        (
            format!("restore -s {admin} {backup}"),
            "secret\ny\n",
            true,
            "",
        ),
        (
            format!("restore -s {admin} - < {backup}"),
            "secret\n",
            true,
            "",
        ),
        (
            format!("backup -s {admin} {backup}2"),
            "wrong\n",
            false,
            "wrong super user",
        ),
        (
            format!("shell -s {client} --user bob whoami"),
            "secret\x03",
            false,
            "no password",
        ),
    ] {
        let line = format!("{} {command}", env!("CARGO_BIN_EXE_vivarium"));
        let mut terminal = Command::new("script")
            .args(["-qec", &line, "/dev/null"])
            .env_remove("VIVARIUM_AUTH")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut output, mut screen) = (terminal.stdout.take().unwrap(), Vec::new());
        while !screen.ends_with(b"Password for ") {
            let mut byte = [0];
            output.read_exact(&mut byte).expect(&command);
            screen.extend(byte);
        }
        let mut keyboard = terminal.stdin.take().unwrap();
        keyboard.write_all(typed.as_bytes()).unwrap();
        let screen = std::io::read_to_string(output).unwrap();
        assert_eq!(
            terminal.wait().unwrap().success(),
            is_success,
            "{command}: {screen}"
        );
        assert!(screen.contains(shown), "{command}: {screen}");
        assert!(
            !screen.contains("secret") && !screen.contains("Password for"),
            "{command}: {screen}"
        );
    }
    server.stop();
}

/// Whether a line gives `--auth` a password, or a variable that may hold one.
fn teaches_a_password(line: &str) -> bool {
    let values = line
        .split("--auth")
        .skip(1)
        .filter_map(|rest| rest.strip_prefix([' ', '=']));
    let mut values = values.filter_map(|rest| rest.split(' ').next());
    values.any(|value| value.contains('$') || value.matches(':').count() > 1)
}

#[test]
fn no_page_or_help_text_puts_a_password_into_an_argument() {
    assert!(teaches_a_password(
        "top --auth digest:super:PASSWORD --once"
    ));
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let folders = [".", "docs", "xtask/packaging"].map(|it| fs::read_dir(root.join(it)).unwrap());
    let files = folders
        .into_iter()
        .flatten()
        .map(|file| file.unwrap().path());
    let pages = files.filter(|file| file.extension().is_some_and(|it| it == "md"));
    let mut texts: Vec<String> = pages
        .map(|page| fs::read_to_string(page).unwrap())
        .collect();
    for command in [
        "shell", "status", "top", "members", "migrate", "backup", "restore",
    ] {
        let (_, help, _) = run(&[command, "--help"]);
        assert!(
            help.contains("--auth") && !help.contains(":PASSWORD"),
            "{help}"
        );
        texts.push(help);
    }
    for line in texts.iter().flat_map(|text| text.lines()) {
        assert!(!teaches_a_password(line), "{line}");
    }
}
