//! A running request: its user, its text, and how it is interrupted.

use crate::compute::{self, Pace};
use crate::memory::Charge;
use crate::node::Connection;
use crate::{locked, tasks};
use std::cell::RefCell;
use std::fmt;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

thread_local! {
    static CURRENT: RefCell<Option<Arc<State>>> = const { RefCell::new(None) };
}

/// Why a request must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interrupt {
    /// A user has killed it.
    Killed,
    /// Its time limit has passed.
    TimedOut,
    /// Its client has gone.
    Disconnected,
    /// It does not fit the node's memory budget.
    OutOfMemory,
    /// The node has no thread left for long work.
    Overloaded,
}

/// A request of a client. Clones are the same request, which is listed until the last is dropped.
#[derive(Clone)]
pub struct Request(Arc<Listing>);

struct Listing(Arc<State>);

pub(crate) struct State {
    pub id: u64,
    pub client: Arc<Connection>,
    pub pace: Pace,
    /// The account of its session, if it has one.
    pub account: Option<Arc<State>>,
    /// For such an account, the newest request of its session.
    pub newest: Mutex<Weak<State>>,
    /// The account of the session that does its work. See [`Line::show_session`].
    session: OnceLock<Weak<State>>,
    /// The sum of its charges. For an account, that includes those of the session's requests.
    pub charged_bytes: AtomicUsize,
    /// The name of the user, once the client has logged in.
    pub user: OnceLock<Vec<u8>>,
    pub began: Instant,
    /// The charges that last as long as the request, or `None` when that has ended.
    pub kept: Mutex<Option<Vec<Charge>>>,
    /// The charges that last until its answer begins, or `None` when that has happened.
    pub for_answer: Mutex<Option<Vec<Charge>>>,
    text: Mutex<Option<String>>,
    deadline: Mutex<Option<Instant>>,
    ends_with_client: AtomicBool,
    pub is_answering: AtomicBool,
    has_ended: AtomicBool,
    is_killed: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    interrupt: OnceLock<(Interrupt, Instant)>,
    interrupted: Notify,
}

/// A line in the list of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Its number on its node.
    pub id: u64,
    /// The name of its listener.
    pub listener: &'static str,
    /// The client's address.
    pub address: Option<SocketAddr>,
    /// The user, unless the client has not logged in.
    pub user: Option<Vec<u8>>,
    /// What it asks.
    pub text: String,
    /// How long ago it began.
    pub age: Duration,
    /// How long it has computed.
    pub busy: Duration,
    /// The memory that it is charged for.
    pub memory_bytes: usize,
}

/// A request's place in that list, for a task that the request has spawned.
#[derive(Debug)]
pub struct Line(Weak<State>);

/// A future that runs as a part of a request.
pub struct Scoped<F> {
    request: Request,
    future: F,
}

impl Request {
    pub(crate) fn new(client: Arc<Connection>, id: u64, account: Option<&Request>) -> Request {
        let account = account.map(Request::state);
        let state = Arc::new(State {
            id,
            account: account.cloned(),
            newest: Mutex::default(),
            session: OnceLock::new(),
            client,
            pace: Pace::default(),
            charged_bytes: AtomicUsize::new(0),
            user: account.map(|account| account.user.clone()).unwrap_or_default(),
            began: Instant::now(),
            kept: Mutex::new(Some(Vec::new())),
            for_answer: Mutex::new(Some(Vec::new())),
            text: Mutex::default(),
            deadline: Mutex::default(),
            ends_with_client: AtomicBool::new(false),
            is_answering: AtomicBool::new(false),
            has_ended: AtomicBool::new(false),
            is_killed: OnceLock::new(),
            interrupt: OnceLock::new(),
            interrupted: Notify::new(),
        });
        if let Some(account) = account {
            *locked(&account.newest) = Arc::downgrade(&state);
        }
        Request(Arc::new(Listing(state)))
    }

    /// Runs a pinned future as a part of this request. An interrupt does not drop the future; it
    /// only fails its calls to [`compute`] and [`memory`](crate::memory).
    pub fn scope<F: Future + Unpin>(&self, future: F) -> Scoped<F> {
        Scoped { request: self.clone(), future }
    }

