//! The commands `LOCK.ACQUIRE`, `LOCK.RENEW`, `LOCK.RELEASE` and `LOCK.SHOW` on [`crate::keyspace::lock`].
//!
//! ```text
//! LOCK.ACQUIRE reports worker-7 10000 WAIT 60000   -> [1700000000000, 1700000010000]
//!                                                     its fence, and when the lease ends
//! LOCK.FENCED reports 1700000000000 SET r 1        -> OK, or FENCED if the lock went on
//! LOCK.RELEASE reports worker-7                    -> 0: it has it no more
//! ```
//!
//! A waiter blocks on a row that never exists, its *bell*. Deleting that row costs nothing and wakes it.

use super::args::{is, natural};
use super::errors::{SYNTAX, too_large};
use super::{Call, CommandResult};
use crate::executor::CommandError;
use crate::keyspace::lock::{Acquisition, BUCKET, LEASE_MS_MAX, Lock, LockContext, Waiting};
use crate::keyspace::row::{self, Kind};
use crate::keyspace::{Answer, Bucket, Wait};
use base::codec::Writer;
use base::key::KEY_BYTES_MAX;
use base::{Bytes, Key};

/// Where bells would lie.
const BELLS: Bucket = Bucket(BUCKET.0 - 1);

fn bell(name: &[u8], owner: &[u8]) -> Key {
    let mut out = Writer::with_capacity(4 + name.len() + owner.len());
    out.blob(name);
    out.raw(owner);
    out.finish()
}

/// A lease in milliseconds.
fn lease(arg: &[u8]) -> Result<u64, CommandError> {
    match natural(arg)? {
        ms @ 1..=LEASE_MS_MAX => Ok(ms),
        ms => Err(format!("ERR a lease of {ms} ms: it must be 1 to {LEASE_MS_MAX} ms").into()),
    }
}

impl Call<'_, '_> {
    /// Works on the lock that the first argument names, and keeps what becomes of it.
    fn lock<T>(&mut self, work: impl FnOnce(&mut Lock, &LockContext, &mut Vec<Bytes>) -> T) -> T {
        let name = self.args[1].clone();
        let before = self.executor.find(BUCKET, &name);
        let mut lock = before.as_ref().map_or_else(Lock::default, |row| {
            let lock = Lock::decode(row.value.clone());
            lock.unwrap_or_else(|error| panic!("lock {name:?}: {error}"))
        });
        let (now_ms, me) =
            (self.executor.now_ms_of(BUCKET, &name), self.args.get(2).cloned().unwrap_or_default());
        let led_since_ms = self.executor.leads_since().millis();
        let mut called = Vec::new();
        let result = {
            let executor = &self.executor;
            let waits = |owner: &[u8]| {
                owner == me || executor.is_awaited(&row::place(BELLS, &bell(&name, owner)))
            };
            let context = LockContext { now_ms, led_since_ms, waits: &waits };
            let ended = lock.next_end(&context);
            let result = work(&mut lock, &context, &mut called);
            if lock.next_end(&context) < ended {
                // Those in line would sleep beyond the new lease.
                called.extend(lock.line.iter().map(|waiting| waiting.owner.clone()));
            }
            result
        };
        let after = lock.encode();
        if before.is_none_or(|row| row.value != after) && lock != Lock::default() {
            let end = Some(lock.kept_until_ms(now_ms));
            self.executor.put_value(BUCKET, &name, (Kind::String, after), end);
        }
        for owner in called.iter().filter(|owner| **owner != me) {
            self.executor.put_other(row::place(BELLS, &bell(&name, owner)), None);
        }
        result
    }
}

