//! Reads, and writes that take effect together if nothing that was read has changed.
//!
//! A try has a connection to itself, since the node remembers there what was read. Its work owns it,
//! which lets that be any `async move` block, and hands it back by dropping it.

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

/// One try of a [transaction](crate::Cluster::transact): what it reads, and what it is going to write.
pub struct Transaction {
    /// There until this is dropped.
    state: Option<Try>,
    back: Arc<Mutex<Option<Try>>>,
}

struct Try {
    pool: Arc<Pool>,
    deadline: Duration,
    link: Link,
    known: Values,
    /// What `set` and `delete` will have made of keys.
    written: Values,
    writes: Vec<Command>,
    /// `LOCK.FENCED name fence`.
    fence: Option<Command>,
}

enum Link {
    /// Nothing was read yet.
    Unused,
    Open(Conn),
    /// With the connection went what was read on it.
    Lost,
    /// Something changed while it was read.
    Overtaken,
    /// The node would not remember what was read, and no other try would do better.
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

    /// The same of the strings in a range, in order. Every key that begins as both ends of the range do
    /// counts as read, also one that is yet to be made.
    pub async fn range(&mut self, range: &Range) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let state = self.state();
        let own = state.written.range(range.keys().start.clone()..);
        let own = own.take_while(|(key, _)| range.keys().contains(key));
        let own: Values = own.map(|(key, value)| (key.clone(), value.clone())).collect();
        // Each of its own may take one away.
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

    /// The answer of any command that reads this one key (`HGETALL`, `LRANGE`), without this transaction's
    /// own writes. Every key that begins like it counts as read: only so is a list noticed that is made
    /// and emptied meanwhile.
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

    /// The key is to have this value.
    pub fn set(&mut self, key: impl Word, value: impl Word) {
        let (key, value) = (key.into_bytes(), value.into_bytes());
        self.write(Command::write(["SET"]).word(key.clone()).word(value.clone()));
        self.state().written.insert(key, Some(value));
    }

    /// The key is to go.
    pub fn delete(&mut self, key: impl Word) {
        let key = key.into_bytes();
        self.write(Command::write(["DEL"]).word(key.clone()));
        self.state().written.insert(key, None);
    }

    /// Any other write, which this transaction's reads do not see. If it is refused when its turn comes
    /// (`INCR` of a list) the others take effect all the same, as in Redis. That is neither done nor not
    /// done, and is reported as [`Error::Unknown`].
    pub fn write(&mut self, command: Command) {
        self.state().writes.push(command);
    }

    /// The transaction takes place only while this lock is held under this fence, and is refused as
    /// `FENCED` otherwise. It has one fence, the last that was named.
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

/// Tries `work` until it takes effect, can't, or the time is over.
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
        // An error may rest on reads that were never true together, so it counts only if they hold.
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

/// Reads a range on which nothing depends.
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

    /// Whether it took effect; if not, something that it read has changed.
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

    /// EXEC answers a lost lock as it does a conflict, but no further try would do better.
    async fn check_fence(&mut self) -> Result<(), Failure> {
        let Some(fence) = self.fence.take() else { return Ok(()) };
        let left = self.deadline.saturating_sub(self.pool.world.now());
        match self.pool.call(&fence.word("EXISTS").word(""), left).await {
            Err(error @ Error::Refused { .. }) => Err(Failure::Final(error)),
            _ => Ok(()),
        }
    }

    /// What the work is told when it starts over in any case.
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