    /// The same for a future that may be dropped, which an interrupt does.
    pub async fn run<F: Future + Unpin>(&self, future: F) -> Result<F::Output, Interrupt> {
        let (mut work, mut interrupted) = (self.scope(future), pin!(self.interrupted()));
        std::future::poll_fn(|context| match Pin::new(&mut work).poll(context) {
            Poll::Ready(result) => Poll::Ready(Ok(result)),
            Poll::Pending => interrupted.as_mut().poll(context).map(Err),
        })
        .await
    }

    /// Shows it in the list of running requests with this text, which must hold no secret.
    pub fn list(&self, text: impl Into<String>) {
        let state = self.state();
        if locked(&state.text).replace(text.into()).is_none() {
            locked(&state.client.running).insert(state.id, Arc::clone(state));
        }
    }

    /// Notes who has sent it. Until then, its memory comes from the budget of anonymous clients.
    pub fn set_user(&self, user: &[u8]) {
        self.state().set_user(user);
    }

    /// The same for the request that this thread is running, if there is one.
    pub fn set_current_user(user: &[u8]) {
        if let Some(state) = current() {
            state.set_user(user);
        }
    }

    /// Lets its long work fail after this time.
    pub fn set_deadline(&self, deadline: Instant) {
        *locked(&self.state().deadline) = Some(deadline);
    }

    /// Lets its long work fail once the client has closed its socket.
    pub fn end_with_client(&self) {
        self.state().ends_with_client.store(true, Relaxed);
    }

    /// Notes that its answer is built and is being sent. From now on, it must give way if its client
    /// stops reading, and an interrupt can make that client [stuck](crate::Client::stuck).
    pub fn begin_answer(&self) {
        self.state().is_answering.store(true, Relaxed);
        let charges = locked(&self.state().for_answer).take();
        drop(charges);
    }

    /// Lets its long work fail once a service's own way of killing requests says so.
    pub fn end_when(&self, is_killed: impl Fn() -> bool + Send + Sync + 'static) {
        self.state().is_killed.get_or_init(|| Box::new(is_killed));
    }

    /// Makes a call as a part of this request, as [`compute::run_regardless`] does.
    pub fn compute<T>(&self, work: usize, call: impl FnOnce() -> T) -> T {
        let (mut call, mut result) = (Some(call), None);
        enter(self.state(), &mut || {
            result = call.take().map(|it| compute::run_regardless(work, it))
        });
        result.expect("the call was made")
    }

    /// Has it run on the compute pool from now on, because it is about to do long work.
    pub fn expect_long_work(&self) {
        self.state().pace.expect_long_work();
    }

    /// Tells it to end. The first reason stays.
    pub fn interrupt(&self, why: Interrupt) {
        self.state().interrupt(why);
    }

    /// Why it was told to end, if it was.
    pub fn interruption(&self) -> Option<Interrupt> {
        self.state().interruption()
    }

    /// Waits until it is told to end.
    pub async fn interrupted(&self) -> Interrupt {
        self.state().interrupted().await
    }

    /// A charge of no bytes yet.
    pub fn charge(&self) -> Charge {
        Charge::of(Some(Arc::clone(self.state())))
    }

    fn state(&self) -> &Arc<State> {
        &self.0.0
    }
}

impl Line {
    /// That of the request that this thread is running, if there is one.
    pub fn current() -> Line {
        Line(current().as_ref().map(Arc::downgrade).unwrap_or_default())
    }

    /// Lets the line show what the session of `account` is running, which then has no line of its
    /// own. The line keeps its number, so killing it still ends the outer request.
    pub fn show_session(&self, account: &Request) {
        if let Some(state) = self.0.upgrade() {
            state.session.get_or_init(|| Arc::downgrade(account.state()));
        }
    }
}

impl State {
    /// The running request of the session that this one shows.
    pub fn inner(&self) -> Option<Arc<State>> {
        let account = self.session.get()?.upgrade()?;
        let newest = locked(&account.newest).upgrade()?;
        let is_listed = !newest.has_ended.load(Relaxed) && locked(&newest.text).is_some();
        is_listed.then_some(newest)
    }

    /// Whom the ledger knows as the owner of this request's charges.
    pub fn payer(self: &Arc<State>) -> &Arc<State> {
        self.account.as_ref().unwrap_or(self)
    }

