//! One I/O thread: it reads and writes its sockets as the node's thread orders, and decides nothing.

use super::mailbox::{Batch, Mailbox};
use super::{Event, Order};
use crate::clock::thread_cpu;
use crate::driver::READ_BYTES;
use crate::helpers::panic_text;
use crate::metrics::Metrics;
use api::parsed::ParseAhead;
use base::ConnId;
use bytes::{Buf, BytesMut};
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

/// Sockets that are served before orders are looked at again.
const SOCKETS_AT_ONCE: usize = 256;
/// How often a busy thread adds its processor time to the metrics.
const CPU_INTERVAL: Duration = Duration::from_millis(100);
/// The token of the wake-up. All others are the numbers of connections.
const WAKE_UP: Token = Token(usize::MAX);

pub(super) struct Worker {
    poll: Poll,
    waker: Waker,
    orders: Arc<Mailbox<Order>>,
    sockets: BTreeMap<ConnId, Socket>,
    outbox: Outbox,
    scratch: Box<[u8]>,
}

struct WakeUp(mio::Waker);

impl Wake for WakeUp {
    fn wake(self: Arc<Self>) {
        self.0.wake().expect("an I/O thread can be woken");
    }
}

/// The events of this round.
struct Outbox {
    batch: Batch<Event>,
    is_urgent: bool,
    mailbox: Arc<Mailbox<Event>>,
}

struct Socket {
    conn: ConnId,
    stream: TcpStream,
    parser: Option<ParseAhead>,
    /// Bytes that may still be read.
    credit: usize,
    /// A read may find something. The system reports only changes, so this is remembered.
    is_readable: bool,
    /// The end of the stream or an error follows the bytes that are there.
    is_ending: bool,
    /// Output that the socket did not take.
    unsent: BytesMut,
}

impl Worker {
    pub fn new(orders: Arc<Mailbox<Order>>, events: Arc<Mailbox<Event>>) -> io::Result<Worker> {
        let poll = Poll::new()?;
        let waker = Waker::from(Arc::new(WakeUp(mio::Waker::new(poll.registry(), WAKE_UP)?)));
        let outbox = Outbox { batch: Batch::default(), is_urgent: false, mailbox: events };
        let scratch = vec![0; READ_BYTES].into_boxed_slice();
        Ok(Worker { poll, waker, orders, sockets: BTreeMap::new(), outbox, scratch })
    }

    /// Works until it is ordered to stop. If it cannot go on, it tells the node why.
    pub fn run(mut self, metrics: &Metrics) {
        let why = match catch_unwind(AssertUnwindSafe(|| self.serve(metrics))) {
            Ok(Ok(())) => return,
            Ok(Err(error)) => format!("an I/O thread cannot wait for its sockets: {error}"),
            Err(panic) => panic_text(&*panic),
        };
        self.outbox.push(Event::Failed(why), true);
        self.outbox.post();
    }

    fn serve(&mut self, metrics: &Metrics) -> io::Result<()> {
        let (mut ready, mut batches) = (Events::with_capacity(SOCKETS_AT_ONCE), VecDeque::new());
        let (mut counted_at, mut counted) = (Instant::now(), Duration::ZERO);
        loop {
            let has_orders = self.orders.poll_urgent(&self.waker).is_ready();
            match self.poll.poll(&mut ready, has_orders.then_some(Duration::ZERO)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                result => result?,
            }
            self.orders.take(&mut batches);
            // Requests go first, so that the node works on them while replies are written.
            for event in ready.iter().filter(|event| event.token() != WAKE_UP) {
                self.on_ready(event);
            }
            if self.outbox.is_urgent {
                self.outbox.post();
            }
            for Batch { messages, bytes, .. } in batches.drain(..) {
                for order in messages {
                    match order {
                        Order::Open(conn, stream, parser) => {
                            self.open(conn, TcpStream::from_std(stream), parser);
                        }
                        Order::Read(conn, credit) => self.with(conn, |socket, outbox, scratch| {
                            socket.credit += credit;
                            socket.read(outbox, scratch)
                        }),
                        Order::Write(conn, range) => {
                            self.with(conn, |socket, outbox, _| {
                                socket.write(&bytes[range], outbox)
                            });
                        }
                        Order::Report => self.outbox.is_urgent = true,
                        Order::Close(conn) => self.close(conn),
                        Order::Stop => return Ok(()),
                    }
                }
            }
            self.outbox.post();
            if counted_at.elapsed() >= CPU_INTERVAL {
                let cpu = thread_cpu();
                metrics.io_threads_cpu_ns.add((cpu - counted).as_nanos() as u64);
                (counted_at, counted) = (Instant::now(), cpu);
            }
        }
    }

