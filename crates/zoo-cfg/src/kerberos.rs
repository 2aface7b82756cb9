//! The server's Kerberos key, with which clients authenticate: a section of the JAAS file.
//!
//! Source: `operations.md` §10.2.

use super::files::jaas_text;
use super::jaas::{JaasModule, JaasSection, parse_jaas};
use super::settings::{ConfigError, Settings};
use super::values::{ReadFile, config_error};
use std::path::PathBuf;

/// The server's keytab and principal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KerberosSettings {
    /// The keytab file.
    pub keytab: PathBuf,
    /// The server's principal in the keytab, such as `zookeeper/zk1.example.org@EXAMPLE.ORG`.
    pub principal: String,
}

impl KerberosSettings {
    /// `None` if the JAAS section that authenticates clients has no `Krb5LoginModule`.
    ///
    /// # Errors
    /// If the keytab or the principal is missing, or if removing realms would merge users of
    /// different realms.
    pub(crate) fn build(
        settings: &Settings,
        read: ReadFile<'_>,
    ) -> Result<Option<KerberosSettings>, ConfigError> {
        let Some((file, text)) = jaas_text(settings, read)? else {
            return Ok(None);
        };
        // An unreadable file is reported when the users are read.
        let sections = parse_jaas(&text).unwrap_or_default();
        let wanted = settings.value("sasl.serverconfig").unwrap_or("Server");
        let section = sections.iter().find(|section| section.name == wanted);
        let own = section.map(|section| KerberosSettings::of_section(section, &file));
        let own = own.transpose()?.flatten();
        if let Some(KerberosSettings { principal, .. }) = &own
            && !principal.contains('@')
            && settings.is_on("kerberos.removeRealmFromPrincipal") == Some(true)
        {
            return Err(config_error(format!(
                "{file}: the `principal` of the section `{wanted}` has no realm, and with \
                 kerberos.removeRealmFromPrincipal=true a user of any realm would be the user of that name here: \
                 write {principal}@REALM"
            )));
        }
        Ok(own)
    }

    /// `None` if the section has no `Krb5LoginModule`.
    pub(super) fn of_section(
        section: &JaasSection,
        file: &str,
    ) -> Result<Option<KerberosSettings>, ConfigError> {
        let Some(module) = kerberos_module(section) else {
            return Ok(None);
        };
        let option = |wanted: &str| {
            let missing = || {
                config_error(format!(
                    "{file}: the module Krb5LoginModule of the section `{}` has no `{wanted}`",
                    section.name
                ))
            };
            module.option(wanted).ok_or_else(missing)
        };
        Ok(Some(KerberosSettings {
            keytab: path(option("keyTab")?),
            principal: option("principal")?.to_owned(),
        }))
    }

    /// The realm of the server. Clients of other realms keep their full principal.
    pub fn realm(&self) -> Option<String> {
        let (_, realm) = self.principal.split_once('@')?;
        Some(realm.to_owned())
    }
}

pub(super) fn kerberos_module(section: &JaasSection) -> Option<&JaasModule> {
    let mut modules = section.modules.iter();
    modules.find(|module| module.class.ends_with("Krb5LoginModule"))
}

/// Strips the optional `file:` prefix that Java accepts.
pub(super) fn path(text: &str) -> PathBuf {
    text.trim_prefix("file:").into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;
    use std::path::Path;

    fn build(jaas: &'static str) -> Result<Option<KerberosSettings>, String> {
        build_with(jaas, &[])
    }

    fn build_with(
        jaas: &'static str,
        more: &[(&str, &str)],
    ) -> Result<Option<KerberosSettings>, String> {
        let mut settings = Settings::default();
        settings.set("java.security.auth.login.config", "/jaas", Place::Line(1));
        for (key, value) in more {
            settings.set(key, value, Place::Line(2));
        }
        let read = |_: &Path| Ok(jaas.as_bytes().to_vec());
        KerberosSettings::build(&settings, &read).map_err(|error| error.to_string())
    }

    #[test]
    fn the_login_module_gives_keytab_and_principal() {
        let built = build(
            "Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
             keyTab=\"/etc/zk.keytab\" storeKey=true principal=\"zookeeper/zk1@EXAMPLE.ORG\"; };",
        );
        let kerberos = built.unwrap().unwrap();
        assert_eq!(kerberos.keytab, Path::new("/etc/zk.keytab"));
        assert_eq!(kerberos.realm().as_deref(), Some("EXAMPLE.ORG"));
        let digest = build("Server { a.DigestLoginModule required user_a=\"b\"; };");
        assert_eq!(digest, Ok(None));
        let without = build("Server { a.Krb5LoginModule required keyTab=\"/k\"; };");
        assert!(without.unwrap_err().contains("has no `principal`"));
    }

    #[test]
    fn removing_realms_requires_a_principal_with_a_realm() {
        let without_realm = [("kerberos.removeRealmFromPrincipal", "true")];
        let whole = "Server { a.Krb5LoginModule required keyTab=\"/k\" principal=\"zk/h@R\"; };";
        let short = "Server { a.Krb5LoginModule required keyTab=\"/k\" principal=\"zk/h\"; };";
        assert!(build_with(whole, &without_realm).is_ok() && build(short).is_ok());
        let error = build_with(short, &without_realm).unwrap_err();
        assert!(error.contains("write zk/h@REALM"), "{error}");
    }
}
