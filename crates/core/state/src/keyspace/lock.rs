//! Distributed locks, each with its holders, its queue of waiters and a fencing token.
//!
//! A lock is granted for a *lease*, which its holder renews. A holder that is paused or cut off by a
//! network partition may lose the lock without knowing. Every grant therefore comes with a fencing
//! token (a *fence*), which only grows. A write that names its fence is refused once another owner has
//! the lock.
//!
//! ```text
//! acquire a, 10 s        granted, fence 1700000000000
//! acquire b, 10 s        waits: a is before it
//! ... a is silent for 10 s of the shard's time
//!                        b: granted, fence 1700000010000
//! write of a with its fence   refused
//! ```
//!
//! The queue is stored with the lock, so its order survives a change of leader. A new leader counts
//! leases from its own election, so an outage never shortens one. It skips the waiters that have not
//! asked again within [`GRACE_MS`].
//!
//! Clients name the owners. An owner may acquire its lock again, and must release it as often. A *shared*
//! lock can have several holders, but a shared request waits behind an earlier exclusive one.

use super::Bucket;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::VecDeque;

/// Where locks lie: beside the buckets, so that no key meets one and no FLUSHALL ends one.
pub const BUCKET: Bucket = Bucket(u16::MAX);
/// How long a new leader waits for those in line to come back, in milliseconds.
pub const GRACE_MS: u64 = 3_000;
/// The longest lease, in milliseconds: a day.
pub const LEASE_MS_MAX: u64 = 86_400_000;
/// How many may stand in line.
pub const LINE_MAX: usize = 10_000;

/// A lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lock {
    /// The newest fence that was given out.
    pub fence: u64,
    /// Who has it: one, or several that share it.
    pub holders: Vec<Holder>,
    /// Who waits, first come first.
    pub line: VecDeque<Waiting>,
}

/// Somebody that has a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// Its name.
    pub owner: Bytes,
    /// Together with others.
    pub shared: bool,
    /// How often it has it.
    pub count: u32,
    /// Its fence.
    pub fence: u64,
    /// Its lease, in milliseconds.
    pub lease_ms: u64,
    /// When that ends, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// It was its turn in line, and it has not heard so yet.
    pub called: bool,
    /// The request that it was last granted for, if that has a number: asked again, it is the same grant.
    pub request: Bytes,
}

/// Somebody in line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// Its name.
    pub owner: Bytes,
    /// Would share it.
    pub shared: bool,
    /// The lease that it wants, in milliseconds.
    pub lease_ms: u64,
    /// The request's number, if it has one.
    pub request: Bytes,
}

/// What a lock needs to know about its shard.
pub struct LockContext<'a> {
    /// The shard's time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// When this leader began, in the same time.
    pub led_since_ms: u64,
    /// Whether this owner still waits here.
    pub waits: &'a dyn Fn(&[u8]) -> bool,
}

/// The result of a request for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquisition {
    /// It is the owner's, with this fence, until this time.
    Granted {
        /// The fence.
        fence: u64,
        /// When the lease ends, in milliseconds since the Unix epoch.
        until_ms: u64,
    },
    /// Others are before it; the first of their leases ends then.
    Waits {
        /// In milliseconds since the Unix epoch.
        until_ms: u64,
    },
    /// The owner shares it already, and wants it for itself: it would wait for itself.
    Shares,
    /// Too many stand in line.
    Crowded,
}

