//! Moves long work off the threads that serve sockets.
//!
//! Most requests compute for microseconds, and a hop to another thread would double their cost. So
//! a request starts on the thread that read it, and only work that turns out to be long moves to the
//! compute pool. A call stack cannot move, so the thread goes with it: tokio's `block_in_place`
//! gives the thread's sockets, timers and other tasks to a fresh one.
//!
//! Work is found to be long in three ways:
//!
//! - A loop calls [`spend`], which looks at the clock now and then.
//! - A call that cannot be interrupted is passed to [`run`] with an estimate.
//! - A request whose last poll was long has its next one on the pool from the start.
//!
//! On the pool, requests take turns, and the one that has computed least goes first (`turns`).

mod turns;

use crate::request::{self, Interrupt, State};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;
use turns::Turn;

/// How many threads the pool may have. The runtime must allow that many more blocking threads.
pub const THREADS_MAX: usize = 512;
/// How long work may stay on a serving thread, and how long a turn on the pool is.
const SLICE: Duration = Duration::from_millis(2);
/// How long work may stay on a serving thread while the pool has no thread for it.
const SLICE_WITHOUT_POOL: Duration = Duration::from_millis(50);
/// The units of work between two looks at the clock.
const WORK_BETWEEN_LOOKS: usize = 100_000;
/// How long a thread pauses so that its successor can take its tasks over.
const HANDOVER: Duration = Duration::from_micros(50);

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static WORK_LEFT: Cell<usize> = const { Cell::new(WORK_BETWEEN_LOOKS) };
    static SPENT: Cell<u64> = const { Cell::new(0) };
    static POLL: RefCell<Option<CurrentPoll>> = const { RefCell::new(None) };
}

/// How much a request has computed.
#[derive(Default)]
pub(crate) struct Pace {
    busy_ns: AtomicU64,
    is_long: AtomicBool,
}

/// The poll of a request that this thread is in.
struct CurrentPoll {
    /// When the slice began whose time is not counted yet.
    since: Instant,
    slices: u32,
    thread: Option<PoolThread>,
    turn: Option<Turn>,
    /// Whether all of it runs inside `block_in_place`.
    is_enclosed: bool,
}

/// One of the [`THREADS_MAX`] threads.
struct PoolThread;

/// Reports work in a loop, in units of about a nanosecond or one byte touched. It costs a
/// subtraction, except about once in a hundred thousand units.
///
/// # Errors
///
/// If the request must end. Every later call in the same poll then fails too.
#[inline]
pub fn spend(work: usize) -> Result<(), Interrupt> {
    let left = WORK_LEFT.get();
    if work < left {
        WORK_LEFT.set(left - work);
        return Ok(());
    }
    SPENT.set(spent().saturating_add(work as u64));
    WORK_LEFT.set(WORK_BETWEEN_LOOKS);
    checkpoint().inspect_err(|_| fail_next_call())
}

/// Makes the next call of [`spend`] fail too, since a caller may be unable to pass its error on.
fn fail_next_call() {
    SPENT.set(SPENT.get().wrapping_sub(WORK_LEFT.replace(0) as u64));
}

/// Makes a call that cannot be interrupted, on the pool if the estimate of its `work` is large.
///
/// # Errors
///
/// If the request must end. The call has not been made then, and a later [`spend`] fails too.
pub fn run<T>(work: usize, call: impl FnOnce() -> T) -> Result<T, Interrupt> {
    spend(work)?;
    if work < SLICE.as_nanos() as usize {
        return Ok(call());
    }
    let (mut call, mut result) = (Some(call), None);
    run_long(Duration::from_nanos(work as u64), &mut || result = call.take().map(|call| call()))
        .inspect_err(|_| fail_next_call())?;
    Ok(result.expect("the call was made"))
}

/// The same for bounded work that must be done even if its request has been told to end.
pub fn run_regardless<T>(work: usize, call: impl FnOnce() -> T) -> T {
    let mut call = Some(call);
    let mut once = || call.take().expect("the call is made once")();
    run(work, &mut once).unwrap_or_else(|_| once())
}

/// Moves the current request to the pool if the work that follows, up to its next wait, is large.
pub async fn expect(work: usize) {
    if let Some(request) = request::current().filter(|_| work >= SLICE.as_nanos() as usize) {
        request.pace.expect_long_work();
        tokio::task::yield_now().await;
    }
}

/// The work that this thread has reported so far. Tests count it instead of time.
pub fn spent() -> u64 {
    SPENT.get().wrapping_add((WORK_BETWEEN_LOOKS - WORK_LEFT.get()) as u64)
}

/// How many threads of the process are in the pool now.
pub fn threads() -> usize {
    THREADS.load(Relaxed)
}

