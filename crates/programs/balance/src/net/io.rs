//! A connection: plain or TLS, and a client's with bytes that were read ahead, behind the gate of
//! [`Framing`](super::framing::Framing) while it speaks HTTP/1.

use super::alarm::{Alarm, after};
use super::framing::Framing;
use super::interim::Outbox;
use bytes::{Buf, Bytes};
use std::future::poll_fn;
use std::io::{ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsStream;

/// Bytes of a request that are read at once.
pub const REQUEST_BYTES: usize = 4 << 10;
/// What HTTP/2 begins with.
const PREFACE: &[u8] = b"PRI * HTTP/2.0";
/// What hyper gets in place of a request that is refused: an error wherever it stands, so that it
/// answers 400 and closes.
const REFUSED: &[u8] = b"\0\r\n\r\n";

/// How long the rest of an unread request body is discarded before the connection closes, and how
/// long the client may pause meanwhile. nginx has the same limits.
const LINGER_MAX: Duration = Duration::from_secs(30);
const LINGER_SILENCE: Duration = Duration::from_secs(5);

/// A connection to a client or a server.
#[derive(Debug)]
pub struct Io {
    stream: Stream,
    ahead: Bytes,
    gate: Option<Gate>,
    /// How long the client may take nothing of what is written.
    send_timeout: Option<Duration>,
    /// When that time is over, while a write waits.
    send_until: Option<Instant>,
    alarm: Alarm,
    /// Interim responses to write between hyper's messages.
    outbox: Option<Arc<Outbox>>,
    /// Whether bytes are discarded without an error once the peer has stopped to read.
    ignores_broken_pipe: bool,
    linger: Option<Linger>,
}

/// The deadlines of a connection that is half closed.
#[derive(Clone, Copy, Debug)]
struct Linger {
    until: Instant,
    silent_until: Instant,
}

/// What is below HTTP.
#[derive(Debug)]
pub enum Stream {
    /// TCP as it is.
    Plain(TcpStream),
    /// TLS.
    Tls(Box<TlsStream<TcpStream>>),
}

#[derive(Debug)]
struct Gate {
    framing: Framing,
    /// Set when the connection stops to speak HTTP.
    opened: Arc<AtomicBool>,
    closed: bool,
}

impl Io {
    /// This stream, nothing read yet.
    pub fn new(stream: Stream) -> Io {
        Io {
            stream,
            ahead: Bytes::new(),
            gate: None,
            send_timeout: None,
            send_until: None,
            alarm: Alarm::default(),
            outbox: None,
            ignores_broken_pipe: false,
            linger: None,
        }
    }

    /// A connection to an HTTP/1 server. Such a server may answer before it has read the request
    /// and then close. A failed write must not hide that answer, so only reads report the end.
    pub fn to_server(stream: Stream, send_timeout: Duration) -> Io {
        Io { send_timeout: Some(send_timeout), ignores_broken_pipe: true, ..Io::new(stream) }
    }

    /// Also writes the interim responses that are put into `outbox`.
    pub fn send_interims(&mut self, outbox: Arc<Outbox>) {
        self.outbox = Some(outbox);
    }

    /// The address that the client connected to.
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.tcp().local_addr()
    }

    fn tcp(&self) -> &TcpStream {
        match &self.stream {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream.get_ref().0,
        }
    }

    /// Writes fail when the client takes nothing for so long, until the gate is opened.
    pub fn limit_sending(&mut self, timeout: Duration) {
        self.send_timeout = Some(timeout);
    }

    /// Reads until it is clear whether the client speaks HTTP/2 without having agreed on it, and
    /// keeps what was read.
    pub async fn speaks_http2(&mut self) -> std::io::Result<bool> {
        let mut seen = Vec::with_capacity(REQUEST_BYTES);
        while seen.len() < PREFACE.len() && PREFACE.starts_with(&seen) {
            if self.stream.read_buf(&mut seen).await? == 0 {
                break;
            }
        }
        let is_http2 = seen.starts_with(PREFACE);
        self.ahead = seen.into();
        Ok(is_http2)
    }

    /// Lets only requests pass that can be read in one way. Whoever sets the flag opens the gate for
    /// anything.
    pub fn guard(&mut self, opened: Arc<AtomicBool>) {
        self.gate = Some(Gate { framing: Framing::default(), opened, closed: false });
    }

    /// What was read ahead.
    pub fn take_ahead(&mut self) -> Bytes {
        std::mem::take(&mut self.ahead)
    }

    /// Whoever reads next gets this first.
    pub fn unread(&mut self, bytes: Bytes) {
        self.ahead = bytes;
    }

    /// Waits until the client has closed the connection. One that has sent more by then may stay unnoticed.
    pub async fn hung_up(&self) {
        let tcp = self.tcp();
        // The cheaper way to wait, but it does not tell what happened.
        let _ = poll_fn(|cx| tcp.poll_read_ready(cx)).await;
        let ready = tcp.ready(Interest::READABLE).await;
        if ready.is_ok_and(|ready| !ready.is_read_closed()) {
            std::future::pending::<()>().await;
        }
    }

    /// Writes in some way. Only a write that has to wait looks at the clock.
    fn send<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<std::io::Result<T>>,
    ) -> Poll<std::io::Result<T>> {
        let written = write(Pin::new(&mut self.stream), cx);
        if written.is_ready() {
            self.send_until = None;
            return written;
        }
        let is_tunnel = self.gate.as_ref().is_some_and(|gate| gate.opened.load(Relaxed));
        let Some(timeout) = self.send_timeout.filter(|_| !is_tunnel) else { return written };
        let until = *self.send_until.get_or_insert_with(|| after(timeout));
        self.alarm.poll(cx, until).map(|()| Err(ErrorKind::TimedOut.into()))
    }

    /// Replaces the error of a write to a peer that has closed with `success`, if that is wanted.
    fn forgive<T>(&self, result: std::io::Result<T>, success: T) -> std::io::Result<T> {
        match result.as_ref().map_err(std::io::Error::kind) {
            Err(ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) if self.ignores_broken_pipe => {
                Ok(success)
            }
            _ => result,
        }
    }

    /// Writes waiting interim responses. Unless the stream is `between_messages`, it only finishes
    /// those of which a part is already written.
    fn poll_interims(
        &mut self,
        cx: &mut Context<'_>,
        between_messages: bool,
    ) -> Poll<std::io::Result<()>> {
        let Some(outbox) = self.outbox.clone() else { return Poll::Ready(Ok(())) };
        outbox.poll_drain(cx, between_messages, |cx, bytes| {
            self.send(cx, |stream, cx| stream.poll_write(cx, bytes))
        })
    }

    fn is_in_body(&self) -> bool {
        let is_http = |gate: &&Gate| !gate.closed && !gate.opened.load(Relaxed);
        self.gate.as_ref().filter(is_http).is_some_and(|gate| gate.framing.is_in_body())
    }

    /// Discards the rest of a request body. If the socket were closed with unread bytes, the kernel
    /// would reset the connection, and a client that is still writing would never see its response
    /// (RFC 9112, 9.6).
    fn poll_linger(&mut self, cx: &mut Context<'_>, mut linger: Linger) -> Poll<()> {
        let mut discarded = [0; 16 << 10];
        while self.is_in_body() && Instant::now() < linger.until {
            let mut buffer = ReadBuf::new(&mut discarded);
            match Pin::new(&mut *self).poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {
                    linger.silent_until = after(LINGER_SILENCE);
                }
                Poll::Ready(_) => break,
                Poll::Pending => {
                    self.linger = Some(linger);
                    return self.alarm.poll(cx, linger.silent_until.min(linger.until));
                }
            }
        }
        Poll::Ready(())
    }
}