    /// What must end to free most of this owner's memory: itself, or its session's request.
    pub fn main_owner(self: &Arc<State>) -> Arc<State> {
        let holds_most = |request: &Arc<State>| {
            let is_running = !request.has_ended.load(Relaxed);
            is_running && 2 * request.charged_bytes.load(Relaxed) > self.charged_bytes.load(Relaxed)
        };
        locked(&self.newest).upgrade().filter(holds_most).unwrap_or_else(|| Arc::clone(self))
    }

    pub fn interrupt(self: &Arc<State>, why: Interrupt) {
        if self.interrupt.set((why, Instant::now())).is_ok() {
            if self.is_answering.load(Relaxed) {
                locked(&self.client.cut_answers.requests).push(Arc::downgrade(self));
                self.client.cut_answers.added.notify_one();
            }
            self.interrupted.notify_waiters();
            let newest = locked(&self.newest).upgrade();
            newest.into_iter().for_each(|request| request.interrupt(why));
        }
    }

    pub fn interruption(&self) -> Option<Interrupt> {
        self.interrupt.get().map(|(why, _)| *why)
    }

    pub async fn interrupted(&self) -> Interrupt {
        loop {
            let notified = self.interrupted.notified();
            match self.interruption() {
                Some(why) => return why,
                None => notified.await,
            }
        }
    }

    pub fn interrupted_at(&self) -> Option<Instant> {
        self.interrupt.get().map(|(_, at)| *at)
    }

    /// Fails if the request must end. It may ask the system about the client's socket.
    pub fn check(self: &Arc<State>) -> Result<(), Interrupt> {
        let has_hung_up = || self.client.has_hung_up.get().is_some_and(|ask| ask());
        if self.is_killed.get().is_some_and(|ask| ask()) {
            self.interrupt(Interrupt::Killed);
        } else if locked(&self.deadline).is_some_and(|deadline| deadline <= Instant::now()) {
            self.interrupt(Interrupt::TimedOut);
        } else if self.ends_with_client.load(Relaxed) && has_hung_up() {
            self.interrupt(Interrupt::Disconnected);
        }
        self.interruption().map_or(Ok(()), Err)
    }

    pub fn describe(&self) -> Running {
        Running {
            id: self.id,
            listener: self.client.listener,
            address: self.client.address,
            user: self.user.get().cloned(),
            text: locked(&self.text).clone().unwrap_or_default(),
            age: self.began.elapsed(),
            busy: self.pace.busy(),
            memory_bytes: self.charged_bytes.load(Relaxed),
        }
    }

    fn set_user(self: &Arc<State>, user: &[u8]) {
        if self.user.get().is_none() && self.user.set(user.to_vec()).is_ok() {
            crate::memory::note_login(self);
        }
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Relaxed);
        let kept = [&self.0.kept, &self.0.for_answer].map(|charges| locked(charges).take());
        drop(kept);
        if locked(&self.0.text).is_some() {
            locked(&self.0.client.running).remove(&self.0.id);
        }
    }
}

impl<F: Future + Unpin> Future for Scoped<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let (Scoped { request, future }, mut result) = (self.get_mut(), Poll::Pending);
        enter(request.state(), &mut || result = Pin::new(&mut *future).poll(context));
        result
    }
}

/// The request that this thread is running.
pub(crate) fn current() -> Option<Arc<State>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Makes `request` the current one for one poll. A scope inside another is paced by the outer one.
fn enter(request: &Arc<State>, poll: &mut dyn FnMut()) {
    struct Restore(Option<Arc<State>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let outer = Restore(CURRENT.replace(Some(Arc::clone(request))));
    tasks::inject_panic(request.client.listener);
    if outer.0.is_some() { poll() } else { compute::pace(request, poll) }
}

impl fmt::Display for Interrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Interrupt::Killed => "the request was killed",
            Interrupt::TimedOut => "the request took longer than it may",
            Interrupt::Disconnected => "the client has closed its connection",
            Interrupt::OutOfMemory => {
                "the request does not fit the node's memory for requests; try again, send less at \
                 once, or raise limits.request_memory_bytes"
            }
            Interrupt::Overloaded => "the node runs too many long requests; try again",
        })
    }
}

impl std::error::Error for Interrupt {}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state().describe().fmt(f)
    }
}
