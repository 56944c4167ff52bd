//! The two halves of a client's connection: a socket, pipes to the thread that has the socket, or a
//! socket that an I/O thread serves.

use super::io_threads::RemoteSocket;
use crate::pipe;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::oneshot;

pub(super) enum ReadHalf {
    Socket(OwnedReadHalf),
    Pipe {
        reader: pipe::Reader,
        /// Dropping it tells the other thread that the node has closed the connection.
        _open: oneshot::Sender<()>,
    },
    /// The input comes as events of an I/O thread.
    Remote,
}

pub(super) enum WriteHalf {
    Socket(OwnedWriteHalf),
    Pipe(pipe::Writer),
    Remote(RemoteSocket),
}

impl ReadHalf {
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self {
            ReadHalf::Socket(socket) => Pin::new(socket).poll_read(cx, buffer),
            ReadHalf::Pipe { reader, .. } => Pin::new(reader).poll_read(cx, buffer),
            ReadHalf::Remote => Poll::Pending,
        }
    }
}

impl WriteHalf {
    pub(super) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            WriteHalf::Socket(socket) => socket.try_write(bytes),
            WriteHalf::Pipe(writer) => writer.try_write(bytes),
            WriteHalf::Remote(socket) => socket.try_write(bytes),
        }
    }

    /// Whether a write is worth trying. If not, the task is woken when it is, or an I/O thread
    /// reports it.
    pub(super) fn is_ready(&self, cx: &mut Context<'_>) -> bool {
        match self {
            WriteHalf::Socket(socket) => socket.as_ref().poll_write_ready(cx).is_ready(),
            WriteHalf::Pipe(writer) => writer.poll_ready(cx).is_ready(),
            WriteHalf::Remote(_) => false,
        }
    }

    pub(super) fn remote(&self) -> Option<&RemoteSocket> {
        match self {
            WriteHalf::Remote(socket) => Some(socket),
            WriteHalf::Socket(_) | WriteHalf::Pipe(_) => None,
        }
    }
}
