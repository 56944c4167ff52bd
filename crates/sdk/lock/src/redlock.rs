//! A lock on a majority of several independent Redis servers: antirez' Redlock.
//!
//! It survives the loss of a minority. It gives no fencing token, and relies on the servers' clocks
//! and durability: servers that restart without their last writes, or whose clocks jump, can grant
//! a lock that is still held. So wait for the longest lease before starting a server that has lost
//! its keys.
//!
//! The nodes of one cluster are not independent, since they have the same keys. There, a client
//! that only counts successful `SET`s never gets a majority. This one also counts the servers on
//! which the key already has its own token. That works, but [`Redis`](crate::redis::Redis) takes
//! the same lock with one request instead of several.

use crate::redis::{Found, Key, ReleaseChannel};
use crate::{Backend, Error, Grant, end, owner};
use client::Options;
use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::{Duration, Instant};

/// A lock's key on several servers.
#[derive(Debug)]
pub struct Redlock {
    keys: Vec<Key>,
    /// The release channel of each server. Any one is enough, since releases are published on all.
    releases: Vec<ReleaseChannel>,
    /// Whether the servers turned out to have the same keys.
    share_keys: bool,
}

/// The default timeout for one server, so that a dead one does not use up the lease.
const TIMEOUT: Duration = Duration::from_millis(200);
/// The longest random delay before a retry. Waiters that retried together could split the servers,
/// so that none gets a majority.
const JITTER_MAX: Duration = Duration::from_millis(10);
/// A waiter that receives no release retries after this time.
const POLL: Duration = Duration::from_millis(100);

impl Redlock {
    /// The lock `name` on these servers, for a new owner. It sends no request yet.
    ///
    /// # Panics
    ///
    /// If there are no servers, or some options have no endpoint.
    pub fn new(servers: &[Options], name: &str) -> Redlock {
        Redlock::with_patience(servers, name, TIMEOUT)
    }

    /// Like [`Redlock::new`], with another timeout for each server than 200 ms. It should be much
    /// shorter than the lease.
    ///
    /// # Panics
    ///
    /// As [`Redlock::new`].
    pub fn with_patience(servers: &[Options], name: &str, patience: Duration) -> Redlock {
        assert!(!servers.is_empty(), "Redlock needs at least one server");
        let hurried = |options: &Options| Options {
            timeout: patience.min(options.timeout),
            connect_timeout: patience.min(options.connect_timeout),
            rounds_max: 1,
            ..options.clone()
        };
        let (servers, owner): (Vec<_>, _) = (servers.iter().map(hurried).collect(), owner());
        let keys = servers.iter().map(|options| Key::new(options, name, &owner)).collect();
        let releases = servers.iter().map(|options| ReleaseChannel::new(options, name)).collect();
        Redlock { keys, releases, share_keys: false }
    }

    /// Asks all servers at once.
    fn all<T: Send>(&mut self, ask: impl Fn(&mut Key) -> T + Sync) -> Vec<T> {
        let ask = &ask;
        thread::scope(|scope| {
            let (first, others) = self.keys.split_first_mut().expect("at least one server");
            let others: Vec<_> =
                others.iter_mut().map(|key| scope.spawn(move || ask(key))).collect();
            let mut answers = vec![ask(first)];
            answers.extend(others.into_iter().map(|one| one.join().expect("asking panics never")));
            answers
        })
    }

    /// Whether a majority said yes. It is an error if no majority has answered.
    fn most(&self, answers: &[Result<bool, Error>]) -> Result<bool, Error> {
        let most = self.keys.len() / 2 + 1;
        let yes = answers.iter().filter(|answer| **answer == Ok(true)).count();
        let failed = answers.iter().filter_map(|answer| answer.as_ref().err());
        match failed.clone().next() {
            _ if yes >= most => Ok(true),
            Some(why) if answers.len() - failed.count() < most => Err(why.clone()),
            _ => Ok(false),
        }
    }

    /// One attempt on all servers.
    fn attempt(&mut self, lease: Duration) -> Result<Option<Grant>, Error> {
        let asked = Instant::now();
        let found = self.all(|key| key.take(lease));
        let until = end(asked, lease);
        self.share_keys = found.contains(&Ok(Found::Set)) && found.contains(&Ok(Found::Mine));
        let mine = |found: &Found| matches!(found, Found::Set | Found::Mine);
        let answers: Vec<_> =
            found.into_iter().map(|found| found.as_ref().map(mine).map_err(Clone::clone)).collect();
        let had = self.most(&answers);
        if had == Ok(true) && Instant::now() < until {
            return Ok(Some(Grant { until, fence: None }));
        }
        self.all(|key| drop(key.leave()));
        had.map(|_| None)
    }
}

impl Backend for Redlock {
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error> {
        loop {
            if let Some(grant) = self.attempt(lease)? {
                return Ok(Some(grant));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            let chance = RandomState::new().hash_one(0);
            let at = chance as usize % self.releases.len();
            if self.releases[at].wait(left.min(POLL)).is_err() {
                thread::sleep(left.min(POLL));
            }
            thread::sleep(
                JITTER_MAX.mul_f64((chance >> 32) as f64 / f64::from(u32::MAX)).min(left),
            );
        }
    }

    fn keep(&mut self, lease: Duration, _: u32) -> Result<Option<Instant>, Error> {
        let asked = Instant::now();
        let answers = self.all(|key| key.keep(lease));
        Ok(self.most(&answers)?.then(|| end(asked, lease)))
    }

    fn leave(&mut self) -> Result<bool, Error> {
        let answers = self.all(Key::leave);
        if self.share_keys { Ok(answers.contains(&Ok(true))) } else { self.most(&answers) }
    }
}
