//! The port for Prometheus: `GET /metrics`.

mod certificates;
mod process;

use crate::background::in_background;
use crate::http::{Body, Handler, Method, Port, Request, Response};
use crate::server_handle::ServerHandle;
pub(crate) use certificates::Certificates;
use replica::Replica;
use server_metrics::prometheus::{Format, Page};
use std::time::Duration;
use vivarium_log::Log;
use zoo_cfg::MetricsPort;

/// Answers scrapes of a server until the runtime ends.
pub(crate) async fn serve(
    at: MetricsPort,
    server: ServerHandle,
    certificates: Certificates,
    requires_client_tls: bool,
    log: Log,
) {
    let port = Port {
        name: "metrics",
        page: "/metrics".to_owned(),
        host: at.host,
        port: at.port,
        idle: IDLE_MAX,
        tls: at.tls,
    };
    let metrics = Metrics {
        server,
        certificates,
        requires_client_tls,
        with_process: at.with_process,
    };
    port.open(metrics, log).await;
}

#[derive(Clone)]
struct Metrics {
    server: ServerHandle,
    certificates: Certificates,
    /// Whether the client port accepts only TLS, so that a scraper may be unable to list znodes.
    requires_client_tls: bool,
    with_process: bool,
}

impl Metrics {
    async fn page(&self, request: &Request) -> Result<Response, Response> {
        let query = |replica: &Replica| {
            let (metrics, durations) = (replica.metrics(), replica.durations());
            // A read-only server does not count as serving, so that alerts fire when writes fail.
            let takes_writes = replica.is_serving() && !replica.is_read_only();
            (metrics, durations, takes_writes)
        };
        let (mut metrics, durations, takes_writes) = self.server.scrape(query).await?;
        let names = request.query.iter().filter(|(key, _)| key == "name[]");
        let names: Vec<String> = names.map(|(_, name)| name.clone()).collect();
        let format = Format::wanted(request.header("accept").unwrap_or_default());
        let port = self.clone();
        let page = in_background(move || {
            metrics.retain(|it| !(port.requires_client_tls && it.names_znodes()));
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let mut page = Page::new(format, &names);
            let of_process = port.server.counts().metrics();
            for metric in metrics.iter().chain(&of_process).chain(&durations) {
                page.metric(metric);
            }
            page.gauge(
                "vivarium_serving",
                "1 while the server is serving reads and writes.",
                f64::from(u8::from(takes_writes)),
            );
            port.certificates.describe(&mut page);
            if port.with_process {
                process::describe(&metrics, &mut page);
            }
            page.finish()
        });
        Ok(Response::new(200, format.media_type(), page.await))
    }
}

impl Handler for Metrics {
    const METHODS: (&'static [Method], &'static str) =
        (&[Method::Get, Method::Head], "only GET is supported");

    async fn answer(&self, request: &Request, _: &mut Body) -> Response {
        if request.path != "/metrics" {
            return Response::text(404, "the metrics are at /metrics");
        }
        self.page(request).await.unwrap_or_else(|refusal| refusal)
    }
}

/// Longer than the usual scrape intervals of Prometheus, 15 seconds and a minute.
const IDLE_MAX: Duration = Duration::from_secs(90);

#[cfg(test)]
mod tests;
