//! Tests of the optional Cargo features.
#![cfg(all(feature = "json", feature = "metrics", feature = "tracing"))]

use crate::{builder, connect, connect_with_short_timeout, server_for_short_sessions};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use std::assert_matches;
use std::cell::OnceCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Subscriber};
use vivarium_client::recipes::{Discovery, Instance, Queue};
use vivarium_client::{Acl, ClientError, CreateMode, Error, ValueError};

#[tokio::test]
async fn values_are_stored_as_json_and_other_data_is_refused() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let mode = CreateMode::Persistent;
    let ports = vec![80_u16, 443];
    let open = Acl::open();
    let created = client.create_value("/ports", &ports, mode, &open);
    created.await.unwrap();
    assert_eq!(client.get_data("/ports").await.unwrap().data, b"[80,443]");
    let read = client.get_value::<Vec<u16>>("/ports").await.unwrap();
    assert_eq!(read.value, ports);
    let version = Some(read.stat.version);
    client.set_value("/ports", "none", version).await.unwrap();
    let refused = client.get_value::<Vec<u16>>("/ports").await.unwrap_err();
    assert_matches!(refused, ValueError::Json { .. }, "{refused}");
    assert!(refused.to_string().contains("/ports"), "{refused}");
}

#[tokio::test]
async fn instances_of_a_service_are_found_in_curators_form() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let services = Discovery::new(&client, "/services");
    assert_eq!(services.services().await.unwrap(), [""; 0]);
    // As Curator 5.7.1 writes it.
    let foreign = br#"{"name":"search","id":"0a","address":"10.0.0.2","port":8080,"sslPort":null,
        "payload":null,"registrationTimeUTC":1700000000000,"serviceType":"DYNAMIC",
        "uriSpec":{"parts":[{"value":"scheme","variable":true}]},"enabled":true}"#;
    let (open, mode) = (Acl::open(), CreateMode::Persistent);
    client.ensure_path("/services/search", &open).await.unwrap();
    let created = client.create("/services/search/0a", foreign, mode, &open);
    created.await.unwrap();

    let own = Instance::new("search", "10.0.0.1", 8080).with_payload(vec![7]);
    let registration = services.register(&own).await.unwrap();
    let found = services.instances::<Vec<u8>>("search").await.unwrap();
    assert_eq!(found.len(), 2);
    assert!(found.contains(&own));
    let foreign = found.iter().find(|instance| instance.id == "0a").unwrap();
    assert_eq!(foreign.address.as_deref(), Some("10.0.0.2"));
    assert_eq!(services.services().await.unwrap(), ["search"]);
    let (found, ()) = futures::join!(
        services.instances_but("search", &found),
        registration.remove()
    );
    assert_eq!(found.unwrap().len(), 1);
}

#[tokio::test]
async fn odd_instances_are_read_and_unreadable_ones_hide_nothing() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let (open, mode) = (Acl::open(), CreateMode::PersistentSequential);
    client.ensure_path("/s", &open).await.unwrap();
    for data in [
        "",
        "{}",
        "no JSON",
        r#"{"name":"s","id":"a","port":8082,"sslPort":-1,"payload":"text","serviceType":null}"#,
        r#"{"id":"b","port":70000,"payload":["java.lang.Long",5],"enabled":false,"new":[]}"#,
    ] {
        let created = client.create("/s/", data.as_bytes(), mode, &open);
        created.await.unwrap();
    }
    let services = Discovery::new(&client, "/");
    let all = services.instances::<serde_json::Value>("s").await.unwrap();
    let summary = |it: &Instance| (it.port, it.ssl_port, it.enabled);
    let all: Vec<_> = all.iter().map(summary).collect();
    assert_eq!(all, [(Some(8082), None, true), (None, None, false)]);
    let texts = services.instances_but::<String>("s", &[]).await.unwrap();
    assert_matches!(&texts[..], [it] if it.id == "a" && it.service_type == "DYNAMIC");
    let wrong_type = services.instances::<bool>("s").await;
    assert_matches!(wrong_type, Err(ValueError::Json { .. }));
    let wrong_type = services.instances_but::<bool>("s", &[]).await;
    assert_matches!(wrong_type, Err(ValueError::Json { .. }));
}

