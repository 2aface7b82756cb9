//! Installs third-party clients with their languages' package managers.

use crate::apache;
use crate::process::{cargo, exists, output, program, root, target};
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The packages of the Kerberos KDC, its tools and its libraries.
const KERBEROS: [&str; 9] = [
    "krb5-user",
    "krb5-kdc",
    "krb5-admin-server",
    "libkadm5srv-mit12",
    "libkdb5-10",
    "libgssrpc4",
    "libverto1",
    "libverto-libev1",
    "libev4",
];

/// Artifacts for Maven: `group:artifact:version`.
const CURATOR: [&str; 3] = [
    "org.apache.curator:curator-recipes:5.9.0",
    "org.apache.zookeeper:zookeeper:3.9.7",
    "org.slf4j:slf4j-nop:2.0.20",
];

const NODE: &str = "node-zookeeper-client@1.2.1";
const PLAYWRIGHT: &str = "playwright-core@1.66.1";

const GO: &str = "github.com/go-zookeeper/zk";
const GO_VERSION: &str = "v1.0.4";

const RUST_MANIFEST: &str = r#"[package]
name = "checks"
version = "0.0.0"
edition = "2024"

[[bin]]
name = "zookeeper-client"
path = "SOURCES/zookeeper_client.rs"

[[bin]]
name = "zookeeper-async"
path = "SOURCES/zookeeper_async.rs"

[[bin]]
name = "zookeeper-client-tls"
path = "SOURCES/zookeeper_client_tls.rs"

[dependencies]
tokio = { version = "1", features = ["full"] }
zookeeper-async = "=5.0.0"
zookeeper-client = { version = "=0.11.3", features = ["tokio", "tls"] }

[workspace]
"#;

const KAZOO: &str = "kazoo==2.11.0";

/// The interpreter of a Python with kazoo.
pub(super) fn kazoo() -> Result<PathBuf> {
    python("python", &[KAZOO])
}

/// A Python that has kazoo and pytest.
pub(super) fn pytest() -> Result<PathBuf> {
    python("pytest", &[KAZOO, "pytest"])
}

/// A Python that has ClickHouse, embedded.
pub(super) fn clickhouse() -> Result<PathBuf> {
    python("clickhouse", &["chdb-core==26.12.0"])
}

/// A Python that has Patroni and kazoo.
pub(super) fn patroni() -> Result<PathBuf> {
    python("patroni", &["patroni==5.0.0", KAZOO])
}

/// The interpreter of a Python with kazoo and the libraries for SASL.
pub(super) fn sasl() -> Result<PathBuf> {
    python("sasl-python", &[KAZOO, "pure-sasl"])
}

/// The interpreter of a Python with kazoo and all libraries of kazoo's tests, so that no test is
/// skipped.
pub(super) fn kazoo_tests() -> Result<PathBuf> {
    let packages = [
        KAZOO,
        "pytest",
        "pytest-timeout",
        "pyjks",
        // kazoo's tests create certificates with functions that later versions removed.
        "pyopenssl==23.2.0",
        "cryptography<42",
        "pure-sasl",
        "gevent",
        "eventlet",
        "objgraph",
        // A dependency needs a module that Python no longer bundles.
        "setuptools<80",
    ];
    python("kazoo-tests", &packages)
}

/// Creates a virtual environment with these packages, and returns its interpreter.
fn python(name: &str, packages: &[&str]) -> Result<PathBuf> {
    ensure!(
        exists("python3"),
        "there is no python3: install Python 3.15 or newer"
    );
    let folder = folder()?.join(name);
    let python = folder.join("bin/python");
    if must_install(&folder, packages)? {
        println!("installing {}", packages.join(", "));
        output(program("python3").args(["-m", "venv"]).arg(&folder))?;
        output(
            program(&python)
                .args(["-m", "pip", "install", "--quiet"])
                .args(packages),
        )
        .context("pip does not install it")?;
        fs::write(folder.join("complete"), packages.join("\n"))?;
    }
    Ok(python)
}

