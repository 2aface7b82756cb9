//! The ports for Prometheus.
//!
//! Source: `operations.md` §8.

use super::encryption::PortTls;
use super::listen_host::listen_host;
use super::settings::{ConfigError, Settings, Warning};
use super::values::{number, strict_boolean};
use shell_core::Accepts;

/// A port for Prometheus (`metricsProvider.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MetricsPort {
    /// The host name or address to listen on; `None` for all addresses.
    pub host: Option<String>,
    /// The number, 0 for any free port.
    pub port: u16,
    /// Whether to export the `process_*` metrics.
    pub with_process: bool,
    /// Certificates; `None` for plain text.
    pub tls: Option<PortTls>,
}

impl MetricsPort {
    /// The ports that the settings ask for.
    ///
    /// # Errors
    /// For an invalid port, and for TLS without a certificate.
    pub fn build(
        settings: &Settings,
        warnings: &mut Vec<Warning>,
    ) -> Result<Vec<MetricsPort>, ConfigError> {
        let class = settings.value("metricsProvider.className").unwrap_or("");
        match class {
            PROMETHEUS => {}
            "" | DEFAULT | NULL => {
                if settings.get("metricsProvider.httpPort").is_some() {
                    warnings.push(Warning::actionable(format!(
                        "metricsProvider.httpPort has no effect without \
                         metricsProvider.className={PROMETHEUS}"
                    )));
                }
                return Ok(Vec::new());
            }
            class => {
                warnings.push(Warning::actionable(format!(
                    "metricsProvider.className={class} has no effect: this server cannot load Java classes; \
                     for Prometheus, use {PROMETHEUS}"
                )));
                return Ok(Vec::new());
            }
        }
        let port = number(settings, "metricsProvider.httpPort", 0..=65_535)?;
        let https = number(settings, "metricsProvider.httpsPort", 0..=65_535)?;
        let http = match port {
            // With only a TLS port configured, the plain port stays closed.
            None if https.is_some() => None,
            port => Some(port.unwrap_or(7_000)),
        };
        // Two zeros ask for two free ports.
        let (http, accepts) = if http == https && http != Some(0) {
            (None, Accepts::Both)
        } else {
            (http, Accepts::Tls)
        };
        let host = listen_host(settings, "metricsProvider.httpHost");
        let port = |number, tls| MetricsPort {
            host: host.map(str::to_owned),
            port: u16::try_from(number).expect("it is at most 65535"),
            with_process: settings.is_on("metricsProvider.exportJvmInfo") != Some(false),
            tls,
        };
        let mut ports: Vec<MetricsPort> =
            http.map(|number| port(number, None)).into_iter().collect();
        if let Some(number) = https {
            let needs = strict_boolean(settings, "metricsProvider.ssl.need.client.auth")?;
            let needs = needs != Some(false);
            let tls = PortTls::build(settings, "metricsProvider.ssl.", needs, accepts)?;
            ports.push(port(number, Some(tls)));
        }
        Ok(ports)
    }
}

