//! Optimistic transactions: their writes commit atomically if nothing that they read has changed.
//!
//! Each attempt has its own connection, since the node tracks reads by connection. The closure owns
//! the [`Transaction`], so it can be any `async move` block, and returns it by dropping it.

use crate::command::Command;
use crate::error::{Error, Failure};
use crate::pool::{Conn, Pool};
use crate::steps::{self, Answers, Ask, End, Values};
use bytes::Bytes;
use handle::{Range, Word, locked};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wire::resp::Value;

/// One attempt at a [transaction](crate::Cluster::transact). It performs reads, and collects the
/// writes to commit.
pub struct Transaction {
    /// It is `Some` until this is dropped.
    state: Option<Try>,
    back: Arc<Mutex<Option<Try>>>,
}

struct Try {
    pool: Arc<Pool>,
    deadline: Duration,
    link: Link,
    known: Values,
    /// The values that `set` and `delete` have given to keys.
    written: Values,
    writes: Vec<Command>,
    /// `LOCK.FENCED name fence`.
    fence: Option<Command>,
}

enum Link {
    /// Nothing was read yet.
    Unused,
    Open(Conn),
    /// The connection is lost, and with it the node's record of the reads.
    Lost,
    /// Something changed while it was read.
    Overtaken,
    /// The node refused to track the reads, and retrying would not help.
    Refused(Error),
}

impl Transaction {
    /// The value of a key, after this transaction's own [`set`](Self::set) and [`delete`](Self::delete).
    pub async fn get(&mut self, key: impl Word) -> Result<Option<Bytes>, Error> {
        let (state, key) = (self.state(), key.into_bytes());
        match state.written.get(&key) {
            Some(value) => Ok(value.clone()),
            None => steps::get(state, key).await,
        }
    }

    /// The string keys of a range with their values, in order, including this transaction's own
    /// `set` and `delete`. Every key with the common prefix of the range's two ends counts as read,
    /// even one that does not exist yet.
    pub async fn range(&mut self, range: &Range) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let state = self.state();
        let own = state.written.range(range.keys().start.clone()..);
        let own = own.take_while(|(key, _)| range.keys().contains(key));
        let own: Values = own.map(|(key, value)| (key.clone(), value.clone())).collect();
        // Each of its own writes may delete one of the keys, so read that many more.
        let wider = range.clone().limit(range.entries_max().saturating_add(own.len()));
        let mut all = BTreeMap::from_iter(steps::range(state, &wider, true).await?);
        for (key, value) in own {
            match value {
                Some(value) => all.insert(key, value),
                None => all.remove(&key),
            };
        }
        Ok(range.select(all.into_iter()))
    }

    /// Runs any command that reads only this key, such as `HGETALL` or `LRANGE`. It does not see
    /// this transaction's own writes. Every key that has this key as a prefix counts as read, since
    /// only that detects a list which is created and emptied before the commit.
    pub async fn read(&mut self, key: impl Word, command: &Command) -> Result<Value, Error> {
        command.check_shareable()?;
        if command.is_write() {
            return Err(Error::refused(
                "ERR `read` was given a command that writes: give it to `write`",
            ));
        }
        let key = key.into_bytes();
        let commands = [steps::guard(&key), Command::read(["WATCH"]).word(key), command.clone()];
        steps::last(self.state(), &commands).await
    }

    /// Sets the key at the commit.
    pub fn set(&mut self, key: impl Word, value: impl Word) {
        let (key, value) = (key.into_bytes(), value.into_bytes());
        self.write(Command::write(["SET"]).word(key.clone()).word(value.clone()));
        self.state().written.insert(key, Some(value));
    }

    /// Deletes the key at the commit.
    pub fn delete(&mut self, key: impl Word) {
        let key = key.into_bytes();
        self.write(Command::write(["DEL"]).word(key.clone()));
        self.state().written.insert(key, None);
    }

    /// Queues any other write, which this transaction's reads do not see. If it fails during the
    /// commit, as `INCR` of a list does, the other writes still take effect, as in Redis. That
    /// partial outcome is reported as [`Error::Unknown`].
    pub fn write(&mut self, command: Command) {
        self.state().writes.push(command);
    }

    /// Commits the transaction only while this lock is held with this fencing token, and fails with
    /// `FENCED` otherwise. A later call replaces an earlier one.
    pub fn fenced(&mut self, lock: impl Word, fence: u64) {
        self.state().fence =
            Some(Command::read(["LOCK.FENCED"]).word(lock).word(fence.to_string()));
    }

    fn state(&mut self) -> &mut Try {
        self.state.as_mut().expect("it is there until the drop")
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        *locked(&self.back) = self.state.take();
    }
}

