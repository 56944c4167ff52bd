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
//!
//! A user's requests must leave a part of the budget to other users, and that part shrinks as the
//! budget fills. Switches share their packet buffers in this way (Choudhury and Hahne, "Dynamic
//! queue length thresholds"). A request never interrupts one of a user who holds less than its own.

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
/// A request may grow while its user's other requests hold at most this many times what stays free.
const HELD_PER_FREE: usize = 8;
/// Memory that a request can do without is granted while less than this part of the budget is held.
const SPARE_DIVISOR: usize = 8;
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
    by_user: BTreeMap<Vec<u8>, usize>,
    accounts: BTreeMap<u64, Account>,
    out_of_memory: u64,
}

struct Account {
    request: Arc<State>,
    bytes: usize,
    is_anonymous: bool,
    changed_at: Instant,
}

/// A charge's part of [`Ledger::waiting`].
struct Waiting(Resources, usize);

/// Whose requests may be interrupted to make room.
#[derive(Clone, Copy)]
enum Victims<'a> {
    Anonymous,
    /// Only those of this user.
    Own(&'a [u8]),
    /// Anonymous ones, and those of the users who hold at least so many bytes.
    OfUser(usize),
}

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

    /// Adds bytes that only make the request faster, such as a read-ahead, if the node has plenty.
    /// Returns whether it did.
    pub fn grow_if_plenty(&mut self, bytes: usize) -> bool {
        let has_plenty = |request: &Arc<State>| {
            let ledger = locked(&request.client.resources.0.ledger);
            ledger.by_listener.values().sum::<usize>() + bytes <= ledger.budget / SPARE_DIVISOR
        };
        self.request.as_ref().is_none_or(has_plenty) && self.grow_now(bytes)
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
            if payer.charged_bytes.try_update(Relaxed, Relaxed, within_step).is_err() {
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
            by_user: BTreeMap::new(),
            accounts: BTreeMap::new(),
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

    pub fn hold(&mut self, name: &'static str, bytes: usize) {
        self.by_listener.insert(name, bytes);
    }

    fn grant(&mut self, request: &Arc<State>, bytes: usize) -> Result<(), Shortage> {
        let (listener, is_anonymous) = (request.client.listener, request.user.get().is_none());
        let wanted = counted(request.charged_bytes.load(Relaxed) + bytes);
        let most = if is_anonymous { self.anonymous_max } else { self.floor + self.shared };
        if wanted > most {
            return Err(Shortage::Always);
        }
        let had = self.accounts.get(&request.id).map_or(0, |it| it.bytes);
        let more = wanted.saturating_sub(had);
        let own = *self.by_listener.entry(listener).or_default() + more;
        // Otherwise anonymous clients of one listener could keep out those of all others.
        let is_within_floor = own <= self.floor.min(ANONYMOUS_FLOOR_BYTES);
        if is_anonymous && !is_within_floor && self.anonymous + more > self.anonymous_max {
            return Err(self.make_room(request.id, wanted, Victims::Anonymous));
        }
        let others = self.by_listener.iter().filter(|(name, _)| **name != listener);
        let others: usize = others.map(|(_, held)| held.saturating_sub(self.floor)).sum();
        if own > self.floor {
            let free = self.shared.checked_sub(others + (own - self.floor));
            let of_user = self.held_by_user_of(request);
            // An answer that has begun cannot be refused with an error, so new requests yield first.
            let exceeds_share = !request.is_answering.load(Relaxed)
                && of_user.saturating_sub(had) / HELD_PER_FREE > free.unwrap_or(0);
            let victims = match request.user.get() {
                Some(user) if exceeds_share && free.is_some() => Some(Victims::Own(user)),
                _ if free.is_some() => None,
                Some(_) => Some(Victims::OfUser(of_user)),
                None => Some(Victims::Anonymous),
            };
            if let Some(victims) = victims {
                return Err(self.make_room(request.id, wanted, victims));
            }
        }
        request.charged_bytes.fetch_add(bytes, Relaxed);
        self.settle(request);
        Ok(())
    }

    fn held_by_user_of(&self, request: &State) -> usize {
        request.user.get().and_then(|user| self.by_user.get(user)).copied().unwrap_or(0)
    }

    /// Interrupts all stalled answers, and a request that is much larger, or anonymous and slow.
    fn make_room(&mut self, asker: u64, wanted: usize, victims: Victims) -> Shortage {
        let candidates = self.accounts.values().filter(|it| match victims {
            Victims::Anonymous => it.is_anonymous,
            Victims::Own(user) => it.request.user.get().is_some_and(|own| own == user),
            Victims::OfUser(_) => true,
        });
        let is_stalled = |it: &&Account| {
            it.request.is_answering.load(Relaxed) && it.changed_at.elapsed() > STALLED
        };
        for account in candidates.clone().filter(is_stalled) {
            account.request.interrupt(Interrupt::OutOfMemory);
        }
        let gives_way = |it: &&Account| {
            it.bytes > 2 * wanted || it.is_anonymous && it.request.began.elapsed() > ANONYMOUS_TIME
        };
        let is_spared = |it: &&Account| match victims {
            Victims::OfUser(bytes) => !it.is_anonymous && self.held_by_user_of(&it.request) < bytes,
            Victims::Anonymous | Victims::Own(_) => false,
        };
        let candidates =
            candidates.filter(|it| it.request.id != asker && !is_spared(it)).filter(gives_way);
        // One that is slow to end must not protect the others.
        let is_slow = |at: Instant| at.elapsed() > WAIT_STEP * (WAIT_STEPS / 2);
        let largest = candidates
            .map(|it| (it.bytes, it.request.main_owner()))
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
        let (user, mut before) = (request.user.get(), 0);
        if let Some(old) = self.accounts.remove(&request.id) {
            *held -= old.bytes;
            self.anonymous -= if old.is_anonymous { old.bytes } else { 0 };
            before = if old.is_anonymous { 0 } else { old.bytes };
        }
        let bytes = counted(request.charged_bytes.load(Relaxed));
        if let Some(user) = user {
            match self.by_user.get_mut(user) {
                Some(sum) if *sum + bytes > before => *sum = *sum + bytes - before,
                Some(_) => drop(self.by_user.remove(user)),
                None => self.by_user.extend((bytes > 0).then(|| (user.clone(), bytes))),
            }
        }
        if bytes > 0 {
            let is_anonymous = user.is_none();
            *held += bytes;
            self.anonymous += if is_anonymous { bytes } else { 0 };
            let account = Account {
                request: Arc::clone(request),
                bytes,
                is_anonymous,
                changed_at: Instant::now(),
            };
            self.accounts.insert(request.id, account);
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
    locked(&node.0.ledger).accounts.values_mut().next().unwrap().changed_at -= 2 * STALLED;
    assert!(larger.charge().try_grow(4 << 20).is_err());
    let interruptions = [stalled, recent].map(|request| request.interruption());
    assert_eq!(interruptions, [Some(Interrupt::OutOfMemory), None]);
}

#[cfg(test)]
#[test]
fn many_requests_of_one_user_leave_room_for_another_and_do_not_end_it() {
    let node = Resources::new(64 << 20, 1);
    let charged = |user: &[u8], bytes| {
        let request = node.client("s3", ([127, 0, 0, 1], 1).into()).unlisted();
        request.set_user(user);
        let mut charge = request.charge();
        charge.grow_now(bytes).then_some((request, charge))
    };
    let crowd = Vec::from_iter(std::iter::from_fn(|| charged(b"greedy", 1 << 20)));
    assert!((48..60).contains(&crowd.len()), "{}", crowd.len());
    let (modest, _charge) = charged(b"modest", 4 << 20).unwrap();
    assert!(charged(b"greedy", 1 << 20).is_none());
    let (answer, _) = &crowd[0];
    answer.begin_answer();
    let pieces = std::iter::from_fn(|| {
        let mut piece = answer.charge();
        piece.grow_now(512 << 10).then_some(piece)
    });
    assert!(!Vec::from_iter(pieces).is_empty(), "an answer that has begun may go on");
    assert_eq!(modest.interruption(), None);
}
