//! The clients of a simulated cluster: bank transfers, list appends and followers of the feed.

use crate::checker::{History, LISTS, Outcome, Read, Record, appended};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use underpin_sql_store::Isolation::{ReadCommitted, RepeatableRead, Serializable};
use underpin_sql_store::{
    Branch, Direction, Error, Isolation, KeyRange, Locked, Mode, Store, Transaction, View, Wait,
};

pub const ACCOUNTS: u64 = 6;
const WAIT: Duration = Duration::from_millis(500);

/// A mistake of the clients, which the checker must notice.
#[derive(Clone, Copy, PartialEq)]
pub enum Bug {
    None,
    AppendsWithoutLock,
    /// The transactions of the first level really run at the second.
    Weaker(Isolation, Isolation),
}

/// What happened in all runs so far, to show that they were not idle.
#[derive(Debug, Default)]
pub struct Counts {
    pub appends: usize,
    pub large_appends: usize,
    pub branches: usize,
    pub transfers: usize,
    pub audits: usize,
    pub pipelined_batches: u64,
    pub deadlocks: usize,
    pub aborts: usize,
    pub unknown_outcomes: usize,
    pub managers_killed: usize,
    /// Appends that had their first lock when a manager was killed, and committed.
    pub survivors: usize,
    pub others_killed: usize,
    pub pauses: usize,
    pub shards_max: usize,
    pub splits: usize,
    pub merges: usize,
    pub moves: usize,
}

/// What the clients of one run share.
pub struct Shared {
    pub bug: Bug,
    pub history: Mutex<History>,
    pub violation: Mutex<Option<String>>,
    pub counts: Arc<Mutex<Counts>>,
}

pub struct Client {
    pub store: Store,
    pub shared: Arc<Shared>,
}

pub fn list_key(list: u64) -> Bytes {
    format!("list/{list:02}").into()
}

pub fn account_key(account: u64) -> Bytes {
    format!("account/{account}").into()
}

pub fn number(value: Option<&Bytes>) -> u64 {
    value.map_or(0, |value| u64::from_be_bytes(value[..].try_into().unwrap()))
}

/// Commits all prepared branches.
pub async fn finish_branches(store: &Store) -> Result<(), Error> {
    for (name, _) in Branch::list(store).await? {
        Branch::finish(&store.session(), name, true, |_| true).await?;
    }
    Ok(())
}

fn encoded(number: u64) -> Bytes {
    number.to_be_bytes().to_vec().into()
}

async fn lock(txn: &Transaction, key: &Bytes) -> Result<u64, Error> {
    let found = txn.lock_and_get(std::slice::from_ref(key), Mode::Exclusive, Wait::For(WAIT)).await;
    let Some(Locked::Value(value)) = found?.pop() else { unreachable!("nothing is skipped") };
    Ok(number(value.as_ref()))
}

impl Client {
    pub async fn work(self, until: Duration) {
        while self.store.database().now() < until {
            let isolation = [ReadCommitted, RepeatableRead, Serializable][self.draw(3) as usize];
            let txn = self.store.begin(match self.shared.bug {
                Bug::Weaker(claimed, real) if claimed == isolation => real,
                _ => isolation,
            });
            txn.set_lock_timeout(WAIT);
            if let Some(prefix) = ["account/", "list/"].get(self.draw(6) as usize) {
                txn.expect_locks(prefix.as_bytes()).expect("it is open");
            }
            let result = match self.draw(10) {
                0..2 => self.transfer(&txn).await,
                2..4 => self.audit(&txn).await,
                4 => self.follow().await.and(finish_branches(&self.store).await),
                _ => self.append(&txn, isolation).await,
            };
            match result {
                Err(Error::Deadlock) => self.counts().deadlocks += 1,
                Err(Error::Aborted(_)) => self.counts().aborts += 1,
                Err(Error::Unknown(_)) => self.counts().unknown_outcomes += 1,
                Err(Error::Internal(why)) => *self.shared.violation.lock().unwrap() = Some(why),
                Err(error @ Error::Trimmed { .. }) => {
                    *self.shared.violation.lock().unwrap() = Some(error.to_string());
                }
                _ => {}
            }
            drop(txn);
            self.pause(40).await;
        }
    }

    /// An account with nothing in it is deleted, so rows come and go.
    async fn transfer(&self, txn: &Transaction) -> Result<(), Error> {
        for amount in [-1, 1].repeat(1 + self.draw(4) as usize / 3 * 3) {
            let key = account_key(self.draw(ACCOUNTS));
            match lock(txn, &key).await?.wrapping_add_signed(amount) {
                0 => txn.delete(key)?,
                new => txn.put(key, encoded(new))?,
            }
        }
        txn.commit().await.map(|_| self.counts().transfers += 1)
    }

