//! The keys of the admin and metrics ports. Each entry ends with the key's default and its
//! description.

use super::topic::{Topic, file_only, property};
use super::{Key, Reads};

pub(super) const ADMIN: Topic = Topic {
    title: "Admin port",
    keys: &[
        property(
            "admin.enableServer",
            Reads::True,
            "false",
            "Open the HTTP [admin port](admin-port.md).",
        ),
        property(
            "admin.serverPort",
            Reads::Integer,
            "8080",
            "Admin port. Setting it opens the port unless `admin.enableServer=false`. `0` picks a free port \
             and logs it.",
        ),
        property(
            "admin.serverAddress",
            Reads::Strictly,
            "127.0.0.1",
            "Address to bind; `0.0.0.0` for all. Anyone who can reach the port can see paths, sessions and \
                 settings.",
        ),
        property(
            "admin.commandURL",
            Reads::Strictly,
            "/commands",
            "URL prefix of the commands.",
        ),
        property(
            "admin.idleTimeout",
            Reads::Integer,
            "30000",
            "Milliseconds after which an idle connection is closed.",
        ),
        property(
            "admin.snapshot.enabled",
            Reads::True,
            "true",
            "Allow the super user to download a snapshot (`vivarium backup`).",
        ),
        property(
            "admin.restore.enabled",
            Reads::True,
            "true",
            "Allow the super user to restore a backup (`vivarium restore`).",
        ),
        property(
            "admin.forceHttps",
            Reads::True,
            "false",
            "Accept only HTTPS, using the certificate in `ssl.quorum.keyStore.*`.",
        ),
        property(
            "admin.portUnification",
            Reads::True,
            "false",
            "Accept both HTTPS and HTTP.",
        ),
        property(
            "admin.needClientAuth",
            Reads::True,
            "false",
            "Require HTTPS clients to present a certificate that `ssl.quorum.trustStore.*` trusts.",
        ),
    ],
};

pub(super) const METRICS: Topic = Topic {
    title: "Metrics",
    keys: &[
        file_only(
            "metricsProvider.className",
            "none",
            "Set to `org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider` to serve \
                 `http://HOST:7000/metrics`.",
        ),
        file_only(
            "metricsProvider.httpPort",
            "7000",
            "Metrics port (unauthenticated). `0` picks a free port and logs it.",
        ),
        file_only(
            "metricsProvider.httpHost",
            "all addresses",
            "Address that the metrics ports bind to. Empty means loopback.",
        ),
        file_only(
            "metricsProvider.httpsPort",
            "none",
            "Metrics port for HTTPS. Setting it without `httpPort` disables HTTP. \
                 If the two are equal and not 0, that port serves both, and HTTP needs no client certificate.",
        ),
        file_only(
            "metricsProvider.ssl.*",
            "none",
            "Key store and trust store for HTTPS, as in `ssl.*`. A client certificate is required unless \
                 `need.client.auth` is `false`.",
        ),
        Key {
            reads: Reads::True,
            ..file_only(
                "metricsProvider.exportJvmInfo",
                "true",
                "Export the `process_*` metrics: memory, CPU time and file descriptors.",
            )
        },
    ],
};
