//! In every file of a server, a comment may hold any bytes, and nothing else may.

use crate::load;
use std::fs;

/// Loads a server's files, after putting `bytes` in place of the `@` in the one called `name`.
fn load_with(name: &str, content: &str, bytes: &[u8]) -> Result<(), String> {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().display();
    let config = format!(
        "dataDir={path}\ninitLimit=5\nsyncLimit=5\ndynamicConfigFile={path}/dynamic\nsasl.usersFile={path}/users\n\
         java.security.auth.login.config={path}/jaas\nvivarium.sessionSecretsFile={path}/secrets\n"
    );
    for (file, rest) in [
        ("zoo.cfg", config.as_str()),
        ("dynamic", "server.1=a:1:2;3\nserver.2=b:1:2;3\n"),
        ("myid", "1\n"),
        ("users", "ann:secret\n"),
        ("jaas", "Server { a.B required user_bob=\"b\"; };\n"),
        ("secrets", "a-secret-that-is-long-enough\n"),
    ] {
        let first = if file == name { content } else { "" };
        let parts: Vec<&[u8]> = first.split('@').map(str::as_bytes).collect();
        fs::write(
            home.path().join(file),
            [&parts.join(bytes), rest.as_bytes()].concat(),
        )
        .unwrap();
    }
    let loaded = load(&[format!("{path}/zoo.cfg")], &[]);
    loaded.map(drop).map_err(|error| error.to_string())
}

#[test]
fn a_comment_may_hold_any_bytes() {
    let bytes: Vec<u8> = (0..=255).filter(|byte| !b"\r\n".contains(byte)).collect();
    for (name, comments) in [
        ("zoo.cfg", "# @\n ! @\r\u{feff}# @\n"),
        ("zoo.cfg", "\u{feff}# @\n"),
        ("dynamic", "# @\n"),
        ("myid", "1\r# @\n"),
        ("users", "# @\r"),
        ("jaas", "// @\r/* @\n@*/\u{feff}"),
        ("secrets", " # @\r"),
    ] {
        assert_eq!(load_with(name, comments, &bytes), Ok(()), "{name}");
    }
}

#[test]
fn anything_else_is_refused_with_its_line_and_cause_and_is_not_quoted() {
    for (name, content, line) in [
        ("zoo.cfg", "#\nssl.keyStore.password=Zx9@\n", 2),
        ("zoo.cfg", "#\rZx9@=1\n", 2),
        ("zoo.cfg", "a=\\\r\n# Zx9@\n", 2),
        ("dynamic", "#\nserver.3=Zx9@:1:2\n", 2),
        ("myid", "1@\n", 1),
        ("users", "#\neve:Zx9@\n", 2),
        ("jaas", "A {\n b required c=\"Zx9@\"; };", 2),
        ("jaas", "A {\n b required c=\"Zx9\\@\"; };", 2),
        ("jaas", "A {\n b required Zx9@\n=c; };", 2),
        ("secrets", "#\nZx9-and-long-enough-@\n", 2),
    ] {
        for (bytes, cause) in [(b"\xe9", "not UTF-8"), (b"\0", "NUL")] {
            let error = load_with(name, content, bytes).unwrap_err();
            for part in [name, &format!("line {line}: "), cause] {
                assert!(error.contains(part), "{error}");
            }
            assert!(!error.contains("Zx9") && !error.contains('\0'), "{error}");
        }
    }
}

#[test]
fn a_latin_1_value_is_to_be_spelt_with_an_escape() {
    let error = load_with("zoo.cfg", "dataLogDir=/caf@\n", b"\xe9").unwrap_err();
    assert!(error.contains("\\uXXXX"), "{error}");
    assert_eq!(
        load_with("zoo.cfg", "dataLogDir=/caf@\n", b"\\u00e9"),
        Ok(())
    );
}
