//! The single requests of one owner for one lock. [`Lock`](crate::Lock) adds a thread that renews
//! the lease.

use crate::{Client, Command, Options};
use resp_client::error::Error;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::{Duration, Instant};
use wire::resp::Value;

/// An owner and the lock that it wants.
#[derive(Debug)]
pub struct Claim {
    options: Options,
    client: Client,
    name: String,
    owner: String,
    lease: Duration,
    shared: bool,
    /// The number of the last acquisition. A retry with the same number returns the same grant.
    count: u64,
}

/// A successful acquisition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The fencing token. Every later grant has a higher one.
    pub fence: u64,
    /// No other owner can have the lock before this time.
    pub until: Instant,
}

/// The longest wait for a lock. Longer ones, such as `Duration::MAX`, are capped so that the
/// deadline cannot overflow.
pub const WAIT_MAX: Duration = Duration::from_secs(365 * 86_400);

impl Claim {
    /// Creates an owner with a unique name. It sends no request yet.
    ///
    /// # Panics
    ///
    /// If the options have no endpoint.
    pub fn new(options: &Options, name: &str, lease: Duration) -> Claim {
        let random = RandomState::new().build_hasher().finish();
        Claim {
            options: options.clone(),
            client: Client::new(options.clone()),
            name: name.to_owned(),
            owner: format!("{}-{random:016x}", std::process::id()),
            lease,
            shared: false,
            count: 0,
        }
    }

    /// Requests the lock in shared mode, in which several owners can hold it.
    #[must_use]
    pub fn shared(mut self) -> Claim {
        self.shared = true;
        self
    }

    /// The same owner on a new connection, whose calls have this timeout.
    pub(crate) fn on_new_connection(&self, timeout: Duration) -> Claim {
        let options = Options { timeout, ..self.options.clone() };
        let (name, owner) = (self.name.clone(), self.owner.clone());
        Claim { client: Client::new(options.clone()), options, name, owner, ..*self }
    }

    /// Waits in the lock's queue for up to `wait`. Returns `None` if the lock was not granted in
    /// time.
    pub fn acquire(&mut self, wait: Duration) -> Result<Option<Grant>, Error> {
        let wait = wait.min(WAIT_MAX);
        self.count += 1;
        let (lease, number) = (self.lease.as_millis().to_string(), self.count.to_string());
        let words = ["LOCK.ACQUIRE", &self.name, &self.owner, &lease, "ID", &number];
        let mut command = Command::repeatable(words.map(str::to_owned));
        if !wait.is_zero() {
            command = command.word("WAIT").word(wait.as_millis().max(1).to_string());
        }
        if self.shared {
            command = command.word("SHARED");
        }
        let asked = Instant::now();
        let answer = self.client.call_within(self.options.timeout + wait, &command)?;
        let Value::Array(items) = &answer else { return Ok(None) };
        let Some(fence) = items.first().and_then(Value::integer) else {
            return Err(Error::Refused {
                code: "ERR".into(),
                message: format!("the server answered {answer:?} where a fence was expected"),
            });
        };
        let fence = fence as u64;
        // The lease began at some unknown time after the request was sent, so it is counted from
        // the request. After a long wait that would leave little of it, so it is renewed.
        if asked.elapsed() < self.lease / 4 {
            return Ok(Some(Grant { fence, until: self.end(asked) }));
        }
        Ok(self.renew()?.map(|until| Grant { fence, until }))
    }

    /// Renews the lease. Returns the earliest time at which it can expire, or `None` if the lock is
    /// lost.
    pub fn renew(&mut self) -> Result<Option<Instant>, Error> {
        let asked = Instant::now();
        let lease = self.lease.as_millis().to_string();
        let words = ["LOCK.RENEW", &self.name, &self.owner, &lease].map(str::to_owned);
        let answer = self.client.call(&Command::repeatable(words))?;
        Ok(answer.integer().map(|_| self.end(asked)))
    }

    /// Releases the lock, however often it was acquired. Returns `false` if it had already been
    /// lost.
    pub fn release(&mut self) -> Result<bool, Error> {
        let words = ["LOCK.RELEASE", &self.name, &self.owner, "ALL"].map(str::to_owned);
        let answer = self.client.call(&Command::repeatable(words))?;
        Ok(answer.integer().is_some())
    }

    /// When a lease that was requested at `asked` expires, less 1 % for clock drift.
    fn end(&self, asked: Instant) -> Instant {
        asked + self.lease - self.lease / 100
    }
}
