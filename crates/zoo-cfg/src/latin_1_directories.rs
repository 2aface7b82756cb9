//! Finds data under the Latin-1 reading of a UTF-8 name, such as `cafÃ©` for `café`. Apache and
//! version 0.1 read every config file as Latin-1. Later releases up to 0.1.12 did so if any byte of
//! the file was not UTF-8, even in a comment.

use crate::properties::is_unicode;
use crate::{Place, Settings, Warning, parse_properties};
use shell_core::apache_data::RENAMED;
use std::path::Path;
use std::{fs, io};
use text_file::trim;
use wal_fs::DataDirectories;

/// The subdirectory with Apache's snapshots and logs.
const IN_USE: &str = "version-2";

/// Points `dataDir` and `dataLogDir` to such directories, with a warning for each, and warns of
/// Apache's data under any name that is not used. `file` has the bytes of the config file.
pub(crate) fn adopt_latin_1_directories(settings: &mut Settings, file: &[u8]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for key in ["dataDir", "dataLogDir"] {
        let Some((value, place)) = settings.get(key) else {
            continue;
        };
        let names = Names::of(value, as_apache_reads(file, place));
        let used = names.choose(is_unicode(file), key == "dataLogDir");
        for unused in names
            .all()
            .filter(|it| *it != used && has_apache_files(it, IN_USE))
        {
            warnings.push(Warning::actionable(format!(
                "{place}: {unused} contains Apache ZooKeeper data, but this server uses {used}; Apache reads {key} as \
                 Latin-1, so the two names can differ. If that data was imported or is not needed, rename {IN_USE} to \
                 {RENAMED} there. Otherwise stop the server, move {used} aside, and start it again"
            )));
        }
        if used != value {
            warnings.push(Warning::actionable(format!(
                "{place}: the data is still in {used}; stop the server and rename that directory to {value}"
            )));
            let used = used.to_owned();
            settings.set(key, &used, place);
        }
    }
    warnings
}

/// The directories that one setting may have meant.
struct Names {
    named: String,
    /// Apache's reading, if the value comes from a file.
    apache: Option<String>,
    /// The existing directories under other readings.
    others: Vec<String>,
}

impl Names {
    fn of(value: &str, apache: Option<String>) -> Names {
        let latin_1 = as_latin_1(value.as_bytes());
        // Values are trimmed, and the second byte of a letter such as `à` is white space in Latin-1.
        let mut readings = vec![trim(&latin_1).to_owned(), latin_1];
        readings.extend(apache.clone());
        // Under the C locale, Java replaces what is not ASCII in a file name.
        readings.extend(
            apache
                .as_ref()
                .map(|it| it.replace(|it: char| !it.is_ascii(), "?")),
        );
        // An operator may have linked one name to another.
        let mut known = Vec::from_iter(fs::canonicalize(value));
        let mut others = Vec::new();
        for name in readings.into_iter().filter(|it| it != value) {
            if let Ok(directory) = fs::canonicalize(&name)
                && directory.is_dir()
                && !known.contains(&directory)
            {
                known.push(directory);
                others.push(name);
            }
        }
        let named = value.to_owned();
        Names {
            named,
            apache,
            others,
        }
    }

    fn all(&self) -> impl Iterator<Item = &str> {
        [&self.named]
            .into_iter()
            .chain(&self.others)
            .map(String::as_str)
    }

    /// `is_unicode` tells whether the whole config file decodes. If not, 0.1.12 used the Latin-1
    /// name, which then has the newer data, or at least `myid`.
    fn choose(&self, is_unicode: bool, is_for_logs: bool) -> &str {
        let others = || self.others.iter().map(String::as_str);
        match (holds_data(&self.named), others().find(|it| holds_data(it))) {
            (false, Some(other)) => other,
            (true, Some(other)) if !is_unicode => other,
            (true, _) => &self.named,
            // The checks of a start and `import` then see Apache's data, as under a plain name. If
            // several directories have some, the newest is where Apache looks with this file.
            (false, None) => {
                let read_by_apache = others().filter(|it| Some(*it) == self.apache.as_deref());
                let is_apaches =
                    |it: &&str| has_apache_files(it, IN_USE) || has_apache_files(it, RENAMED);
                let found = read_by_apache.chain(self.all()).find(is_apaches);
                // `import` needs Apache's log directory even if that has no log yet.
                let has_no_log_yet = |it: &&str| is_for_logs && Path::new(it).join(IN_USE).is_dir();
                found
                    .or(self.all().find(has_no_log_yet))
                    .or(others().find(|_| !is_unicode))
                    .unwrap_or(&self.named)
            }
        }
    }
}

fn as_latin_1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// The value at `place`, with escapes resolved after decoding, and trimmed as Java does.
fn as_apache_reads(file: &[u8], place: Place) -> Option<String> {
    let properties = parse_properties(as_latin_1(file).as_bytes()).ok()?;
    let property = properties.iter().find(|it| Place::Line(it.line) == place)?;
    Some(property.value.trim_matches(|it| it <= ' ').to_owned())
}

/// Whether the subdirectory has snapshots or logs, or may have: it can belong to another user.
fn has_apache_files(directory: &str, subdirectory: &str) -> bool {
    let is_data = |entry: fs::DirEntry| {
        let name = entry.file_name();
        ["snapshot.", "log."]
            .iter()
            .any(|it| name.to_string_lossy().starts_with(it))
    };
    match fs::read_dir(Path::new(directory).join(subdirectory)) {
        Ok(entries) => entries.flatten().any(is_data),
        Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
    }
}

