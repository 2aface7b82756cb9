//! Finds the data that an earlier release stored under the Latin-1 reading of a UTF-8 name, such as
//! `cafÃ©` for `café`. Version 0.1 read every config file as Latin-1. Later releases up to 0.1.12 did
//! so if any byte of the file was not UTF-8, even in a comment.

use crate::{Settings, Warning};
use std::path::Path;
use text_file::trim;
use wal_fs::DataDirectories;

/// Points `dataDir` and `dataLogDir` to such directories, with a warning for each. `is_unicode` tells
/// whether the whole config file decodes.
pub(crate) fn adopt_latin_1_directories(settings: &mut Settings, is_unicode: bool) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for key in ["dataDir", "dataLogDir"] {
        if let Some((value, place)) = settings.get(key)
            && let Some(former) = former_directory(value, is_unicode)
        {
            warnings.push(Warning::actionable(format!(
                "{place}: the data is still in {former}; stop the server and rename that directory to {value}"
            )));
            settings.set(key, &former, place);
        }
    }
    warnings
}

fn former_directory(value: &str, is_unicode: bool) -> Option<String> {
    if value.is_ascii() {
        return None;
    }
    let is_former = |name: &&str| match (holds_data(value), holds_data(name)) {
        (false, true) => true,
        (true, false) => false,
        // With such a file, 0.1.12 used the Latin-1 name, so it has the newer data, or else `myid`
        // or Apache's files.
        (true, true) | (false, false) => !is_unicode && Path::new(name).is_dir(),
    };
    let as_latin_1: String = value.bytes().map(char::from).collect();
    // Values are trimmed, and the second byte of a letter such as `à` is white space in Latin-1.
    let names = [trim(&as_latin_1), &as_latin_1];
    names.into_iter().find(is_former).map(str::to_owned)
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
    use std::fs;

    const ASCII: &[u8] = b"# a comment\n";
    const LATIN_1: &[u8] = b"# r\xe9glage\n";

    /// The name of the directory in which a server starts, if the `existing` paths are there.
    fn start(comment: &[u8], name: &str, existing: &[&str]) -> String {
        let home = tempfile::tempdir().unwrap();
        for path in existing {
            let path = path.replace("OURS", DataDirectories::SUBDIRECTORY);
            fs::create_dir_all(home.path().join(path)).unwrap();
        }
        let file = home.path().join("zoo.cfg");
        let text = format!("clientPort=0\ndataDir={}/{name}", home.path().display());
        fs::write(&file, [comment, text.as_bytes()].concat()).unwrap();
        let configured = load(&[file.display().to_string()], &[]).unwrap();
        let used = configured
            .server
            .data_dir
            .strip_prefix(home.path())
            .unwrap();
        let warns = configured
            .warnings
            .iter()
            .any(|it| it.text.contains("still in"));
        assert_eq!(warns, used != Path::new(name));
        used.display().to_string()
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