impl Lock {
    /// An owner wants the lock. If it is not `patient`, it does not stand in line. Those whose turn it
    /// became are added to `called`.
    pub fn acquire(
        &mut self,
        context: &LockContext,
        request: Waiting,
        patient: bool,
        called: &mut Vec<Bytes>,
    ) -> Acquisition {
        self.go_on(context, called);
        if let Some(holder) = self.holders.iter_mut().find(|holder| holder.owner == request.owner) {
            let same =
                holder.called || !request.request.is_empty() && holder.request == request.request;
            if holder.shared && !request.shared {
                return Acquisition::Shares;
            }
            holder.count += u32::from(!same);
            if !request.request.is_empty() {
                holder.request = request.request;
            }
            holder.called = false;
            holder.until_ms = holder.until_ms.max(context.now_ms + request.lease_ms);
            holder.lease_ms = request.lease_ms;
            called.retain(|owner| *owner != request.owner);
            return Acquisition::Granted { fence: holder.fence, until_ms: holder.until_ms };
        }
        let place = self.line.iter().position(|waiting| waiting.owner == request.owner);
        if place.is_none() && self.line.is_empty() && self.fits(request.shared) {
            let holder = self.grant(context.now_ms, request, false);
            return Acquisition::Granted { fence: holder.fence, until_ms: holder.until_ms };
        }
        match (place, patient) {
            (None, true) if self.line.len() >= LINE_MAX => return Acquisition::Crowded,
            (None, true) => self.line.push_back(request),
            (Some(place), false) => {
                self.line.remove(place);
                self.go_on(context, called);
            }
            (Some(place), true) if self.line[place] != request => {
                self.line[place] = request.clone();
                return self.acquire(context, request, patient, called);
            }
            _ => {}
        }
        Acquisition::Waits { until_ms: self.next_end(context).unwrap_or(context.now_ms) }
    }

    /// A holder wants to keep the lock: when its lease ends now, or `None` if it has lost it.
    pub fn renew(
        &mut self,
        context: &LockContext,
        owner: &[u8],
        lease_ms: Option<u64>,
    ) -> Option<u64> {
        let holder = self.holders.iter_mut().find(|holder| holder.owner == owner)?;
        if end(holder, context) <= context.now_ms {
            return None;
        }
        holder.lease_ms = lease_ms.unwrap_or(holder.lease_ms);
        holder.until_ms = context.now_ms + holder.lease_ms;
        Some(holder.until_ms)
    }

    /// A holder gives the lock back, once or for all: how often it still has it, or `None` if it has
    /// lost it.
    pub fn release(
        &mut self,
        context: &LockContext,
        owner: &[u8],
        wholly: bool,
        called: &mut Vec<Bytes>,
    ) -> Option<u32> {
        let at = self.holders.iter().position(|holder| holder.owner == owner)?;
        let lost = end(&self.holders[at], context) <= context.now_ms;
        let count = if wholly { 0 } else { self.holders[at].count - 1 };
        match count {
            0 => drop(self.holders.remove(at)),
            _ => self.holders[at].count = count,
        }
        self.go_on(context, called);
        (!lost).then_some(count)
    }