impl Gate {
    /// Whether what was just read may pass.
    fn passes(&mut self, bytes: &[u8]) -> bool {
        if self.closed || self.opened.load(Relaxed) {
            return true;
        }
        let fed = self.framing.feed(bytes);
        if let Err(unclear) = fed {
            tracing::debug!(why = unclear.0, "a request was refused");
            self.closed = true;
        }
        fed.is_ok()
    }
}

impl AsyncRead for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        if !this.ahead.is_empty() {
            put(&mut this.ahead, buf);
        } else if !this.gate.as_ref().is_some_and(|gate| gate.closed) {
            ready!(Pin::new(&mut this.stream).poll_read(cx, buf))?;
        }
        if let Some(gate) = &mut this.gate
            && !gate.passes(&buf.filled()[before..])
        {
            buf.set_filled(before + gate.framing.clear_bytes());
            this.ahead = Bytes::from_static(REFUSED);
            put(&mut this.ahead, buf);
        }
        Poll::Ready(Ok(()))
    }
}

/// Moves as many bytes as there is room for.
fn put(from: &mut Bytes, to: &mut ReadBuf<'_>) {
    let taken = from.len().min(to.remaining());
    to.put_slice(&from[..taken]);
    from.advance(taken);
}

impl AsyncWrite for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_interims(cx, false))?;
        let written = ready!(this.send(cx, |stream, cx| stream.poll_write(cx, bytes)));
        Poll::Ready(this.forgive(written, bytes.len()))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<std::io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_interims(cx, false))?;
        let written = ready!(this.send(cx, |stream, cx| stream.poll_write_vectored(cx, slices)));
        Poll::Ready(this.forgive(written, slices.iter().map(|slice| slice.len()).sum()))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let this = self.get_mut();
        // hyper flushes only after it has written all that it had buffered.
        ready!(this.poll_interims(cx, true))?;
        match this.stream {
            // Nothing is held back, so this says nothing about whether the client reads.
            Stream::Plain(_) => Poll::Ready(Ok(())),
            Stream::Tls(_) => this.send(cx, Stream::poll_flush).map(|sent| this.forgive(sent, ())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let this = self.get_mut();
        if this.linger.is_none() {
            ready!(this.send(cx, Stream::poll_shutdown))?;
            if !this.is_in_body() {
                return Poll::Ready(Ok(()));
            }
        }
        let new = || Linger { until: after(LINGER_MAX), silent_until: after(LINGER_SILENCE) };
        let linger = this.linger.unwrap_or_else(new);
        this.poll_linger(cx, linger).map(Ok)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<std::io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Stream::Plain(stream) => stream.is_write_vectored(),
            Stream::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
