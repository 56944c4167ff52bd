//! Client connections: bytes between sockets and the gateway.
//!
//! What a client sent is offered to the gateway at once. What the gateway does not take is *kept*
//! and offered again after the connection's next answer. There are two reasons not to take bytes,
//! and they are told apart without asking: while answers are outstanding or unread, the connection
//! is held back, and no more than `input_bytes` are read ahead; if nothing is outstanding, what is
//! kept must be an unfinished frame, and more of it may be read.
//!
//! The same rules hold if [I/O threads](super::io_threads) read and write the sockets.

use super::accept::Trouble;
use super::io_threads::{Event, RemoteSocket};
use super::stream::{ReadHalf, WriteHalf};
use super::{Core, READ_BYTES, Shared, gateway_of};
use crate::prepare_socket;
use crate::server::Exit;
use crate::streams::Accepted;
use api::parsed::{Parsed, ParsedRead};
use api::{Answer, FromConn, Reply};
use base::{ConnId, Mono, Time};
use bytes::{Buf, BytesMut};
use resources::connections::Slot;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::ReadBuf;
use tokio::net::{TcpListener, TcpStream};
use wire::visitor::Visitor;

/// Bytes of output that a connection writes before others have their turn.
const WRITE_BYTES: u64 = 256 << 10;
/// For how long the events of I/O threads are handled before a turn.
const COLLECT_NS: u64 = base::time::MILLISECOND;

/// One client's connection.
pub(super) struct Conn {
    id: ConnId,
    write: WriteHalf,
    /// Bytes that the gateway did not take yet.
    kept: RefCell<BytesMut>,
    /// Unanswered requests, with when they came.
    in_flight: RefCell<VecDeque<(u64, Mono)>>,
    /// There is output that the socket does not take.
    blocked: Cell<bool>,
    /// The client will send nothing more.
    ended: Cell<bool>,
    /// To be closed now.
    over: Cell<bool>,
    /// When the gateway last took something, or nothing was kept.
    taken: Cell<Time>,
    /// When the socket last took something, or there was nothing to send.
    sent: Cell<Time>,
    /// When something last came.
    came: Cell<Time>,
    waker: RefCell<Option<Waker>>,
}

impl Conn {
    fn new(id: ConnId, write: WriteHalf, now: Time) -> Conn {
        Conn {
            id,
            write,
            kept: RefCell::default(),
            in_flight: RefCell::default(),
            blocked: Cell::new(false),
            ended: Cell::new(false),
            over: Cell::new(false),
            taken: Cell::new(now),
            sent: Cell::new(now),
            came: Cell::new(now),
            waker: RefCell::default(),
        }
    }

    /// Has its task look at it again.
    fn wake(&self) {
        if let Some(waker) = self.waker.borrow_mut().take() {
            waker.wake();
        }
    }

    fn end(&self) {
        self.over.set(true);
        self.wake();
    }

    /// Ends it once the socket has taken all that was written.
    fn finish(&self) {
        match self.has_unsent() {
            true => self.block(),
            false => self.end(),
        }
    }

    /// Whether an I/O thread may still hold some of its output.
    fn has_unsent(&self) -> bool {
        self.write.remote().is_some_and(RemoteSocket::has_unsent)
    }

    /// Has it served again when the socket takes more.
    fn block(&self) {
        let was_blocked = self.blocked.replace(true);
        match self.write.remote() {
            Some(socket) => socket.await_sent(),
            None if was_blocked => {}
            None => self.wake(),
        }
    }

    /// Nothing is outstanding, so what is kept can only be an unfinished frame.
    fn quiet(&self) -> bool {
        self.in_flight.borrow().is_empty() && !self.blocked.get()
    }
}

/// Accepts clients for as long as the node runs.
pub(super) async fn accept(shared: Rc<Shared>, listener: TcpListener, gateway: usize) {
    let mut trouble = Trouble::new(shared.world.node, "a client");
    loop {
        match listener.accept().await {
            Ok((stream, address)) => shared.connected(stream, address, gateway),
            Err(error) => trouble.pause(&error).await,
        }
    }
}

