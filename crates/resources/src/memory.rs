//! The budget for whatever grows with a request.
//!
//! Code that is about to hold bytes for a request takes a [`Charge`] for them first, and keeps it for
//! as long as the bytes. Input is charged as it arrives, never when its length is announced.
//!
//! A quarter of the budget is divided into a floor for each listener, and the rest is shared.
//! Clients that have not logged in are limited further. A charge that does not fit waits for up to a
//! second. Meanwhile it interrupts the largest request if that is more than twice as large as its
//! own, so that a few large requests cannot keep all small ones out. Its bytes often exist already, so
//! large charges wait only while their sum is small.

use crate::node::{Resources, Usage};
use crate::request::{self, Interrupt, State};
use crate::{compute, locked};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// What a request may hold without asking the ledger. The limit on connections bounds the sum.
const FREE_BYTES: usize = 16 << 10;
/// The ledger counts in these steps, so that many small charges rarely take its lock.
const STEP_BYTES: usize = 16 << 10;
/// The least that anonymous clients may hold. An S3 form is checked only when all of it is there.
const ANONYMOUS_BYTES_MIN: usize = 128 << 20;
/// What a listener's anonymous clients get beyond that, if it holds little else.
const ANONYMOUS_FLOOR_BYTES: usize = 4 << 20;
const WAIT_STEP: Duration = Duration::from_millis(10);
const WAIT_STEPS: u32 = 100;
/// A smaller charge may always wait.
const WAITING_FREE_BYTES: usize = 256 << 10;
/// An answer whose charge has not changed for this long gives way to any request.
const STALLED: Duration = Duration::from_secs(30);
/// A client without a login has this long for its request, and more for what it has sent.
const ANONYMOUS_TIME: Duration = Duration::from_secs(10);
const ANONYMOUS_BYTES_PER_SECOND: usize = 16 << 10;

/// Bytes that count against the budget until this is dropped.
pub struct Charge {
    request: Option<Arc<State>>,
    bytes: usize,
}

/// Bytes together with the charge for them.
#[derive(Debug)]
pub struct Charged<T> {
    bytes: T,
    _charge: Charge,
}

/// Who holds how much of a node's budget.
pub(crate) struct Ledger {
    budget: usize,
    floor: usize,
    shared: usize,
    anonymous_max: usize,
    anonymous: usize,
    /// The sum of the large charges that wait.
    waiting: usize,
    by_listener: BTreeMap<&'static str, usize>,
    holders: BTreeMap<u64, Holder>,
    out_of_memory: u64,
}

struct Holder {
    request: Arc<State>,
    bytes: usize,
    is_anonymous: bool,
    changed_at: Instant,
}

/// A charge's part of [`Ledger::waiting`].
struct Waiting(Resources, usize);

/// Why a charge does not fit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortage {
    Now,
    Always,
}

/// Charges the current request. Outside of a request, it only counts the bytes.
///
/// # Errors
///
/// If they do not fit after a brief wait.
pub fn charge(bytes: usize) -> Result<Charge, Interrupt> {
    let mut charge = Charge::of(request::current());
    charge.grow(bytes).map(|()| charge)
}

/// Charges the current request from async code, until it ends.
///
/// # Errors
///
/// If the bytes do not fit after a brief wait.
pub async fn hold(bytes: usize) -> Result<(), Interrupt> {
    let mut charge = Charge::default();
    charge.grow_async(bytes).await.map(|()| charge.keep())
}

/// The same for building an answer. The charge ends when that [is sent](crate::Request::begin_answer).
///
/// # Errors
///
/// If the bytes do not fit after a brief wait.
pub async fn hold_for_answer(bytes: usize) -> Result<(), Interrupt> {
    let mut charge = Charge::default();
    charge.grow_async(bytes).await.map(|()| charge.keep_for_answer())
}

impl Charge {
    pub(crate) fn of(request: Option<Arc<State>>) -> Charge {
        Charge { request, bytes: 0 }
    }

