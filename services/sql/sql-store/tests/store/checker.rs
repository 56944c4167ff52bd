//! Checks what the clients of a run have seen.
//!
//! Each list transaction reads some lists, appends its number to others, and puts that number into
//! the feed. The checker replays the feed, which gives every state that the store claims to have
//! had, and then looks for each read among those states as its isolation level demands.

use std::collections::{BTreeMap, BTreeSet};
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead, Serializable};
use underpin_sql_store::{Committed, FeedEntry, Isolation};

pub const LISTS: u64 = 12;

/// A list is stored as a hash of its numbers, so that it does not grow. The empty list is 0.
pub fn appended(list: u64, number: u64) -> u64 {
    list.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) ^ number
}

/// What one list transaction did.
#[derive(Clone, Debug)]
pub struct Record {
    pub isolation: Isolation,
    /// The last feed entry that anybody had been told of when it began.
    pub after: u64,
    pub reads: Vec<Read>,
    pub appends: BTreeSet<u64>,
    /// What the counter gave it.
    pub id: u64,
    pub outcome: Outcome,
}

/// What one statement saw.
#[derive(Clone, Debug)]
pub struct Read {
    pub lists: BTreeMap<u64, u64>,
    /// The last feed entry that its snapshot claimed to have.
    pub feed_sequence: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Outcome {
    RolledBack,
    Unknown,
    /// It was prepared, and every prepared branch is committed in the end.
    Prepared,
    Committed(Committed),
}

#[derive(Default)]
pub struct History {
    /// By the numbers that they append.
    pub records: BTreeMap<u64, Record>,
    /// What followers of the feed were given during the run.
    pub followed: Vec<FeedEntry>,
    /// The last feed entry that anybody has been told of.
    pub known: u64,
}

impl History {
    /// Takes the whole feed and all lists, as they are at the end.
    pub fn check(&self, feed: &[FeedEntry], lists: &[u64]) -> Result<(), String> {
        self.check_feed(feed)?;
        let (mut states, mut ids) = (vec![vec![0; LISTS as usize]], BTreeSet::new());
        let (mut places, mut timestamp) = (BTreeMap::new(), 0);
        for (place, entry) in feed.iter().enumerate() {
            let number = u64::from_be_bytes(*entry.events.first_chunk().ok_or("a short event")?);
            let record = self.records.get(&number).ok_or("a foreign event")?;
            if places.insert(number, place).is_some() {
                return Err(format!("a transaction is in the feed twice: {record:?}"));
            }
            if !ids.insert(record.id) {
                return Err(format!("an id was committed twice: {record:?}"));
            }
            if let Outcome::Committed(committed) = record.outcome {
                if committed.timestamp < timestamp || (place as u64) < record.after {
                    return Err(format!("the feed is not in commit order: {record:?}"));
                }
                timestamp = committed.timestamp;
            }
            let mut state = states[place].clone();
            for list in record.appends.iter().map(|list| *list as usize) {
                state[list] = appended(state[list], number);
            }
            states.push(state);
        }
        if states[feed.len()] != lists {
            return Err("the lists differ from the feed".into());
        }
        let check =
            |(number, record): (_, &Record)| record.check(places.get(number).copied(), &states);
        self.records.iter().try_for_each(check)
    }

    fn check_feed(&self, feed: &[FeedEntry]) -> Result<(), String> {
        let mut offset = 0;
        for (sequence, entry) in (1..).zip(feed) {
            if (entry.sequence, entry.offset) != (sequence, offset) {
                return Err(format!("entry {sequence} should begin at {offset}: {entry:?}"));
            }
            offset += entry.events.len() as u64;
        }
        match self.followed.iter().find(|it| feed.get(it.sequence as usize - 1) != Some(it)) {
            Some(entry) => Err(format!("a follower got an entry that has changed: {entry:?}")),
            None => Ok(()),
        }
    }
}

impl Record {
    fn check(&self, place: Option<usize>, states: &[Vec<u64>]) -> Result<(), String> {
        let is_as_told = match self.outcome {
            Outcome::RolledBack => place.is_none(),
            Outcome::Unknown => true,
            Outcome::Prepared => place.is_some(),
            Outcome::Committed(it) => it.feed_sequence == place.map(|place| place as u64 + 1),
        };
        if !is_as_told {
            return Err(format!("its place in the feed is {place:?}: {self:?}"));
        }
        let shows = |state: usize, read: &Read| {
            read.lists.iter().all(|(list, seen)| states[state][*list as usize] == *seen)
        };
        for read in &self.reads {
            let claimed = read.feed_sequence.map(|it| it as usize);
            if claimed.is_some_and(|state| state >= states.len() || !shows(state, read)) {
                return Err(format!("a snapshot differs from its place in the feed: {self:?}"));
            }
        }
        let shows_all = |state: usize| self.reads.iter().all(|read| shows(state, read));
        let (mut first, last) = (self.after as usize, place.unwrap_or(states.len() - 1));
        let holds = match self.isolation {
            ReadCommitted => self.reads.iter().all(|read| {
                (first..=last).find(|state| shows(*state, read)).map(|it| first = it).is_some()
            }),
            RepeatableRead => (first..=last).any(shows_all),
            Serializable => place.is_none_or(shows_all),
        };
        if holds {
            Ok(())
        } else {
            Err(format!("its reads violate {:?}: {self:?}", self.isolation))
        }
    }
}
