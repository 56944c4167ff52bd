//! Serves HTTP/1.1 on the listener `s3`.

use super::front::failed;
use super::{Front, header};
use crate::error::Error;
use axum::http::header::{CONNECTION, HeaderValue};
use axum::response::Response;
use hyper::Request;
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kit::quota::Usage;
use kit::{Connection, Stream, StreamHandler};
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// How long a connection may be idle, or take to send the head of a request.
const IDLE_MAX: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 32 << 10;
/// With hyper's default, the buffers of each connection would grow to 408 KiB.
const BUFFER_BYTES_MAX: usize = 64 << 10;
/// How long the rest of a refused upload is read. Closing at once would reset the connection, and
/// the client would never see the refusal.
const LINGER: Duration = Duration::from_secs(5);
const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

pub fn handler(front: Front) -> StreamHandler {
    Arc::new(move |stream, connection| Box::pin(serve(stream, connection, front.clone())))
}

async fn serve(mut stream: Box<dyn Stream>, connection: Connection, front: Front) {
    let owed = &AtomicUsize::new(0);
    let service = service_fn(|mut request: Request<Incoming>| {
        let expects = header(request.headers(), "expect");
        if request.body().is_end_stream() && expects.is_some_and(|it| it == "100-continue") {
            owed.store(CONTINUE.len(), SeqCst);
        }
        let (front, connection) = (front.clone(), connection.forwarded(request.headers_mut()));
        let usage = Usage::default();
        let mut request = request.map(|body| match front.api.context.users().has_quotas() {
            true => s3s::Body::http_body(usage.pace(body)),
            false => body.into(),
        });
        request.extensions_mut().insert(usage.clone());
        Box::pin(async move {
            let response = answer(&front, request, connection).await;
            Ok::<_, Infallible>(response.map(|body| usage.pace(body)))
        })
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX).max_header_size(HEAD_BYTES_MAX);
    builder.max_buf_size(BUFFER_BYTES_MAX);
    // A client that half-closes after a short body must still get the refusal.
    builder.half_close(true).max_headers(256);
    // An error here is the client's: it broke off, or does not speak HTTP.
    let socket = TokioIo::new(Socket { stream: &mut stream, owed });
    let served = builder.serve_connection(socket, service);
    connection.client.serve_until_stop(served, |it| it.graceful_shutdown()).await;
    let linger = async {
        drop(stream.shutdown().await);
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    drop(timeout(LINGER, linger).await);
}

async fn answer(front: &Front, request: Request<s3s::Body>, connection: Connection) -> Response {
    let running = kit::http::begin(&connection.client, &request);
    let answer = running.run(pin!(front.call(request, connection, None))).await;
    let mut answer = answer.unwrap_or_else(|why| {
        let mut answer = Error::from(why).0.to_http_response().unwrap_or_else(failed);
        // The body may be unread.
        answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        answer
    });
    // The client's retry then resolves the name again, or gets another node from its balancer.
    if answer.status().is_server_error() && front.api.context.is_cut_off() {
        answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    let body = |body| match running.interruption() {
        Some(_) => axum::body::Body::new(body),
        None => kit::http::outgoing(axum::body::Body::new(body), running),
    };
    answer.map(body)
}

/// Sends `100 Continue` before the answer to a request that expects it and has an empty body. hyper
/// does not, and boto3 then misreads the next answer on the connection.
struct Socket<'a> {
    stream: &'a mut Box<dyn Stream>,
    /// How many bytes at the end of [`CONTINUE`] are yet to be sent.
    owed: &'a AtomicUsize,
}

impl Socket<'_> {
    fn poll_continue(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let owed @ 1.. = self.owed.load(SeqCst) {
            let rest = &CONTINUE[CONTINUE.len() - owed..];
            match ready!(Pin::new(&mut *self.stream).poll_write(context, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.owed.store(owed - written, SeqCst),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Socket<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket<'_> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_continue(context))?;
        Pin::new(&mut *self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(context)
    }
}