/// Whether a server has run in the directory.
fn holds_data(directory: &str) -> bool {
    Path::new(directory)
        .join(DataDirectories::SUBDIRECTORY)
        .exists()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{client_port_of, load};

    const ASCII: &[u8] = b"# a comment\n";
    const LATIN_1: &[u8] = b"# r\xe9glage\n";

    fn start(comment: &[u8], name: &str, existing: &[&str]) -> String {
        start_with("dataDir", comment, name, existing).0
    }

    /// The directory that a server uses for `key`, if the `existing` paths are there, and those
    /// with Apache's data that it warns of.
    fn start_with(
        key: &str,
        comment: &[u8],
        name: &str,
        existing: &[&str],
    ) -> (String, Vec<String>) {
        let home = tempfile::tempdir().unwrap();
        for path in existing {
            let path = path.replace("OURS", DataDirectories::SUBDIRECTORY);
            let path = path.replace("APACHE", "version-2/log.1");
            fs::create_dir_all(home.path().join(path)).unwrap();
        }
        let file = home.path().join("zoo.cfg");
        let prefix = format!("{}/", home.path().display());
        let plain = if key == "dataDir" { "" } else { "dataDir=/d\n" };
        let text = format!("clientPort=0\n{plain}{key}={prefix}{name}");
        fs::write(&file, [comment, text.as_bytes()].concat()).unwrap();
        let configured = load(&[file.display().to_string()], &[]).unwrap();
        let used = configured
            .server
            .data_log_dir
            .strip_prefix(home.path())
            .unwrap();
        let warns = configured
            .warnings
            .iter()
            .any(|it| it.text.contains("still in"));
        assert_eq!(warns, used != Path::new(&name.replace("\\u00e9", "é")));
        let unused = configured.warnings.iter().filter_map(|it| {
            let (before, _) = it.text.split_once(" contains Apache")?;
            Some(before.split_once(&prefix)?.1.to_owned())
        });
        (used.display().to_string(), unused.collect())
    }

    #[test]
    fn apaches_data_is_found_under_the_name_that_it_reads() {
        for key in ["dataDir", "dataLogDir"] {
            for (name, theirs) in [
                ("café", "cafÃ©"),
                ("café/zk", "cafÃ©/zk"),
                ("voilà", "voilÃ\u{a0}"),
                ("café", "caf??"),
                ("é\\u00e9", "Ã©é"),
            ] {
                for files in ["APACHE", "version-2.apache/snapshot.0", "OURS"] {
                    let found = start_with(key, ASCII, name, &[&format!("{theirs}/{files}")]);
                    assert_eq!(found, (theirs.to_owned(), vec![]), "{key}={name}");
                }
            }
        }
        assert_eq!(start(ASCII, "café", &["cafÃ©/version-2"]), "café");
        let without_logs = start_with("dataLogDir", ASCII, "café", &["cafÃ©/version-2"]);
        assert_eq!(without_logs.0, "cafÃ©");
        assert_eq!(start(LATIN_1, "café", &["cafÃ©", "café/APACHE"]), "café");
    }

    #[test]
    fn apaches_data_in_a_directory_that_is_not_used_is_a_warning() {
        for key in ["dataDir", "dataLogDir"] {
            for (name, existing, used, unused) in [
                ("café", ["café/OURS", "cafÃ©/APACHE"], "café", "cafÃ©"),
                ("café", ["café/APACHE", "cafÃ©/OURS"], "cafÃ©", "café"),
                ("café", ["café/APACHE", "cafÃ©/APACHE"], "cafÃ©", "café"),
                (
                    "caf\\u00e9",
                    ["café/APACHE", "cafÃ©/APACHE"],
                    "café",
                    "cafÃ©",
                ),
            ] {
                let expected = (used.to_owned(), vec![unused.to_owned()]);
                assert_eq!(start_with(key, ASCII, name, &existing), expected);
            }
            let renamed = ["café/OURS", "cafÃ©/version-2.apache/log.1"];
            assert_eq!(
                start_with(key, ASCII, "café", &renamed),
                ("café".to_owned(), vec![])
            );
        }
    }

    #[test]
    fn data_is_found_under_either_name() {
        for comment in [ASCII, LATIN_1] {
            assert_eq!(start(comment, "café", &[]), "café");
            assert_eq!(start(comment, "café", &["cafÃ©/OURS"]), "cafÃ©");
            assert_eq!(start(comment, "café", &["café/OURS", "cafÃ©"]), "café");
            assert_eq!(start(comment, "voilà", &["voilÃ/OURS"]), "voilÃ");
        }
    }

    #[test]
    fn a_file_that_was_read_as_latin_1_keeps_its_directory() {
        let both = ["café/OURS", "cafÃ©/OURS"];
        assert_eq!(start(ASCII, "café", &both), "café");
        assert_eq!(start(LATIN_1, "café", &both), "cafÃ©");
        assert_eq!(start(LATIN_1, "café", &["cafÃ©/version-2"]), "cafÃ©");
    }

    #[test]
    fn a_local_tool_finds_myid_where_the_server_does() {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("cafÃ©")).unwrap();
        fs::write(home.path().join("cafÃ©/myid"), "2").unwrap();
        let servers = "server.1=a:1:2;7\nserver.2=b:1:2;8";
        let text = format!("dataDir={}/café\n{servers}", home.path().display());
        let file = home.path().join("zoo.cfg");
        fs::write(&file, [LATIN_1, text.as_bytes()].concat()).unwrap();
        assert_eq!(
            client_port_of(file.to_str().unwrap()).unwrap().0,
            "localhost:8"
        );
    }
}
