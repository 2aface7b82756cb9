//! The body of a request.

use super::Request;
use super::https::Duplex;
use super::request::HEAD_BYTES_MAX;
use httparse::{Status, parse_chunk_size};
use std::io;
use std::mem;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// The part of a body that has not been read.
pub(crate) struct Body<'s> {
    stream: &'s mut dyn Duplex,
    /// Bytes that came and were not taken.
    came: &'s mut Vec<u8>,
    rest: Rest,
    /// Whether the client sends nothing before it is told to.
    waits: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    /// So many bytes.
    Bytes(u64),
    /// A chunk, of which so many bytes are left, and further chunks.
    Chunk(u64),
    /// Chunks.
    Chunks,
    Nothing,
}

impl<'s> Body<'s> {
    pub(super) fn of(request: &Request, stream: &'s mut dyn Duplex, came: &'s mut Vec<u8>) -> Self {
        let length = request.header("content-length");
        let rest = if request.header("transfer-encoding").is_some() {
            Rest::Chunks
        } else {
            let length = length.and_then(|length| length.parse().ok());
            length.map_or(Rest::Nothing, Rest::Bytes)
        };
        let expected = request.header("expect").unwrap_or_default();
        Body {
            stream,
            came,
            rest,
            waits: expected.eq_ignore_ascii_case("100-continue"),
        }
    }

    /// The next bytes; `None` at the end.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        if mem::take(&mut self.waits) && self.rest != Rest::Nothing {
            self.stream
                .write_all(b"HTTP/1.1 100 Continue\r\n\r\n")
                .await?;
        }
        loop {
            match self.rest {
                Rest::Nothing | Rest::Bytes(0) => return Ok(None),
                Rest::Bytes(left) => {
                    let part = self.take(left).await?;
                    self.rest = Rest::Bytes(left - length_of(&part));
                    return Ok(Some(part));
                }
                Rest::Chunk(0) => {
                    self.skip_line_end().await?;
                    self.rest = Rest::Chunks;
                }
                Rest::Chunk(left) => {
                    let part = self.take(left).await?;
                    self.rest = Rest::Chunk(left - length_of(&part));
                    return Ok(Some(part));
                }
                Rest::Chunks => match parse_chunk_size(self.came) {
                    // Whatever follows the last chunk ends with the connection.
                    Ok(Status::Complete((_, 0))) => self.rest = Rest::Nothing,
                    Ok(Status::Complete((head, length))) => {
                        self.came.drain(..head);
                        self.rest = Rest::Chunk(length);
                    }
                    Ok(Status::Partial) if self.came.len() < HEAD_BYTES_MAX => self.fill().await?,
                    Ok(Status::Partial) | Err(_) => return Err(io::ErrorKind::InvalidData.into()),
                },
            }
        }
    }

    async fn take(&mut self, bytes_max: u64) -> io::Result<Vec<u8>> {
        if self.came.is_empty() {
            self.fill().await?;
        }
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let rest = self.came.split_off(bytes_max.min(self.came.len()));
        Ok(mem::replace(self.came, rest))
    }

    async fn skip_line_end(&mut self) -> io::Result<()> {
        while self.came.len() < 2 {
            self.fill().await?;
        }
        if !self.came.starts_with(b"\r\n") {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.came.drain(..2);
        Ok(())
    }

    async fn fill(&mut self) -> io::Result<()> {
        let mut part = vec![0; PART_BYTES];
        let length = timeout(PART_WITHIN, self.stream.read(&mut part)).await??;
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.came.extend_from_slice(&part[..length]);
        Ok(())
    }
}

fn length_of(part: &[u8]) -> u64 {
    u64::try_from(part.len()).unwrap_or(u64::MAX)
}

const PART_BYTES: usize = 256 * 1024;
const PART_WITHIN: Duration = Duration::from_secs(30);
