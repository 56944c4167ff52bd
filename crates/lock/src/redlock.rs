//! A lock on most of several Redis servers that know nothing of each other: antirez' Redlock.
//!
//! It outlives the loss of a minority. It gives no fence, and it rests on clocks and on memory: servers that
//! forget what they had (a restart without its last writes), or whose clocks jump, give the lock away while
//! it is held. So start a server that lost its keys only when the longest lease is over.
//!
//! The servers are meant to be independent. Nodes of one cluster have the same keys, so a client that only
//! counts who said yes never gets most of them. This one sees that the key is its own there already. It is
//! the cluster's lock then, and [`Redis`](crate::redis::Redis) has it with one request instead of several.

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
    /// Where releases are heard of: any will do, since they are published on all.
    releases: Vec<ReleaseChannel>,
    /// Whether the servers turned out to have the same keys.
    share_keys: bool,
}

/// No server is waited for longer, or one that is gone would use up the lease.
const TIMEOUT: Duration = Duration::from_millis(200);
/// Those who hear of a release at the same time try again at different ones: who would share the servers
/// with others has none.
const JITTER_MAX: Duration = Duration::from_millis(10);
/// Who can hear of nothing tries again after so long.
const POLL: Duration = Duration::from_millis(100);

impl Redlock {
    /// The lock `name` on these servers, for a new owner. Nothing is asked yet.
    ///
    /// # Panics
    ///
    /// If there are no servers, or some options have no endpoint.
    pub fn new(servers: &[Options], name: &str) -> Redlock {
        Redlock::with_patience(servers, name, TIMEOUT)
    }

    /// The same for servers that may need more than 200 ms to answer. It should be little beside the lease.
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

    /// Whether most servers said yes, or why so few could say anything.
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