const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
const DEFAULT: &str = "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider";
const NULL: &str = "org.apache.zookeeper.metrics.impl.NullMetricsProvider";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_properties;
    use tls::ClientAuth;

    fn build(file: &str) -> Result<(Vec<MetricsPort>, Vec<Warning>), ConfigError> {
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (settings, mut warnings) = Settings::resolve(&properties, &[])?;
        let port = MetricsPort::build(&settings, &mut warnings)?;
        Ok((port, warnings))
    }

    #[test]
    fn the_prometheus_provider_opens_the_port() {
        let class = format!("metricsProvider.className={PROMETHEUS}\n");
        let port = |host: Option<&str>, port, with_process| {
            let host = host.map(str::to_owned);
            let port = MetricsPort {
                host,
                port,
                with_process,
                tls: None,
            };
            Ok((vec![port], Vec::new()))
        };
        assert_eq!(build(&class), port(None, 7_000, true));
        let more = "metricsProvider.httpHost=[::1]\nmetricsProvider.httpPort=9\n\
            metricsProvider.exportJvmInfo=false\n";
        assert_eq!(
            build(&format!("{class}{more}")),
            port(Some("::1"), 9, false)
        );
        assert_eq!(build(""), Ok((Vec::new(), Vec::new())));
        let (none, warnings) = build("metricsProvider.httpPort=7000").unwrap();
        assert_eq!((none.len(), warnings.len()), (0, 1));
    }

    #[test]
    fn an_https_port_never_falls_back_to_plain_text() {
        let file =
            format!("metricsProvider.className={PROMETHEUS}\nmetricsProvider.httpsPort=7443\n");
        let error = build(&file).unwrap_err().to_string();
        assert!(
            error.contains("metricsProvider.ssl.keyStore.location"),
            "{error}"
        );
        let own = format!("{file}metricsProvider.ssl.keyStore.location=/a/own.pem\n");
        let error = build(&own).unwrap_err().to_string();
        assert!(
            error.contains("metricsProvider.ssl.trustStore.location"),
            "{error}"
        );
        let file = format!("{own}metricsProvider.ssl.trustStore.location=/a/authority.pem\n");
        let (ports, _) = build(&file).unwrap();
        assert_eq!((ports.len(), ports[0].port), (1, 7_443));
        assert!(ports[0].tls.as_ref().unwrap().is_only_tls());
        let (both, _) = build(&format!("{file}metricsProvider.httpPort=7000\n")).unwrap();
        assert_eq!(both.len(), 2);
    }

    #[test]
    fn equal_ports_serve_both_protocols_unless_they_are_zero() {
        let ports = |http: &str, https: u16| {
            let file = format!(
                "metricsProvider.className={PROMETHEUS}\n{http}\nmetricsProvider.httpsPort={https}\n\
                 metricsProvider.ssl.keyStore.location=/a/own.pem\n\
                 metricsProvider.ssl.trustStore.location=/a/authority.pem\n"
            );
            let ports = build(&file).unwrap().0.into_iter();
            let accepts = ports.map(|it| it.tls.map_or(Accepts::Plain, |tls| tls.accepts));
            accepts.collect::<Vec<_>>()
        };
        assert_eq!(ports("metricsProvider.httpPort=9", 9), [Accepts::Both]);
        assert_eq!(
            ports("metricsProvider.httpPort=0", 0),
            [Accepts::Plain, Accepts::Tls]
        );
        // The default of `httpPort` must not let plain text in.
        assert_eq!(ports("", 7_000), [Accepts::Tls]);
    }

    #[test]
    fn prometheus_needs_a_certificate_unless_that_is_switched_off() {
        let client_auth = |value: &str| {
            let file = format!(
                "metricsProvider.className={PROMETHEUS}\nmetricsProvider.httpsPort=7443\n\
                 metricsProvider.ssl.keyStore.location=/a/own.pem\n\
                 metricsProvider.ssl.trustStore.location=/a/authority.pem\n\
                 metricsProvider.ssl.need.client.auth={value}\n"
            );
            let ports = build(&file).map(|(ports, _)| ports);
            ports.map(|ports| ports[0].tls.as_ref().unwrap().options.client_auth)
        };
        for on in ["true", "True", "TRUE"] {
            assert_eq!(client_auth(on), Ok(ClientAuth::Need), "{on}");
        }
        assert_eq!(client_auth("False"), Ok(ClientAuth::None));
        assert!(client_auth("yes").is_err());
    }

    #[test]
    fn an_unknown_class_is_a_warning_and_an_invalid_port_an_error() {
        let (ports, warnings) = build("metricsProvider.className=a.B").unwrap();
        assert_eq!((ports.len(), warnings.len()), (0, 1));
        for file in [
            format!("metricsProvider.className={PROMETHEUS}\nmetricsProvider.httpPort=x"),
            format!("metricsProvider.className={PROMETHEUS}\nmetricsProvider.httpPort=65536"),
        ] {
            build(&file).unwrap_err();
        }
    }
}