/// The directory of the C client's tools and of our checks, built from Debian's source package.
pub(super) fn c() -> Result<PathBuf> {
    ensure!(
        exists("apt-get"),
        "the C client comes from Debian's packages, and this is another system"
    );
    let folder = folder()?.join("c");
    fs::create_dir_all(&folder)?;
    let mut build = program(root().join("xtask/interop/c/build.sh"));
    output(build.arg(&folder).arg(apache::jars()?))
        .context("cannot build the C client, which needs a C compiler and libssl-dev")?;
    Ok(folder)
}

/// The folder in which Debian's packages of Kerberos are unpacked.
pub(super) fn kerberos() -> Result<PathBuf> {
    debian("krb5-tools", &KERBEROS)
}

/// The folder in which Debian packages are unpacked, with the dependencies that this machine lacks.
/// They are not installed, because that would start their services.
pub(super) fn debian(name: &str, packages: &[&str]) -> Result<PathBuf> {
    let folder = folder()?.join(name);
    let complete = folder.join("complete");
    if !complete.is_file() {
        ensure!(
            exists("apt-get") && exists("dpkg"),
            "{name} comes from Debian's packages, and this is another system"
        );
        println!("fetching {}", packages.join(", "));
        fs::create_dir_all(&folder)?;
        // Ignore failures: a stale package index may still work.
        let _ = output(program("apt-get").args(["update", "-qq"]));
        let simulate = ["install", "--simulate", "--no-install-recommends"];
        let plan = output(program("apt-get").args(simulate).args(packages))?;
        let missing = plan
            .lines()
            .filter_map(|line| line.strip_prefix("Inst ")?.split(' ').next());
        let all: BTreeSet<&str> = missing.chain(packages.iter().copied()).collect();
        let mut download = program("apt-get");
        output(download.current_dir(&folder).arg("download").args(all))
            .context("apt-get does not fetch it")?;
        for file in fs::read_dir(&folder)? {
            let file = file?.path();
            if file.extension().is_some_and(|extension| extension == "deb") {
                output(program("dpkg").arg("-x").arg(&file).arg(&folder))?;
                fs::remove_file(file)?;
            }
        }
        fs::write(complete, "")?;
    }
    Ok(folder)
}

/// The folder of Curator's jars.
pub(super) fn curator() -> Result<PathBuf> {
    jars("curator", &CURATOR)
}

/// The folder of Java artifacts and their dependencies.
pub(super) fn jars(name: &str, artifacts: &[&str]) -> Result<PathBuf> {
    ensure!(
        exists("javac"),
        "there is no javac: install a JDK 25 or newer"
    );
    let folder = folder()?.join(name);
    if must_install(&folder, artifacts)? {
        ensure!(
            exists("mvn"),
            "there is no mvn: install Maven, which fetches {name}"
        );
        println!("fetching {name}");
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("pom.xml"), pom(artifacts)?)?;
        output(
            program("mvn")
                .current_dir(&folder)
                .args(["--quiet", "--batch-mode", "dependency:copy-dependencies"])
                .arg("-DoutputDirectory=jars"),
        )
        .with_context(|| format!("Maven does not fetch {name}"))?;
        fs::write(folder.join("complete"), artifacts.join("\n"))?;
    }
    Ok(folder.join("jars"))
}

fn pom(artifacts: &[&str]) -> Result<String> {
    let mut dependencies = String::new();
    for artifact in artifacts {
        let [group, name, version] = artifact.split(':').collect::<Vec<_>>()[..] else {
            bail!("{artifact} is no group:artifact:version");
        };
        dependencies += &format!(
            "<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>\
             <version>{version}</version></dependency>\n"
        );
    }
    Ok(format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion>\n\
         <groupId>interop</groupId><artifactId>jars</artifactId><version>1</version>\n\
         <dependencies>\n{dependencies}</dependencies></project>\n"
    ))
}

/// A `node_modules` directory with the ZooKeeper client.
pub(super) fn node() -> Result<PathBuf> {
    node_modules("node", &[NODE])
}

/// As [`node`], with a library that drives Chromium.
pub(super) fn browser() -> Result<PathBuf> {
    ensure!(exists("chromium"), "there is no chromium on the PATH");
    node_modules("browser", &[NODE, PLAYWRIGHT])
}

