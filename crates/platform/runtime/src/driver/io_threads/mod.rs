//! I/O threads, which make the system calls for clients' sockets in place of the node's thread.
//!
//! The node's thread accepts a connection and gives its socket to the I/O thread that has the fewest.
//! It still decides everything about the connection (`conns.rs`), and encodes the replies. The I/O
//! thread [parses ahead](api::parsed), and the gateway uses that where it would have found the same.
//!
//! ```text
//! sockets <--> I/O thread ── events: received, sent ──▶ node's thread <--> gateway
//!                         ◀── orders: read, write ────
//! ```
//!
//! Orders and events travel in batches, and a thread is woken only if it sleeps ([`mailbox`]). The node
//! collects events before each turn and posts its orders after it. That a reply was sent wakes nobody,
//! unless the node waits for it.
//!
//! # Back pressure
//!
//! An I/O thread reads only what it has *credit* for. The node renews the credit whenever it would
//! have read the socket itself, up to the size of one read, so its limits on input hold unchanged.
//!
//! Output is handed over within a *window*, and not at all while the socket is full. The rest stays in
//! the gateway, whose limits apply to it. A connection that ends in order is closed only when its
//! socket has taken everything.

mod mailbox;
mod worker;

use super::READ_BYTES;
use crate::metrics::Metrics;
use api::parsed::{ParseAhead, Parsed};
use base::{ConnId, NodeId};
use mailbox::{Batch, Mailbox};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::TcpStream;
use std::ops::{ControlFlow, Range};
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use worker::Worker;

/// Output of one connection that may be with its I/O thread.
const WINDOW_BYTES: usize = 256 << 10;
/// The same while a thread has more than [`UNSENT_BYTES_MAX`] of all its connections.
const WINDOW_BYTES_MIN: usize = 16 << 10;
const UNSENT_BYTES_MAX: usize = 8 << 20;

/// What the node's thread tells an I/O thread. A range is a part of the batch's bytes.
enum Order {
    Open(ConnId, TcpStream, Option<ParseAhead>),
    /// This many more bytes may be read.
    Read(ConnId, usize),
    Write(ConnId, Range<usize>),
    /// The node waits to hear what became of the writes so far.
    Report,
    /// Closes the socket at once, whatever is unsent.
    Close(ConnId),
    Stop,
}

/// What an I/O thread tells the node's thread.
pub(super) enum Event {
    /// These of the batch's bytes arrived. If there are none, the client will send no more.
    /// So many of the batch's parsed requests are from their start.
    Received { conn: ConnId, range: Range<usize>, requests: usize },
    /// The socket took this many bytes. If it is full, another such event follows when it takes more.
    Sent { conn: ConnId, bytes: usize, is_full: bool },
    /// The socket failed and was closed.
    Broken(ConnId, io::Error),
    /// The thread has ended, for this reason.
    Failed(String),
}

/// A node's I/O threads, of which there may be none. Dropping this closes their sockets and ends them.
#[derive(Default)]
pub(super) struct IoThreads {
    threads: Vec<(Rc<Orders>, JoinHandle<()>)>,
    events: Arc<Mailbox<Event>>,
    /// Events that the last turn had no time for.
    backlog: RefCell<VecDeque<Batch<Event>>>,
}

/// The way to one thread.
#[derive(Default)]
struct Orders {
    batch: RefCell<Batch<Order>>,
    mailbox: Arc<Mailbox<Order>>,
    sockets: Cell<usize>,
    /// The sum of its sockets' `unsent`.
    unsent: Cell<usize>,
}

/// The node's handle on a socket that an I/O thread has. Dropping it closes the socket.
pub(super) struct RemoteSocket {
    conn: ConnId,
    orders: Rc<Orders>,
    /// Bytes that may be read, or have been read and not collected yet.
    credit: Cell<usize>,
    /// Bytes that were handed over and not reported as sent yet.
    unsent: Cell<usize>,
    is_full: Cell<bool>,
}

impl IoThreads {
    pub fn start(node: NodeId, count: usize, metrics: &Arc<Metrics>) -> io::Result<IoThreads> {
        let mut started = IoThreads::default();
        for number in 1..=count {
            let (orders, metrics) = (Rc::new(Orders::default()), Arc::clone(metrics));
            let worker = Worker::new(Arc::clone(&orders.mailbox), Arc::clone(&started.events))?;
            let thread = std::thread::Builder::new().name(format!("io-{node}-{number}"));
            started.threads.push((orders, thread.spawn(move || worker.run(&metrics))?));
        }
        metrics.io_threads.set(count as u64);
        Ok(started)
    }

    pub fn is_empty(&self) -> bool {
        self.threads.is_empty()
    }