    /// How many bytes it stands for.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds bytes. It may wait on the compute pool, so the caller must hold no lock.
    ///
    /// # Errors
    ///
    /// If they do not fit after a brief wait. The charge is unchanged then.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Interrupt> {
        let mut waiting = None;
        for _ in 0..WAIT_STEPS {
            match self.try_grow(bytes) {
                Ok(()) => return Ok(()),
                Err(Shortage::Now)
                    if self.may_wait(bytes, &mut waiting)
                        && request::current().is_some_and(|it| compute::pause(&it, WAIT_STEP)) => {}
                Err(_) => break,
            }
        }
        Err(self.refusal())
    }

    /// The same for async code. Nothing is added if the future is dropped.
    ///
    /// # Errors
    ///
    /// If they do not fit after a brief wait.
    pub async fn grow_async(&mut self, bytes: usize) -> Result<(), Interrupt> {
        let mut waiting = None;
        for _ in 0..WAIT_STEPS {
            match self.try_grow(bytes) {
                Ok(()) => return Ok(()),
                Err(Shortage::Now) if self.may_wait(bytes, &mut waiting) => {
                    Box::pin(tokio::time::sleep(WAIT_STEP)).await;
                }
                Err(_) => break,
            }
        }
        Err(self.refusal())
    }

    /// Adds bytes if they fit without a wait, and returns whether they did.
    pub fn grow_now(&mut self, bytes: usize) -> bool {
        self.try_grow(bytes).is_ok()
    }

    /// Gives up to so many bytes back.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        if let Some(request) = &self.request {
            if request.account.is_some() {
                request.charged_bytes.fetch_sub(bytes, Relaxed);
            }
            let before = request.payer().charged_bytes.fetch_sub(bytes, Relaxed);
            if counted(before) != counted(before - bytes) {
                locked(&request.client.resources.0.ledger).settle(request.payer());
            }
        }
    }

    /// How much longer its client may take to send the rest of the request, unless it has logged in.
    pub fn anonymous_time_left(&self, received_bytes: usize) -> Option<Duration> {
        let request = self.request.as_ref().filter(|request| request.user.get().is_none())?;
        let earned = Duration::from_secs((received_bytes / ANONYMOUS_BYTES_PER_SECOND) as u64);
        Some((ANONYMOUS_TIME + earned).saturating_sub(request.began.elapsed()))
    }

    /// Waits until its request is told to end. Whoever keeps a charge for long must heed that.
    pub async fn interrupted(&self) -> Interrupt {
        match &self.request {
            Some(request) => request.interrupted().await,
            None => std::future::pending().await,
        }
    }

    /// Lets it last as long as these bytes.
    pub fn attach<T>(self, bytes: T) -> Charged<T> {
        Charged { bytes, _charge: self }
    }

    /// Lets it last until its request ends.
    pub fn keep(self) {
        if let Some(request) = self.request.clone().filter(|_| self.bytes > 0)
            && let Some(kept) = &mut *locked(&request.kept)
        {
            kept.push(self);
        }
    }

    /// Lets it last until its request's answer is built.
    pub fn keep_for_answer(self) {
        if let Some(request) = self.request.clone().filter(|_| self.bytes > 0)
            && let Some(kept) = &mut *locked(&request.for_answer)
        {
            kept.push(self);
        }
    }

    fn try_grow(&mut self, bytes: usize) -> Result<(), Shortage> {
        if bytes > isize::MAX as usize / 4 {
            return Err(Shortage::Always);
        }
        if let Some(request) = &self.request {
            let within_step = |before: usize| {
                (counted(before + bytes) == counted(before)).then_some(before + bytes)
            };
            let payer = request.payer();
            if payer.charged_bytes.fetch_update(Relaxed, Relaxed, within_step).is_err() {
                if request.interruption().is_some() {
                    return Err(Shortage::Always);
                }
                locked(&request.client.resources.0.ledger).grant(payer, bytes)?;
            }
            if request.account.is_some() {
                request.charged_bytes.fetch_add(bytes, Relaxed);
            }
        }
        self.bytes = self.bytes.saturating_add(bytes);
        Ok(())
    }

    fn may_wait(&self, bytes: usize, waiting: &mut Option<Waiting>) -> bool {
        let is_new = waiting.is_none() && bytes > WAITING_FREE_BYTES;
        let Some(request) = self.request.as_ref().filter(|_| is_new) else { return true };
        let resources = &request.client.resources;
        let mut ledger = locked(&resources.0.ledger);
        if ledger.waiting < ledger.budget / 2 {
            ledger.waiting += bytes;
            *waiting = Some(Waiting(resources.clone(), bytes));
        }
        waiting.is_some()
    }

    fn refusal(&self) -> Interrupt {
        let Some(request) = &self.request else { return Interrupt::OutOfMemory };
        request.interruption().unwrap_or_else(|| {
            locked(&request.client.resources.0.ledger).out_of_memory += 1;
            Interrupt::OutOfMemory
        })
    }
}

impl Default for Charge {
    /// A charge of no bytes on the current request.
    fn default() -> Charge {
        Charge::of(request::current())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Charged<T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        locked(&self.0.0.ledger).waiting -= self.1;
    }
}

impl std::fmt::Debug for Charge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Charge({} bytes)", self.bytes)
    }
}

/// Takes what a request holds out of the limit on anonymous clients.
pub(crate) fn note_login(request: &Arc<State>) {
    if counted(request.charged_bytes.load(Relaxed)) > 0 {
        locked(&request.client.resources.0.ledger).settle(request);
    }
}

/// What the ledger counts for a request that is charged so many bytes.
fn counted(charged: usize) -> usize {
    charged.saturating_sub(FREE_BYTES).next_multiple_of(STEP_BYTES)
}

