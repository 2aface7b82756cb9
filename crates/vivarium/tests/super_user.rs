//! Tests that the super user can authenticate with a digest, a SASL password or a client
//! certificate.

use crate::support::{Process, TestDir, run, shell, shell_ok};
use std::fs;

/// A server whose admin port has a certificate of the quorum's CA, while clients have another CA.
struct TlsServer {
    home: TestDir,
    server: Process,
    admin: String,
}

impl TlsServer {
    fn start(more: &str) -> TlsServer {
        let home = TestDir::new();
        let dir = home.path().display().to_string();
        for authority in ["quorum", "clients"] {
            let directory = format!("{dir}/{authority}");
            let made = run(&[
                "certs",
                &directory,
                "127.0.0.1",
                "--client",
                "admin",
                "--client",
                "app",
            ]);
            assert_eq!(made.0, Some(0), "{}", made.2);
        }
        for (name, text) in [
            ("users", "root:by sasl\napp:other\n"),
            ("digest", "secret\n"),
            ("sasl", "by sasl\r\n"),
            ("app", "other"),
        ] {
            fs::write(home.path().join(name), text).unwrap();
        }
        let config = home.standalone(&format!(
            "admin.serverPort=0\nadmin.forceHttps=true\npreAllocSize=64\n\
             ssl.quorum.keyStore.location={dir}/quorum/127.0.0.1.pem\n\
             ssl.quorum.trustStore.location={dir}/quorum/authority.pem\n\
             X509AuthenticationProvider.superUser=CN=admin\nsasl.usersFile={dir}/users\nsuperUser=root\n\
             DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n{}",
            more.replace("HOME", &dir)
        ));
        let mut server = Process::serve(&config);
        server.wait_for_log("serves clients");
        let admin = server.wait_for_log_suffix("admin server: https://");
        TlsServer {
            home,
            server,
            admin,
        }
    }

    /// Whether `backup` and `restore` succeed with these options, in which `HOME` is the test's
    /// directory. The first backup is restored each time, because a new one needs an election.
    fn authorizes(&self, options: &str) -> [bool; 2] {
        let dir = self.home.path().display();
        let first = self.home.path().join("first");
        let file = if first.exists() { "later" } else { "first" };
        [("backup", file), ("restore", "first")].map(|(command, file)| {
            let line = format!(
                "{command} -s {} --ca HOME/quorum/authority.pem {options} HOME/{file}",
                self.admin
            );
            let line = line.replace("HOME", &dir.to_string());
            run(&line.split_whitespace().collect::<Vec<_>>()).0 == Some(0)
        })
    }
}

const CLIENT_CA: &str = "ssl.trustStore.location=HOME/clients/authority.pem\n";

#[test]
fn backup_and_restore_accept_a_digest_a_sasl_password_and_a_certificate() {
    let mut secured = TlsServer::start(CLIENT_CA);
    for (options, is_super) in [
        ("--password-file HOME/digest", true),
        ("--user root --password-file HOME/sasl", true),
        ("--cert HOME/clients/admin.pem", true),
        (
            "--cert HOME/clients/app.pem --password-file HOME/digest",
            true,
        ),
        ("", false),
        ("--user app --password-file HOME/app", false),
        ("--cert HOME/clients/app.pem", false),
        ("--cert HOME/quorum/admin.pem", false),
    ] {
        assert_eq!(secured.authorizes(options), [is_super; 2], "{options}");
    }
    let (address, dir) = (secured.server.address(), secured.home.path().display());
    let sasl = format!("{dir}/sasl");
    shell_ok(&address, &["create", "/a", "x", "ip:192.0.2.1:r"]);
    assert_eq!(shell(&address, &["get", "/a"]).0, Some(1));
    for login in [
        &["--auth", "digest:super:secret"][..],
        &["--user", "root", "--password-file", &sasl],
    ] {
        let (_, out, stderr) = shell(&address, &[login, &["get", "/a"]].concat());
        assert_eq!(out, "x\n", "{stderr}");
    }
    secured.server.stop();
}

#[test]
fn the_quorums_ca_names_the_super_user_only_where_clients_have_none() {
    for (client_ca, is_super) in [("", true), (CLIENT_CA, false)] {
        let mut secured = TlsServer::start(&format!("admin.needClientAuth=true\n{client_ca}"));
        let with_password = "--cert HOME/quorum/app.pem --password-file HOME/digest";
        assert_eq!(secured.authorizes(with_password), [true; 2]);
        assert_eq!(
            secured.authorizes("--cert HOME/quorum/admin.pem"),
            [is_super; 2]
        );
        secured.server.stop();
    }
}
