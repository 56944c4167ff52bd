//! Chooses one of the archivers of an archive, by a key with a TTL in the cluster.
//!
//! Two that overlap do no harm: only one can create a point's file, and the other starts over.

use super::locked;
use crate::backup::transact;
use client::{Client, Command};
use kit::cli::report::Failed;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A standby takes over this long after the last renewal.
pub const TTL: Duration = Duration::from_secs(8);
const RENEW_AFTER: Duration = Duration::from_secs(1);

/// It asks for the lease and renews it until it is dropped.
pub struct Lease {
    held: Arc<Mutex<Held>>,
    renewer: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Default)]
struct Held {
    /// Counts how often it was acquired.
    term: u64,
    until: Option<Instant>,
}

struct Renewer {
    client: Client,
    key: String,
    owner: String,
    held: Arc<Mutex<Held>>,
}

impl Lease {
    /// The client has the commands' own bucket selected.
    pub fn start(client: Client, archive: &str) -> Result<Lease, Failed> {
        let (key, owner) = (format!("lease/{archive}"), uuid::Uuid::new_v4().to_string());
        let held = Arc::<Mutex<Held>>::default();
        let mut renewer = Renewer { client, key, owner, held: Arc::clone(&held) };
        renewer.renew()?;
        let (stop, stopped) = mpsc::channel();
        // A lease that cannot be renewed or released expires.
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(RENEW_AFTER) == Err(RecvTimeoutError::Timeout) {
                drop(renewer.renew());
            }
            drop(renewer.release());
        });
        Ok(Lease { held, renewer: Some((stop, thread)) })
    }

    /// While it is held, a number that changes if another archiver may have held it in between.
    pub fn term(&self) -> Option<u64> {
        let held = locked(&self.held);
        held.until.filter(|until| Instant::now() < *until).map(|_| held.term)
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
        let (Renewer { client, key, owner, held }, asked_at) = (self, Instant::now());
        let mut was_free = false;
        let is_ours = transact(client, |txn| {
            let holder = txn.get(&**key)?;
            was_free |= holder.is_none();
            let is_ours = holder.is_none_or(|holder| holder == *owner);
            if is_ours {
                txn.write(Command::write(["SET", key, owner, "PX", &TTL.as_millis().to_string()]));
            }
            Ok(is_ours)
        });
        let mut held = locked(held);
        held.term += u64::from(was_free);
        held.until = is_ours?.then_some(asked_at + TTL);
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
