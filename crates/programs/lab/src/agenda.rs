//! The queue of future events that drives a simulation.

use std::collections::BTreeMap;

/// Events by time. Those with equal times keep the order in which they were scheduled.
#[derive(Debug)]
pub struct Agenda<E> {
    events: BTreeMap<Ticket, E>,
    scheduled: u64,
}

/// Names a scheduled event, so that it can be cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    at: u64,
    number: u64,
}

impl<E> Default for Agenda<E> {
    fn default() -> Agenda<E> {
        Agenda { events: BTreeMap::new(), scheduled: 0 }
    }
}

impl<E> Agenda<E> {
    /// Schedules an event.
    pub fn schedule(&mut self, at: u64, event: E) -> Ticket {
        self.scheduled += 1;
        let ticket = Ticket { at, number: self.scheduled };
        self.events.insert(ticket, event);
        ticket
    }

    /// Cancels an event, unless it has happened already.
    pub fn cancel(&mut self, ticket: Ticket) {
        self.events.remove(&ticket);
    }

    /// Takes the next event and its time, if that is no later than `end`.
    pub fn next_until(&mut self, end: u64) -> Option<(u64, E)> {
        let entry = self.events.first_entry().filter(|entry| entry.key().at <= end)?;
        Some((entry.key().at, entry.remove()))
    }
}
