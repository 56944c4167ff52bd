//! Which of the batches that were given to the log are durable.

use std::collections::VecDeque;

/// Which of the log's two queues a batch waits in. All records of a shard use the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoClass {
    /// For everything but topics. Either class may overtake the other.
    Normal,
    /// For the partitions of topics.
    Topics,
}

impl IoClass {
    /// Both, in the order of their numbers.
    pub const ALL: [IoClass; 2] = [IoClass::Normal, IoClass::Topics];
}

/// The batches that are not durable yet, each with its ticket and what waits for it.
///
/// Tickets count up across both classes. When a batch is durable, so are the earlier ones of its class,
/// but not necessarily those of the other class.
#[derive(Debug, Default)]
pub struct Tickets<T = ()> {
    newest: u64,
    classes: [VecDeque<(u64, T)>; 2],
}

impl<T> Tickets<T> {
    /// Notes a batch that was given to the log.
    pub fn add(&mut self, class: IoClass, ticket: u64, waiter: T) {
        assert!(ticket > self.newest, "log ticket {ticket} after {}", self.newest);
        self.newest = ticket;
        self.classes[class as usize].push_back((ticket, waiter));
    }

    /// The log has reported a ticket. Returns what waited for the batches that are durable now.
    pub fn complete(&mut self, ticket: u64) -> Vec<T> {
        let done = self.classes.iter_mut().find_map(|class| {
            let last = class.binary_search_by_key(&ticket, |(it, _)| *it).ok()?;
            Some(class.drain(..=last))
        });
        done.into_iter().flatten().map(|(_, waiter)| waiter).collect()
    }

    /// The last ticket that was added.
    pub fn newest(&self) -> u64 {
        self.newest
    }

    /// The ticket up to which the batches of both classes are durable.
    pub fn durable_through(&self) -> u64 {
        let oldest = self.classes.iter().filter_map(|class| Some(class.front()?.0)).min();
        oldest.map_or(self.newest, |ticket| ticket - 1)
    }

    /// What waits for each batch.
    pub fn waiters_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.classes.iter_mut().flatten().map(|(_, waiter)| waiter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_completes_only_its_own_class() {
        let mut tickets = Tickets::default();
        for (ticket, class) in (1..=5).zip(IoClass::ALL.into_iter().cycle()) {
            tickets.add(class, ticket, ticket);
        }
        assert_eq!((tickets.complete(5), tickets.durable_through()), (vec![1, 3, 5], 1));
        assert_eq!((tickets.complete(2), tickets.durable_through()), (vec![2], 3));
        assert_eq!((tickets.complete(4), tickets.durable_through()), (vec![4], 5));
    }
}
