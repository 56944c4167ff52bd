//! A bounded byte pipe between two threads of this process.
//!
//! It behaves like one direction of a socket. A writer that has filled it must wait, the reader sees
//! the end of the stream once the writer is dropped, and writes fail once the reader is dropped.
//! Unlike tokio's `simplex`, it can be written outside a task, as the node's turns do.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that a pipe holds at most.
const CAPACITY: usize = 64 << 10;
/// Memory that an empty pipe keeps.
const IDLE_CAPACITY: usize = 4 << 10;

/// A new, empty pipe.
pub(crate) fn pipe() -> (Writer, Reader) {
    let shared = Arc::<Mutex<State>>::default();
    (Writer(Arc::clone(&shared)), Reader(shared))
}

pub(crate) struct Writer(Arc<Mutex<State>>);

pub(crate) struct Reader(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    bytes: VecDeque<u8>,
    /// One of the two ends has been dropped.
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

fn locked(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("nobody panics with a pipe")
}

/// Releases the lock first, so that the woken thread does not have to wait for it.
fn wake(waker: Option<Waker>, state: MutexGuard<'_, State>) {
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl Writer {
    /// Writes as much as fits. Fails with `WouldBlock` if the pipe is full.
    pub(crate) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = locked(&self.0);
        let room = CAPACITY - state.bytes.len();
        if state.is_closed {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if room == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let count = room.min(bytes.len());
        state.bytes.extend(&bytes[..count]);
        wake(state.reader.take(), state);
        Ok(count)
    }

    /// Ready when `try_write` would not fail with `WouldBlock`.
    pub(crate) fn poll_ready(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = locked(&self.0);
        if state.is_closed || state.bytes.len() < CAPACITY {
            return Poll::Ready(());
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl AsyncWrite for Writer {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_ready(cx));
        Poll::Ready(self.try_write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        close(&self.0);
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Reader {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = locked(&self.0);
        if state.bytes.is_empty() && !state.is_closed {
            state.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = buffer.remaining().min(state.bytes.len());
        let (front, back) = state.bytes.as_slices();
        let from_front = count.min(front.len());
        buffer.put_slice(&front[..from_front]);
        buffer.put_slice(&back[..count - from_front]);
        state.bytes.drain(..count);
        if state.bytes.is_empty() {
            state.bytes.shrink_to(IDLE_CAPACITY);
        }
        wake(state.writer.take(), state);
        Poll::Ready(Ok(()))
    }
}

fn close(state: &Mutex<State>) {
    let mut state = locked(state);
    state.is_closed = true;
    let wakers = [state.reader.take(), state.writer.take()];
    drop(state);
    wakers.into_iter().flatten().for_each(Waker::wake);
}

impl Drop for Writer {
    fn drop(&mut self) {
        close(&self.0);
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        close(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn bytes_arrive_in_order_and_then_the_stream_ends() {
        let (mut writer, mut reader) = pipe();
        let sent: Vec<u8> = (0..5 * CAPACITY).map(|at| (at % 251) as u8).collect();
        let write = async {
            writer.write_all(&sent).await.unwrap();
            drop(writer);
        };
        let read = async {
            let (mut received, mut piece) = (Vec::new(), [0; 7_001]);
            while let count @ 1.. = reader.read(&mut piece).await.unwrap() {
                received.extend_from_slice(&piece[..count]);
                tokio::task::yield_now().await; // The writer refills the ring.
            }
            received
        };
        assert!(tokio::join!(write, read).1 == sent);
    }

    #[test]
    fn a_full_pipe_takes_nothing_and_one_without_a_reader_is_broken() {
        let (writer, reader) = pipe();
        assert_eq!(writer.try_write(&vec![0; CAPACITY + 1]).unwrap(), CAPACITY);
        assert_eq!(writer.try_write(b"x").unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(reader);
        assert_eq!(writer.try_write(b"x").unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}