/// Tells a client that it is one too many. Best effort: nobody waits until it has heard it.
fn turn_away(stream: TcpStream, text: &[u8]) -> io::Result<()> {
    let mut stream = stream.into_std()?;
    stream.write_all(text)?;
    stream.shutdown(std::net::Shutdown::Write)?;
    // A socket that closes with bytes unread is reset, and its client may never see the text.
    stream.read(&mut [0; 4096]).map(|_| ())
}

impl Shared {
    fn connected(self: &Rc<Self>, stream: TcpStream, address: SocketAddr, gateway: usize) {
        let metrics = &self.world.metrics;
        let core = &mut *self.core.borrow_mut();
        let Ok(slot) = self.admit(core, gateway) else {
            metrics.connections_refused.one();
            if let Err(error) = turn_away(stream, core.gateways[gateway].full()) {
                tracing::trace!(%address, %error, "a client's connection was refused");
            }
            return;
        };
        let proxies = self.world.limits.proxies.get(gateway);
        let Some(proxies) = proxies.filter(|it| it.includes(address.ip())).cloned() else {
            return self.begin_conn(core, (stream, address, Some(address)), gateway, slot);
        };
        let (shared, mut stream) = (Rc::clone(self), stream);
        tokio::task::spawn_local(async move {
            match proxies.client_of(&mut stream, address).await {
                Ok(client) => {
                    shared.begin_conn(
                        &mut shared.core.borrow_mut(),
                        (stream, address, client),
                        gateway,
                        slot,
                    );
                }
                Err(error) => tracing::debug!(%address, %error, "a proxy has named no client"),
            }
        });
    }

    fn begin_conn(
        self: &Rc<Self>,
        core: &mut Core,
        (stream, peer, client): (TcpStream, SocketAddr, Option<SocketAddr>),
        gateway: usize,
        slot: Option<Slot>,
    ) {
        let (address, is_address_known) = (client.unwrap_or(peer), client.is_some());
        let local = match prepare_socket(&stream, self.world.limits.keepalive_s) {
            Ok(local) => local,
            Err(error) => {
                tracing::debug!(%address, %error, "a client left before it was served");
                return;
            }
        };
        let visitor = Visitor { address, is_address_known, ..Visitor::at(address) };
        let id = core.conn_id(gateway);
        match self.halves(core, id, stream) {
            Ok(halves) => self.open_conn(core, id, visitor, local, halves, slot),
            Err(error) => tracing::debug!(%address, %error, "a client's connection broke"),
        }
    }

    fn halves(
        &self,
        core: &Core,
        id: ConnId,
        stream: TcpStream,
    ) -> io::Result<(ReadHalf, WriteHalf)> {
        if self.io.is_empty() {
            let (read, write) = stream.into_split();
            return Ok((ReadHalf::Socket(read), WriteHalf::Socket(write)));
        }
        let parser = core.gateways[gateway_of(id)].parse_ahead();
        Ok((ReadHalf::Remote, WriteHalf::Remote(self.io.adopt(id, stream.into_std()?, parser))))
    }

    /// Takes a connection that another thread has accepted. Without such a gateway it is closed.
    pub(super) fn adopt(self: &Rc<Self>, accepted: Accepted) {
        let Accepted { gateway, visitor, local, read, write, open } = accepted;
        let core = &mut *self.core.borrow_mut();
        let Some(refusal) = core.gateways.get(gateway).map(|it| it.full()) else { return };
        let Ok(slot) = self.admit(core, gateway) else {
            self.world.metrics.connections_refused.one();
            // An empty pipe has room for it, so this fails only if the client has left.
            let _ = write.try_write(refusal);
            return;
        };
        let halves = (ReadHalf::Pipe { reader: read, _open: open }, WriteHalf::Pipe(write));
        let id = core.conn_id(gateway);
        self.open_conn(core, id, visitor, local, halves, slot);
        self.wake.notify_one(); // The gateway may have refused the client.
    }

