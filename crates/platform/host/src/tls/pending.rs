//! Limits the number of clients that have connected but not finished their TLS handshake.
//!
//! If new clients had to wait for a free slot, a few silent sockets could keep everyone out. When
//! all slots are taken, the address with the most slots therefore loses its oldest one, once that
//! is older than [`GRACE`].

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long a place is safe, so that a crowd of honest clients gets through one after the other.
const GRACE: Duration = Duration::from_millis(500);
/// How long a newcomer waits while all places are safe.
const LOOK: Duration = Duration::from_millis(5);

/// The handshake slots of one listener.
pub(super) struct PendingHandshakes {
    room: usize,
    clients: Mutex<Clients>,
}

#[derive(Default)]
struct Clients {
    /// By address and number: since when each is here, and what sends it away by being dropped.
    all: BTreeMap<IpAddr, BTreeMap<u64, (Instant, oneshot::Sender<()>)>>,
    count: usize,
    last: u64,
}

/// One slot; dropping it frees it.
pub(super) struct Slot {
    pending: Arc<PendingHandshakes>,
    client: (IpAddr, u64),
    lost: oneshot::Receiver<()>,
}

impl PendingHandshakes {
    pub(super) fn new(room: usize) -> Arc<PendingHandshakes> {
        Arc::new(PendingHandshakes { room: room.max(1), clients: Mutex::default() })
    }

    /// A slot for a client at this address.
    pub(super) async fn enter(self: &Arc<Self>, from: IpAddr) -> Slot {
        loop {
            match self.try_enter(from) {
                Some(slot) => return slot,
                None => tokio::time::sleep(LOOK).await,
            }
        }
    }

    fn try_enter(self: &Arc<Self>, from: IpAddr) -> Option<Slot> {
        let (mut clients, now) = (self.clients(), Instant::now());
        if clients.count >= self.room {
            let oldest = clients.all.iter().filter_map(|(address, slots)| {
                let (number, (since, _)) = slots.first_key_value()?;
                Some((slots.len(), now - *since, (*address, *number)))
            });
            let (_, _, client) = oldest.max().filter(|(_, age, _)| *age >= GRACE)?;
            clients.remove(client);
        }
        let (number, (stays, lost)) = (clients.last + 1, oneshot::channel());
        clients.all.entry(from).or_default().insert(number, (now, stays));
        clients.last = number;
        clients.count += 1;
        Some(Slot { pending: Arc::clone(self), client: (from, number), lost })
    }

    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().expect("nobody panics with it")
    }
}

impl Clients {
    fn remove(&mut self, (address, number): (IpAddr, u64)) {
        let Some(slots) = self.all.get_mut(&address) else { return };
        self.count -= usize::from(slots.remove(&number).is_some());
        if slots.is_empty() {
            self.all.remove(&address);
        }
    }
}

impl Slot {
    /// Waits until it has gone to somebody else.
    pub(super) async fn lost(mut self) {
        let _ = (&mut self.lost).await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.pending.clients().remove(self.client);
    }
}