/// LOCK.ACQUIRE name owner lease-ms [WAIT ms] [SHARED] [ID request]
pub(super) fn acquire(on: &mut Call) -> CommandResult {
    let (name, owner, lease_ms) = (&on.args[1], on.args[2].clone(), lease(&on.args[3])?);
    let (mut wait_ms, mut shared, mut request) = (0, false, Bytes::new());
    let mut rest = on.args[4..].iter();
    while let Some(option) = rest.next() {
        if is(option, "wait") {
            wait_ms = natural(rest.next().ok_or(SYNTAX)?)?;
        } else if is(option, "shared") {
            shared = true;
        } else if is(option, "id") {
            request = rest.next().ok_or(SYNTAX)?.clone();
        } else {
            return Err(SYNTAX);
        }
    }
    if let Some(word) = [name, &owner, &request].iter().find(|word| word.len() > KEY_BYTES_MAX) {
        return Err(too_large("name", word.len() as u64, KEY_BYTES_MAX as u64));
    }
    let patient = wait_ms > 0 && on.executor.patient;
    let bell = bell(name, &owner);
    let request = Waiting { owner, shared, lease_ms, request };
    match on.lock(|lock, context, called| lock.acquire(context, request, patient, called)) {
        Acquisition::Granted { fence, until_ms } => {
            Ok(Answer::List(vec![Answer::Integer(fence as i64), Answer::Integer(until_ms as i64)]))
        }
        Acquisition::Waits { until_ms } if patient => {
            // When the lease before it is over, it looks by itself.
            let again_ms = until_ms.saturating_sub(on.executor.now_ms()).max(1);
            let keys = vec![(BELLS, bell)];
            on.executor.waits =
                Some(Wait { keys, timeout_ms: wait_ms, again_ms, ..Wait::default() });
            Ok(Answer::NilList)
        }
        Acquisition::Waits { .. } => Ok(Answer::NilList),
        Acquisition::Shares => {
            Err("ERR this owner holds the lock in shared mode, and must release it before \
                 acquiring it exclusively"
                .into())
        }
        Acquisition::Crowded => Err("ERR too many clients are waiting for this lock".into()),
    }
}

/// LOCK.RENEW name owner [lease-ms]
pub(super) fn renew(on: &mut Call) -> CommandResult {
    let lease_ms = on.args.get(3).map(|arg| lease(arg)).transpose()?;
    let owner = on.args[2].clone();
    let until = on.lock(|lock, context, _| lock.renew(context, &owner, lease_ms));
    Ok(until.map_or(Answer::Nil, |until| Answer::Integer(until as i64)))
}

/// LOCK.RELEASE name owner [ALL]
pub(super) fn release(on: &mut Call) -> CommandResult {
    let wholly = match &on.args[3..] {
        [] => false,
        [word] if is(word, "all") => true,
        _ => return Err(SYNTAX),
    };
    let owner = on.args[2].clone();
    let left = on.lock(|lock, context, called| lock.release(context, &owner, wholly, called));
    Ok(left.map_or(Answer::Nil, |left| Answer::Integer(i64::from(left))))
}

/// LOCK.SHOW name
pub(super) fn show(on: &mut Call) -> CommandResult {
    let (Some(row), now_ms) = (on.executor.find(BUCKET, &on.args[1]), on.executor.now_ms()) else {
        return Ok(Answer::Nil);
    };
    let lock =
        Lock::decode(row.value).map_err(|error| CommandError::from(format!("ERR {error}")))?;
    let text = |text: &'static str| Answer::Bytes(Bytes::from_static(text.as_bytes()));
    let holders = lock.holders.iter().filter(|holder| holder.until_ms > now_ms).map(|holder| {
        Answer::Map(vec![
            text("owner"),
            Answer::Bytes(holder.owner.clone()),
            text("fence"),
            Answer::Integer(holder.fence as i64),
            text("shared"),
            Answer::Integer(i64::from(holder.shared)),
            text("count"),
            Answer::Integer(i64::from(holder.count)),
            text("until-ms"),
            Answer::Integer(holder.until_ms as i64),
        ])
    });
    let holders: Vec<Answer> = holders.collect();
    let line = lock.line.iter().map(|waiting| Answer::Bytes(waiting.owner.clone())).collect();
    if holders.is_empty() && lock.line.is_empty() {
        return Ok(Answer::Nil);
    }
    let fence = Answer::Integer(lock.fence as i64);
    Ok(Answer::Map(vec![
        text("fence"),
        fence,
        text("holders"),
        Answer::List(holders),
        text("waiting"),
        Answer::List(line),
    ]))
}