    /// Some audits last so long that their versions would be collected if nothing kept them.
    async fn audit(&self, txn: &Transaction) -> Result<(), Error> {
        let direction = [Direction::Forward, Direction::Backward][self.draw(2) as usize];
        let mut scan =
            txn.scan(KeyRange::of_prefix(b"account/"), direction, View::Snapshot).expecting(1);
        let mut accounts = Vec::from_iter(scan.next().await?);
        let is_long = txn.isolation() != Serializable && self.draw(15) == 0;
        self.store.database().sleep(Duration::from_millis(if is_long { 1_500 } else { 20 })).await;
        accounts.extend(scan.collect().await?);
        txn.commit().await?;
        self.counts().audits += 1;
        match accounts.iter().fold(0, |sum: u64, (_, it)| sum.wrapping_add(number(Some(it)))) {
            0 => Ok(()),
            sum => Err(Error::Internal(format!("the accounts add up to {}", sum as i64))),
        }
    }

    async fn follow(&self) -> Result<(), Error> {
        let from = self.history().known.saturating_sub(self.draw(4));
        let entries = self.store.read_feed(from, Duration::from_millis(20)).await?;
        let mut history = self.history();
        history.known = history.known.max(entries.last().map_or(0, |it| it.sequence));
        history.followed.extend(entries);
        Ok(())
    }

    /// The record is kept up to date, because the process may die at any step.
    async fn append(&self, txn: &Transaction, isolation: Isolation) -> Result<(), Error> {
        let (own, after) = (self.store.database().random(), self.history().known);
        let (reads, appends) = Default::default();
        let record =
            Record { isolation, after, reads, appends, id: 0, outcome: Outcome::RolledBack };
        self.history().records.insert(own, record);
        let note =
            |change: &dyn Fn(&mut Record)| change(self.history().records.get_mut(&own).unwrap());

        let branch = match self.draw(12) {
            0 => Branch::begin(txn, encoded(own)).await?,
            _ => None,
        };
        for _ in 0..self.draw(3) {
            let read = self.read(txn).await?;
            note(&|record| record.reads.push(read.clone()));
            self.pause(20).await;
        }
        let id = txn.next_ids(b"ids", 1).await?;
        note(&|record| record.id = id);
        // Four writes, or a long event, make a transaction large.
        let (count, padding) =
            [(1, 0), (2, 0), (2, 0), (2, 0), (2, 400), (5, 0)][self.draw(6) as usize];
        let mut managers_killed = None;
        for list in (0..count).map(|_| self.draw(LISTS)) {
            let key = list_key(list);
            if !txn.has_written(&key)? {
                let old = self.read_to_write(txn, &key).await?;
                managers_killed = managers_killed.or(Some(self.counts().managers_killed));
                txn.put(key, encoded(appended(old, own)))?;
                note(&|record| _ = record.appends.insert(list));
            }
        }
        txn.append_event([encoded(own).to_vec(), vec![0; padding]].concat().into())?;
        let is_large = padding > 0 || self.history().records[&own].appends.len() > 3;

        note(&|record| record.outcome = Outcome::Unknown);
        let result = match branch {
            Some(branch) => branch.prepare(Bytes::new()).await.map(|()| Outcome::Prepared),
            None => txn.commit().await.map(Outcome::Committed),
        };
        if !matches!(result, Err(Error::Unknown(_))) {
            note(&|record| record.outcome = result.clone().unwrap_or(Outcome::RolledBack));
        }
        let Outcome::Committed(committed) = result? else {
            self.counts().branches += 1;
            self.pause(50).await;
            return finish_branches(&self.store).await;
        };
        let (mut history, mut counts) = (self.history(), self.counts());
        history.known = history.known.max(committed.feed_sequence.expect("it had an event"));
        counts.appends += 1;
        counts.large_appends += usize::from(is_large);
        counts.survivors += usize::from(managers_killed < Some(counts.managers_killed));
        Ok(())
    }

    async fn read(&self, txn: &Transaction) -> Result<Read, Error> {
        txn.begin_statement();
        if txn.isolation() == ReadCommitted && self.draw(3) == 0 {
            // Even without a lock, the newest state has nothing that is not committed.
            let list = self.draw(LISTS);
            let value = number(txn.get(&list_key(list), View::Newest).await?.as_ref());
            return Ok(Read { lists: [(list, value)].into(), feed_sequence: None });
        }
        let lists = [(); 3].map(|()| self.draw(LISTS));
        let values = txn.get_many(&lists.map(list_key), View::Snapshot).await?;
        let lists = lists.into_iter().zip(values.iter().map(|it| number(it.as_ref()))).collect();
        Ok(Read { lists, feed_sequence: txn.snapshot_taken().map(|it| it.feed_sequence) })
    }

    /// Locks a key by itself or as a part of a range, and reads it.
    async fn read_to_write(&self, txn: &Transaction, key: &Bytes) -> Result<u64, Error> {
        if self.shared.bug != Bug::AppendsWithoutLock {
            if self.draw(5) > 0 {
                return lock(txn, key).await;
            }
            txn.lock_range(KeyRange::of_prefix(key), Mode::Exclusive, Wait::For(WAIT)).await?;
        }
        Ok(number(txn.get(key, View::Newest).await?.as_ref()))
    }

    async fn pause(&self, ms_max: u64) {
        self.store.database().sleep(Duration::from_millis(1 + self.draw(ms_max))).await;
    }

    fn draw(&self, below: u64) -> u64 {
        self.store.database().random() % below
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.shared.history.lock().unwrap()
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.shared.counts.lock().unwrap()
    }
}
