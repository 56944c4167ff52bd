//! A lock in one Redis: a key with the owner's token, which only that owner extends or deletes.
//!
//! ```text
//! SET reports 5f0c… NX PX 10000     -> OK, or nil if another owner has it
//! (a script)                        -> deletes it if it is 5f0c…, and publishes to reports:free
//! ```
//!
//! redis-py's `Lock` uses its key in the same way, so the two exclude each other. Waiters subscribe
//! to releases and then all retry at once, and the first one wins.
//!
//! A user without permission for the channel can use the lock all the same: it polls while it
//! waits, and others notice its release within a second.
//!
//! Redis gives no fencing token, and a lock whose key it loses is free. So a server that restarts
//! without its last writes, or a replica that takes over without them, can grant a lock that is
//! still held. The server's clock decides when a lease expires.

use crate::{Backend, Error, Grant, end, owner};
use client::{Channel, Client, Command, Options, Value};
use std::time::{Duration, Instant};

/// A lock's key in one Redis, or in a cluster that speaks its protocol.
#[derive(Debug)]
pub struct Redis {
    key: Key,
    releases: ReleaseChannel,
}

impl Redis {
    /// The lock `name` for a new owner. It sends no request yet.
    ///
    /// # Panics
    ///
    /// If the options have no endpoint.
    pub fn new(options: &Options, name: &str) -> Redis {
        let (key, releases) =
            (Key::new(options, name, &owner()), ReleaseChannel::new(options, name));
        Redis { key, releases }
    }
}

impl Backend for Redis {
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error> {
        loop {
            let asked = Instant::now();
            let found = self.key.take(lease)?;
            if matches!(found, Found::Set | Found::Mine) {
                return Ok(Some(Grant { until: end(asked, lease), fence: None }));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            // An expiry is not published, so wait no longer than the key's TTL.
            let expires = if let Found::Taken { left } = found { left } else { lease };
            self.releases.wait(left.min(expires))?;
        }
    }

    fn keep(&mut self, lease: Duration, _: u32) -> Result<Option<Instant>, Error> {
        let asked = Instant::now();
        Ok(self.key.keep(lease)?.then(|| end(asked, lease)))
    }

    fn leave(&mut self) -> Result<bool, Error> {
        self.key.leave()
    }
}

/// The result of an attempt to set the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The key is set.
    Set,
    /// It was this owner's already: an answer was lost, or the key was set through another server.
    Mine,
    /// Another owner has the key.
    Taken {
        /// The time until it expires.
        left: Duration,
    },
}

/// The key at one server, for one owner.
#[derive(Debug)]
pub(crate) struct Key {
    client: Client,
    name: String,
    owner: String,
}

/// Extends the lease of a key that is still the owner's.
const KEEP: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                    return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end";
/// Deletes a key that is still the owner's, and tells those who wait.
const LEAVE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) \
                     redis.pcall('publish', ARGV[2], '') return 1 else return 0 end";

impl Key {
    pub fn new(options: &Options, name: &str, owner: &str) -> Key {
        let (name, owner) = (name.to_owned(), owner.to_owned());
        Key { client: Client::new(options.clone()), name, owner }
    }

    /// Tries to set the key.
    pub fn take(&mut self, lease: Duration) -> Result<Found, Error> {
        let lease_ms = lease.as_millis().to_string();
        let set = ["SET", &self.name, &self.owner, "NX", "PX", &lease_ms].map(str::to_owned);
        if self.client.call(&Command::repeatable(set))? != Value::Null {
            return Ok(Found::Set);
        }
        let look = ["GET", "PTTL"].map(|verb| Command::read([verb, &self.name]));
        let mut found = self.client.pipeline(&look).into_iter();
        let mut next = || found.next().expect("a command has an outcome");
        let (token, left) = (next()?, next()?);
        if token.text() == Some(&self.owner) && self.keep(lease)? {
            return Ok(Found::Mine);
        }
        // The TTL is negative if the key has expired meanwhile, or has no TTL. Somebody may still
        // delete a key without one.
        let left = match left.integer().unwrap_or(0) {
            -1 => lease,
            left => Duration::from_millis(u64::try_from(left).unwrap_or(0) + 1),
        };
        Ok(Found::Taken { left })
    }

    /// Extends the lease. `false`: the key is not this owner's.
    pub fn keep(&mut self, lease: Duration) -> Result<bool, Error> {
        let lease_ms = lease.as_millis().to_string();
        let words = ["EVAL", KEEP, "1", &self.name, &self.owner, &lease_ms].map(str::to_owned);
        Ok(self.client.call(&Command::repeatable(words))?.integer() == Some(1))
    }

    /// Deletes the key. `false`: it was not this owner's.
    pub fn leave(&mut self) -> Result<bool, Error> {
        let releases = releases(&self.name);
        let words = ["EVAL", LEAVE, "1", &self.name, &self.owner, &releases].map(str::to_owned);
        match self.client.call(&Command::write(words.clone())) {
            // If the first attempt has deleted the key, the retry cannot tell. So assume that it
            // was this owner's.
            Err(client::Error::Unknown { .. }) => {
                self.client.call(&Command::repeatable(words))?;
                Ok(true)
            }
            said => Ok(said?.integer() == Some(1)),
        }
    }
}

/// Where a release is published.
fn releases(name: &str) -> String {
    format!("{name}:free")
}

/// A subscription to a lock's releases.
#[derive(Debug)]
pub(crate) struct ReleaseChannel {
    options: Options,
    channel: String,
    open: Option<Channel>,
    /// The user may not subscribe to the channel.
    is_denied: bool,
}

/// How often a user who may not subscribe tries the key again.
const POLL: Duration = Duration::from_millis(50);
/// How often a subscriber does, because the owner may not be allowed to publish.
const LISTEN_MAX: Duration = Duration::from_secs(1);

impl ReleaseChannel {
    pub fn new(options: &Options, name: &str) -> ReleaseChannel {
        ReleaseChannel {
            options: options.clone(),
            channel: releases(name),
            open: None,
            is_denied: false,
        }
    }

    /// Waits at most `limit` for a release. The first call only subscribes and returns, so that the
    /// caller retries in case it has missed a release.
    pub fn wait(&mut self, limit: Duration) -> Result<(), Error> {
        if self.is_denied {
            std::thread::sleep(limit.min(POLL));
            return Ok(());
        }
        let Some(channel) = &mut self.open else {
            match Channel::open(&self.options, &self.channel) {
                Err(client::Error::Denied { .. }) => self.is_denied = true,
                opened => self.open = Some(opened?),
            }
            return Ok(());
        };
        let heard = channel.next(limit.min(LISTEN_MAX));
        if heard.is_err() {
            self.open = None;
        }
        heard?;
        Ok(())
    }
}
