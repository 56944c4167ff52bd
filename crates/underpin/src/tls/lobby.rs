//! Clients that have connected and not yet shaken hands.
//!
//! There is room for so many. If newcomers had to wait for a place, a few silent sockets would keep everybody
//! out. So the address that holds most places gives up its oldest, once that has had its [`GRACE`].

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long a place is safe, so that a crowd of honest clients gets through one after the other.
const GRACE: Duration = Duration::from_millis(500);
/// How long a newcomer waits while all places are safe.
const LOOK: Duration = Duration::from_millis(5);

/// The places of a door.
pub(super) struct Lobby {
    room: usize,
    guests: Mutex<Guests>,
}

#[derive(Default)]
struct Guests {
    /// By address and number: since when each is here, and what sends it away by being dropped.
    all: BTreeMap<IpAddr, BTreeMap<u64, (Instant, oneshot::Sender<()>)>>,
    count: usize,
    last: u64,
}

/// One of them; dropping it frees it.
pub(super) struct Place {
    lobby: Arc<Lobby>,
    guest: (IpAddr, u64),
    lost: oneshot::Receiver<()>,
}

impl Lobby {
    pub(super) fn new(room: usize) -> Arc<Lobby> {
        Arc::new(Lobby { room: room.max(1), guests: Mutex::default() })
    }

    /// A place for a client at this address.
    pub(super) async fn enter(self: &Arc<Self>, from: IpAddr) -> Place {
        loop {
            match self.try_enter(from) {
                Some(place) => return place,
                None => tokio::time::sleep(LOOK).await,
            }
        }
    }

    fn try_enter(self: &Arc<Self>, from: IpAddr) -> Option<Place> {
        let (mut guests, now) = (self.guests(), Instant::now());
        if guests.count >= self.room {
            let oldest = guests.all.iter().filter_map(|(address, places)| {
                let (number, (since, _)) = places.first_key_value()?;
                Some((places.len(), now - *since, (*address, *number)))
            });
            let (_, _, guest) = oldest.max().filter(|(_, age, _)| *age >= GRACE)?;
            guests.remove(guest);
        }
        let (number, (stays, lost)) = (guests.last + 1, oneshot::channel());
        guests.all.entry(from).or_default().insert(number, (now, stays));
        guests.last = number;
        guests.count += 1;
        Some(Place { lobby: Arc::clone(self), guest: (from, number), lost })
    }

    fn guests(&self) -> MutexGuard<'_, Guests> {
        self.guests.lock().expect("nobody panics with it")
    }
}

impl Guests {
    fn remove(&mut self, (address, number): (IpAddr, u64)) {
        let Some(places) = self.all.get_mut(&address) else { return };
        self.count -= usize::from(places.remove(&number).is_some());
        if places.is_empty() {
            self.all.remove(&address);
        }
    }
}

impl Place {
    /// Waits until it has gone to somebody else.
    pub(super) async fn lost(mut self) {
        let _ = (&mut self.lost).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.lobby.guests().remove(self.guest);
    }
}
