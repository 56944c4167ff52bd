//! The stored record of whose locks may be reclaimed from the next manager.
//!
//! A node cannot know whether the manager has given its locks to others while it was silent. So the
//! manager revokes that node's tickets here before it frees any of its locks. A manager that takes
//! over revokes the tickets of all nodes that did not report. Each takeover passes the record on to
//! the next epoch. Restores do not, which revokes everything.

use crate::layout::{Unused, fields};
use crate::message::Ticket;

/// With more clients than this, all tickets are revoked instead.
const CLIENTS_MAX: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReclaimRoster {
    epoch: u64,
    /// The oldest ticket that is valid, for the clients that are not listed.
    floor: Ticket,
    floors: Vec<(u64, Ticket)>,
    unused: Unused,
}

fields!(ReclaimRoster: epoch, floor, floors, unused);

impl ReclaimRoster {
    /// The roster of a new epoch, given the one that is stored.
    pub fn inherit(stored: Option<ReclaimRoster>, epoch: u64) -> ReclaimRoster {
        match stored.filter(|stored| stored.epoch + 1 == epoch) {
            Some(stored) => ReclaimRoster { epoch, ..stored },
            None => {
                let floor = Ticket { epoch, serial: 0 };
                ReclaimRoster { epoch, floor, floors: Vec::new(), unused: Unused }
            }
        }
    }

    pub fn is_valid(&self, client: u64, ticket: Ticket) -> bool {
        ticket >= self.floor_of(client)
    }

    /// Revokes the tickets of earlier managers, except for those of some clients.
    pub fn keep_only(&mut self, clients: impl Iterator<Item = u64>) {
        self.floors = clients.map(|client| (client, self.floor_of(client))).collect();
        self.floor = Ticket { epoch: self.epoch, serial: 0 };
    }

    /// Revokes a client's tickets before `next`.
    pub fn revoke(&mut self, client: u64, next: Ticket) {
        assert!(self.floor_of(client) <= next, "the floor of client {client} moves back");
        self.floors.retain(|(other, _)| *other != client);
        self.floors.push((client, next));
        if self.floors.len() > CLIENTS_MAX {
            (self.floor, self.floors) = (next, Vec::new());
        }
    }

    fn floor_of(&self, client: u64) -> Ticket {
        let listed = self.floors.iter().find(|(other, _)| *other == client);
        listed.map_or(self.floor, |(_, floor)| *floor)
    }
}
