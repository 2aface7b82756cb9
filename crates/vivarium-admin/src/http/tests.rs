//! Tests of the HTTP server and client: malformed input, timeouts and body framing.

use super::connection::{HEAD_BYTES_MAX, HEADERS_MAX, serve};
use super::connections::{Connections, Probing};
use super::service::service;
use super::write_timeout::WriteTimeout;
use super::{Body, Handler, Method, Request, Response, client};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream, DuplexStream, duplex};
use tokio::sync::{Semaphore, mpsc};

const LONG: Duration = Duration::from_secs(60);

struct Routes(Arc<Semaphore>);

impl Handler for Routes {
    const METHODS: (&'static [Method], &'static str) = (&[Method::Get, Method::Post], "no");

    fn is_probe(&self, request: &Request) -> bool {
        request.path == "/probe"
    }

    async fn answer(&self, request: &Request, body: &mut Body) -> Response {
        match request.path.as_str() {
            "/long" => {
                let permit = self.0.clone().acquire_owned().await.ok();
                Response::text(200, &"long ".repeat(10_000)).holding(permit)
            }
            "/probe" => {
                drop(self.0.acquire().await);
                Response::text(200, "alive")
            }
            "/echo" => match body.next().await {
                Ok(bytes) => Response::new(200, "text/plain", bytes.unwrap_or_default()),
                Err(_) => Response::text(400, "bad body"),
            },
            "/cut" => {
                let (parts, receiver) = mpsc::channel(1);
                parts.send(Ok(b"half".to_vec())).await.unwrap();
                Response::stream("text/plain", Some(8), receiver)
            }
            "/lowercase" => {
                let headers = [("last_zxid", "0x1".to_owned())];
                Response::text(200, "").with_lowercase(&headers).await
            }
            path => Response::text(200, &format!("{path} {:?}", request.query)),
        }
    }
}

/// The client's end of a connection, and the permit of `/long`.
fn connect(idle: Duration) -> (DuplexStream, Arc<Semaphore>) {
    let (client, server) = duplex(4096);
    let permits = Arc::new(Semaphore::new(1));
    let service = service(
        Arc::new(Routes(permits.clone())),
        [127, 0, 0, 1].into(),
        None,
        Probing::default(),
    );
    // Like TLS, this stream holds bytes back until it is flushed.
    tokio::spawn(serve(Box::new(BufStream::new(server)), idle, service));
    (client, permits)
}

async fn read_to_end(mut client: DuplexStream) -> String {
    let mut text = String::new();
    let read = tokio::time::timeout(LONG / 2, client.read_to_string(&mut text));
    read.await.expect("the server closes").unwrap();
    text
}

/// Sends a request, and reads until the server closes the connection of its own accord.
async fn exchange(request: &str) -> String {
    let (mut client, _) = connect(LONG);
    client.write_all(request.as_bytes()).await.unwrap();
    read_to_end(client).await
}

/// The whole response of a port to a `GET`.
pub(crate) async fn get(handler: &Arc<impl Handler>, path: &str) -> String {
    let (mut client, server) = duplex(4096);
    let service = service(
        handler.clone(),
        [127, 0, 0, 1].into(),
        None,
        Probing::default(),
    );
    tokio::spawn(serve(Box::new(server), LONG, service));
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    client.write_all(request.as_bytes()).await.unwrap();
    read_to_end(client).await
}

pub(crate) fn request(path: &str) -> Request {
    let (head, ()) = hyper::Request::get(path).body(()).unwrap().into_parts();
    Request::new(&head, [127, 0, 0, 1].into(), None)
}

#[tokio::test]
async fn a_crowd_from_the_same_address_does_not_evict_a_probe_before_its_answer() {
    let (mut client, server) = duplex(4096);
    let request = b"GET /probe HTTP/1.1\r\nHost: h\r\n\r\n";
    client.write_all(request).await.unwrap();
    let (busy, from) = (Arc::new(Semaphore::new(0)), [127, 0, 0, 1].into());
    let routes = Arc::new(Routes(busy.clone()));
    let probe = |probing| async move {
        let service = service(routes, from, None, probing);
        serve(Box::new(server), LONG, service).await.unwrap();
    };
    let mut connections = Connections::default();
    let crowd = async {
        connections.admit(from, probe).await;
        for _ in 0..200 {
            connections.admit(from, |_| std::future::pending()).await;
        }
    };
    let server_thread = async {
        for _ in 0..1_000 {
            tokio::task::yield_now().await;
        }
        busy.add_permits(1);
    };
    tokio::join!(crowd, server_thread);
    assert!(read_to_end(client).await.ends_with("alive\n"));
}

#[tokio::test]
async fn malformed_requests_are_refused_and_close_the_connection() {
    let long = format!("Host: h\r\nA: {}", "a".repeat(HEAD_BYTES_MAX));
    let many = format!("{}Host: h", "A: b\r\n".repeat(HEADERS_MAX));
    for (headers, status) in [
        ("Accept: */*", 400),
        ("Host: a\r\nHost: b", 400),
        ("Host: a b", 400),
        ("Host: h\r\nContent-Length: x", 400),
        ("Host: h\r\nContent-Length: -1", 400),
        ("Host: h\r\nContent-Length: +1", 400),
        ("Host: h\r\nContent-Length: 1\r\nContent-Length: 2", 400),
        ("Host: h\r\nTransfer-Encoding: gzip", 400),
        ("Host: h\r\nTransfer-Encoding: chunked\r\n\r\nx", 400),
        (&long, 431),
        (&many, 431),
    ] {
        let response = exchange(&format!("POST /echo HTTP/1.1\r\n{headers}\r\n\r\n")).await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status} ")),
            "{headers}: {response}"
        );
    }
}

