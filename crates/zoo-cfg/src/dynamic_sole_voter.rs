//! Applies the rule in `sole_voter.rs` to a dynamic config file.
//!
//! A server must still start from a dynamic file that it wrote. The name of a file does not show
//! who wrote or edited it. But a server writes only lists that it has logged, so its data decides.
//! A member's logged list overrides the roles in the file, so any list will do. After `refound` or
//! a standalone run the file overrides the log, so the newest list must name the same sole voter.

use crate::sole_voter::{is_sole_voter, refusal};
use crate::{Configured, LoadError};
use text_file::trim;

impl Configured {
    /// Refuses a server that only its dynamic config file makes the sole voter. `data_allows`
    /// tells whether a member list in the server's data overrides or confirms the file, and is
    /// called only if that decides.
    ///
    /// # Errors
    /// For such a server, and if `data_allows` fails.
    #[doc(hidden)]
    pub fn check_sole_voter<E: From<LoadError>>(
        &self,
        data_allows: impl FnOnce() -> Result<bool, E>,
    ) -> Result<(), E> {
        let value = |key| Some(&self.file.iter().rfind(|it| trim(&it.0) == key)?.1);
        let (Some(path), Some(dynamic)) = (&self.path, value("dynamicConfigFile")) else {
            return Ok(());
        };
        // The value is a valid boolean, but `file` keeps the white space around it, escaped.
        let is_meant =
            value("standaloneEnabled").is_some_and(|it| it.to_lowercase().contains("false"));
        let me = self.server.replica.me;
        if is_meant || !is_sole_voter(&self.server.servers, me) || data_allows()? {
            return Ok(());
        }
        let why = format!(
            "the dynamicConfigFile {dynamic} lists server {me} as the only voter, but this \
             server's data has no current member list that confirms it"
        );
        Err(LoadError::Config(path.display().to_string(), refusal(&why)).into())
    }
}

#[cfg(test)]
mod tests {
    use crate::{LoadError, load};
    use std::fs;

    #[test]
    fn only_a_sole_voter_without_the_setting_depends_on_its_data() {
        let home = tempfile::tempdir().unwrap();
        let path = |name| home.path().join(name).display().to_string();
        let observer = "server.2=b:1:2:observer;3";
        for (me, other, setting, depends) in [
            ("1", observer, "", true),
            (
                "1",
                observer,
                "standaloneEnabled=false\nstandaloneEnabled=true",
                true,
            ),
            ("1", observer, "standaloneEnabled = False\t\u{a0}", false),
            ("2", observer, "", false),
            ("1", "server.2=b:1:2;3", "", false),
            ("1", "", "", false),
        ] {
            let (data, dynamic) = (path(""), path("servers"));
            fs::write(path("myid"), me).unwrap();
            fs::write(&dynamic, format!("server.1=a:1:2;3\n{other}")).unwrap();
            let text = format!("dataDir={data}\ndynamicConfigFile={dynamic}\n{setting}");
            fs::write(path("zoo.cfg"), text).unwrap();
            let configured = load(&[path("zoo.cfg")], &[]).unwrap();
            let check = |allows| configured.check_sole_voter::<LoadError>(|| Ok(allows));
            check(true).unwrap();
            assert_eq!(check(false).is_err(), depends, "{me} {other} {setting}");
        }
    }
}
