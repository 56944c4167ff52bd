//! The leases that this mount has in the cluster: one for each inode that has a lock, and one for
//! each name that it has reserved for a new file.

use crate::client::lease::{Mode, Outcome, Step};
use crate::client::{self, Client, Url};
use kit::cli::report;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// How often a request is sent. After a failure, the next one goes to another node.
const TRIES: usize = 3;

/// What leases are for. Those with different purposes do not exclude each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Lock,
    Reservation,
}

pub struct Leases {
    client: Client,
    purpose: Purpose,
    /// Tells this mount from all others.
    mount: u64,
    ttl: Duration,
    sequence: AtomicU64,
    held: Mutex<BTreeMap<u64, Lease>>,
}

#[derive(Clone)]
struct Lease {
    url: Url,
    /// When the last request was sent that the cluster has confirmed. The monotonic clock stands
    /// still while the machine is suspended, and the other one can be set back.
    confirmed: (Instant, SystemTime),
    is_lost: bool,
}

impl Leases {
    pub fn new(client: Client, purpose: Purpose, ttl: Duration) -> Leases {
        let mount = RandomState::new().hash_one(std::process::id());
        let (sequence, held) = Default::default();
        Leases { client, purpose, mount, ttl, sequence, held }
    }

    /// The object whose name an inode has leased.
    pub fn url(&self, inode: u64) -> Option<Url> {
        self.held().get(&inode).map(|lease| lease.url.clone())
    }

    /// Asks whether another holder is in the way.
    pub fn test(&self, inode: u64, url: &Url, mode: Mode) -> client::Result<Outcome> {
        self.send(inode, url, Step::Test(mode))
    }

    /// Takes a lease, or converts the one that the inode has.
    pub fn set(&self, inode: u64, url: &Url, mode: Mode) -> client::Result<Outcome> {
        let (confirmed, is_held) = (now(), self.url(inode).is_some());
        let step = if is_held { Step::Convert(mode) } else { Step::Acquire(mode) };
        let outcome = self.send(inode, url, step)?;
        match outcome {
            Outcome::Done => {
                self.held().insert(inode, Lease { url: url.clone(), confirmed, is_lost: false });
            }
            Outcome::Lost if is_held => self.lose(inode, url),
            Outcome::Busy(_) | Outcome::Lost => {}
        }
        Ok(outcome)
    }

    /// If the cluster cannot be told, the lease expires.
    pub fn release(&self, inode: u64) {
        let lease = self.held().remove(&inode);
        drop(lease.map(|lease| self.send(inode, &lease.url, Step::Release)));
    }

    pub fn release_all(&self) {
        let inodes = Vec::from_iter(self.held().keys().copied());
        inodes.into_iter().for_each(|inode| self.release(inode));
    }

    /// Notes that an inode's locks no longer exclude other mounts.
    pub fn lose(&self, inode: u64, url: &Url) {
        let lost = Lease { url: url.clone(), confirmed: now(), is_lost: true };
        lost.report(self.held().insert(inode, lost.clone()).as_ref());
    }

    /// Fails if a lock may have passed to another mount.
    pub fn check(&self) -> Result<(), String> {
        // The last third is left for requests that are on their way, and for the clocks' errors.
        let age_max = self.ttl * 2 / 3;
        self.renew(age_max);
        match self.held().values().find(|lease| lease.is_lost || lease.age() > age_max) {
            Some(lease) => Err(format!("the lock on {} may be lost, so changes fail", lease.url)),
            None => Ok(()),
        }
    }

    /// Never returns.
    pub fn keep_renewing(&self) {
        loop {
            std::thread::sleep(self.ttl / 10);
            self.renew(self.ttl / 5);
        }
    }

    /// Renews the leases that are older than this.
    fn renew(&self, age: Duration) {
        let is_due = |(_, lease): &(&u64, &Lease)| !lease.is_lost && lease.age() > age;
        let due = Vec::from_iter(self.held().iter().filter(is_due).map(|(n, it)| (*n, it.clone())));
        for (inode, old) in due {
            let sent = now();
            let outcome = self.send(inode, &old.url, Step::Renew);
            let mut held = self.held();
            // It may have been released and taken again meanwhile.
            let lease = held.get_mut(&inode).filter(|lease| lease.confirmed == old.confirmed);
            match (lease, outcome) {
                (Some(lease), Ok(Outcome::Done)) => lease.confirmed = sent,
                (Some(lease), Ok(Outcome::Lost)) => {
                    // A file that has lost its reservation reports the conflict when it is closed.
                    if self.purpose == Purpose::Lock {
                        old.report(Some(lease));
                    }
                    lease.is_lost = true;
                }
                _ => {}
            }
        }
    }

    fn send(&self, inode: u64, url: &Url, step: Step) -> client::Result<Outcome> {
        let holder = format!("{:x}-{inode}", self.mount);
        let url = &match self.purpose {
            Purpose::Lock => url.clone(),
            // No file of a mount has such a key, so none can be locked under it.
            Purpose::Reservation => url.with_key(format!("{}//", url.key)),
        };
        let send = || {
            let sequence = self.sequence.fetch_add(1, Ordering::Relaxed);
            self.client.lease(url, (&holder, sequence), step, self.ttl)
        };
        let again = |last: client::Result<Outcome>, _| match last {
            Err(error) if error.is_passing() => send(),
            last => last,
        };
        (1..TRIES).fold(send(), again)
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<u64, Lease>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lease {
    fn age(&self) -> Duration {
        self.confirmed.0.elapsed().max(self.confirmed.1.elapsed().unwrap_or_default())
    }

    /// Says that it is lost, unless that was known `before`.
    fn report(&self, before: Option<&Lease>) {
        if before.is_none_or(|before| !before.is_lost) {
            report::say(&format!(
                "error: the lock on {} has passed to another mount; this mount refuses changes \
                 until the program that had it unlocks or closes the file",
                self.url
            ));
        }
    }
}

fn now() -> (Instant, SystemTime) {
    (Instant::now(), SystemTime::now())
}
