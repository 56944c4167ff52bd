//! A client's stream as a service gets it.
//!
//! An answer that its client does not read stays in memory, so it is charged to the budget while a
//! write waits. If it does not fit, the write fails, which ends the connection. Long work cannot
//! poll the stream, so it asks the system whether the client has hung up.

use handle::{Later, locked};
use kit::Stream;
use resources::{Client, Interrupt};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A smaller answer is not charged.
const SMALL_BYTES: usize = 128 << 10;
#[cfg(target_os = "linux")]
const HUNG_UP: PollFlags = PollFlags::RDHUP;
#[cfg(not(target_os = "linux"))]
const HUNG_UP: PollFlags = PollFlags::HUP;

/// A stream that is watched in these two ways.
pub struct Socket<S> {
    stream: Arc<Mutex<S>>,
    client: Client,
    /// The size of the answer that is being written.
    answer_bytes: usize,
    /// Holds the charge for that answer, and ends if it must be given up.
    charged: Option<Later<Interrupt>>,
}

impl<S: Stream + 'static> Socket<S> {
    /// Watches a stream of this client.
    pub fn new(stream: S, client: Client) -> Socket<S> {
        Socket { stream: Arc::new(Mutex::new(stream)), client, answer_bytes: 0, charged: None }
    }

    /// A function that says whether the client has closed its side.
    pub fn hang_up_probe(&self, tcp: fn(&S) -> &TcpStream) -> impl Fn() -> bool + use<S> {
        let stream = Arc::downgrade(&self.stream);
        move || {
            let Some(stream) = stream.upgrade() else { return true };
            let stream = locked(&stream);
            let mut asked = [PollFd::new(tcp(&stream), HUNG_UP)];
            poll(&mut asked, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
        }
    }

    fn account(
        &mut self,
        context: &mut Context<'_>,
        offered: usize,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        self.answer_bytes = self.answer_bytes.max(offered);
        match written {
            Poll::Ready(Ok(all)) if all == offered => (self.answer_bytes, self.charged) = (0, None),
            Poll::Pending if self.answer_bytes > SMALL_BYTES => {
                let (client, bytes) = (&self.client, self.answer_bytes);
                let charged = self.charged.get_or_insert_with(|| hold(client, bytes));
                if let Poll::Ready(why) = charged.as_mut().poll(context) {
                    self.charged = None;
                    return Poll::Ready(Err(io::Error::other(why)));
                }
            }
            _ => {}
        }
        written
    }
}

fn hold(client: &Client, bytes: usize) -> Later<Interrupt> {
    let request = client.unlisted();
    // Whoever gets a large answer has logged in.
    request.set_user(b"");
    request.begin_answer();
    Box::pin(async move {
        let mut charge = request.charge();
        match charge.grow_async(bytes).await {
            Ok(()) => request.interrupted().await,
            Err(why) => why,
        }
    })
}

impl<S: Stream> AsyncRead for Socket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *locked(&self.stream)).poll_read(context, buffer)
    }
}

impl<S: Stream + 'static> AsyncWrite for Socket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *locked(&self.stream)).poll_write(context, bytes);
        self.get_mut().account(context, bytes.len(), written)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // Only HTTP writes in this way, and it charges for its answers itself.
        Pin::new(&mut *locked(&self.stream)).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        locked(&self.stream).is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *locked(&self.stream)).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *locked(&self.stream)).poll_shutdown(context)
    }
}