/// Runs `work` until it commits, fails for good, or times out.
pub(crate) async fn run<T, F>(
    pool: &Arc<Pool>,
    timeout: Duration,
    mut work: impl FnMut(Transaction) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let (mut tries, mut conflict) = (pool.tries(timeout), false);
    loop {
        let back = Arc::new(Mutex::new(None));
        let state = Some(Try::new(pool, tries.deadline));
        let result = work(Transaction { state, back: Arc::clone(&back) }).await;
        let Some(mut state) = locked(&back).take() else {
            return Err(Error::refused(
                "ERR a transaction outlived its work: drop it before that ends",
            ));
        };
        // An error may come from inconsistent reads, so it is returned only after the reads are
        // validated.
        if result.is_err() {
            state.writes.clear();
        }
        let writes = !state.writes.is_empty();
        match state.commit().await {
            Ok(true) => return result,
            Ok(false) => conflict = true,
            Err(Failure::Final(error)) => return result.and(Err(error)),
            Err(Failure::Open { sent_to, reason }) if writes => {
                return Err(Error::Unknown { sent_to, reason, tried: pool.tried() });
            }
            Err(Failure::Open { .. } | Failure::NotDone | Failure::Unreachable) => {}
        }
        if !tries.again().await {
            let late = Error::NotDone { tried: pool.tried(), timeout: true };
            return Err(if conflict { steps::conflict() } else { late });
        }
    }
}

/// Reads a range without tracking it for conflicts.
pub(crate) async fn unguarded(
    mut transaction: Transaction,
    range: &Range,
) -> Result<Vec<(Bytes, Bytes)>, Error> {
    let state = transaction.state();
    let found = steps::range(state, range, false).await;
    match std::mem::replace(&mut state.link, Link::Unused) {
        Link::Open(conn) => state.pool.take_back(conn),
        other => state.link = other,
    }
    found
}

impl Try {
    fn new(pool: &Arc<Pool>, deadline: Duration) -> Try {
        let (known, written, writes) = Default::default();
        Try {
            pool: Arc::clone(pool),
            deadline,
            link: Link::Unused,
            known,
            written,
            writes,
            fence: None,
        }
    }

    /// Its connection, which counts as lost until it is put back.
    async fn conn(&mut self) -> Result<Conn, Failure> {
        match std::mem::replace(&mut self.link, Link::Lost) {
            Link::Unused => self.pool.lend(self.deadline).await,
            Link::Open(conn) => Ok(conn),
            Link::Lost | Link::Overtaken => Err(Failure::NotDone),
            Link::Refused(error) => Err(Failure::Final(error)),
        }
    }

    /// Commits, and returns `false` if something that it read has changed.
    async fn commit(mut self) -> Result<bool, Failure> {
        match self.link {
            Link::Unused if self.writes.is_empty() && self.fence.is_none() => return Ok(true),
            Link::Overtaken => return Ok(false),
            _ => {}
        }
        self.writes.iter().try_for_each(Command::check_shareable).map_err(Failure::Final)?;
        let mut commands = vec![Command::read(["MULTI"])];
        commands.append(&mut self.writes);
        commands.push(self.fence.clone().map_or(Command::write(["EXEC"]), |it| it.word("EXEC")));
        let conn = self.conn().await?;
        let (conn, answers) = self.pool.exchange(conn, &commands, self.deadline).await?;
        let sent_to = self.pool.endpoint_of(&conn).to_owned();
        if answers[0].is_err() && answers[1..].iter().any(Result::is_ok) {
            let reason =
                "MULTI was refused, so each write stood alone: allow the user @transaction".into();
            return Err(Failure::Open { sent_to, reason });
        }
        let end = steps::end(answers)?;
        self.pool.take_back(conn);
        match end {
            End::Done => Ok(true),
            End::Conflict => self.check_fence().await.map(|()| false),
            End::Partly(error) => {
                let reason = format!("one write was {error}; the others took effect");
                Err(Failure::Open { sent_to, reason })
            }
        }
    }

    /// `EXEC` reports a lost lock like a conflict. This tells them apart, since retrying would not
    /// help.
    async fn check_fence(&mut self) -> Result<(), Failure> {
        let Some(fence) = self.fence.take() else { return Ok(()) };
        let left = self.deadline.saturating_sub(self.pool.world.now());
        match self.pool.call(&fence.word("EXISTS").word(""), left).await {
            Err(error @ Error::Refused { .. }) => Err(Failure::Final(error)),
            _ => Ok(()),
        }
    }

    /// The error that the closure gets once this attempt is certain to be retried.
    fn stopped(&self) -> Error {
        Error::NotDone { tried: self.pool.tried(), timeout: false }
    }
}

impl Ask for Try {
    async fn ask(&mut self, commands: &[Command]) -> Result<Answers, Error> {
        let conn = match self.conn().await {
            Ok(conn) => conn,
            Err(Failure::Final(error)) => {
                self.link = Link::Refused(error.clone());
                return Err(error);
            }
            Err(_) => return Err(self.stopped()),
        };
        let exchanged = self.pool.exchange(conn, commands, self.deadline).await;
        let (conn, attempts) = exchanged.map_err(|_| self.stopped())?;
        let answers = steps::answers(attempts).ok_or_else(|| self.stopped())?;
        // After a WATCH that was refused every EXEC is a conflict, and would hide why.
        let watches = |command: &Command| command.is_one_of(&["WATCH", "UNDERPIN.GUARD"]);
        let mut pairs = commands.iter().zip(&answers);
        self.link = match pairs.find(|(command, answer)| answer.is_err() && watches(command)) {
            Some((_, Err(error))) => Link::Refused(error.clone()),
            _ => Link::Open(conn),
        };
        Ok(answers)
    }

    fn known(&mut self) -> &mut Values {
        &mut self.known
    }

    fn overtaken(&mut self) -> Error {
        self.link = Link::Overtaken;
        self.stopped()
    }
}