/// Makes one poll of a request, on the pool if it is likely to be long.
pub(crate) fn pace(request: &Arc<State>, poll: &mut dyn FnMut()) {
    struct Finish<'a>(&'a Pace);
    impl Drop for Finish<'_> {
        fn drop(&mut self) {
            if let Some(mut poll) = POLL.take()
                && (poll.end_slice(self.0) >= SLICE || poll.slices > 0)
            {
                self.0.expect_long_work();
            }
        }
    }
    let is_long = request.pace.is_long.swap(false, Relaxed);
    let thread = is_long.then(PoolThread::take).flatten();
    let is_enclosed = thread.is_some();
    let begin_and_poll = || {
        let turn = is_enclosed.then(|| turns::take(request, Duration::ZERO));
        POLL.set(Some(CurrentPoll { since: Instant::now(), slices: 0, thread, turn, is_enclosed }));
        let _finish = Finish(&request.pace);
        poll();
    };
    if is_enclosed { block_in_place(begin_and_poll) } else { begin_and_poll() }
}

/// Lets the current request sleep without holding up other tasks. Returns false if it cannot.
pub(crate) fn pause(request: &Arc<State>, time: Duration) -> bool {
    POLL.with_borrow_mut(|poll| {
        let Some(poll) = poll.as_mut() else { return false };
        let may_block = poll.join_pool();
        if may_block {
            poll.next_turn(request, Duration::ZERO, time);
        }
        may_block
    })
}

#[cold]
fn checkpoint() -> Result<(), Interrupt> {
    let Some(request) = request::current() else { return Ok(()) };
    let is_due = POLL.with_borrow_mut(|poll| {
        let poll = poll.as_mut().filter(|poll| poll.since.elapsed() >= SLICE)?;
        if poll.join_pool() {
            // Leaving `block_in_place` takes the tasks back unless the successor has started. That
            // cannot be observed, so the pause is repeated now and then.
            let is_repeated = poll.slices < 3 || poll.slices % 8 == 0;
            let pause = if is_repeated && !poll.is_enclosed { HANDOVER } else { Duration::ZERO };
            poll.next_turn(&request, Duration::ZERO, pause);
        } else if has_pool() && poll.since.elapsed() >= SLICE_WITHOUT_POOL {
            request.interrupt(Interrupt::Overloaded);
        }
        Some(())
    });
    match is_due {
        Some(()) => request.check(),
        None => request.interruption().map_or(Ok(()), Err),
    }
}

fn run_long(estimate: Duration, call: &mut dyn FnMut()) -> Result<(), Interrupt> {
    let Some(request) = request::current().filter(|_| has_pool()) else {
        call();
        return Ok(());
    };
    if !POLL.with_borrow_mut(|poll| poll.as_mut().is_some_and(CurrentPoll::join_pool)) {
        if estimate >= SLICE_WITHOUT_POOL {
            request.interrupt(Interrupt::Overloaded);
        }
        return request.check().map(|()| call());
    }
    block_in_place(|| {
        POLL.with_borrow_mut(|poll| {
            poll.iter_mut().for_each(|poll| poll.next_turn(&request, estimate, Duration::ZERO));
        });
        request.check().map(|()| call())
    })
}

/// Tests and the simulator run on one thread, which cannot be replaced.
fn has_pool() -> bool {
    Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

impl Pace {
    pub fn busy(&self) -> Duration {
        Duration::from_nanos(self.busy_ns.load(Relaxed))
    }

    pub fn expect_long_work(&self) {
        self.is_long.store(true, Relaxed);
    }
}

impl CurrentPoll {
    /// Returns whether this thread counts as one of the pool's.
    fn join_pool(&mut self) -> bool {
        self.thread = self.thread.take().or_else(PoolThread::take);
        self.thread.is_some()
    }

    /// Gives up the turn, sleeps for `pause`, and waits for the next turn.
    fn next_turn(&mut self, request: &Arc<State>, estimate: Duration, pause: Duration) {
        self.end_slice(&request.pace);
        self.slices += 1;
        self.turn = Some(block_in_place(|| {
            std::thread::sleep(pause);
            turns::take(request, estimate)
        }));
        self.since = Instant::now();
    }

    fn end_slice(&mut self, pace: &Pace) -> Duration {
        let took = self.since.elapsed();
        pace.busy_ns.fetch_add(took.as_nanos() as u64, Relaxed);
        self.turn = None;
        took
    }
}

impl PoolThread {
    fn take() -> Option<PoolThread> {
        let one_more = |threads| (threads < THREADS_MAX).then_some(threads + 1);
        has_pool().then(|| THREADS.try_update(Relaxed, Relaxed, one_more))?.ok()?;
        Some(PoolThread)
    }
}

impl Drop for PoolThread {
    fn drop(&mut self) {
        THREADS.fetch_sub(1, Relaxed);
    }
}
