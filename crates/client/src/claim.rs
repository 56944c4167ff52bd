//! What one owner asks about one lock, each time by itself: [`Lock`](crate::Lock) is made of it, and of a
//! thread that renews.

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
    /// Acquisitions so far: sent again under its number, one is the same grant.
    count: u64,
}

/// The lock is had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Later grants have higher ones, for ever.
    pub fence: u64,
    /// Until then nobody else has it.
    pub until: Instant,
}

/// Nobody waits for longer, also with `Duration::MAX`: clocks have an end.
pub const WAIT_MAX: Duration = Duration::from_secs(365 * 86_400);

impl Claim {
    /// A new owner, whose name nobody else has. Nothing is asked yet.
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

    /// It would have the lock together with others that share it.
    #[must_use]
    pub fn shared(mut self) -> Claim {
        self.shared = true;
        self
    }

    /// The same owner on a connection of its own, where no call takes longer than this.
    pub(crate) fn on_new_connection(&self, timeout: Duration) -> Claim {
        let options = Options { timeout, ..self.options.clone() };
        let (name, owner) = (self.name.clone(), self.owner.clone());
        Claim { client: Client::new(options.clone()), options, name, owner, ..*self }
    }

    /// Stands in line for so long; `None` if it was not its turn in time.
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
        // The lease began when it was granted, and nobody here knows when that was: not before it was
        // asked for. After a long wait that says little, and a renewal says more.
        if asked.elapsed() < self.lease / 4 {
            return Ok(Some(Grant { fence, until: self.end(asked) }));
        }
        Ok(self.renew()?.map(|until| Grant { fence, until }))
    }

    /// Asks for a lease from now on: until when it lasts at least, or `None` if the lock is lost.
    pub fn renew(&mut self) -> Result<Option<Instant>, Error> {
        let asked = Instant::now();
        let lease = self.lease.as_millis().to_string();
        let words = ["LOCK.RENEW", &self.name, &self.owner, &lease].map(str::to_owned);
        let answer = self.client.call(&Command::repeatable(words))?;
        Ok(answer.integer().map(|_| self.end(asked)))
    }

    /// Gives the lock back, however often it was acquired. `false`: it had been lost before.
    pub fn release(&mut self) -> Result<bool, Error> {
        let words = ["LOCK.RELEASE", &self.name, &self.owner, "ALL"].map(str::to_owned);
        let answer = self.client.call(&Command::repeatable(words))?;
        Ok(answer.integer().is_some())
    }

    /// The cluster's clock and ours may run apart a little.
    fn end(&self, asked: Instant) -> Instant {
        asked + self.lease - self.lease / 100
    }
}