    /// The holder with this fence, unless its lease is over or the lock went on.
    pub fn fenced(&self, fence: u64, now_ms: u64) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.fence == fence && holder.until_ms > now_ms)
    }

    /// Takes the lock from those whose lease is over, and gives it to those whose turn it is.
    pub fn go_on(&mut self, context: &LockContext, called: &mut Vec<Bytes>) {
        self.holders.retain(|holder| end(holder, context) > context.now_ms);
        let settled = context.now_ms > context.led_since_ms + GRACE_MS;
        while let Some(first) = self.line.front() {
            if settled && !(context.waits)(&first.owner) {
                self.line.pop_front();
                continue;
            }
            if !self.fits(first.shared) {
                break;
            }
            let Some(first) = self.line.pop_front() else { break };
            called.push(first.owner.clone());
            self.grant(context.now_ms, first, true);
        }
    }

    /// When the first of the leases ends.
    pub fn next_end(&self, context: &LockContext) -> Option<u64> {
        self.holders.iter().map(|holder| end(holder, context)).min()
    }

    /// Until when the lock must be remembered, in milliseconds since the Unix epoch.
    pub fn kept_until_ms(&self, now_ms: u64) -> u64 {
        /// Longer than any shard is without a leader and comes back by itself.
        const SPARE_MS: u64 = 3_600_000;
        match self.holders.iter().map(|holder| holder.until_ms).max() {
            Some(end) => end + SPARE_MS,
            // The next fence must be above the last one, also when nothing is left of that.
            None => (self.fence + 1).max(now_ms + 1_000),
        }
    }

    fn fits(&self, shared: bool) -> bool {
        self.holders.is_empty() || shared && self.holders.iter().all(|holder| holder.shared)
    }

    fn grant(&mut self, now_ms: u64, request: Waiting, called: bool) -> &Holder {
        let Waiting { owner, shared, lease_ms, request } = request;
        self.fence = (self.fence + 1).max(now_ms);
        let (fence, until_ms) = (self.fence, now_ms + lease_ms);
        let holder = Holder { owner, shared, count: 1, fence, lease_ms, until_ms, called, request };
        self.holders.push(holder);
        self.holders.last().expect("just granted")
    }

    /// The lock's bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.varint(self.fence);
        out.varint(self.holders.len() as u64);
        for holder in &self.holders {
            out.blob(&holder.owner);
            out.u8(u8::from(holder.shared) | u8::from(holder.called) << 1);
            out.varint(u64::from(holder.count));
            out.varint(holder.fence);
            out.varint(holder.lease_ms);
            out.varint(holder.until_ms);
            out.blob(&holder.request);
        }
        out.varint(self.line.len() as u64);
        for waiting in &self.line {
            out.blob(&waiting.owner);
            out.bool(waiting.shared);
            out.varint(waiting.lease_ms);
            out.blob(&waiting.request);
        }
        out.finish()
    }

    /// The inverse of [`Lock::encode`].
    pub fn decode(bytes: Bytes) -> Result<Lock, DecodeError> {
        let mut r = Reader::new(bytes);
        match r.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of a lock", seen)),
        }
        let mut lock = Lock { fence: r.varint()?, ..Lock::default() };
        for _ in 0..r.varint()? {
            let (owner, flags) = (r.blob()?, r.u8()?);
            lock.holders.push(Holder {
                owner,
                shared: flags & 1 != 0,
                called: flags & 2 != 0,
                count: r.varint()? as u32,
                fence: r.varint()?,
                lease_ms: r.varint()?,
                until_ms: r.varint()?,
                request: r.blob()?,
            });
        }
        for _ in 0..r.varint()? {
            let (owner, shared, lease_ms) = (r.blob()?, r.bool()?, r.varint()?);
            lock.line.push_back(Waiting { owner, shared, lease_ms, request: r.blob()? });
        }
        r.end()?;
        Ok(lock)
    }
}

const FORMAT: u8 = 1;

