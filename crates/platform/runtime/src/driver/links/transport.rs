//! The byte stream of a link, with or without TLS.
//!
//! The node's thread encrypts and decrypts the traffic of an established connection itself, because
//! waking another thread would cost more. A TLS handshake costs as much as hundreds of messages,
//! and unauthenticated clients can start many. The node's thread therefore only moves a handshake's
//! bytes, and another thread does the computation, for one handshake at a time.

use bytes::{Buf, BytesMut};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, BufRead, IoSlice, Write};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Mutex;
use tokio::time::timeout;
use wire::peer::Secret;

/// Bytes that are read at once as long as the other side has not proved itself.
const SOME: usize = 2048;
/// How long the other side may take to hear why it was refused.
const HEARS_MAX: Duration = Duration::from_millis(500);
/// What the secret is mixed with is called so.
const CHANNEL: &[u8] = b"EXPORTER-underpin-peer-1";

/// One handshake by TLS at a time is computed.
pub(in crate::driver) type Computing = Mutex<()>;

type Tls = Rc<RefCell<Connection>>;

/// A connection with a peer.
pub(super) struct Transport {
    pub reader: Reader,
    pub writer: Writer,
}

impl Transport {
    /// Without TLS.
    pub fn plain(stream: TcpStream) -> Transport {
        Transport::new(stream, None)
    }

    fn new(stream: TcpStream, tls: Option<Connection>) -> Transport {
        let tls = tls.map(|tls| Rc::new(RefCell::new(tls)));
        let (read, write) = stream.into_split();
        let reader = Reader { half: read, tls: tls.clone() };
        Transport { reader, writer: Writer { half: write, tls } }
    }

    /// By TLS, as the side that dialed. What came behind the handshake goes to `input`.
    pub async fn dial(
        stream: TcpStream,
        config: Arc<ClientConfig>,
        computing: &Computing,
        input: &mut BytesMut,
    ) -> io::Result<Transport> {
        // Names are not looked at, but rustls wants one.
        let name = ServerName::try_from("underpin").map_err(io::Error::other)?;
        let tls = ClientConnection::new(config, name).map_err(broken)?;
        Transport::secure(stream, tls.into(), computing, input).await
    }

    /// By TLS, as the side that was dialed.
    pub async fn accept(
        stream: TcpStream,
        config: Arc<ServerConfig>,
        computing: &Computing,
        input: &mut BytesMut,
    ) -> io::Result<Transport> {
        let tls = ServerConnection::new(config).map_err(broken)?;
        Transport::secure(stream, tls.into(), computing, input).await
    }

    async fn secure(
        stream: TcpStream,
        tls: Connection,
        computing: &Computing,
        input: &mut BytesMut,
    ) -> io::Result<Transport> {
        match handshake(&stream, tls, computing, input).await {
            Ok(tls) => Ok(Transport::new(stream, Some(tls))),
            Err(error) => {
                Transport::plain(stream).leave().await;
                Err(error)
            }
        }
    }

    /// The socket and the state of TLS, for use on another thread.
    pub fn into_parts(self) -> io::Result<(std::net::TcpStream, Option<Connection>)> {
        let Transport { reader, writer } = self;
        drop(reader.tls);
        let tls = writer.tls.map(|tls| Rc::into_inner(tls).expect("only the halves share it"));
        let stream = reader.half.reunite(writer.half).map_err(io::Error::other)?;
        Ok((stream.into_std()?, tls.map(RefCell::into_inner)))
    }

    /// Ends it once the other side has heard the last word: a socket that is closed with bytes unread is
    /// reset, and what was said may be lost.
    pub async fn leave(mut self) {
        let _ = self.writer.half.shutdown().await;
        let mut rest = BytesMut::new();
        let hears = async {
            while matches!(self.reader.receive(&mut rest).await, Ok(1..)) {
                rest.clear();
            }
        };
        let _ = timeout(HEARS_MAX, hears).await;
    }
}

/// What the other side says.
pub(super) struct Reader {
    half: OwnedReadHalf,
    tls: Option<Tls>,
}

impl Reader {
    /// Reads once; what it means in clear goes behind `input`. How many bytes came, none at the end.
    pub fn poll(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
        input: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(scratch);
        ready!(Pin::new(&mut self.half).poll_read(cx, &mut buffer))?;
        let came = buffer.filled();
        match &self.tls {
            None => input.extend_from_slice(came),
            Some(tls) => decrypt(&mut tls.borrow_mut(), came, input)?,
        }
        Poll::Ready(Ok(came.len()))
    }

