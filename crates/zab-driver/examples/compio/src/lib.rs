//! The whole shell for compio. To use it, copy this file. TLS, the files and the handle come from
//! `zab-driver`.

use compio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use compio::net::{TcpListener, TcpStream};
use std::{io, net::SocketAddr, time::Duration};
use zab_driver::{Background, Sockets};

/// The configuration of a node on compio.
pub type Builder = zab_driver::Builder<Compio>;

/// The sockets and the timer of the current compio runtime.
#[derive(Default)]
pub struct Compio;

impl Sockets for Compio {
    type Listener = TcpListener;
    type Socket = TcpStream;
    type Reader = TcpStream;
    type Writer = TcpStream;

    fn spawn(task: Background<Self>) {
        compio::runtime::spawn(task.run()).detach();
    }

    async fn sleep(&self, duration: Duration) {
        compio::time::sleep(duration).await;
    }

    async fn listen(&self, host: &str, port: u16) -> io::Result<TcpListener> {
        TcpListener::bind((host, port)).await
    }

    async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
        listener.accept().await
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect(address).await
    }

    fn split(socket: TcpStream) -> (TcpStream, TcpStream) {
        socket.into_split()
    }

    async fn read(reader: &mut TcpStream, buffer: Vec<u8>) -> io::Result<Vec<u8>> {
        let result = reader.read(buffer).await;
        result.0.map(|_| result.1)
    }

    async fn write(writer: &mut TcpStream, bytes: Vec<u8>) -> io::Result<()> {
        writer.write_all(bytes).await.0
    }

    async fn shut_down(writer: &mut TcpStream) -> io::Result<()> {
        writer.shutdown().await
    }
}