/// When a holder's lease ends: a new leader grants it whole again.
fn end(holder: &Holder, context: &LockContext) -> u64 {
    holder.until_ms.max(context.led_since_ms + holder.lease_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_700_000_000_000;

    /// A lock and its time; who waits is who was told to.
    struct Story {
        lock: Lock,
        now_ms: u64,
        led_since_ms: u64,
        gone: Vec<&'static str>,
        called: Vec<Bytes>,
    }

    impl Story {
        fn new() -> Story {
            let (lock, gone, called) = (Lock::default(), Vec::new(), Vec::new());
            Story { lock, now_ms: NOON, led_since_ms: NOON - 60_000, gone, called }
        }

        fn with<T>(
            &mut self,
            work: impl FnOnce(&mut Lock, &LockContext, &mut Vec<Bytes>) -> T,
        ) -> T {
            let gone = &self.gone;
            let waits = |owner: &[u8]| !gone.iter().any(|name| name.as_bytes() == owner);
            let context =
                LockContext { now_ms: self.now_ms, led_since_ms: self.led_since_ms, waits: &waits };
            let result = work(&mut self.lock, &context, &mut self.called);
            self.lock = Lock::decode(self.lock.encode()).unwrap();
            result
        }

        fn wants(&mut self, owner: &'static str, shared: bool) -> Option<u64> {
            let (owner, request) = (Bytes::from_static(owner.as_bytes()), Bytes::new());
            let request = Waiting { owner, shared, lease_ms: 10_000, request };
            match self.with(|lock, context, called| lock.acquire(context, request, true, called)) {
                Acquisition::Granted { fence, .. } => Some(fence),
                _ => None,
            }
        }

        fn releases(&mut self, owner: &'static str) -> Option<u32> {
            self.with(|lock, context, called| {
                lock.release(context, owner.as_bytes(), false, called)
            })
        }

        fn called(&mut self) -> Vec<String> {
            let called = std::mem::take(&mut self.called);
            called.iter().map(|owner| String::from_utf8_lossy(owner).into_owned()).collect()
        }
    }

    #[test]
    fn it_goes_to_the_next_in_line_with_a_higher_fence() {
        let mut story = Story::new();
        let first = story.wants("a", false).unwrap();
        assert_eq!((story.wants("b", false), story.wants("c", false)), (None, None));
        assert_eq!(story.releases("a"), Some(0));
        assert_eq!(story.called(), ["b"]);
        // It hears of it by asking again, and has it once.
        let second = story.wants("b", false).unwrap();
        assert!(second > first);
        assert_eq!(story.lock.holders[0].count, 1);
        assert_eq!(story.lock.fenced(first, story.now_ms), None);
        assert_eq!(story.releases("b"), Some(0));
        assert_eq!(story.called(), ["c"]);
    }

    #[test]
    fn a_holder_that_stops_for_longer_than_its_lease_loses_it() {
        let mut story = Story::new();
        let first = story.wants("a", false).unwrap();
        assert_eq!(story.wants("b", false), None);
        story.now_ms += 9_999;
        assert_eq!(story.wants("b", false), None);
        assert!(story.lock.fenced(first, story.now_ms).is_some());
        story.now_ms += 1;
        assert!(story.wants("b", false).unwrap() > first);
        assert_eq!(story.with(|lock, context, _| lock.renew(context, b"a", None)), None);
        assert_eq!(story.releases("a"), None);
        assert_eq!(story.lock.fenced(first, story.now_ms), None);
    }

    #[test]
    fn those_who_share_it_have_it_together_and_pass_nobody_in_line() {
        let mut story = Story::new();
        assert!(story.wants("r1", true).is_some() && story.wants("r2", true).is_some());
        assert_eq!((story.wants("w", false), story.wants("r3", true)), (None, None));
        story.releases("r1");
        assert!(story.called().is_empty());
        story.releases("r2");
        assert_eq!(story.called(), ["w"]);
        story.wants("r4", true);
        story.releases("w");
        assert_eq!(story.called(), ["r3", "r4"]);
    }

    #[test]
    fn an_owner_that_has_it_may_have_it_again() {
        let mut story = Story::new();
        let fence = story.wants("a", false);
        assert_eq!(story.wants("a", false), fence);
        assert_eq!((story.releases("a"), story.releases("a")), (Some(1), Some(0)));
        assert_eq!(story.releases("a"), None);
    }

    #[test]
    fn a_new_leader_grants_full_leases_again_and_passes_over_who_is_gone() {
        let mut story = Story::new();
        story.wants("a", false);
        assert_eq!((story.wants("b", false), story.wants("c", false)), (None, None));
        // Nobody led for a minute.
        story.now_ms += 60_000;
        story.led_since_ms = story.now_ms;
        assert_eq!(story.wants("c", false), None);
        assert_eq!(
            story.with(|lock, context, _| lock.renew(context, b"a", None)),
            Some(NOON + 70_000)
        );
        story.gone.push("b");
        story.now_ms += GRACE_MS + 1;
        story.releases("a");
        assert_eq!(story.called(), ["c"]);
    }

    #[test]
    fn fences_grow_even_after_the_lock_was_forgotten() {
        let mut story = Story::new();
        let mut last = 0;
        for _ in 0..5_000 {
            let fence = story.wants("a", false).unwrap();
            assert!(fence > last);
            last = fence;
            story.releases("a");
        }
        assert!(story.lock.kept_until_ms(story.now_ms) > last);
    }
}
