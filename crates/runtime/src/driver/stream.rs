//! The two halves of a client's connection: a socket, or pipes to the thread that has the socket.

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
}

pub(super) enum WriteHalf {
    Socket(OwnedWriteHalf),
    Pipe(pipe::Writer),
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
        }
    }
}

impl WriteHalf {
    pub(super) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            WriteHalf::Socket(socket) => socket.try_write(bytes),
            WriteHalf::Pipe(writer) => writer.try_write(bytes),
        }
    }

    /// Whether a write is worth trying. If not, the task is woken when it is.
    pub(super) fn is_ready(&self, cx: &mut Context<'_>) -> bool {
        match self {
            WriteHalf::Socket(socket) => socket.as_ref().poll_write_ready(cx).is_ready(),
            WriteHalf::Pipe(writer) => writer.poll_ready(cx).is_ready(),
        }
    }
}
