//! A Kerberos key distribution centre (KDC) for tests, and the keytabs and JAAS files to use it.

use crate::ensemble::free_ports;
use crate::process::{output, program, target};
use anyhow::{Context, Result};
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// A local KDC with a fresh database, killed when dropped.
pub(super) struct Kdc {
    programs: PathBuf,
    folder: PathBuf,
    process: Option<Child>,
}

impl Kdc {
    /// Starts it, with random keys for these principals.
    pub(super) fn start(programs: PathBuf, principals: &[&str]) -> Result<Kdc> {
        let folder = target().join("interop").join("kerberos");
        // An earlier run may have left its database.
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder)?;
        let port = free_ports(1)?[0];
        let (here, modules) = (folder.display(), programs.join("usr/lib/x86_64-linux-gnu"));
        fs::write(
            folder.join("krb5.conf"),
            format!(
                "[libdefaults]\ndefault_realm = EXAMPLE.ORG\ndns_lookup_kdc = false\nrdns = false\n\
                 dns_canonicalize_hostname = false\nudp_preference_limit = 1\n\
                 [realms]\nEXAMPLE.ORG = {{\n  kdc = 127.0.0.1:{port}\n}}\n"
            ),
        )?;
        fs::write(
            folder.join("kdc.conf"),
            format!(
                "[kdcdefaults]\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n\
                 [realms]\nEXAMPLE.ORG = {{\n  database_name = {here}/principal\n  \
                 key_stash_file = {here}/stash\n}}\n\
                 [dbmodules]\ndb_module_dir = {}/krb5/plugins/kdb\n[logging]\nkdc = FILE:{here}/kdc.log\n",
                modules.display()
            ),
        )?;
        let mut kdc = Kdc {
            programs,
            folder,
            process: None,
        };
        output(
            kdc.program("sbin/kdb5_util")
                .args(["create", "-s", "-P", "master"]),
        )?;
        for principal in principals {
            kdc.add(principal)?;
        }
        let mut daemon = kdc.program("sbin/krb5kdc");
        let daemon = daemon.arg("-n").stdout(Stdio::null()).stderr(Stdio::null());
        kdc.process = Some(daemon.spawn().context("krb5kdc does not start")?);
        let end = Instant::now() + Duration::from_secs(10);
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() && Instant::now() < end {
            thread::sleep(Duration::from_millis(20));
        }
        Ok(kdc)
    }

    pub(super) fn add(&self, principal: &str) -> Result<()> {
        self.kadmin(&format!("addprinc -randkey {principal}"))
            .map(drop)
    }

    /// Sends the KDC a signal, by name without `SIG`.
    pub(super) fn signal(&self, name: &str) -> Result<()> {
        let pid = self.process.as_ref().context("the KDC does not run")?.id();
        output(program("kill").args([format!("-{name}"), pid.to_string()])).map(drop)
    }

    pub(super) fn config(&self) -> PathBuf {
        self.folder.join("krb5.conf")
    }

    fn program(&self, name: &str) -> Command {
        let mut command = program(self.programs.join("usr").join(name));
        command
            .env("KRB5_CONFIG", self.config())
            .env("KRB5_KDC_PROFILE", self.folder.join("kdc.conf"))
            .env(
                "LD_LIBRARY_PATH",
                self.programs.join("usr/lib/x86_64-linux-gnu"),
            );
        command
    }

    fn kadmin(&self, command: &str) -> Result<String> {
        output(self.program("sbin/kadmin.local").args(["-q", command]))
    }

    /// Rotates the principal's key and writes it to a keytab. Older keytabs cannot decrypt new
    /// tickets.
    pub(super) fn keytab(&self, name: &str, principal: &str) -> Result<PathBuf> {
        let path = self.folder.join(format!("{name}.keytab"));
        self.kadmin(&format!("ktadd -k {} {principal}", path.display()))?;
        Ok(path)
    }

    /// Runs `kinit`, and returns the ticket cache's path.
    pub(super) fn ticket_cache(&self, keytab: &Path, principal: &str) -> Result<PathBuf> {
        let path = self.folder.join("tickets");
        let mut kinit = self.program("bin/kinit");
        kinit.arg("-k").arg("-t").arg(keytab).arg("-c").arg(&path);
        output(kinit.arg(principal))?;
        Ok(path)
    }

    /// A JAAS file with sections, each with the options of its module.
    pub(super) fn jaas_file(&self, name: &str, sections: &[(&str, String)]) -> Result<PathBuf> {
        let path = self.folder.join(format!("{name}.conf"));
        let text = sections.iter().map(|(section, options)| {
            format!(
                "{section} {{\n  com.sun.security.auth.module.Krb5LoginModule required\n  {options};\n}};\n"
            )
        });
        fs::write(&path, text.collect::<String>())?;
        Ok(path)
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // The process may have ended by itself.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// The `Krb5LoginModule` options for logging in with a keytab.
pub(super) fn keytab_options(keytab: &Path, principal: &str) -> String {
    format!(
        "useKeyTab=true storeKey=true useTicketCache=false keyTab=\"{}\" principal=\"{principal}\"",
        keytab.display()
    )
}