#[tokio::test]
async fn services_are_found_after_the_end_of_the_session() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    let services = Discovery::new(&client, "/services");
    let other = Discovery::new(&connect(&ensemble).await, "/services");
    let instance = Instance::new("search", "10.0.0.1", 8080);
    let expire_and_register = async {
        ensemble.pause(1);
        let is_expired = |error: Error| error.cause == ClientError::SessionExpired;
        while !client.exists("/").await.is_err_and(is_expired) {}
        ensemble.resume(1);
        other.register(&instance).await.unwrap()
    };
    let waiting = services.instances_but("search", &[]);
    let (found, _registration) = futures::join!(waiting, expire_and_register);
    let expected = [instance];
    assert_eq!(found.unwrap(), expected);
    let late = || Discovery::new(&client, "/services");
    assert_eq!(late().services().await.unwrap(), ["search"]);
    assert_eq!(late().instances("search").await.unwrap(), expected);
}

#[tokio::test]
async fn services_are_not_found_by_a_client_that_was_closed() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    client.close().await;
    let refused = Discovery::new(&client, "/services").services().await;
    assert_eq!(refused.unwrap_err().cause, ClientError::Closed);
}

/// The spans and the metrics that were seen, as text.
#[derive(Clone, Default)]
struct Captured(Arc<Mutex<Vec<String>>>);

impl Captured {
    fn note(&self, what: String) {
        self.0.lock().unwrap().push(what);
    }
}

impl Visit for Captured {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.note(format!("{field}={value:?}"));
    }
}

/// The one subscriber of the process, which gives each thread its own spans.
///
/// A thread's own subscriber would not do. `tracing` caches for all threads whether a call site is of
/// interest, and may ask only the thread that gets there first, which may be another test's.
struct ByThread;

static IS_INSTALLED: AtomicBool = AtomicBool::new(false);

thread_local! {
    static SPANS: OnceCell<Captured> = const { OnceCell::new() };
}

/// Captures this thread's spans from now on.
fn capture_spans() -> Captured {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        tracing::subscriber::set_global_default(ByThread).unwrap();
        IS_INSTALLED.store(true, Ordering::SeqCst);
        tracing::callsite::rebuild_interest_cache();
    });
    SPANS.with(|it| it.get_or_init(Captured::default).clone())
}

impl Subscriber for ByThread {
    /// No thread registers a call site while the level is off, so none can ask too early.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        (!IS_INSTALLED.load(Ordering::SeqCst)).then_some(LevelFilter::OFF)
    }

    fn register_callsite(&self, _: &tracing::Metadata<'_>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        SPANS.try_with(|it| it.get().is_some()) == Ok(true)
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        span.record(&mut capture_spans());
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, _: &Event<'_>) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

impl Recorder for Captured {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        self.note(key.to_string());
        Counter::noop()
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        self.note(key.to_string());
        Histogram::noop()
    }
}

#[tokio::test]
async fn requests_have_spans_and_metrics() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let (spans, recorded) = (capture_spans(), Captured::default());
    let _recording = metrics::set_default_local_recorder(&recorded);
    // Another thread gets to the span's call site first, as another test may.
    let (other, runtime) = (client.clone(), tokio::runtime::Handle::current());
    let request = move || runtime.block_on(other.exists("/other"));
    tokio::task::spawn_blocking(request).await.unwrap().unwrap();
    client.get_data("/missing").await.unwrap_err();
    let spans = spans.0.lock().unwrap().join(" ");
    assert!(
        spans.contains("operation=\"get_data\" path=\"/missing\"") && !spans.contains("/other"),
        "{spans}"
    );
    let recorded = recorded.0.lock().unwrap().join(" ");
    for name in [
        "zookeeper_client_request_seconds",
        "zookeeper_client_errors_total",
    ] {
        assert!(recorded.contains(name), "{recorded}");
    }
}

#[tokio::test]
async fn requests_of_recipes_have_spans_and_metrics() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let (spans, recorded) = (capture_spans(), Captured::default());
    let _recording = metrics::set_default_local_recorder(&recorded);
    Queue::new(&client, "/queue").put(b"").await.unwrap();
    let spans = spans.0.lock().unwrap().join(" ");
    let expected = "operation=\"create\" path=\"/queue/entries\"";
    assert!(spans.contains(expected), "{spans}");
    let recorded = recorded.0.lock().unwrap().join(" ");
    let expected = "zookeeper_client_request_seconds, [operation = create]";
    assert!(recorded.contains(expected), "{recorded}");
}
