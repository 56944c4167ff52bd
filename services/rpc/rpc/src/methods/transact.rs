//! Transactions: conditions, reads and writes in one atomic step.
//!
//! A transaction is one run of `transact.lua`. A script runs on the shard's leader, so it takes one
//! round trip and never retries because of a conflict. Its arguments do not depend on the data, so
//! a repeated request is the same command, which a request id requires. `WATCH` and `MULTI` have
//! neither property.

use crate::call::Call;
use crate::error::{Error, Result};
use crate::proto::condition::Expected;
use crate::proto::{Condition, Entry, TransactRequest, TransactResponse, Write};
use crate::{limits, reply};
use bytes::Bytes;
use handle::Word;
use resp_client::Command;

const SCRIPT: Bytes = Bytes::from_static(include_bytes!("transact.lua"));
const STEPS_MAX: usize = 10_000;

pub async fn transact(call: &Call, request: TransactRequest) -> Result<TransactResponse> {
    let TransactRequest { bucket, conditions, reads, writes, request_id } = request;
    let steps = conditions.len() + reads.len() + writes.len();
    limits::within("the number of steps", steps as i64, 0..=STEPS_MAX as i64)?;
    let read_only = writes.is_empty();
    let mut script = Arguments::default();
    conditions.into_iter().try_for_each(|condition| script.condition(condition))?;
    reads.iter().try_for_each(|key| script.step("read", key.clone(), "", ""))?;
    writes.into_iter().try_for_each(|write| script.write(write))?;
    let result = match read_only {
        true => call.run(&bucket, script.after(Command::read(["EVAL_RO"]))).await?,
        false => call.write(&bucket, request_id, script.after(Command::write(["EVAL"]))).await?,
    };

    let [failed, found] = reply::tuple(&result)?;
    let failed_condition = i32::try_from(reply::integer(failed)?).ok().filter(|at| *at >= 0);
    let entries = reads.into_iter().zip(reply::items(found)?).map(|(key, found)| {
        Ok(reply::entry(key.clone(), found)?.unwrap_or(Entry { key, ..Entry::default() }))
    });
    let entries = entries.collect::<Result<_>>()?;
    Ok(TransactResponse { committed: failed_condition.is_none(), failed_condition, entries })
}

/// The script's `KEYS` and `ARGV`. Everything is checked here, so that no write can fail later.
#[derive(Default)]
struct Arguments {
    keys: Vec<Bytes>,
    words: Vec<Bytes>,
}

impl Arguments {
    fn condition(&mut self, Condition { key, expected }: Condition) -> Result<()> {
        match expected {
            Some(Expected::Version(version)) => {
                self.step("version", key, limits::natural("version", version)?.to_string(), "")
            }
            Some(Expected::Value(value)) => self.step("value", key, value, ""),
            Some(Expected::Fence(fence)) => {
                limits::key(&key)?;
                // A lock's name is not a key, so it is not declared in KEYS.
                self.words.extend(["fence".into(), fence.to_string().into(), key]);
                Ok(())
            }
            None => Err(Error::invalid("a condition needs one of version, value and fence")),
        }
    }

    fn write(&mut self, Write { key, value, ttl_ms }: Write) -> Result<()> {
        let Some(value) = value else { return self.step("delete", key, "", "") };
        limits::value(&value)?;
        self.step("put", key, value, limits::ttl_ms(ttl_ms)?.to_string())
    }

    fn step(&mut self, kind: &str, key: Bytes, first: impl Word, second: impl Word) -> Result<()> {
        limits::key(&key)?;
        self.keys.push(key);
        self.words.extend([kind.into_bytes(), first.into_bytes(), second.into_bytes()]);
        Ok(())
    }

    fn after(self, eval: Command) -> Command {
        let command = eval.word(SCRIPT).word(self.keys.len().to_string());
        self.keys.into_iter().chain(self.words).fold(command, Command::word)
    }
}