    /// The same for those who wait.
    pub async fn receive(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        let mut scratch = [0; SOME];
        poll_fn(|cx| self.poll(cx, &mut scratch, input)).await
    }
}

/// What the other side is told.
pub(super) struct Writer {
    half: OwnedWriteHalf,
    tls: Option<Tls>,
}

impl Writer {
    /// Whether it goes by TLS.
    pub fn secure(&self) -> bool {
        self.tls.is_some()
    }

    /// Takes some of these bytes; how many. The socket may get them later: see [`Writer::through`].
    pub fn write(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(tls) = &self.tls else { return self.half.try_write_vectored(pieces) };
        let tls = &mut *tls.borrow_mut();
        if !push(self.half.as_ref(), tls)? {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let taken = tls.writer().write_vectored(pieces)?;
        push(self.half.as_ref(), tls)?;
        Ok(taken)
    }

    /// Whether the socket has all that was taken; gives it what it takes now.
    pub fn through(&self) -> io::Result<bool> {
        match &self.tls {
            None => Ok(true),
            Some(tls) => push(self.half.as_ref(), &mut tls.borrow_mut()),
        }
    }

    /// Tells the other side that nothing more will come.
    pub fn finish(&self) -> io::Result<()> {
        Ok(rustix::net::shutdown(self.half.as_ref(), rustix::net::Shutdown::Write)?)
    }

    /// Whether the socket takes more.
    pub fn poll_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.half.as_ref().poll_write_ready(cx)
    }

    /// Sends all of it.
    pub async fn send(&mut self, out: &mut BytesMut) -> io::Result<()> {
        while out.has_remaining() || !self.through()? {
            self.half.writable().await?;
            match self.write(&[IoSlice::new(out)]) {
                Ok(taken) => out.advance(taken),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// What both sides prove to know: the cluster's secret, by TLS mixed with what only the two ends of
    /// this connection have. So nobody with a certificate can sit in between and pass the proofs on.
    pub fn secret(&self, cluster: &Secret) -> Secret {
        let Some(tls) = &self.tls else { return cluster.clone() };
        let channel = tls.borrow().export_keying_material([0; 32], CHANNEL, None);
        cluster.bound_to(&channel.expect("the TLS handshake is over"))
    }
}

/// Shakes hands by TLS.
async fn handshake(
    stream: &TcpStream,
    mut tls: Connection,
    computing: &Computing,
    input: &mut BytesMut,
) -> io::Result<Connection> {
    let mut scratch = [0; SOME];
    loop {
        while !push(stream, &mut tls)? {
            stream.writable().await?;
        }
        if !tls.is_handshaking() {
            return Ok(tls);
        }
        stream.readable().await?;
        let came = match stream.try_read(&mut scratch) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => scratch[..count].to_vec(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(error) => return Err(error),
        };
        let alone = computing.lock().await;
        let computed = tokio::task::spawn_blocking(move || {
            let mut clear = BytesMut::new();
            let done = decrypt(&mut tls, &came, &mut clear);
            (tls, done.map(|()| clear))
        });
        let (after, done) = computed.await.map_err(io::Error::other)?;
        drop(alone);
        tls = after;
        match done {
            Ok(clear) => input.extend_from_slice(&clear),
            Err(error) => {
                let _ = push(stream, &mut tls); // It says why.
                return Err(error);
            }
        }
    }
}

/// What came by TLS, in clear.
pub(crate) fn decrypt(
    tls: &mut Connection,
    mut came: &[u8],
    clear: &mut BytesMut,
) -> io::Result<()> {
    while !came.is_empty() {
        if tls.read_tls(&mut came)? == 0 {
            break; // The other side has said that it is done.
        }
        tls.process_new_packets().map_err(broken)?;
        let mut reader = tls.reader();
        while let Ok(piece @ [_, ..]) = reader.fill_buf() {
            clear.extend_from_slice(piece);
            let length = piece.len();
            reader.consume(length);
        }
    }
    Ok(())
}

/// Gives the socket what TLS wants to send; whether it took all.
pub(crate) fn push(stream: &TcpStream, tls: &mut Connection) -> io::Result<bool> {
    while tls.wants_write() {
        match tls.write_tls(&mut Socket(stream)) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

fn broken(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// A socket that takes what it takes at once.
struct Socket<'a>(&'a TcpStream);

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
