//! Lets the requests that wait for the same row share one read of it.
//!
//! A request never joins a read that has been sent, because that could miss a change which was
//! acknowledged before the request arrived. It joins the next one, which is sent as soon as fewer
//! than [`IN_FLIGHT_MAX`] are under way.

use super::keys::FILES;
use bytes::Bytes;
use handle::db::{Database, Error, Versioned};
use handle::locked;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OnceCell, Semaphore};

/// With more, a request waits less for its turn, and the row's leader gets more reads.
const IN_FLIGHT_MAX: usize = 2;
/// A read waits at most so long for its turn, so that timeouts do not add up during an outage.
const TURN_WAIT_MAX: Duration = Duration::from_millis(250);

type Outcome = Result<Option<Versioned>, Error>;

/// The rows that requests of this node are reading.
#[derive(Default)]
pub struct SharedReads(Mutex<BTreeMap<Bytes, Waiters>>);

struct Waiters {
    count: usize,
    turns: Arc<Semaphore>,
    /// The read that has not been sent yet.
    next: Arc<OnceCell<Outcome>>,
}

/// Counts a request among the waiters for a row until it is dropped.
struct Waiter<'a> {
    reads: &'a SharedReads,
    key: &'a Bytes,
    turns: Arc<Semaphore>,
    read: Arc<OnceCell<Outcome>>,
}

impl SharedReads {
    /// A row of [`FILES`], from a read that is sent after this call has begun.
    pub async fn get(&self, db: &Database, key: &Bytes) -> Outcome {
        let waiter = self.join(key);
        // If the request that sends the read is dropped, another one takes its place.
        waiter.read.get_or_init(|| Box::pin(waiter.send(db))).await.clone()
    }

    fn join<'a>(&'a self, key: &'a Bytes) -> Waiter<'a> {
        let mut rows = locked(&self.0);
        let waiters = rows.entry(key.clone()).or_insert_with(|| {
            let turns = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
            Waiters { count: 0, turns, next: Arc::default() }
        });
        waiters.count += 1;
        let (turns, read) = (Arc::clone(&waiters.turns), Arc::clone(&waiters.next));
        Waiter { reads: self, key, turns, read }
    }
}

impl Waiter<'_> {
    async fn send(&self, db: &Database) -> Outcome {
        let _turn = match self.turns.try_acquire() {
            Ok(turn) => Some(turn),
            Err(_) => db.within(TURN_WAIT_MAX, self.turns.acquire()).await.and_then(Result::ok),
        };
        if let Some(waiters) = locked(&self.reads.0).get_mut(self.key)
            && Arc::ptr_eq(&waiters.next, &self.read)
        {
            waiters.next = Arc::default();
        }
        db.get(&FILES, self.key).await
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut rows = locked(&self.reads.0);
        let waiters = rows.get_mut(self.key).expect("a waiter is counted");
        waiters.count -= 1;
        if waiters.count == 0 {
            rows.remove(self.key);
        }
    }
}