impl Ledger {
    pub fn new(budget: usize, listeners: usize) -> Ledger {
        Ledger {
            budget,
            floor: budget / 4 / listeners.max(1),
            shared: budget - budget / 4,
            anonymous_max: (budget / 8).max(ANONYMOUS_BYTES_MIN).min(budget / 2),
            anonymous: 0,
            waiting: 0,
            by_listener: BTreeMap::new(),
            holders: BTreeMap::new(),
            out_of_memory: 0,
        }
    }

    pub fn usage(&self) -> Usage {
        Usage {
            budget_bytes: self.budget,
            held_bytes: self.by_listener.clone(),
            out_of_memory: self.out_of_memory,
            running: 0,
        }
    }

    fn grant(&mut self, request: &Arc<State>, bytes: usize) -> Result<(), Shortage> {
        let (listener, is_anonymous) = (request.client.listener, request.user.get().is_none());
        let wanted = counted(request.charged_bytes.load(Relaxed) + bytes);
        let most = if is_anonymous { self.anonymous_max } else { self.floor + self.shared };
        if wanted > most {
            return Err(Shortage::Always);
        }
        let more = wanted.saturating_sub(self.holders.get(&request.id).map_or(0, |it| it.bytes));
        let own = *self.by_listener.entry(listener).or_default() + more;
        // Otherwise anonymous clients of one listener could keep out those of all others.
        let is_within_floor = own <= self.floor.min(ANONYMOUS_FLOOR_BYTES);
        if is_anonymous && !is_within_floor && self.anonymous + more > self.anonymous_max {
            return Err(self.make_room(request.id, wanted, true));
        }
        let others = self.by_listener.iter().filter(|(name, _)| **name != listener);
        let others: usize = others.map(|(_, held)| held.saturating_sub(self.floor)).sum();
        if own > self.floor && others + (own - self.floor) > self.shared {
            return Err(self.make_room(request.id, wanted, is_anonymous));
        }
        request.charged_bytes.fetch_add(bytes, Relaxed);
        self.settle(request);
        Ok(())
    }

    /// Interrupts all stalled answers, and a request that is much larger, or anonymous and slow.
    /// Anonymous clients end only each other.
    fn make_room(&mut self, asker: u64, wanted: usize, is_anonymous: bool) -> Shortage {
        let candidates = self.holders.values().filter(|it| it.is_anonymous || !is_anonymous);
        let is_stalled = |it: &&Holder| {
            it.request.is_answering.load(Relaxed) && it.changed_at.elapsed() > STALLED
        };
        for holder in candidates.clone().filter(is_stalled) {
            holder.request.interrupt(Interrupt::OutOfMemory);
        }
        let gives_way = |it: &&Holder| {
            it.bytes > 2 * wanted || it.is_anonymous && it.request.began.elapsed() > ANONYMOUS_TIME
        };
        let candidates = candidates.filter(|it| it.request.id != asker).filter(gives_way);
        // One that is slow to end must not protect the others.
        let is_slow = |at: Instant| at.elapsed() > WAIT_STEP * (WAIT_STEPS / 2);
        let largest = candidates
            .map(|it| (it.bytes, it.request.main_holder()))
            .filter(|(_, request)| !request.interrupted_at().is_some_and(is_slow))
            .max_by_key(|(bytes, _)| *bytes);
        if let Some((_, request)) = largest.filter(|(_, it)| it.interruption().is_none()) {
            request.interrupt(Interrupt::OutOfMemory);
            self.out_of_memory += 1;
        }
        Shortage::Now
    }

    /// Brings the entry of a request up to date.
    fn settle(&mut self, request: &Arc<State>) {
        let held = self.by_listener.entry(request.client.listener).or_default();
        if let Some(old) = self.holders.remove(&request.id) {
            *held -= old.bytes;
            self.anonymous -= if old.is_anonymous { old.bytes } else { 0 };
        }
        let bytes = counted(request.charged_bytes.load(Relaxed));
        if bytes > 0 {
            let is_anonymous = request.user.get().is_none();
            *held += bytes;
            self.anonymous += if is_anonymous { bytes } else { 0 };
            let holder = Holder {
                request: Arc::clone(request),
                bytes,
                is_anonymous,
                changed_at: Instant::now(),
            };
            self.holders.insert(request.id, holder);
        }
    }
}

#[cfg(test)]
#[test]
fn an_answer_that_has_stalled_gives_way_to_a_larger_request() {
    let node = Resources::new(8 << 20, 1);
    let [stalled, recent, larger] = [(); 3].map(|()| {
        let request = node.client("http", ([127, 0, 0, 1], 1).into()).unlisted();
        request.set_user(b"app");
        request
    });
    let _charges = [&stalled, &recent].map(|request| {
        let mut charge = request.charge();
        charge.grow(3 << 20).unwrap();
        request.begin_answer();
        charge
    });
    locked(&node.0.ledger).holders.values_mut().next().unwrap().changed_at -= 2 * STALLED;
    assert!(larger.charge().try_grow(4 << 20).is_err());
    let interruptions = [stalled, recent].map(|request| request.interruption());
    assert_eq!(interruptions, [Some(Interrupt::OutOfMemory), None]);
}
