//! The side of a connection that runs the handler.

use super::socket::{Detached, Frame, Kind, Socket};
use super::{HANDLER_FAILED, Handlers, UNCHECKED, locked, no_handler};
use base::{Bytes, NodeId};
use bytes::BytesMut;
use handle::peers::MESSAGE_BYTES_MAX;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::mpsc;

/// How much one connection may hold in requests that are running and answers that are not sent.
/// Further calls are refused as not done.
const HELD_BYTES_MAX: usize = 512 << 20;
/// What a call counts besides its message.
const CALL_BYTES: usize = 4096;

/// A share of [`HELD_BYTES_MAX`].
struct Charge(Arc<AtomicUsize>, usize);

/// Sends the answer to one call. If the handler panics, the caller is told so.
struct Reply {
    call: u64,
    answers: Option<mpsc::UnboundedSender<(Frame, Charge)>>,
    charge: Charge,
}

/// Answers calls until the connection breaks. The caller learns of that itself.
pub(super) async fn serve(connection: Detached, handlers: Handlers) {
    let Detached { peer, stream, tls, input, revoked } = connection;
    let Ok(socket) = Socket::new(stream, tls) else { return };
    let (answers, unsent) = mpsc::unbounded_channel();
    let Err(error) = tokio::select! {
        end = receive_requests(&socket, input, peer, &handlers, answers) => end,
        end = send_answers(&socket, unsent) => end,
        _ = revoked => return,
    };
    tracing::debug!(%peer, %error, "a connection for calls ended");
}

async fn receive_requests(
    socket: &Socket,
    mut input: BytesMut,
    peer: NodeId,
    handlers: &Handlers,
    answers: mpsc::UnboundedSender<(Frame, Charge)>,
) -> io::Result<Infallible> {
    let Frame { kind: Kind::Open, body: name, .. } = socket.receive(&mut input).await? else {
        return Err(io::Error::other("expected the name of a service"));
    };
    let (service, total) = (String::from_utf8_lossy(&name), Arc::<AtomicUsize>::default());
    let kind = if service.ends_with(UNCHECKED) { Kind::UncheckedAnswer } else { Kind::Answer };
    loop {
        let Frame { kind: Kind::Request, call, body } = socket.receive(&mut input).await? else {
            return Err(io::Error::other("expected a request"));
        };
        let mut reply =
            Reply { call, answers: Some(answers.clone()), charge: Charge::new(&total, &body) };
        let handler = locked(handlers).get(&*service).cloned();
        match handler {
            None => reply.send(Kind::NotDone, no_handler(&service).into()),
            Some(_) if total.load(Ordering::Relaxed) > HELD_BYTES_MAX => {
                reply.send(Kind::NotDone, "too many calls are in progress".into());
            }
            Some(handler) => drop(tokio::spawn(async move {
                match handler(peer.0, body).await {
                    answer if answer.len() <= MESSAGE_BYTES_MAX => reply.send(kind, answer),
                    _ => reply.send(Kind::Failed, "the answer is too large".into()),
                }
            })),
        }
    }
}

async fn send_answers(
    socket: &Socket,
    mut unsent: mpsc::UnboundedReceiver<(Frame, Charge)>,
) -> io::Result<Infallible> {
    loop {
        let mut first = Some(unsent.recv().await.ok_or(io::ErrorKind::BrokenPipe)?);
        // The handlers that are ready run first, so that their answers share one write.
        tokio::task::yield_now().await;
        socket.send(|| Some(first.take().or_else(|| unsent.try_recv().ok())?.0)).await?;
    }
}

impl Charge {
    fn new(total: &Arc<AtomicUsize>, message: &Bytes) -> Charge {
        let bytes = CALL_BYTES + message.len();
        total.fetch_add(bytes, Ordering::Relaxed);
        Charge(Arc::clone(total), bytes)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Reply {
    fn send(&mut self, kind: Kind, body: Bytes) {
        if let Some(answers) = self.answers.take() {
            let charge = Charge::new(&self.charge.0, &body);
            let _ = answers.send((Frame { kind, call: self.call, body }, charge));
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.send(Kind::Failed, HANDLER_FAILED.into());
    }
}