#[tokio::test]
async fn http_1_0_needs_no_host_and_escapes_are_decoded() {
    let response = exchange("GET /a%20b?y=%C3%A9+z&x HTTP/1.0\r\n\r\n").await;
    assert!(
        response.ends_with("/a b [(\"y\", \"\u{e9} z\"), (\"x\", \"\")]\n"),
        "{response}"
    );
}

#[tokio::test]
async fn continue_is_sent_only_if_the_handler_reads_the_body() {
    let head = "HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    let unread = exchange(&format!("POST / {head}")).await;
    assert!(unread.starts_with("HTTP/1.1 200 "), "{unread}");
    let read = exchange(&format!("POST /echo {head}ab")).await;
    assert!(
        read.starts_with("HTTP/1.1 100 ") && read.ends_with("ab"),
        "{read}"
    );
}

#[tokio::test]
async fn a_client_that_shuts_down_its_side_is_answered() {
    let (mut client, _) = connect(LONG);
    client
        .write_all(b"GET /a HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    client.shutdown().await.unwrap();
    assert!(read_to_end(client).await.ends_with("/a []\n"));
}

#[tokio::test]
async fn an_idle_connection_is_closed_before_within_and_after_a_request() {
    for (sent, responses) in [
        ("", 0),
        ("GET / HT", 0),
        ("GET / HTTP/1.1\r\nHost: h\r\n\r\n", 1),
    ] {
        let (mut client, _) = connect(Duration::from_millis(5));
        client.write_all(sent.as_bytes()).await.unwrap();
        assert_eq!(
            read_to_end(client).await.matches("200 OK").count(),
            responses
        );
    }
}

#[tokio::test]
async fn a_response_holds_its_permit_until_the_client_has_read_it() {
    let (mut client, permits) = connect(LONG);
    client
        .write_all(b"GET /long HTTP/1.0\r\n\r\n")
        .await
        .unwrap();
    client.read_u8().await.unwrap();
    assert_eq!(permits.available_permits(), 0);
    assert!(read_to_end(client).await.ends_with("long \n"));
    assert_eq!(permits.available_permits(), 1);
}

#[tokio::test]
async fn a_stream_that_ends_early_closes_the_connection() {
    let response = exchange("GET /cut HTTP/1.1\r\nHost: h\r\n\r\n").await;
    assert!(
        response.is_empty() || response.contains("Content-Length: 8\r\n"),
        "{response}"
    );
}

#[tokio::test]
async fn header_names_keep_their_spelling() {
    let response = exchange("GET /lowercase HTTP/1.0\r\n\r\n").await;
    for header in [
        "\nlast_zxid: 0x1\r",
        "\nContent-Type: ",
        "\nContent-Length: ",
        "\nDate: ",
    ] {
        assert!(response.contains(header), "{response}");
    }
}

#[tokio::test]
async fn a_write_times_out_if_the_client_reads_nothing_or_only_a_trickle() {
    for trickles in [false, true] {
        let (mut client, server) = duplex(1);
        let mut server = WriteTimeout::new(Box::new(server), Duration::from_millis(2));
        let read = async {
            while trickles && client.read_u8().await.is_ok() {}
            std::future::pending().await
        };
        let bytes = vec![0; 1 << 24];
        let written: io::Result<()> = tokio::select! {
            written = server.write_all(&bytes) => written,
            never = read => never,
        };
        assert_eq!(written.unwrap_err().kind(), ErrorKind::TimedOut);
    }
}

/// Runs the client against a server that reads the request head, sends `reply` and closes.
fn fetch(reply: &'static str, body: Option<&mut dyn Read>) -> io::Result<(u16, String)> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(
            BufReader::new(&stream)
                .lines()
                .any(|line| line.unwrap().is_empty())
        );
        stream.write_all(reply.as_bytes()).unwrap();
    });
    let reply = client::request(&address, None, LONG, "/", "digest a:\u{e9}", body);
    server.join().unwrap();
    let mut reply = reply?;
    Ok((reply.status, io::read_to_string(&mut reply)?))
}

#[test]
fn the_client_reads_a_body_in_any_framing() {
    for reply in [
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\nab",
    ] {
        assert_eq!(fetch(reply, None).unwrap(), (200, "ab".to_owned()));
    }
}

#[test]
fn the_client_uploads_nothing_that_the_server_rejects() {
    let mut body = &b"backup"[..];
    let reply = fetch(
        "HTTP/1.1 401 No\r\nContent-Length: 2\r\n\r\nno",
        Some(&mut body),
    );
    assert_eq!(
        (reply.unwrap(), body),
        ((401, "no".to_owned()), &b"backup"[..])
    );
}

#[test]
fn the_client_tells_a_server_that_died_from_another_protocol() {
    for (reply, kind) in [
        ("", ErrorKind::UnexpectedEof),
        ("HTTP/1.1 200 OK\r\n", ErrorKind::UnexpectedEof),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na",
            ErrorKind::UnexpectedEof,
        ),
        ("SSH-2.0\r\n", ErrorKind::InvalidData),
    ] {
        assert_eq!(fetch(reply, None).unwrap_err().kind(), kind, "{reply}");
    }
}
