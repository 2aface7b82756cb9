//! Client authentication: the enabled schemes, and the required ones.

use super::files::{jaas_text, text};
use super::jaas::{JaasSection, parse_jaas};
use super::kerberos::KerberosSettings;
use super::secure_port::has_client_tls;
use super::settings::{ConfigError, Settings, Warning};
use super::text::hint;
use super::values::{ReadFile, config_error};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use replica::auth::{
    AfterFailure, AuthRules, DigestAlgorithm, EnsembleNames, Password, Principal, PrincipalShape,
    SaslRules,
};
use std::collections::{BTreeMap, BTreeSet};
use text_file::{entries, trim};

type Users = BTreeMap<String, Password>;

/// Reads the client authentication settings.
pub(super) fn auth_rules(
    settings: &Settings,
    read: ReadFile<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<AuthRules, ConfigError> {
    let providers = providers(settings)?;
    let digest = match settings.is_on("DigestAuthenticationProvider.enabled") {
        Some(false) => None,
        Some(true) | None => Some(digest_algorithm(settings)?),
    };
    let rules = AuthRules {
        digest,
        super_digest: super_digest(settings, digest, warnings),
        sasl: sasl_rules(settings, read, providers.sasl, warnings)?,
        ensemble: ensemble_names(settings, providers.ensemble),
        enforced_schemes: Vec::new(),
    };
    let enforced_schemes = enforced_schemes(settings, &rules)?;
    if enforced_schemes.iter().any(|scheme| scheme == "ip") {
        warnings.push(Warning::actionable(
            "enforce.auth.schemes includes `ip`, which every client satisfies, so nobody has to \
             authenticate; remove `ip`",
        ));
    }
    Ok(AuthRules {
        enforced_schemes,
        ..rules
    })
}

/// The optional providers that `authProvider.N` enables.
#[derive(Default)]
pub(super) struct Providers {
    sasl: bool,
    ensemble: bool,
    pub(super) x509: bool,
}

pub(super) fn providers(settings: &Settings) -> Result<Providers, ConfigError> {
    let mut enabled = Providers::default();
    for (number, class, place) in settings.with_prefix("authProvider.") {
        let known = class.strip_prefix("org.apache.zookeeper.server.auth.");
        match known {
            Some("SASLAuthenticationProvider") => enabled.sasl = true,
            Some("EnsembleAuthenticationProvider") => enabled.ensemble = true,
            Some("X509AuthenticationProvider") => enabled.x509 = true,
            // These need no enabling. `Settings::resolve` warns that the last one is unsupported.
            Some(
                "DigestAuthenticationProvider"
                | "IPAuthenticationProvider"
                | "KeyAuthenticationProvider",
            ) => {}
            None if class.is_empty() => {}
            Some(_) | None => {
                return Err(ConfigError::Refused {
                    place,
                    key: format!("authProvider.{number}"),
                    value: class.to_owned(),
                    why: "it names a Java class, which this server cannot load",
                });
            }
        }
    }
    Ok(enabled)
}

fn digest_algorithm(settings: &Settings) -> Result<DigestAlgorithm, ConfigError> {
    let key = "DigestAuthenticationProvider.digestAlg";
    let expected = format!("one of {}", DigestAlgorithm::NAMES);
    let algorithm = settings.parsed(key, &expected, DigestAlgorithm::parse)?;
    Ok(algorithm.unwrap_or_default())
}

fn super_digest(
    settings: &Settings,
    algorithm: Option<DigestAlgorithm>,
    warnings: &mut Vec<Warning>,
) -> Option<String> {
    let key = "DigestAuthenticationProvider.superDigest";
    let (value, place) = settings.get(key).filter(|(value, _)| !value.is_empty())?;
    let hash_bytes = |id: &str| {
        let (_, hash) = id.split_once(':').filter(|(user, _)| !user.is_empty())?;
        Some(STANDARD.decode(hash).ok()?.len())
    };
    let expected = algorithm.map(|algorithm| hash_bytes(&algorithm.id_of("super:")));
    let why = match (hash_bytes(value), expected.flatten()) {
        (found, Some(expected)) if found == Some(expected) => return Some(value.to_owned()),
        (_, None) => "DigestAuthenticationProvider.enabled is false".to_owned(),
        (Some(found), Some(expected)) if found >= HASH_BYTES_MIN => format!(
            "its hash has {found} bytes, but DigestAuthenticationProvider.digestAlg produces {expected}"
        ),
        (_, Some(_)) => format!(
            "it is not a digest{}; write `super:` followed by the output of `printf %s super:PASSWORD | \
             openssl sha1 -binary | base64`",
            hint(value)
        ),
    };
    warnings.push(Warning::actionable(format!(
        "{place}: no password can match {key}: {why}"
    )));
    None
}

/// The length of the shortest supported hash.
const HASH_BYTES_MIN: usize = 16;

fn ensemble_names(settings: &Settings, enabled: bool) -> EnsembleNames {
    let list = settings.value("ensembleAuthName").unwrap_or("");
    let names = list.split(',').map(|name| name.trim().to_owned());
    let names: BTreeSet<String> = names.filter(|name| !name.is_empty()).collect();
    match (names.is_empty(), enabled) {
        (true, false) => EnsembleNames::NotOffered,
        (true, true) => EnsembleNames::Any,
        (false, _) => EnsembleNames::Only(names),
    }
}

fn sasl_rules(
    settings: &Settings,
    read: ReadFile<'_>,
    enabled: bool,
    warnings: &mut Vec<Warning>,
) -> Result<Option<SaslRules>, ConfigError> {
    let mut users = jaas_users(settings, read, warnings)?;
    users.extend(plain_users(settings, read, warnings)?);
    let has_kerberos = KerberosSettings::build(settings, read)?.is_some();
    let enabled = enabled || has_kerberos;
    if users.is_empty() && !enabled {
        return Ok(None);
    }
    if users.is_empty() && !has_kerberos {
        warnings.push(Warning::actionable(
            "no client can authenticate with SASL because there are no SASL users; list them in the file \
             named by sasl.usersFile or java.security.auth.login.config",
        ));
    }
    for user in users.keys() {
        if Principal::parse(user).is_none() {
            return Err(config_error(format!(
                "the SASL user name `{user}` cannot be used in an ACL: it may contain at most one @, and at \
                 most one / before that"
            )));
        }
    }
    if let Some((password, _)) = settings.get("SASLAuthenticationProvider.superPassword")
        && !password.is_empty()
        && let Some(known) = users.get_mut("super")
    {
        *known = Password(password.to_owned());
    }
    let is_on = |key| settings.is_on(key) == Some(true);
    let supers = settings.value("superUser");
    let more = settings.with_prefix("superUser.").map(|(_, id, _)| id);
    let supers = supers.into_iter().chain(more).filter(|id| !id.is_empty());
    let anybody = settings.value("letAnySaslUserDoX");
    Ok(Some(SaslRules {
        users,
        supers: supers.map(str::to_owned).collect(),
        shape: PrincipalShape {
            without_host: is_on("kerberos.removeHostFromPrincipal"),
            without_realm: is_on("kerberos.removeRealmFromPrincipal"),
        },
        after_failure: if is_on("allowSaslFailedClients") {
            AfterFailure::GoOn
        } else {
            AfterFailure::Close
        },
        anybody: anybody.filter(|id| !id.is_empty()).map(str::to_owned),
    }))
}

/// The users of a JAAS file: options with names like `user_bob`.
fn jaas_users(
    settings: &Settings,
    read: ReadFile<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Users, ConfigError> {
    let Some((file, text)) = jaas_text(settings, read)? else {
        return Ok(Users::new());
    };
    let sections = parse_jaas(&text)
        .map_err(|error| config_error(format!("{file} is not a valid JAAS file: {error}")))?;
    let wanted = settings.value("sasl.serverconfig");
    let name = wanted.unwrap_or("Server");
    let section = sections.iter().find(|section| section.name == name);
    let Some(section) = section else {
        if wanted.is_some() {
            return Err(config_error(format!(
                "{file} has no section `{name}`, which sasl.serverconfig names"
            )));
        }
        // The file may be for quorum authentication only.
        if settings.is_on("quorum.auth.enableSasl") != Some(true) {
            warnings.push(Warning::actionable(format!(
                "{file} has no section `Server`, so no client can authenticate with SASL"
            )));
        }
        return Ok(Users::new());
    };
    let users = users_of(section);
    for (user, _) in users.iter().filter(|(_, Password(text))| text.is_empty()) {
        warnings.push(Warning::actionable(format!(
            "{file}: the SASL user `{user}` has an empty password, so anybody can log in as that user"
        )));
    }
    Ok(users)
}

/// The users that a section lists for `DigestLoginModule`.
pub(super) fn users_of(section: &JaasSection) -> Users {
    let options = section.modules.iter().flat_map(|module| &module.options);
    let users = options.filter_map(|(key, password)| {
        let user = key.strip_prefix("user_")?;
        Some((user.to_owned(), Password(password.clone())))
    });
    users.collect()
}

/// The users of `sasl.usersFile`, one `name:password` a line.
fn plain_users(
    settings: &Settings,
    read: ReadFile<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Users, ConfigError> {
    let Some((file, _)) = settings.get("sasl.usersFile") else {
        return Ok(Users::new());
    };
    let text = text(file, read)?;
    let mut users = Users::new();
    let lines = entries(&text).map_err(|error| config_error(format!("{file} {error}")))?;
    for (number, written) in lines {
        let line = trim(written);
        // Reject an empty password, which a script with an unset variable would produce.
        let is_complete =
            |(user, password): &(&str, &str)| !user.is_empty() && !password.is_empty();
        let user = line.split_once(':').filter(is_complete);
        let (user, password) = user.ok_or_else(|| {
            config_error(format!("{file} line {number}: expected `name:password`"))
        })?;
        let is_repeated = users
            .insert(user.to_owned(), Password(password.to_owned()))
            .is_some();
        let slip = if trim(user) != user || trim(password) != password {
            "the white space next to `:` is part of the name or password; remove it unless it is meant"
        } else if !written.ends_with(password) {
            "the white space at the end is not part of the password; remove it"
        } else if password.contains(" #") {
            "the text from `#` on is part of the password; a comment must be on its own line"
        } else if is_repeated {
            "an earlier line has the same user, and is ignored; remove one of them"
        } else {
            continue;
        };
        warnings.push(Warning::actionable(format!("{file} line {number}: {slip}")));
    }
    Ok(users)
}

fn enforced_schemes(settings: &Settings, rules: &AuthRules) -> Result<Vec<String>, ConfigError> {
    let (key, schemes) = if settings.is_on("sessionRequireClientSASLAuth") == Some(true) {
        ("sessionRequireClientSASLAuth", vec!["sasl".to_owned()])
    } else if settings.is_on("enforce.auth.enabled") == Some(true) {
        let list = settings.value("enforce.auth.schemes").unwrap_or("");
        let schemes = list.split(',').map(|scheme| scheme.trim().to_owned());
        ("enforce.auth.schemes", schemes.collect())
    } else {
        return Ok(Vec::new());
    };
    for scheme in &schemes {
        let is_available = match scheme.as_str() {
            "digest" => rules.digest.is_some(),
            "sasl" => rules.sasl.is_some(),
            "ip" => true,
            "x509" => has_client_tls(settings, settings.get("clientPort").is_some()),
            _ => false,
        };
        if !is_available {
            // `digest` accepts any name with any password, so it cannot satisfy a requirement for
            // authentication.
            let remedy = match scheme.as_str() {
                "sasl" => "list users in sasl.usersFile or java.security.auth.login.config",
                "x509" => "set secureClientPort, and ssl.trustStore.location to the clients' CA",
                "digest" => "remove DigestAuthenticationProvider.enabled",
                _ => "the supported schemes are sasl, x509 and digest",
            };
            return Err(config_error(format!(
                "{key} requires the scheme `{scheme}`, but no client can authenticate with it: {remedy}"
            )));
        }
    }
    Ok(schemes)
}
