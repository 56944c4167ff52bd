//! A node's list of requests, and its clients.

use crate::connections::{Extra, Slot};
use crate::locked;
use crate::memory::Ledger;
use crate::request::{Interrupt, Request, Running, State};
use crate::stop::Stop;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// How long an interrupted answer has to free its memory.
const CUT_ANSWER_TIME: Duration = Duration::from_secs(2);

/// What the requests of one node share. It is cheap to clone.
#[derive(Clone)]
pub struct Resources(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub ledger: Mutex<Ledger>,
    /// The open connections, by their places in memory.
    connections: Mutex<BTreeMap<usize, Weak<Connection>>>,
    pub last_id: AtomicU64,
    pub stop: Stop,
}

/// The figures of a node, for its metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The size of the memory budget.
    pub budget_bytes: usize,
    /// What the requests of each listener hold of it.
    pub held_bytes: BTreeMap<&'static str, usize>,
    /// How many requests were refused or ended for lack of memory.
    pub out_of_memory: u64,
    /// How many requests are running.
    pub running: usize,
}

/// One connection's share of its node. The default belongs to no node, and has no limits.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<Connection>);

/// What the requests of a connection share. A request clones this one `Arc`, and so avoids the
/// reference counts that all connections share.
pub(crate) struct Connection {
    pub resources: Resources,
    pub listener: &'static str,
    pub address: Option<SocketAddr>,
    pub has_hung_up: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    /// Its listed requests. With a list for each connection, clients do not contend for one lock.
    pub running: Mutex<BTreeMap<u64, Arc<State>>>,
    pub cut_answers: CutAnswers,
    extra: OnceLock<Arc<Extra>>,
}

/// The requests of a connection that were interrupted while their answers were being sent.
#[derive(Default)]
pub(crate) struct CutAnswers {
    pub requests: Mutex<Vec<Weak<State>>>,
    pub added: Notify,
}

impl Resources {
    /// For a node with this memory budget, of which each of its listeners has a floor.
    pub fn new(budget_bytes: usize, listeners: usize) -> Resources {
        Resources(Arc::new(Shared {
            ledger: Mutex::new(Ledger::new(budget_bytes, listeners)),
            connections: Mutex::default(),
            last_id: AtomicU64::new(0),
            stop: Stop::default(),
        }))
    }

    /// A client of the listener with this name.
    pub fn client(&self, listener: &'static str, address: SocketAddr) -> Client {
        self.new_client(listener, Some(address))
    }

    /// The running requests, the oldest first.
    pub fn running(&self) -> Vec<Running> {
        let (mut listed, mut lines) = (self.listed(), Vec::new());
        // An inner request is younger than the one that shows it.
        while let Some((id, request)) = listed.pop_first() {
            let shown = request.inner().unwrap_or(request);
            listed.remove(&shown.id);
            lines.push(Running { id, ..shown.describe() });
        }
        lines
    }

    /// Ends a running request, and returns it. With a `user`, it must be that user's.
    pub fn kill(&self, id: u64, user: Option<&[u8]>) -> Option<Running> {
        let request = self.listed().remove(&id)?;
        let running = Running { id, ..request.inner().as_ref().unwrap_or(&request).describe() };
        if user.is_some_and(|user| running.user.as_deref() != Some(user)) {
            return None;
        }
        request.interrupt(Interrupt::Killed);
        Some(running)
    }

    /// Counts memory that belongs to no request and cannot be refused, in place of the last figure
    /// with this name. Requests then get less.
    pub fn hold(&self, name: &'static str, bytes: usize) {
        locked(&self.0.ledger).hold(name, bytes);
    }

    /// The current figures.
    pub fn usage(&self) -> Usage {
        let running = self.connections().iter().map(|it| locked(&it.running).len()).sum();
        Usage { running, ..locked(&self.0.ledger).usage() }
    }

    fn listed(&self) -> BTreeMap<u64, Arc<State>> {
        self.connections().iter().flat_map(|it| locked(&it.running).clone()).collect()
    }

    fn connections(&self) -> Vec<Arc<Connection>> {
        locked(&self.0.connections).values().filter_map(Weak::upgrade).collect()
    }

    fn new_client(&self, listener: &'static str, address: Option<SocketAddr>) -> Client {
        let connection = Arc::new(Connection {
            resources: self.clone(),
            listener,
            address,
            has_hung_up: OnceLock::new(),
            running: Mutex::default(),
            cut_answers: CutAnswers::default(),
            extra: OnceLock::new(),
        });
        locked(&self.0.connections).insert(connection.place(), Arc::downgrade(&connection));
        Client(connection)
    }
}

impl Connection {
    fn place(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        locked(&self.resources.0.connections).remove(&self.place());
    }
}

impl Default for Resources {
    /// No limits.
    fn default() -> Resources {
        Resources::new(usize::MAX / 4, 1)
    }
}

impl Client {
    /// Lets long work find out that the client has closed its socket.
    #[must_use]
    pub fn watched_by(self, has_hung_up: impl Fn() -> bool + Send + Sync + 'static) -> Client {
        self.0.has_hung_up.get_or_init(|| Box::new(has_hung_up));
        self
    }

    /// Marks the client as over the limit if its slot is an extra one.
    #[must_use]
    pub fn in_slot(self, slot: &Slot) -> Client {
        if let Some(extra) = &slot.extra {
            self.0.extra.get_or_init(|| Arc::clone(extra));
        }
        self
    }

    /// Whether it came when its listener was full. Only an administrator may then be served.
    pub fn is_over_limit(&self) -> bool {
        self.0.extra.get().is_some()
    }

    /// Lets an administrator or a health check that came when the listener was full stay, however
    /// many others come.
    pub fn keep_over_limit(&self) {
        if let Some(extra) = self.0.extra.get() {
            extra.is_kept.store(true, Relaxed);
        }
    }

    /// Returns when an interrupted answer keeps its memory because the client does not read. Only
    /// closing the connection frees it then.
    pub async fn stuck(&self) {
        loop {
            self.0.cut_answers.added.notified().await;
            let requests = std::mem::take(&mut *locked(&self.0.cut_answers.requests));
            Box::pin(tokio::time::sleep(CUT_ANSWER_TIME)).await;
            if requests
                .iter()
                .filter_map(Weak::upgrade)
                .any(|it| it.charged_bytes.load(Relaxed) > 0)
            {
                return;
            }
        }
    }

    /// Begins a request, which is listed until the result is dropped.
    pub fn begin(&self, text: impl Into<String>) -> Request {
        let request = self.unlisted();
        request.list(text);
        request
    }

    /// A request that is not listed yet, such as one that is still arriving. It can also hold the
    /// memory that a session keeps between its requests.
    pub fn unlisted(&self) -> Request {
        Request::new(Arc::clone(&self.0), self.new_id(), None)
    }

    /// An unlisted request of the session that `account` stands for. Its charges count as the
    /// session's, so that the session can be ended for those that outlive the request.
    pub fn of_session(&self, account: &Request) -> Request {
        Request::new(Arc::clone(&self.0), self.new_id(), Some(account))
    }

    fn new_id(&self) -> u64 {
        self.0.resources.0.last_id.fetch_add(1, Relaxed) + 1
    }
}

impl Default for Client {
    fn default() -> Client {
        Resources::default().new_client("", None)
    }
}

impl fmt::Debug for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.usage().fmt(f)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({} on {:?})", self.0.listener, self.0.address)
    }
}
