//! Fetches Apache ZooKeeper through Maven and runs it on loopback, as a reference.

use crate::ensemble::Ensemble;
use crate::process::{exists, output, program, target};
use anyhow::{Context, Result, ensure};
use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The release that tests and benchmarks compare with.
pub(crate) const VERSION: &str = "3.10.0";
/// The last release of the line before it, from which most users migrate.
pub(crate) const PREVIOUS: &str = "3.9.7";

const POM: &str = r#"<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>interop</groupId>
  <artifactId>interop</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.zookeeper</groupId>
      <artifactId>zookeeper</artifactId>
      <version>VERSION</version>
      <exclusions>
        <exclusion><groupId>ch.qos.logback</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>log4j</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.slf4j</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- TLS needs Netty, which is optional since 3.10. -->
    <dependency>
      <groupId>io.netty</groupId>
      <artifactId>netty-handler</artifactId>
      <version>4.1.141.Final</version>
    </dependency>
    <dependency>
      <groupId>io.netty</groupId>
      <artifactId>netty-transport-native-epoll</artifactId>
      <version>4.1.141.Final</version>
      <classifier>linux-x86_64</classifier>
    </dependency>
    <dependency>
      <groupId>commons-cli</groupId>
      <artifactId>commons-cli</artifactId>
      <version>1.5.0</version>
    </dependency>
    <dependency>
      <groupId>io.dropwizard.metrics</groupId>
      <artifactId>metrics-core</artifactId>
      <version>4.1.12.1</version>
    </dependency>
    <dependency>
      <groupId>org.xerial.snappy</groupId>
      <artifactId>snappy-java</artifactId>
      <version>1.1.10.5</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.13</version>
    </dependency>
    <!-- Otherwise metrics-core selects version 1.7, which finds no logger. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.13</version>
    </dependency>
  </dependencies>
</project>
"#;

const MAIN: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
const LOGGING: [&str; 2] = [
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];
/// The JVM flag for a client whose output is checked, and so must not contain its log.
pub(crate) const NO_LOGGING: &str = "-Dorg.slf4j.simpleLogger.defaultLogLevel=off";
/// JVM flags for functional tests. They skip fsync, because no test simulates a power loss.
const TEST_FLAGS: [&str; 3] = ["-Xmx512m", "-XX:+UseSerialGC", "-Dzookeeper.forceSync=no"];
/// JVM flags for benchmarks: the heap holds millions of znodes, but is small enough to avoid
/// swapping.
const BENCH_FLAGS: [&str; 1] = ["-XX:MaxRAMPercentage=33"];
/// How long a Java server may take to serve on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// [`VERSION`], unless the variable `APACHE` names another release.
pub(crate) fn version() -> String {
    env::var("APACHE").unwrap_or_else(|_| VERSION.to_owned())
}

/// The directory of Apache's server and shell jars, fetched on first use.
pub(crate) fn jars() -> Result<PathBuf> {
    jars_of(&version())
}

fn jars_of(version: &str) -> Result<PathBuf> {
    ensure!(exists("java"), "there is no java: install Java 25 or newer");
    let folder = target().join("interop").join(format!("apache-{version}"));
    let complete = folder.join("complete");
    let jars = folder.join("jars");
    if !fs::read_to_string(&complete).is_ok_and(|fetched| fetched == POM) {
        ensure!(
            exists("mvn"),
            "there is no mvn: install Maven, which fetches Apache ZooKeeper {version}"
        );
        println!("fetching Apache ZooKeeper {version}");
        if jars.exists() {
            // The jars of an earlier POM would stay on the class path.
            fs::remove_dir_all(&jars)?;
        }
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("pom.xml"), POM.replace("VERSION", version))?;
        output(
            program("mvn")
                .current_dir(&folder)
                .args(["--quiet", "--batch-mode", "dependency:copy-dependencies"])
                .arg("-DoutputDirectory=jars"),
        )
        .context("Maven does not fetch Apache ZooKeeper")?;
        fs::write(complete, POM)?;
    }
    Ok(jars)
}

/// The command that starts an Apache server when followed by the path of its `zoo.cfg`.
pub(crate) fn command(version: &str) -> Result<Vec<OsString>> {
    let mut args = vec![OsString::from("java")];
    args.extend(TEST_FLAGS.iter().chain(&LOGGING).map(OsString::from));
    args.extend([
        "-cp".into(),
        jars_of(version)?.join("*").into(),
        MAIN.into(),
    ]);
    Ok(args)
}

/// Like [`command`], for benchmarks: with fsync, the default garbage collector and a large heap.
pub(crate) fn bench_command(jars: &Path) -> Vec<OsString> {
    let mut args = vec![OsString::from("java")];
    args.extend(BENCH_FLAGS.iter().chain(&LOGGING).map(OsString::from));
    args.extend(["-cp".into(), jars.join("*").into(), MAIN.into()]);
    args
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Settings<'a> {
    /// Lines for every `zoo.cfg`, which override the defaults.
    pub(crate) lines: &'a str,
    /// System properties as (full name, value).
    pub(crate) properties: &'a [(&'a str, &'a str)],
    /// The release, if not [`version`].
    pub(crate) version: Option<&'a str>,
}

/// Starts `size` Apache servers, or a standalone one if it is 1, and waits until they serve.
/// Dropping the ensemble removes its data and logs.
pub(crate) fn start(name: &str, size: usize, settings: Settings<'_>) -> Result<Ensemble> {
    let mut command = command(settings.version.unwrap_or(&version()))?;
    let properties = settings.properties.iter();
    let flags = properties.map(|(name, value)| format!("-D{name}={value}").into());
    // JVM flags must precede the main class, which is the last argument.
    let main_class = command.len() - 1;
    command.splice(main_class..main_class, flags);
    let name = format!("apache-{name}");
    let mut ensemble = Ensemble::prepare_with(command, &scratch(), &name, size, settings.lines)?;
    ensemble.remove_on_drop();
    for index in 0..size {
        ensemble.spawn(index)?;
    }
    ensemble.wait_until_all_serve(START_TIMEOUT)?;
    Ok(ensemble)
}

/// A directory for temporary data, in memory if possible.
pub(crate) fn scratch() -> PathBuf {
    let memory = PathBuf::from("/dev/shm");
    if memory.is_dir() {
        memory
    } else {
        std::env::temp_dir()
    }
}