fn node_modules(name: &str, packages: &[&str]) -> Result<PathBuf> {
    for tool in ["node", "npm"] {
        ensure!(
            exists(tool),
            "there is no {tool}: install Node.js 26 or newer"
        );
    }
    let folder = folder()?.join(name);
    if must_install(&folder, packages)? {
        println!("installing {}", packages.join(", "));
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("package.json"), "{ \"private\": true }\n")?;
        let arguments = ["install", "--silent", "--no-audit", "--no-fund"];
        output(
            program("npm")
                .current_dir(&folder)
                .args(arguments)
                .args(packages),
        )
        .context("npm does not install it")?;
        fs::write(folder.join("complete"), packages.join("\n"))?;
    }
    Ok(folder.join("node_modules"))
}

/// The directory of a Go module that depends on go-zookeeper.
pub(super) fn go() -> Result<PathBuf> {
    ensure!(exists("go"), "there is no go: install Go 1.27 or newer");
    let folder = folder()?.join("go");
    let complete = folder.join("complete");
    if !complete.is_file() {
        println!("fetching {GO} {GO_VERSION}");
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("go.mod"), "module interop\n\ngo 1.27\n")?;
        let module = format!("{GO}@{GO_VERSION}");
        output(program("go").current_dir(&folder).args(["get", &module]))
            .context("Go does not fetch it")?;
        fs::write(complete, "")?;
    }
    Ok(folder)
}

/// A writable copy of go-zookeeper's sources, for running its tests.
pub(super) fn go_tests() -> Result<PathBuf> {
    let module = go()?;
    let listed = ["list", "-m", "-f", "{{.Dir}}", GO];
    let sources = output(program("go").current_dir(module).args(listed))?;
    copy_sources(Path::new(sources.trim()), "go-tests")
}

/// A Cargo project, separate from our workspace, that builds the checks for the Rust clients.
pub(super) fn rust() -> Result<PathBuf> {
    let folder = folder()?.join("rust");
    fs::create_dir_all(&folder)?;
    let sources = root().join("xtask/interop/rust");
    fs::write(
        folder.join("Cargo.toml"),
        RUST_MANIFEST.replace("SOURCES", &sources.display().to_string()),
    )?;
    Ok(folder)
}

/// A writable copy of a client crate's sources, for running its tests.
pub(super) fn rust_sources(name: &str) -> Result<PathBuf> {
    let mut command = cargo();
    command.args(["metadata", "--format-version=1", "--manifest-path"]);
    let printed = output(command.arg(rust()?.join("Cargo.toml")))
        .context("cargo does not fetch the crates")?;
    let metadata: serde_json::Value = serde_json::from_str(&printed)?;
    let packages = metadata["packages"].as_array();
    let package = packages
        .and_then(|packages| packages.iter().find(|package| package["name"] == name))
        .with_context(|| format!("cargo does not know {name}"))?;
    let manifest = package["manifest_path"].as_str().context("no path")?;
    let from = Path::new(manifest).parent().context("no folder")?;
    let folder = copy_sources(from, &format!("{name}-tests"))?;
    let manifest = folder.join("Cargo.toml");
    let text = fs::read_to_string(&manifest)?;
    if !text.contains("[workspace]") {
        fs::write(manifest, text + "\n[workspace]\n")?;
    }
    Ok(folder)
}

/// Copies sources that a registry keeps read-only.
fn copy_sources(from: &Path, name: &str) -> Result<PathBuf> {
    let folder = folder()?.join(name);
    let complete = folder.join("complete");
    if !complete.is_file() {
        output(program("cp").arg("-r").arg(from).arg(&folder))?;
        output(program("chmod").args(["-R", "u+w"]).arg(&folder))?;
        fs::write(complete, "")?;
    }
    Ok(folder)
}

/// Whether `folder` lacks these packages. Removes what it has instead, such as other versions.
fn must_install(folder: &Path, packages: &[&str]) -> Result<bool> {
    let installed = fs::read_to_string(folder.join("complete"));
    let differs = installed.ok() != Some(packages.join("\n"));
    if differs && folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    Ok(differs)
}

fn folder() -> Result<PathBuf> {
    let folder = target().join("interop");
    fs::create_dir_all(&folder)?;
    Ok(folder)
}
