//! A key in the cluster that says how far a restore has come, so that any machine can continue it.

use super::buckets;
use super::lease::{Lease, RENEW_AFTER};
use client::{Client, Command, Options};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, say};
use serde_json::Value;
use std::time::{Duration, Instant};

/// How often a position is saved.
const SAVE_AFTER: Duration = Duration::from_secs(1);
/// A restore that was killed keeps others out for this long.
const LEASE: Duration = Duration::from_secs(4);
/// A restore into a cluster that may be in use is not continued after so long a break.
pub const DAY: Duration = Duration::from_secs(24 * 3_600);

/// The journal of one restore. That of a user who may not write system buckets keeps nothing.
pub struct RestoreJournal {
    options: Options,
    key: String,
    lifetime: Option<Duration>,
    is_allowed: bool,
    /// It has the commands' own bucket selected, once that exists.
    client: Option<Client>,
    saved_at: Option<Instant>,
    lease: Option<Lease>,
}

impl RestoreJournal {
    /// Returns it with the entry that an interrupted restore has left. It writes nothing yet.
    pub fn open(
        options: &Options,
        key: &str,
        lifetime: Option<Duration>,
    ) -> Result<(RestoreJournal, Option<Value>), Failed> {
        let system = buckets::system(&mut Client::new(options.clone()))?;
        let own = system.iter().flatten().find(|bucket| bucket.name == buckets::OWN);
        let mut client = own.map(|bucket| Client::new(buckets::selected(options, bucket)));
        let get = |client: &mut Client| client.call(&Command::read(["GET", key]));
        let found = client.as_mut().map(get).transpose().map_err(Failed::call)?;
        let entry = found.and_then(|found| serde_json::from_slice(found.bytes()?).ok());
        let (options, key, is_allowed) = (options.clone(), key.to_owned(), system.is_some());
        Ok((
            RestoreJournal {
                options,
                key,
                lifetime,
                is_allowed,
                client,
                saved_at: None,
                lease: None,
            },
            entry,
        ))
    }

    /// The same for a whole restore, of which a cluster takes one at a time.
    pub fn open_whole(
        options: &Options,
        key: &str,
        lifetime: Option<Duration>,
    ) -> Result<(RestoreJournal, Option<Value>), Failed> {
        if buckets::system(&mut Client::new(options.clone()))?.is_none() {
            return RestoreJournal::open(options, key, lifetime);
        }
        let lease = Lease::start(buckets::open_own(options)?, "restore", LEASE)?;
        let until = Instant::now() + LEASE + 2 * RENEW_AFTER;
        if lease.is_taken() {
            say("waiting to see whether another restore still runs");
        }
        while lease.is_taken() {
            if Instant::now() > until {
                return Err(another_restore());
            }
            std::thread::sleep(RENEW_AFTER / 10);
        }
        let (journal, entry) = RestoreJournal::open(options, key, lifetime)?;
        Ok((RestoreJournal { lease: Some(lease), ..journal }, entry))
    }

    /// Whether it is time to save a position.
    pub fn is_due(&self) -> bool {
        self.saved_at.is_none_or(|at| at.elapsed() >= SAVE_AFTER)
    }

    /// Replaces the entry.
    pub fn save(&mut self, entry: &Value) -> Done {
        self.saved_at = Some(Instant::now());
        if self.is_allowed && self.client.is_none() {
            self.client = Some(buckets::open_own(&self.options)?);
        }
        let set = Command::repeatable(["SET", &self.key, &entry.to_string()]);
        let expire =
            |set: Command, time: &Duration| set.word("EX").word(time.as_secs().to_string());
        self.send(&self.lifetime.iter().fold(set, expire))
    }

    /// Deletes the entry, because nothing is left to continue.
    pub fn remove(&mut self) -> Done {
        self.send(&Command::repeatable(["DEL", &self.key]))
    }

    /// Whether another restore has taken over.
    pub fn is_taken(&self) -> bool {
        self.lease.as_ref().is_some_and(Lease::is_taken)
    }

    fn send(&mut self, command: &Command) -> Done {
        if self.is_taken() {
            return Err(another_restore());
        }
        let Some(client) = &mut self.client else { return Ok(()) };
        client.call(command).map(drop).map_err(Failed::call)
    }
}

fn another_restore() -> Failed {
    Failed::new(Exit::Conflict, "another restore into this cluster is running")
        .help("let it finish, or stop it and repeat its command")
}
