//! The relay's loop.

use crate::destination::{Destination, Problem};
use crate::lease::Lease;
use crate::table::{Message, Outbox};
use base::Backoff;
use client::Channel;
use kit::cli::report::say;
use participant::{Result, Table};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The most rows that are held in memory.
const BATCH: usize = 256;
/// After this time a batch begins no more deliveries, so that its results are soon stored.
const BATCH_TIME: Duration = Duration::from_secs(5);
/// The wait before a row's first retry. It doubles up to the cap.
const RETRIES: Backoff = Backoff::millis(250, 30_000);
/// The wait before the relay connects again, or asks for the lock again.
const PAUSE: Duration = Duration::from_secs(1);

/// A relay for one table.
pub struct Relay {
    pub database: String,
    pub table: Table,
    /// One for each worker.
    pub destinations: Vec<Destination>,
    pub poll_interval: Duration,
    /// How long this relay may be silent before the database gives its table to another.
    pub lease_duration: Duration,
    /// How often a message may fail before it is set aside.
    pub failures_max: u32,
    /// Signals from a pub/sub channel that rows were inserted.
    pub wakeups: Option<Receiver<()>>,
}

/// What came of a batch.
#[derive(Default)]
struct Results {
    delivered: Vec<i64>,
    undelivered: Vec<(Message, Problem)>,
}

impl Relay {
    /// Relays for ever. When the database fails, it connects again.
    pub fn run(mut self) -> ! {
        let mut reported = String::new();
        loop {
            let Err(error) = self.session(&mut reported);
            report_once(&mut reported, format!("cannot use the database; retrying: {error}"));
            std::thread::sleep(PAUSE);
        }
    }

    fn session(&mut self, reported: &mut String) -> Result<std::convert::Infallible> {
        let lease = Lease::acquire(&self.database, &self.table, self.lease_duration, || {
            report_once(reported, format!("another relay has {}; standing by", self.table));
            std::thread::sleep(PAUSE);
        })?;
        let mut outbox = Outbox::open(&self.database, &self.table)?;
        // On a read-only database, the same rows would be delivered again and again.
        outbox.delete(&[-1])?;
        outbox.listen()?;
        report_once(reported, format!("relaying {}", self.table));
        loop {
            lease.check()?;
            let batch = outbox.due(now_ms(), BATCH)?;
            if batch.is_empty() {
                match &self.wakeups {
                    Some(wakeups) => drop(wakeups.recv_timeout(self.poll_interval)),
                    None => outbox.wait(self.poll_interval)?,
                }
                continue;
            }
            let Results { delivered, undelivered } = self.deliver(batch, &lease);
            outbox.delete(&delivered)?;
            for (message, problem) in undelivered {
                // After the lease has expired, the row's next attempt is another relay's to decide.
                lease.check()?;
                self.settle(&mut outbox, message, problem, reported)?;
            }
            if delivered.is_empty() {
                // This limits the rate of calls to a destination that is down.
                std::thread::sleep(Duration::from_millis(RETRIES.millis_after(0)));
            }
        }
    }

    /// Delivers different keys in parallel, and each key's messages in order until one fails.
    fn deliver(&mut self, batch: Vec<Message>, lease: &Lease) -> Results {
        let mut by_key: BTreeMap<String, Vec<Message>> = BTreeMap::new();
        for message in batch {
            by_key.entry(message.key.clone()).or_default().push(message);
        }
        let mut keys: Vec<Vec<Message>> = by_key.into_values().collect();
        keys.sort_by_key(|messages| messages[0].id);
        let workers = self.destinations.iter_mut().take(keys.len());
        let (keys, results) = (Mutex::new(keys.into_iter()), Mutex::new(Results::default()));
        let next_key = || keys.lock().expect("no worker panics").next();
        let deadline = Instant::now() + BATCH_TIME;
        let may_begin = || Instant::now() < deadline && lease.is_held();
        let work = |destination: &mut Destination| {
            while let Some(messages) = next_key() {
                for message in messages.into_iter().take_while(|_| may_begin()) {
                    let result = destination.deliver(&message);
                    let mut results = results.lock().expect("no worker panics");
                    let Err(problem) = result else {
                        results.delivered.push(message.id);
                        continue;
                    };
                    results.undelivered.push((message, problem));
                    break;
                }
            }
        };
        std::thread::scope(|scope| {
            for destination in workers {
                scope.spawn(|| work(destination));
            }
        });
        results.into_inner().expect("no worker panics")
    }

    /// Schedules a message's retry, or sets it aside.
    fn settle(
        &self,
        outbox: &mut Outbox,
        mut message: Message,
        problem: Problem,
        reported: &mut String,
    ) -> Result<()> {
        let delay_ms = RETRIES.millis_after(message.attempts);
        message.attempts += 1;
        message.failures += u32::from(!matches!(problem, Problem::Unavailable(_)));
        let (give_up, error) = match problem {
            Problem::Unavailable(error) => (false, error),
            Problem::Failed(error) => (message.failures >= self.failures_max, error),
            Problem::Refused(error) => (true, error),
        };
        message.last_error = error.chars().take(300).collect();
        let (id, error) = (message.id, &message.last_error);
        if give_up {
            say(&format!("set row {id} aside: {error:?}"));
        } else {
            report_once(reported, format!("cannot deliver; retrying: {error:?}"));
        }
        // The ids spread the retries of rows that failed together.
        let jitter_ms = id.unsigned_abs().wrapping_mul(7919) % (delay_ms / 4);
        outbox.note_failure(&message, (!give_up).then(|| now_ms() + delay_ms - jitter_ms))
    }
}

/// Subscribes to a pub/sub channel in the background. Polling covers what it misses.
pub fn subscribe(options: client::Options, name: String) -> Receiver<()> {
    let (wake, wakeups) = sync_channel(1);
    std::thread::spawn(move || {
        let mut reported = String::new();
        loop {
            let listen = || -> std::result::Result<std::convert::Infallible, client::Error> {
                let mut channel = Channel::open(&options, &name)?;
                loop {
                    // If the queue is full, the relay is going to look anyway.
                    let _ = wake.try_send(());
                    channel.next(Duration::from_secs(3600))?;
                }
            };
            let Err(error) = listen();
            report_once(&mut reported, format!("cannot listen on {name}; polling only: {error}"));
            std::thread::sleep(PAUSE);
        }
    });
    wakeups
}

/// Prints a line unless it repeats the previous one.
fn report_once(previous: &mut String, line: String) {
    if *previous != line {
        say(&line);
        *previous = line;
    }
}

fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(0)
}