    /// Fails if the gateway has no room for another connection.
    fn admit(&self, core: &Core, gateway: usize) -> Result<Option<Slot>, ()> {
        let limits = &self.world.limits;
        match limits.connection_shares.get(gateway) {
            Some(share) => share.admit().map(Some).ok_or(()),
            None => (core.conns.len() < limits.connections_max).then_some(None).ok_or(()),
        }
    }

    fn open_conn(
        self: &Rc<Self>,
        core: &mut Core,
        id: ConnId,
        visitor: Visitor,
        local: SocketAddr,
        (read, write): (ReadHalf, WriteHalf),
        slot: Option<Slot>,
    ) {
        let (now, gateway, metrics) = (self.now(), gateway_of(id), &self.world.metrics);
        let conn = Rc::new(Conn::new(id, write, now));
        core.conns.insert(id, Rc::clone(&conn));
        core.gateways[gateway].open(now, id, visitor.address.to_string());
        core.gateways[gateway].connected_to(id, local.to_string());
        core.gateways[gateway].introduce(now, id, visitor);
        metrics.connections_accepted.one();
        metrics.connections.set(core.conns.len() as u64);
        tokio::task::spawn_local(Rc::clone(self).attend(conn, read, slot));
    }

    /// Moves a connection's bytes until it is over.
    async fn attend(self: Rc<Self>, conn: Rc<Conn>, mut read: ReadHalf, _slot: Option<Slot>) {
        poll_fn(|cx| self.poll_conn(cx, &conn, &mut read)).await;
        let core = &mut *self.core.borrow_mut();
        self.change_kept(core, &conn, |_, kept| *kept = BytesMut::new());
        core.conns.swap_remove(&conn.id);
        core.gateways[gateway_of(conn.id)].close(conn.id, &mut core.inputs.clients);
        self.world.metrics.connections.set(core.conns.len() as u64);
        self.wake.notify_one();
    }

