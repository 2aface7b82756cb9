//! A client's SASL user, from a JAAS file as Java's clients read it.

use super::jaas::parse_jaas;

/// Whether a JAAS file is valid and lacks the section `name`.
pub fn lacks_section(text: &str, name: &str) -> bool {
    parse_jaas(text).is_ok_and(|sections| sections.iter().all(|section| section.name != name))
}

/// Reads the user and the password of the first module in the section `name`.
///
/// # Errors
/// If the file is invalid, or the section has no user and password.
pub fn client_login(text: &str, name: &str) -> Result<(String, String), String> {
    let sections = parse_jaas(text).map_err(|error| error.to_string())?;
    let section = sections.iter().find(|section| section.name == name);
    let section = section.ok_or_else(|| format!("the section `{name}` is missing"))?;
    let module = section.modules.first();
    let module = module.ok_or_else(|| format!("the section `{name}` has no login module"))?;
    if module.class.ends_with("Krb5LoginModule") {
        return Err(format!(
            "the section `{name}` uses Kerberos, which is not supported here; use DigestLoginModule"
        ));
    }
    let option = |wanted: &str| {
        let found = module.options.iter().find(|(key, _)| key == wanted);
        let missing = || format!("the section `{name}` has no `{wanted}`");
        found.map(|(_, value)| value.clone()).ok_or_else(missing)
    };
    Ok((option("username")?, option("password")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "Server { a.DigestLoginModule required user_bob=\"x\"; };\n\
        Client { a.DigestLoginModule required username=\"bob\" password=\"p w\"; };\n\
        Kerberos { com.sun.security.auth.module.Krb5LoginModule required; };\nEmpty { };";

    #[test]
    fn the_section_of_clients_names_one_user() {
        let bob = ("bob".to_owned(), "p w".to_owned());
        assert_eq!(client_login(FILE, "Client"), Ok(bob));
    }

    #[test]
    fn a_file_without_a_login_is_refused_with_the_reason() {
        for (section, reason) in [
            ("Other", "is missing"),
            ("Server", "no `username`"),
            ("Kerberos", "not supported"),
            ("Empty", "no login module"),
        ] {
            let error = client_login(FILE, section).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
        assert!(client_login("Client {", "Client").is_err());
    }
}
