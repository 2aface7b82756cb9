//! `vivarium.sessionSecretsFile`.

use crate::support::{Process, TestDir, run};
use recording::{replay, runs};
use replica::{SessionSecret, SessionSecrets};
use std::fs;
use vivarium_client::{Client, ConnectSettings, SavedSession};

const SECRET: &str = "0123456789-not-for-logs";

/// Writes the file of secrets, and a configuration that names it.
fn config(home: &TestDir, secrets: Option<&str>, more: &str) -> String {
    let file = home.path().join("secrets");
    if let Some(secrets) = secrets {
        fs::write(&file, secrets).unwrap();
    }
    let file = file.display();
    home.standalone(&format!("vivarium.sessionSecretsFile={file}\n{more}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_the_owner_resumes_a_session_and_no_log_or_recording_tells_how() {
    let home = TestDir::new();
    let file =
        format!("\u{feff}# since the first of May\r\n\r\n {SECRET} \r\nan-earlier-long-secret");
    let recordings = home.path().join("recordings");
    let record = ["--record", recordings.to_str().unwrap()];
    let mut server = Process::serve_with(&config(&home, Some(&file), ""), &record);
    let address = server.address();
    let owner = Client::open(&address, ConnectSettings::default());
    let owner = owner.await.unwrap();
    let (id, password) = (owner.session().id, owner.session().password);
    let secret = SessionSecret::new(SECRET.as_bytes()).unwrap();
    let secrets = SessionSecrets::new(vec![secret]).unwrap();
    assert_ne!(password, secrets.issue(id));
    let resume = |password: &[u8]| {
        let mut settings = ConnectSettings::default();
        let password = password.to_vec();
        settings.session = Some(SavedSession { id, password });
        Client::open(&address, settings)
    };
    for derived in [secrets, SessionSecrets::apache()] {
        assert!(resume(&derived.issue(id)).await.is_err());
    }
    assert_eq!(resume(&password).await.unwrap().session().id, id);
    server.stop();

    assert!(!server.standard_error().contains(SECRET));
    let run = runs(&recordings).unwrap().pop().unwrap();
    let replayed = replay(&run).unwrap();
    assert_eq!((replayed.difference, replayed.panicked), (None, None));
    let recorded = fs::read(run.join("part-000001")).unwrap();
    for hidden in [SECRET.as_bytes(), &password] {
        assert!(!recorded.windows(hidden.len()).any(|it| it == hidden));
    }
}

#[test]
fn an_unusable_file_of_secrets_stops_the_start() {
    let (short, first) = (
        format!("{SECRET}\n\nnot-for-logs"),
        format!("{SECRET}\napache"),
    );
    for (secrets, more, expected) in [
        (None, "", "cannot be read"),
        (None, "vivarium.sessionSecretsFile=", "is empty"),
        (Some(""), "", "has no secret"),
        (
            Some("\u{feff} \r\n# a long enough comment\n"),
            "",
            "has no secret",
        ),
        (Some("apache # until the first of May"), "", "must be alone"),
        (Some(short.as_str()), "", "line 3: expected"),
        (
            Some(first.as_str()),
            "migrate.from=127.0.0.1:1",
            "migrate.from requires",
        ),
    ] {
        let home = TestDir::new();
        let (code, _, error) = run(&["serve", &config(&home, secrets, more)]);
        assert_ne!(code, Some(0));
        assert!(error.contains(expected), "{expected}: {error}");
        assert!(!error.contains("not-for-logs"), "{error}");
    }
}

#[test]
fn a_secret_is_accepted_with_and_without_its_comment() {
    for (before, rest, accepts, warns) in [
        (SECRET, " \t# old # one", true, true),
        (SECRET, "# old", true, true),
        (SECRET, "#more", false, false),
        ("short", " # not-for-logs", false, true),
    ] {
        let (home, line) = (TestDir::new(), format!("{before}{rest}"));
        let file = config(&home, Some(&format!("# May\n{line}")), "");
        let loaded = zoo_cfg::load(&[file], &[]).unwrap();
        let (secrets, id) = (loaded.session_secrets, zk_types::SessionId(7));
        let password = |text: &str| {
            let secret = SessionSecret::new(text.as_bytes())?;
            Some(SessionSecrets::new(vec![secret])?.issue(id))
        };
        assert_eq!(Some(secrets.issue(id)), password(&line));
        let is_accepted = password(before).is_some_and(|it| secrets.accepts(id, &it));
        assert_eq!(is_accepted, accepts, "{line}");
        let said = format!("{:?}", loaded.warnings);
        assert_eq!(said.contains("line 2: the comment"), warns, "{said}");
        assert!(!said.contains("not-for-logs"), "{said}");
    }
}