    /// Ready once the connection is over.
    fn poll_conn(&self, cx: &mut Context<'_>, conn: &Rc<Conn>, read: &mut ReadHalf) -> Poll<()> {
        let core = &mut *self.core.borrow_mut();
        while conn.over.get() || self.may_go_on(cx) {
            if conn.over.get() {
                return Poll::Ready(());
            }
            if conn.blocked.get() && conn.write.is_ready(cx) {
                self.pace.working();
                self.serve_conn(core, self.now(), conn);
                if conn.blocked.get() && !conn.over.get() {
                    cx.waker().wake_by_ref(); // To go on, or to hear that the socket takes nothing.
                    break;
                }
                continue;
            }
            if self.renew_credit(core, conn) {
                self.wake.notify_one(); // Orders are posted after a turn.
            }
            if conn.write.remote().is_some() || !self.wants_bytes(core, conn) {
                break;
            }
            let mut buffer = ReadBuf::new(&mut core.scratch);
            match read.poll_read(cx, &mut buffer) {
                Poll::Pending => break,
                Poll::Ready(Err(error)) => {
                    tracing::debug!(conn = %conn.id, %error, "a client's connection broke");
                    return Poll::Ready(());
                }
                Poll::Ready(Ok(())) => {
                    let bytes = buffer.filled().len();
                    let scratch = std::mem::take(&mut core.scratch);
                    self.pace.working();
                    self.received(core, self.now(), conn, &scratch[..bytes], None);
                    core.scratch = scratch;
                    self.wake.notify_one();
                    if bytes == READ_BYTES {
                        // There may be more, but others have their turn first.
                        cx.waker().wake_by_ref();
                        break;
                    }
                }
            }
        }
        *conn.waker.borrow_mut() = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Handles what the I/O threads have reported, as far as there is time before the next turn.
    pub(super) fn collect_io(&self) {
        if self.io.is_empty() {
            return;
        }
        let (core, mut started) = (&mut *self.core.borrow_mut(), None);
        self.io.collect(|event, bytes, parsed| {
            self.pace.working();
            // The events were collected before this, so their bytes have arrived by then.
            let now = *started.get_or_insert_with(|| self.now());
            let is_quick = self.on_io_event(core, now, event, bytes, parsed);
            match is_quick || self.world.clock.mono().since(now.mono) < COLLECT_NS {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        });
        // Replies that need no turn do not wait for it.
        self.io.flush();
    }

    /// Returns whether it only took note of something, which takes less time than reading the clock.
    fn on_io_event(
        &self,
        core: &mut Core,
        now: Time,
        event: Event,
        batch: &[u8],
        parsed: &mut Parsed,
    ) -> bool {
        let open = |id| core.conns.get(&id).filter(|conn| !conn.over.get()).cloned();
        match event {
            Event::Received { conn, range, requests } => {
                let parsed = parsed.next_read(requests);
                let Some(conn) = open(conn) else { return true };
                conn.write.remote().expect("an I/O thread has it").received(range.len());
                self.received(core, now, &conn, &batch[range], Some(parsed));
                self.renew_credit(core, &conn);
            }
            Event::Sent { conn, bytes, is_full } => {
                let Some(conn) = open(conn) else { return true };
                conn.write.remote().expect("an I/O thread has it").sent(bytes, is_full);
                if bytes > 0 {
                    conn.sent.set(now);
                }
                if !is_full && !conn.blocked.get() {
                    return true;
                }
                self.serve_conn(core, now, &conn);
            }
            Event::Broken(id, error) => {
                let Some(conn) = open(id) else { return true };
                tracing::debug!(conn = %id, %error, "a client's connection broke");
                conn.end();
            }
            Event::Failed(why) => core.exit = Some(Exit::Fatal(why)),
        }
        false
    }

    /// Lets a connection's I/O thread read on, if that is needed and allowed. Returns whether it did.
    fn renew_credit(&self, core: &mut Core, conn: &Conn) -> bool {
        let socket = conn.write.remote();
        let socket = socket.filter(|it| it.needs_credit() && self.wants_bytes(core, conn));
        socket.inspect(|it| it.renew_credit()).is_some()
    }

    fn wants_bytes(&self, core: &mut Core, conn: &Conn) -> bool {
        let limits = &self.world.limits;
        let kept = conn.kept.borrow().len();
        if conn.ended.get() || kept >= limits.frame_bytes_max {
            return false;
        }
        kept < limits.input_bytes || conn.quiet() && self.may_grow(core, conn)
    }

    /// Whether an unfinished frame may take more of the budget that all share. When that is spent,
    /// one connection at a time goes on regardless, or frames that are all half there would wait for
    /// each other for ever.
    fn may_grow(&self, core: &mut Core, conn: &Conn) -> bool {
        core.held < self.world.limits.input_bytes_all
            || *core.grows_first.get_or_insert(conn.id) == conn.id
    }

    /// `bytes` came from `conn`, no later than `now`; none: it will send no more.
    fn received(
        &self,
        core: &mut Core,
        now: Time,
        conn: &Rc<Conn>,
        bytes: &[u8],
        parsed: Option<ParsedRead<'_>>,
    ) {
        self.world.metrics.client_bytes_received.add(bytes.len() as u64);
        conn.came.set(now);
        if bytes.is_empty() {
            conn.ended.set(true);
        } else if conn.kept.borrow().is_empty() {
            let from = core.inputs.clients.len();
            let taken = core.receive(now, conn.id, (bytes, parsed));
            self.note_requests(core, now, from);
            if taken > 0 {
                conn.taken.set(now);
            }
            if taken < bytes.len() {
                self.keep(core, conn, &bytes[taken..]);
            }
        } else {
            self.keep(core, conn, bytes);
            self.offer(core, now, conn);
        }
        self.serve_conn(core, now, conn);
    }

    fn keep(&self, core: &mut Core, conn: &Conn, bytes: &[u8]) {
        self.change_kept(core, conn, |_, kept| kept.extend_from_slice(bytes));
    }

    /// Offers the gateway what is kept.
    fn offer(&self, core: &mut Core, now: Time, conn: &Conn) {
        let from = core.inputs.clients.len();
        self.change_kept(core, conn, |core, kept| {
            let taken = core.receive(now, conn.id, (kept, None));
            kept.advance(taken);
            if taken > 0 || kept.is_empty() {
                conn.taken.set(now);
            }
            if kept.is_empty() {
                *kept = BytesMut::new(); // A large frame's memory is not kept.
            }
        });
        self.note_requests(core, now, from);
    }

    /// Changes what is kept of a connection, and accounts for it.
    fn change_kept(
        &self,
        core: &mut Core,
        conn: &Conn,
        change: impl FnOnce(&mut Core, &mut BytesMut),
    ) {
        let limits = &self.world.limits;
        let beyond = |kept: &BytesMut| kept.len().saturating_sub(limits.input_bytes);
        let was_spent = core.held >= limits.input_bytes_all;
        {
            let mut kept = conn.kept.borrow_mut();
            core.held -= beyond(&kept);
            change(core, &mut kept);
            core.held += beyond(&kept);
            if beyond(&kept) == 0 && core.grows_first == Some(conn.id) {
                core.grows_first = None;
            }
        }
        self.world.metrics.client_bytes_held.set(core.held as u64);
        if was_spent && (core.held < limits.input_bytes_all || core.grows_first.is_none()) {
            for conn in core.conns.values() {
                conn.wake(); // It may be its turn to grow.
            }
        }
    }

    /// Remembers what the gateway asked for since the list had `from` entries.
    pub(super) fn note_requests(&self, core: &mut Core, now: Time, from: usize) {
        for client in &core.inputs.clients[from..] {
            match client {
                FromConn::Request(request) => {
                    self.world.metrics.requests.one();
                    if let Some(conn) = core.conns.get(&request.conn) {
                        conn.in_flight.borrow_mut().push_back((request.seq, now.mono));
                    }
                }
                FromConn::Cancel(conn, seq) => drop(core.settled(*conn, *seq)),
                FromConn::Close(_) | FromConn::Trace(_) | FromConn::Unblock(..) => {}
            }
        }
    }

    /// An answer of the node for a connection or a call.
    pub(super) fn answer(&self, core: &mut Core, now: Time, answer: Answer) {
        if !answer.more {
            self.world.metrics.answers.one();
            if answer.result.is_err() {
                self.world.metrics.failures.one();
            }
        }
        let Some(mut answer) = core.answer_call(answer) else { return };
        if let Ok(Reply::Status(status)) = &mut answer.result {
            // Clients ask what the process takes, not only its rows.
            status.memory_bytes = resident_bytes().unwrap_or(status.memory_bytes);
        }
        let id = answer.conn;
        if !answer.more
            && let Some(came) = core.settled(id, answer.seq)
        {
            let took = Duration::from_nanos(now.mono.since(came));
            self.world.metrics.request.observe(took);
        }
        let from = core.inputs.clients.len();
        // A call that was given up has no gateway.
        if let Some(gateway) = core.gateways.get_mut(gateway_of(id)) {
            gateway.answer(now, answer, &mut core.inputs.clients);
        }
        self.note_requests(core, now, from);
        self.serve_local(core, now, id);
        if let Some(conn) = core.conns.get(&id).cloned()
            && !conn.kept.borrow().is_empty()
        {
            self.offer(core, now, &conn);
            conn.wake(); // It may read again.
        }
    }

    /// A connection has output or wants to be closed.
    pub(super) fn serve(&self, core: &mut Core, now: Time, id: ConnId) {
        match core.conns.get(&id).cloned() {
            Some(conn) => self.serve_conn(core, now, &conn),
            None => self.serve_local(core, now, id),
        }
    }

    /// Writes what is there to be written, and sees whether that lets the connection go on or end.
    fn serve_conn(&self, core: &mut Core, now: Time, conn: &Rc<Conn>) {
        if conn.has_unsent() && core.gateways[gateway_of(conn.id)].is_killed(conn.id) {
            return conn.end();
        }
        loop {
            let wrote = match self.write(core, now, conn) {
                Ok(Some(bytes)) => bytes > 0,
                Ok(None) => return conn.block(),
                Err(error) => {
                    tracing::debug!(conn = %conn.id, %error, "a client's connection broke");
                    conn.end();
                    return;
                }
            };
            let was_blocked = conn.blocked.replace(false);
            conn.sent.set(now);
            if core.gateways[gateway_of(conn.id)].closing(conn.id) {
                return conn.finish();
            }
            let kept = conn.kept.borrow().len();
            if kept > 0 && (wrote || was_blocked) {
                // The gateway may have stopped because of output that is gone now.
                self.offer(core, now, conn);
            }
            if conn.kept.borrow().len() == kept {
                // Nothing new to answer: a client that has finished, and has all its answers, goes.
                if conn.ended.get() && core.owes_nothing(conn) {
                    conn.finish();
                }
                if was_blocked {
                    conn.wake(); // It may read again.
                }
                return;
            }
        }
    }

    /// Writes a connection's output. How many bytes that was; `None`: the socket takes no more, or
    /// it had its share for now.
    fn write(&self, core: &mut Core, now: Time, conn: &Conn) -> io::Result<Option<u64>> {
        let mut written = 0;
        // A gateway hands out its answers bit by bit: what is taken makes room for more.
        while let Some(output) = core.gateways[gateway_of(conn.id)].output(conn.id) {
            if output.is_empty() {
                break;
            }
            if written >= WRITE_BYTES {
                return Ok(None);
            }
            match conn.write.try_write(output) {
                Ok(bytes) => {
                    output.advance(bytes);
                    written += bytes as u64;
                    conn.sent.set(now);
                    self.world.metrics.client_bytes_sent.add(bytes as u64);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        let is_full = conn.write.remote().is_some_and(RemoteSocket::is_full);
        Ok((!is_full).then_some(written))
    }

    /// Ends connections that make no progress.
    pub(super) fn sweep_conns(&self, now: Time) {
        let core = &mut *self.core.borrow_mut();
        let limits = &self.world.limits;
        let longer = |since: &Cell<Time>, ms: u64| {
            now.mono.since(since.get().mono) > ms * base::time::MILLISECOND
        };
        for conn in core.conns.values() {
            let large = conn.kept.borrow().len() > limits.input_bytes;
            let unfinished = large && conn.quiet() && longer(&conn.taken, limits.stall_ms);
            let unread = conn.blocked.get()
                && longer(&conn.sent, limits.unread_ms)
                && longer(&conn.came, limits.unread_ms);
            if unfinished || unread {
                let why = if unread { "answers left unread" } else { "a request left unfinished" };
                tracing::info!(conn = %conn.id, why, "a client's connection was closed");
                self.world.metrics.connections_stalled.one();
                conn.end();
            }
        }
    }
}

impl Core {
    /// Offers bytes that had arrived by `now` to their gateway, and returns how many it took.
    fn receive(
        &mut self,
        now: Time,
        conn: ConnId,
        input: (&[u8], Option<ParsedRead<'_>>),
    ) -> usize {
        let (gateway, mut node) = (&mut self.gateways[gateway_of(conn)], self.node.lock());
        gateway.receive_with(now, conn, input, &mut node.as_leader(now), &mut self.inputs.clients)
    }

    /// Whether a client has all its answers, but for one that would take an element from those who are still there.
    fn owes_nothing(&self, conn: &Conn) -> bool {
        let blocked = self.gateways[gateway_of(conn.id)].is_blocked(conn.id);
        conn.in_flight.borrow().len() <= usize::from(blocked)
    }

    /// A request needs no answer any more; when it came.
    fn settled(&self, conn: ConnId, seq: u64) -> Option<Mono> {
        let mut in_flight = self.conns.get(&conn)?.in_flight.borrow_mut();
        let at = in_flight.iter().position(|(flying, _)| *flying == seq)?;
        in_flight.remove(at).map(|(_, came)| came)
    }
}

/// Memory that this process has, where the system tells (Linux).
pub(super) fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}
