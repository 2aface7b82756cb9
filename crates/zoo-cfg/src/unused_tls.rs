//! Key stores that no port uses. They only get warnings, because Apache starts with them.

use crate::spelling::tls_switch;
use crate::{AdminPort, EncryptionSettings, MetricsPort, Settings, Warning};

/// A warning for each key store that no port uses.
pub(crate) fn key_store_warnings(
    settings: &Settings,
    encryption: &EncryptionSettings,
    admin: Option<&AdminPort>,
    metrics: &[MetricsPort],
) -> Vec<Warning> {
    let is_on = |key| (settings.value(key)).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    // A standalone server may have the file of the ensemble that it will grow into.
    let for_peers = is_on("sslQuorum") || is_on("portUnification");
    let for_admin = admin.is_some_and(|port| port.tls.is_some());
    let for_metrics = metrics.iter().any(|port| port.tls.is_some());
    let stores = [
        ("ssl.", encryption.clients.is_some()),
        ("ssl.quorum.", for_peers || for_admin),
        ("metricsProvider.ssl.", for_metrics),
    ];
    let warning = |(prefix, is_used): (&str, bool)| {
        let key = format!("{prefix}keyStore.location");
        let (file, place) = settings.get(&key)?;
        (!is_used && !file.is_empty()).then(|| {
            Warning::actionable(format!(
                "{place}: {key} has no effect: no port uses this key store; {} enables TLS",
                tls_switch(prefix)
            ))
        })
    };
    stores.into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    /// The warnings about these lines, or the refusal.
    fn start(lines: &str) -> Result<String, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("dataDir=/d\nclientPort=1\n{lines}")).unwrap();
        let loaded = crate::load(&[file.path().display().to_string()], &[]);
        let warnings = loaded.map_err(|error| error.to_string())?.warnings;
        let warnings = warnings.into_iter().filter(|warning| warning.matters);
        Ok(warnings.map(|warning| warning.text).collect())
    }

    #[test]
    fn an_unknown_key_gets_a_warning_with_the_likely_one() {
        for (key, meant) in [
            ("ssl.quorum.enable", "sslQuorum"),
            ("ssl.quorum.enabled", "sslQuorum"),
            ("ssl.enabled", "secureClientPort"),
            ("ssl.client.enable", "secureClientPort"),
            (
                "ssl.quorum.verifyHostname",
                "ssl.quorum.hostnameVerification",
            ),
            ("ssl.secureClientPort", "secureClientPort"),
            ("ssl.quorum.keyStore", "ssl.quorum.keyStore.location"),
            ("ssl.trustStore.path", "ssl.trustStore.location"),
            ("ssl.quorum.need.client.auth", "ssl.quorum.clientAuth"),
            ("metricsProvider.ssl.enabled", "metricsProvider.httpsPort"),
        ] {
            let text = format!("line 3: {key} has no effect: unknown key; did you mean `{meant}`?");
            assert_eq!(start(&format!("{key}=true")), Ok(text));
        }
        assert!(start("ssl.quorum.x=1").unwrap().ends_with("unknown key"));
        assert!(
            start("ssl.client.keyStore.type=PEM")
                .unwrap()
                .contains("both directions")
        );
        assert_eq!(start("ssl.quorum.clientAuth=need").unwrap(), "");
        assert!(start("ssl.quorum.clientAuht=need").is_err());
    }

    #[test]
    fn a_key_store_gets_a_warning_unless_a_port_uses_it() {
        for (prefix, user) in [
            ("ssl.", "secureClientPort=2"),
            ("ssl.", "client.portUnification=true"),
            ("ssl.quorum.", "sslQuorum=true"),
            ("ssl.quorum.", "portUnification=true"),
            ("ssl.quorum.", "admin.serverPort=2\nadmin.forceHttps=true"),
        ] {
            let stores =
                format!("{prefix}keyStore.location=/a.pem\n{prefix}trustStore.location=/b.pem\n");
            assert!(start(&stores).unwrap().contains("no port uses"), "{user}");
            assert_eq!(start(&(stores + user)).unwrap(), "");
        }
    }

    #[test]
    fn a_refusal_names_the_prefix_that_hides_the_key_store() {
        let error = start("secureClientPort=2\nzookeeper.ssl.keyStore.location=/a.pem");
        assert!(error.unwrap_err().contains("no `zookeeper.` prefix"));
    }
}
