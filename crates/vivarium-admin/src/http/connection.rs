//! One connection: requests, each with its answer.

use super::https::Duplex;
use super::request::{CertifiedClient, HEAD_BYTES_MAX};
use super::response::Content;
use super::{Body, Handler, Method, Request, Response};
use shell_std::Clock;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// Answers the requests of one connection until the connection ends. A client that is silent for
/// `idle`, or does not take an answer, loses its connection.
pub(super) async fn serve(
    mut stream: Box<dyn Duplex>,
    client: Option<Arc<CertifiedClient>>,
    site: &impl Handler,
    idle: Duration,
) -> io::Result<()> {
    let mut read = Vec::new();
    loop {
        let mut request = match timeout(idle, next(&mut *stream, &mut read)).await?? {
            Some(Ok(request)) => request,
            Some(Err(refusal)) => return refuse(stream, refusal).await,
            None => return Ok(()),
        };
        request.client.clone_from(&client);
        let mut body = Body::of(&request, &mut *stream, &mut read);
        let response = site.answer(&request, &mut body).await;
        let keeps_open = request.keeps_open();
        write(&mut *stream, response, request.method, keeps_open).await?;
        if !keeps_open {
            return end(stream).await;
        }
    }
}

/// Answers a connection whose requests are not read.
pub(super) async fn refuse(mut stream: Box<dyn Duplex>, refusal: Response) -> io::Result<()> {
    write(&mut *stream, refusal, Method::Get, false).await?;
    end(stream).await
}

/// The next request, or the answer to a malformed request; `None` when the client has closed.
async fn next(
    stream: &mut dyn Duplex,
    read: &mut Vec<u8>,
) -> io::Result<Option<Result<Request, Response>>> {
    loop {
        match Request::read(read) {
            Ok(Some((request, length))) => {
                read.drain(..length);
                return Ok(Some(Ok(request)));
            }
            Ok(None) => {}
            Err(refusal) => return Ok(Some(Err(refusal))),
        }
        let mut part = [0; 4 * 1024];
        let room = HEAD_BYTES_MAX - read.len();
        let room = room.min(part.len());
        let length = stream.read(&mut part[..room]).await?;
        if length == 0 {
            return Ok(None);
        }
        read.extend_from_slice(&part[..length]);
    }
}

async fn write(
    stream: &mut dyn Duplex,
    response: Response,
    method: Method,
    keeps_open: bool,
) -> io::Result<()> {
    let head = response.head(keeps_open, Clock::start().wall());
    let mut bytes = head.into_bytes();
    match response.body {
        _ if method == Method::Head => write_all(stream, &bytes).await,
        Content::Whole(body) => {
            bytes.extend(body);
            // Others may wait for the turn of a long answer.
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            let within = PART_WITHIN + Duration::from_millis(length / BYTES_PER_MS_MIN);
            timeout(within, write_all(stream, &bytes)).await?
        }
        Content::Parts(length, mut parts) => {
            write_all(stream, &bytes).await?;
            let mut sent = 0;
            while let Some(part) = parts
                .recv()
                .await
                .transpose()?
                .filter(|part| !part.is_empty())
            {
                write_all(stream, &part).await?;
                sent += u64::try_from(part.len()).unwrap_or(u64::MAX);
            }
            // A client that waits for more notices that the connection ends.
            let is_whole = sent == length;
            is_whole
                .then_some(())
                .ok_or(io::ErrorKind::UnexpectedEof.into())
        }
    }
}

async fn write_all(stream: &mut dyn Duplex, bytes: &[u8]) -> io::Result<()> {
    for part in bytes.chunks(PART_BYTES) {
        timeout(PART_WITHIN, stream.write_all(part)).await??;
    }
    // TLS keeps the last bytes if the socket is full, and a connection that stays open has no other reason to send them.
    timeout(PART_WITHIN, stream.flush()).await?
}

/// Ends a connection. The remaining bytes of the client are read for a moment: with unread bytes in the socket, the
/// system would reset the connection, and the client could lose the answer.
async fn end(mut stream: Box<dyn Duplex>) -> io::Result<()> {
    stream.shutdown().await?;
    let rest = async {
        let mut part = [0; 4 * 1024];
        while stream.read(&mut part).await? > 0 {}
        Ok(())
    };
    timeout(END_WITHIN, rest).await?
}

const PART_BYTES: usize = 64 * 1024;
const PART_WITHIN: Duration = Duration::from_secs(10);
/// How fast a client has to take a long answer.
const BYTES_PER_MS_MIN: u64 = 256;
const END_WITHIN: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::BufStream;
    use tokio::sync::Semaphore;

    #[tokio::test]
    async fn an_answer_is_sent_whole_while_the_connection_stays_open() {
        let (server, mut client) = tokio::io::duplex(1 << 10);
        // As TLS before a full socket, it keeps bytes until it is told to send them.
        let mut server = BufStream::new(server);
        let answer = Response::text(200, "whole");
        write(&mut server, answer, Method::Get, true).await.unwrap();
        drop(server);
        let mut came = String::new();
        client.read_to_string(&mut came).await.unwrap();
        assert!(came.ends_with("whole\n"), "{came:?}");
    }

    #[tokio::test]
    async fn an_answer_has_its_turn_until_the_client_has_taken_it() {
        let turns = Arc::new(Semaphore::new(1));
        let turn = Arc::clone(&turns).acquire_owned().await.ok();
        let answer = Response::text(200, &"long ".repeat(100)).holding(turn);
        let (mut server, mut client) = tokio::io::duplex(64);
        let written =
            tokio::spawn(async move { write(&mut server, answer, Method::Get, false).await });
        client.read_u8().await.unwrap();
        assert_eq!(turns.available_permits(), 0);
        let mut rest = Vec::new();
        client.read_to_end(&mut rest).await.unwrap();
        written.await.unwrap().unwrap();
        assert_eq!(turns.available_permits(), 1);
    }
}
