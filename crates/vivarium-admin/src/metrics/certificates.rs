//! When the certificates in use expire.

use server_metrics::prometheus::Page;
use tls::Expiry;
use zoo_cfg::Configured;

/// The expiry time of each port that has TLS.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates(Vec<(&'static str, Expiry)>);

impl Certificates {
    pub(crate) fn of(configured: &Configured) -> Certificates {
        let encryption = &configured.encryption;
        let admin = configured.admin.as_ref().and_then(|port| port.tls.as_ref());
        let metrics = configured.metrics.iter().find_map(|port| port.tls.as_ref());
        let ports = [
            (
                "client",
                encryption.clients.as_ref().map(|tls| &tls.options),
            ),
            ("quorum", encryption.peers.as_ref().map(|tls| &tls.options)),
            ("admin", admin.map(|tls| &tls.options)),
            ("metrics", metrics.map(|tls| &tls.options)),
        ];
        let ports = ports.map(|(port, options)| Some((port, options?.expiry.clone())));
        Certificates(ports.into_iter().flatten().collect())
    }

    pub(super) fn describe(&self, page: &mut Page<'_>) {
        let loaded = self
            .0
            .iter()
            .filter_map(|(port, expiry)| Some((*port, expiry.get()?)));
        page.gauges(
            "vivarium_certificate_expiry_timestamp_seconds",
            "When the TLS certificate of a port, or the intermediate CA that issued it, expires.",
            "port",
            &loaded.collect::<Vec<_>>(),
        );
    }
}
