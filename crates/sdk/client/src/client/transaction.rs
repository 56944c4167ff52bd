//! Optimistic transactions: their writes commit atomically if nothing that they read has changed.

use super::Client;
use base::Backoff;
use bytes::Bytes;
use resp_client::error::{Error, Failure};
use resp_client::steps::{self, Answers, Ask, End, Values};
use resp_client::{Command, Range, Word};
use std::task::{Context, Poll, Waker};
use std::thread::sleep;
use std::time::{Duration, Instant};
use wire::resp::Value;

/// One attempt at a [transaction](Client::transact). It performs reads, and collects the writes to
/// commit.
#[derive(Debug)]
pub struct Transaction<'a> {
    client: &'a mut Client,
    deadline: Instant,
    /// Something was read, on the connection in use.
    begun: bool,
    writes: Vec<Command>,
    /// The connection broke, or the cluster was busy: the transaction must start again.
    interrupted: bool,
    /// Something changed while it was read, which interrupts it too.
    overtaken: bool,
    known: Values,
}

/// The pauses between two tries.
const BACKOFF: Backoff = Backoff::new(Duration::from_micros(500), Duration::from_millis(50));

impl Client {
    /// Runs `work` as a transaction. Its writes commit atomically, and only if nothing that it read
    /// has changed since. Otherwise `work` runs again, until the client's timeout, so it should
    /// have no other side effects.
    ///
    /// ```no_run
    /// use underpin_client::{Client, Command, Error, Options};
    ///
    /// let mut client = Client::new(Options::new(["127.0.0.1:6379"]));
    /// let moved = client.transact(|transaction| {
    ///     let number = |value: Option<bytes::Bytes>| -> i64 {
    ///         value.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok()).unwrap_or(0)
    ///     };
    ///     let from = number(transaction.get("account:1")?);
    ///     let to = number(transaction.get("account:2")?);
    ///     if from < 50 {
    ///         return Ok(false);
    ///     }
    ///     transaction.write(Command::write(["SET", "account:1", &(from - 50).to_string()]));
    ///     transaction.write(Command::write(["SET", "account:2", &(to + 50).to_string()]));
    ///     Ok(true)
    /// })?;
    /// println!("{}", if moved { "moved" } else { "not enough there" });
    /// # Ok::<(), Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// The error that `work` returns, `CONFLICT` if the attempts conflicted until the timeout, or
    /// [`Error::Unknown`] if it is unknown whether the writes were committed.
    pub fn transact<T>(
        &mut self,
        mut work: impl FnMut(&mut Transaction<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let deadline = Instant::now() + self.options.timeout;
        let (mut backoff, mut conflict) = (BACKOFF, false);
        loop {
            let mut transaction = Transaction {
                client: self,
                deadline,
                begun: false,
                writes: Vec::new(),
                interrupted: false,
                overtaken: false,
                known: Values::new(),
            };
            let result = work(&mut transaction);
            match (transaction.interrupted, result) {
                (false, Err(error)) => {
                    transaction.unwatch();
                    return Err(error);
                }
                (false, Ok(value)) => match transaction.commit() {
                    Ok(End::Done) => return Ok(value),
                    Ok(End::Conflict) => conflict = true,
                    Ok(End::Partly(error)) | Err(Failure::Final(error)) => return Err(error),
                    Err(Failure::Unreachable | Failure::NotDone) => {}
                    Err(Failure::Open { sent_to, reason }) => {
                        return Err(Error::Unknown { sent_to, reason, tried: self.tried() });
                    }
                },
                (true, _) => {
                    conflict |= transaction.overtaken;
                    transaction.unwatch();
                }
            }
            if Instant::now() + backoff.pause >= deadline {
                return Err(self.too_late(conflict));
            }
            sleep(backoff.advance());
        }
    }

    fn too_late(&self, conflict: bool) -> Error {
        match conflict {
            true => steps::conflict(),
            false => Error::NotDone { tried: self.tried(), timeout: true },
        }
    }
}

impl Transaction<'_> {
    /// The value of a key, if it has one.
    pub fn get(&mut self, key: impl Word) -> Result<Option<Bytes>, Error> {
        at_once(steps::get(self, key.into_bytes()))
    }

    /// Runs any command that reads only this key, such as `HGETALL`, `LRANGE` or `ZSCORE`. As with
    /// `WATCH`, a key that is created and deleted again before the commit does not count as
    /// changed.
    pub fn read(&mut self, key: impl Word, command: &Command) -> Result<Value, Error> {
        let watch = Command::read([Bytes::from_static(b"WATCH"), key.into_bytes()]);
        at_once(steps::last(self, &[watch, command.clone()]))
    }

    /// All keys with this prefix, in order. The transaction conflicts if such a key is created,
    /// written or deleted, or expires, before the commit.
    pub fn keys(&mut self, prefix: impl Word) -> Result<Vec<Bytes>, Error> {
        at_once(steps::keys(self, prefix.into_bytes()))
    }

    /// Like [`Transaction::keys`], with the values. Keys that are not strings are left out.
    pub fn range(&mut self, prefix: impl Word) -> Result<Vec<(Bytes, Bytes)>, Error> {
        at_once(steps::range(self, &Range::prefix(prefix), true))
    }

    /// Queues a write for the commit.
    pub fn write(&mut self, command: Command) {
        self.writes.push(command);
    }

    /// The error that `work` gets once this attempt is certain to be retried.
    fn stopped(&self) -> Error {
        Error::NotDone { tried: self.client.tried(), timeout: false }
    }

    fn commit(mut self) -> Result<End, Failure> {
        if !self.begun && self.writes.is_empty() {
            return Ok(End::Done);
        }
        if self.begun && self.client.connection.is_none() {
            return Err(Failure::NotDone);
        }
        let mut commands = vec![Command::read(["MULTI"])];
        commands.append(&mut self.writes);
        commands.push(Command::write(["EXEC"]));
        let none = vec![Vec::new(); commands.len()];
        steps::end(self.client.attempt_all(&commands, &none, self.deadline))
    }

    /// Ends the connection's watches.
    fn unwatch(&mut self) {
        if self.begun && self.client.connection.is_some() {
            drop(self.client.attempt_all(
                &[Command::read(["UNWATCH"])],
                &[Vec::new()],
                self.deadline,
            ));
        }
    }
}

impl Ask for Transaction<'_> {
    /// Sends commands on the connection on which the transaction began.
    async fn ask(&mut self, commands: &[Command]) -> Result<Answers, Error> {
        if self.interrupted || self.begun && self.client.connection.is_none() {
            self.interrupted = true;
            return Err(self.stopped());
        }
        self.begun = true;
        let none = vec![Vec::new(); commands.len()];
        let answers = steps::answers(self.client.attempt_all(commands, &none, self.deadline));
        self.interrupted = answers.is_none();
        answers.ok_or_else(|| self.stopped())
    }

    fn known(&mut self) -> &mut Values {
        &mut self.known
    }

    fn overtaken(&mut self) -> Error {
        (self.interrupted, self.overtaken) = (true, true);
        self.stopped()
    }
}

/// Runs a step to completion. This client's requests block, so the future is never pending.
fn at_once<T>(step: impl Future<Output = T>) -> T {
    match std::pin::pin!(step).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("a step waits only for what it asks"),
    }
}