    fn open(&mut self, conn: ConnId, mut stream: TcpStream, parser: Option<ParseAhead>) {
        let (token, both) = (Token(conn.0 as usize), Interest::READABLE | Interest::WRITABLE);
        if let Err(error) = self.poll.registry().register(&mut stream, token, both) {
            return self.outbox.push(Event::Broken(conn, error), true);
        }
        let unsent = BytesMut::new();
        let socket = Socket {
            conn,
            stream,
            parser,
            credit: 0,
            is_readable: false,
            is_ending: false,
            unsent,
        };
        self.sockets.insert(conn, socket);
    }

    fn close(&mut self, conn: ConnId) {
        if let Some(mut socket) = self.sockets.remove(&conn) {
            // Closing the socket has the same effect, unless a child process has just inherited it.
            let _ = self.poll.registry().deregister(&mut socket.stream);
        }
    }

    fn on_ready(&mut self, event: &mio::event::Event) {
        self.with(ConnId(event.token().0 as u64), |socket, outbox, scratch| {
            let is_ending = event.is_read_closed() || event.is_error();
            socket.is_ending |= is_ending;
            socket.is_readable |= is_ending || event.is_readable();
            socket.read(outbox, scratch)?;
            match event.is_writable() || event.is_write_closed() || event.is_error() {
                true => socket.write_unsent(outbox),
                false => Ok(()),
            }
        });
    }

    /// Works on a socket if it is still open, and closes it if that fails.
    fn with(
        &mut self,
        conn: ConnId,
        work: impl FnOnce(&mut Socket, &mut Outbox, &mut [u8]) -> io::Result<()>,
    ) {
        let Some(socket) = self.sockets.get_mut(&conn) else { return };
        if let Err(error) = work(socket, &mut self.outbox, &mut self.scratch) {
            self.close(conn);
            self.outbox.push(Event::Broken(conn, error), true);
        }
    }
}

impl Socket {
    /// Reads as far as the credit goes, which is also the connection's share of a round.
    fn read(&mut self, outbox: &mut Outbox, scratch: &mut [u8]) -> io::Result<()> {
        while self.is_readable && self.credit > 0 {
            let room = self.credit.min(scratch.len());
            match self.stream.read(&mut scratch[..room]) {
                Ok(count) => {
                    // A short read has emptied the socket, which saves the read that would say so.
                    self.is_readable = count == room || self.is_ending;
                    self.credit = if count == 0 { 0 } else { self.credit - count };
                    let range = outbox.batch.store(&scratch[..count]);
                    let before = outbox.batch.parsed.count();
                    if let Some(parse) = &mut self.parser {
                        parse(&scratch[..count], &mut outbox.batch.parsed);
                    }
                    let requests = outbox.batch.parsed.count() - before;
                    outbox.push(Event::Received { conn: self.conn, range, requests }, true);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_readable = false,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8], outbox: &mut Outbox) -> io::Result<()> {
        if !self.unsent.is_empty() {
            self.unsent.extend_from_slice(bytes);
            return Ok(());
        }
        let count = write_some(&self.stream, bytes)?;
        self.unsent.extend_from_slice(&bytes[count..]);
        let is_full = count < bytes.len();
        outbox.push(Event::Sent { conn: self.conn, bytes: count, is_full }, is_full);
        Ok(())
    }

    fn write_unsent(&mut self, outbox: &mut Outbox) -> io::Result<()> {
        let count = write_some(&self.stream, &self.unsent)?;
        if count > 0 {
            self.unsent.advance(count);
            let is_full = !self.unsent.is_empty();
            if !is_full {
                self.unsent = BytesMut::new();
            }
            outbox.push(Event::Sent { conn: self.conn, bytes: count, is_full }, true);
        }
        Ok(())
    }
}

/// Writes until all is written or the socket is full, and returns how much it took.
fn write_some(mut stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while written < bytes.len() {
        match stream.write(&bytes[written..]) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(count) => written += count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(written)
}

impl Outbox {
    fn push(&mut self, event: Event, is_urgent: bool) {
        self.batch.messages.push_back(event);
        self.is_urgent |= is_urgent;
        if self.batch.is_full() {
            self.post();
        }
    }

    fn post(&mut self) {
        self.mailbox.post(&mut self.batch, std::mem::take(&mut self.is_urgent));
    }
}
