//! Chooses one of the archivers of an archive, or one restore, by a key with a TTL in the cluster.

use super::transact;
use client::{Client, Command};
use kit::cli::report::Failed;
use kit::handle::locked;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often it is renewed or asked for.
pub const RENEW_AFTER: Duration = Duration::from_secs(1);

/// It asks for the lease and renews it until it is dropped.
pub struct Lease {
    /// The value of the key while this process holds the lease.
    pub owner: String,
    state: Arc<Mutex<State>>,
    renewer: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Default)]
struct State {
    /// Counts how often it was acquired.
    term: u64,
    until: Option<Instant>,
    /// Whether another had it at the last answer.
    is_taken: bool,
}

struct Renewer {
    client: Client,
    key: String,
    owner: String,
    ttl: Duration,
    state: Arc<Mutex<State>>,
}

impl Lease {
    /// The client has the commands' own bucket selected. The lease ends `ttl` after a renewal.
    pub fn start(client: Client, name: &str, ttl: Duration) -> Result<Lease, Failed> {
        let (key, owner) = (format!("lease/{name}"), uuid::Uuid::new_v4().to_string());
        let state = Arc::<Mutex<State>>::default();
        let mut renewer =
            Renewer { client, key, owner: owner.clone(), ttl, state: Arc::clone(&state) };
        renewer.renew()?;
        let (stop, stopped) = mpsc::channel();
        // A lease that cannot be renewed or released expires.
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(RENEW_AFTER) == Err(RecvTimeoutError::Timeout) {
                drop(renewer.renew());
            }
            drop(renewer.release());
        });
        Ok(Lease { owner, state, renewer: Some((stop, thread)) })
    }

    /// While it is held, a number that changes if another may have held it in between.
    pub fn term(&self) -> Option<u64> {
        let state = locked(&self.state);
        state.until.filter(|until| Instant::now() < *until).map(|_| state.term)
    }

    /// Whether another is known to hold it.
    pub fn is_taken(&self) -> bool {
        locked(&self.state).is_taken
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.renewer.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

impl Renewer {
    fn renew(&mut self) -> Result<(), Failed> {
        let (Renewer { client, key, owner, ttl, state }, asked_at) = (self, Instant::now());
        let mut was_free = false;
        let is_ours = transact(client, |txn| {
            let holder = txn.get(&**key)?;
            was_free |= holder.is_none();
            let is_ours = holder.is_none_or(|holder| holder == *owner);
            if is_ours {
                txn.write(Command::write(["SET", key, owner, "PX", &ttl.as_millis().to_string()]));
            }
            Ok(is_ours)
        });
        let mut state = locked(state);
        state.term += u64::from(was_free);
        state.is_taken = !is_ours?;
        state.until = (!state.is_taken).then_some(asked_at + *ttl);
        Ok(())
    }

    fn release(&mut self) -> Result<(), Failed> {
        transact(&mut self.client, |txn| {
            if txn.get(&*self.key)?.is_some_and(|holder| holder == self.owner) {
                txn.write(Command::write(["DEL", &self.key]));
            }
            Ok(())
        })
    }
}
