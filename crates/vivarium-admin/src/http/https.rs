//! TLS on an HTTP port.

use super::request::CertifiedClient;
use shell_core::Accepts;
use std::io;
use std::sync::{Mutex, PoisonError};
use tls::{Acceptor, Stores, TlsError, is_tls};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use vivarium_log::Log;
use zoo_cfg::PortTls;

/// A connection, encrypted or not.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Duplex for S {}

/// A new connection, classified by its first byte.
pub(super) enum Accepted {
    Stream(Box<dyn Duplex>, Option<CertifiedClient>),
    /// Plain text on a port that accepts both.
    Plaintext(TcpStream),
    /// Plain text on a port that accepts only TLS.
    NeedsTls(TcpStream),
}

/// The TLS acceptor of a port. It reloads the certificates when their files change.
pub(super) struct Https {
    accepts: Accepts,
    certificates: Mutex<(Stores, Acceptor)>,
    log: Log,
}

impl Https {
    pub(super) fn new(tls: &PortTls, log: Log) -> Result<Https, TlsError> {
        let acceptor = Acceptor::new(&tls.options)?;
        Ok(Https {
            accepts: tls.accepts,
            certificates: Mutex::new((Stores::new(tls.options.clone()), acceptor)),
            log,
        })
    }

    /// Completes the handshake if the client starts one.
    pub(super) async fn accept(&self, socket: TcpStream) -> io::Result<Accepted> {
        let mut first = [0];
        socket.peek(&mut first).await?;
        if !is_tls(first[0]) {
            return Ok(match self.accepts {
                Accepts::Tls => Accepted::NeedsTls(socket),
                Accepts::Plain | Accepts::Both => Accepted::Plaintext(socket),
            });
        }
        let address = socket.peer_addr()?.ip();
        let stream = self.acceptor().accept(socket).await?;
        let chain = stream.get_ref().1.peer_certificates().map(<[_]>::to_vec);
        let client = chain.map(|chain| CertifiedClient { chain, address });
        Ok(Accepted::Stream(Box::new(stream), client))
    }

    fn acceptor(&self) -> TlsAcceptor {
        let mut certificates = self
            .certificates
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let (stores, acceptor) = &mut *certificates;
        if let Some(Err(error)) = stores.changed(|_| acceptor.reload()) {
            self.log.error(format_args!(
                "cannot reload a TLS store of an HTTPS port, so its previous content stays in use: {error}"
            ));
        }
        acceptor.config().into()
    }
}