    /// Gives a non-blocking socket to the thread that has the fewest. There must be a thread.
    pub fn adopt(
        &self,
        conn: ConnId,
        stream: TcpStream,
        parser: Option<ParseAhead>,
    ) -> RemoteSocket {
        let all = self.threads.iter().map(|(orders, _)| orders);
        let orders = Rc::clone(all.min_by_key(|it| it.sockets.get()).expect("there is a thread"));
        orders.sockets.set(orders.sockets.get() + 1);
        orders.push(Order::Open(conn, stream, parser));
        let (credit, unsent, is_full) = Default::default();
        RemoteSocket { conn, orders, credit, unsent, is_full }
    }

    /// Passes events to `handle` in their order, each with its batch's contents, until it breaks.
    /// All of them have happened before its first call.
    pub fn collect(&self, mut handle: impl FnMut(Event, &[u8], &mut Parsed) -> ControlFlow<()>) {
        let backlog = &mut *self.backlog.borrow_mut();
        self.events.take(backlog);
        while let Some(batch) = backlog.front_mut() {
            while let Some(event) = batch.messages.pop_front() {
                if handle(event, &batch.bytes, &mut batch.parsed).is_break() {
                    return;
                }
            }
            backlog.pop_front();
        }
    }

    /// Whether there are events that should not wait.
    pub fn has_events(&self) -> bool {
        !self.is_empty() && (!self.backlog.borrow().is_empty() || self.events.is_urgent())
    }

    /// Waits for such events, after all earlier ones were collected.
    pub async fn next_events(&self) {
        poll_fn(|cx| self.events.poll_urgent(cx.waker())).await;
    }

    /// Posts the orders that have gathered.
    pub fn flush(&self) {
        self.threads.iter().for_each(|(orders, _)| orders.flush());
    }
}

impl Drop for IoThreads {
    fn drop(&mut self) {
        for (orders, thread) in self.threads.drain(..) {
            orders.push(Order::Stop);
            orders.flush();
            // It catches its own panics.
            let _ = thread.join();
        }
    }
}

impl Orders {
    fn push(&self, order: Order) {
        self.batch.borrow_mut().messages.push_back(order);
    }

    fn flush(&self) {
        let batch = &mut *self.batch.borrow_mut();
        if !batch.messages.is_empty() {
            self.mailbox.post(batch, true);
        }
    }
}

impl RemoteSocket {
    /// Whether so much of the credit is used that renewing it is worth an order.
    pub fn needs_credit(&self) -> bool {
        self.credit.get() <= READ_BYTES / 2
    }

    pub fn renew_credit(&self) {
        let more = READ_BYTES - self.credit.replace(READ_BYTES);
        self.orders.push(Order::Read(self.conn, more));
    }

    /// Takes note of [`Event::Received`].
    pub fn received(&self, bytes: usize) {
        self.credit.set(self.credit.get() - bytes);
    }

    /// Hands over as much as the window allows. Fails with `WouldBlock` if that is nothing.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let Orders { batch, mailbox, unsent, .. } = &*self.orders;
        let window = if unsent.get() < UNSENT_BYTES_MAX { WINDOW_BYTES } else { WINDOW_BYTES_MIN };
        let count = bytes.len().min(window.saturating_sub(self.unsent.get()));
        if count == 0 || self.is_full.get() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.unsent.set(self.unsent.get() + count);
        unsent.set(unsent.get() + count);
        let batch = &mut *batch.borrow_mut();
        let range = batch.store(&bytes[..count]);
        batch.messages.push_back(Order::Write(self.conn, range));
        if batch.is_full() {
            mailbox.post(batch, true);
        }
        Ok(count)
    }

    /// Takes note of [`Event::Sent`].
    pub fn sent(&self, bytes: usize, is_full: bool) {
        self.unsent.set(self.unsent.get() - bytes);
        self.orders.unsent.set(self.orders.unsent.get() - bytes);
        self.is_full.set(is_full);
    }

    /// Has the node woken by the next [`Event::Sent`]. That of a full socket wakes it anyway.
    pub fn await_sent(&self) {
        if !self.is_full.get() {
            self.orders.push(Order::Report);
        }
    }

    pub fn is_full(&self) -> bool {
        self.is_full.get()
    }

    pub fn has_unsent(&self) -> bool {
        self.unsent.get() > 0
    }
}

impl Drop for RemoteSocket {
    fn drop(&mut self) {
        let Orders { sockets, unsent, .. } = &*self.orders;
        sockets.set(sockets.get() - 1);
        unsent.set(unsent.get() - self.unsent.get());
        self.orders.push(Order::Close(self.conn));
    }
}
