//! A running command, with its arguments and its access to rows.

use super::errors::{WRONG_TYPE, arity, too_large};
use super::{Context, Shape, as_user};
use crate::executor::{CommandError, Executor};
use crate::keyspace::limits::APPLY_BYTES_MAX;
use crate::keyspace::row::{Kind, Row};
use crate::keyspace::spec::Spec;
use crate::keyspace::{Answer, Bucket, Op, Wait};
use crate::users::User;
use base::key::VALUE_BYTES_MAX;
use base::{Bytes, Key};

/// What a command's function answers.
pub type CommandResult = Result<Answer, CommandError>;

/// Finds a request's command in the table.
pub(super) type Lookup = fn(&[Bytes]) -> Option<&'static Spec<Run>>;

/// An operation and how its answer is written.
pub type Plan = Result<(Op, Shape), CommandError>;

/// How a command on keys is carried out.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// By an operation of its own, which every replica applies.
    Plain(fn(&Context, &[Bytes]) -> Plan),
    /// By a function over rows, which only the leader runs.
    Data(fn(&mut Call) -> CommandResult),
}

/// A command with all that it may look at and change.
pub struct Call<'a, 't> {
    pub(super) executor: &'a mut Executor<'t>,
    /// Finds the commands that a script calls.
    pub(super) lookup: Lookup,
    /// The database that is selected.
    pub bucket: Bucket,
    /// The command as it was sent, its name first.
    pub args: &'a [Bytes],
    /// Its name, as the table has it.
    pub name: &'static str,
    /// Who asks, if not everything is allowed to that user. The command itself was checked where it came
    /// in; what it calls is not.
    pub(super) user: Option<User>,
}

impl<'a, 't> Call<'a, 't> {
    /// Runs a request within the batch that `executor` runs.
    pub(super) fn run(
        executor: &'a mut Executor<'t>,
        lookup: Lookup,
        bucket: Bucket,
        args: &'a [Bytes],
    ) -> Answer {
        let (rules, args) = as_user::split(args);
        let Some(spec) = lookup(args) else { return error("ERR unknown command".into()) };
        if !spec.takes(args.len()) {
            return error(arity(spec.name));
        }
        let user = rules.map(as_user::user);
        Call { executor, lookup, bucket, args, name: spec.name, user }
            .carry_out(spec)
            .unwrap_or_else(error)
    }

    fn carry_out(&mut self, spec: &'static Spec<Run>) -> CommandResult {
        match spec.run {
            Run::Data(run) => {
                if !changes_elements(spec.name) {
                    self.executor.store_collections();
                }
                self.executor.renew();
                let result = run(self);
                self.executor.open.end_command();
                self.executor.notify_command(spec.group, spec.name, self.args);
                match result {
                    Err(_) if self.executor.read_too_much() => Err(format!(
                        "ERR this would read more than the {} MiB that one command may read; use \
                         ranges, or HSCAN, SSCAN, ZSCAN",
                        APPLY_BYTES_MAX >> 20
                    )
                    .into()),
                    result => result,
                }
            }
            Run::Plain(plan) => self.plain(plan),
        }
    }

    /// Runs the operation that a plain command comes to.
    pub(super) fn plain(&mut self, plan: fn(&Context, &[Bytes]) -> Plan) -> CommandResult {
        let context = Context { now_ms: self.now_ms(), db: self.bucket, name: self.name };
        let (op, shape) = plan(&context, self.args)?;
        let answer = self.executor.op(self.bucket, &op).unwrap_or_else(Answer::Refused);
        Ok(shape.say(answer, self.name))
    }

    /// Runs another command on the same rows, as a script does. It never waits, and what goes wrong
    /// with it is its answer: [`Answer::Error`].
    pub fn call(&mut self, args: &[Bytes]) -> Answer {
        if let Some(longest) = args.iter().map(Bytes::len).filter(|it| *it > VALUE_BYTES_MAX).max()
        {
            let most = match (self.lookup)(args).map(|spec| spec.run) {
                Some(Run::Plain(_)) => self.executor.string_bytes_max(self.bucket),
                _ => VALUE_BYTES_MAX,
            };
            if longest > most {
                return error(too_large("value", longest as u64, most as u64));
            }
        }
        let patient = std::mem::replace(&mut self.executor.patient, false);
        let answer = Call::run(self.executor, self.lookup, self.bucket, args);
        self.executor.patient = patient;
        answer
    }

    /// The time, in milliseconds since the Unix epoch: the same for everything in a batch.
    pub fn now_ms(&self) -> i64 {
        self.executor.now_ms() as i64
    }

    /// A seed for what is left to chance: another one for each call.
    pub fn seed(&mut self) -> u64 {
        self.executor.seed()
    }

    /// The key's row, if the key exists and holds this type.
    pub(super) fn find(&mut self, key: &[u8], kind: Kind) -> Result<Option<Row>, CommandError> {
        match self.executor.find(self.bucket, key) {
            Some(row) if row.kind != kind => Err(WRONG_TYPE),
            row => Ok(row),
        }
    }

    /// The string that the key holds, if it exists.
    pub(super) fn string(&mut self, key: &[u8]) -> Result<Option<Bytes>, CommandError> {
        Ok(self.find(key, Kind::String)?.map(|row| row.value))
    }

    /// The key is this string now, and ends when it did before.
    pub(super) fn keep_string(&mut self, key: &[u8], value: impl Into<Bytes>) {
        let end = self.executor.find(self.bucket, key).and_then(|row| row.expires_at_ms);
        self.executor.put(self.bucket, key, value.into(), end);
    }

    /// The key is gone, whatever it holds.
    pub(super) fn remove_key(&mut self, key: &[u8]) -> bool {
        let there = self.executor.find(self.bucket, key).is_some();
        if there {
            self.executor.delete(self.bucket, key);
        }
        there
    }

    /// There is nothing to take yet: waits until one of the keys is written, or until the time is up
    /// (0: never). A command that can't wait, or waited long enough, answers `otherwise`.
    pub(super) fn wait(
        &mut self,
        keys: &[Key],
        timeout_ms: u64,
        otherwise: Answer,
    ) -> CommandResult {
        self.wait_as(keys, timeout_ms, otherwise, Vec::new())
    }

    /// The same, to go on as another command.
    pub(super) fn wait_as(
        &mut self,
        keys: &[Key],
        timeout_ms: u64,
        otherwise: Answer,
        instead: Vec<Bytes>,
    ) -> CommandResult {
        if self.executor.patient {
            let keys = keys.iter().map(|key| (self.bucket, key.clone())).collect();
            self.executor.waits = Some(Wait { keys, timeout_ms, instead, ..Wait::default() });
        }
        // Whoever waited in vain gets a null list, whatever the command.
        Ok(if self.executor.late { Answer::NilList } else { otherwise })
    }
}

fn error(wrong: CommandError) -> Answer {
    Answer::Error(wrong.into_bytes())
}

/// A count as an answer.
pub(super) fn integer(value: usize) -> Answer {
    Answer::Integer(value as i64)
}

/// Whether a command looks at nothing but the elements of its one key, and changes them.
pub fn changes_elements(name: &str) -> bool {
    matches!(name, "hdel" | "hincrby" | "hincrbyfloat" | "hmset" | "hset" | "hsetnx")
        || matches!(name, "lpop" | "lpush" | "lpushx" | "rpop" | "rpush" | "rpushx")
        || matches!(name, "sadd" | "spop" | "srem" | "xadd")
        || matches!(name, "zadd" | "zincrby" | "zpopmax" | "zpopmin" | "zrem")
}
