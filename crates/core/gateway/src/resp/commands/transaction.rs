//! Transactions: MULTI, DISCARD, WATCH, UNWATCH and UNDERPIN.GUARD. `dispatch/exec.rs` runs EXEC.
//!
//! MULTI queues commands on the connection. WATCH reads the versions of keys, which become the
//! conditions of EXEC's batch. UNDERPIN.GUARD does the same for all keys with a prefix, including
//! those that do not exist yet.
//!
//! A command that iterates over keys or calls the node in another way (KEYS, SCAN, INFO, WAIT …)
//! cannot be part of a batch, and is refused when it is queued.

use super::buckets;
use crate::resp::conn::transaction::{COMMANDS_MAX, Multi, Watch};
use crate::resp::reply::errors::CommandError;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::{Run, Spec};
use api::Call;
use api::watch::Watched;
use base::{Bytes, Key};
use state::keyspace::sharded::is_sharded;
use state::kv::{Batch, Bucket, Op};
use wire::resp::Out;

/// Request bytes that a transaction may have.
const BYTES_MAX: usize = 64 << 20;

/// Queues a command. `bytes_max` is the limit on the size of one request.
pub fn queue(
    multi: &mut Multi,
    bytes_max: usize,
    spec: &'static Spec,
    args: &[Bytes],
    cost: usize,
) -> Result<(), CommandError> {
    if matches!(spec.run, Run::Call(_)) {
        return Err(format!(
            "ERR '{}' can't be part of a transaction here: it does not operate on specific keys",
            spec.name
        )
        .into());
    }
    // It would fail by itself, and the commands behind it would go to the wrong place.
    let is_small = |name: &Bytes| name.len() < 4 && name.iter().all(u8::is_ascii_digit);
    if spec.name == "select" && buckets::is_named(&args[1]) && !is_small(&args[1]) {
        return Err("ERR only databases 0 to 15 are selected in a transaction: select a bucket before MULTI".into());
    }
    let allowed = BYTES_MAX.min(bytes_max);
    if multi.bytes + cost > allowed || multi.queue.len() >= COMMANDS_MAX {
        return Err(format!(
            "ERR a transaction may have {COMMANDS_MAX} commands and {allowed} bytes; this one has \
             more"
        )
        .into());
    }
    if !multi.aborted {
        multi.bytes += cost;
        multi.queue.push((spec, args.to_vec()));
    }
    Ok(())
}

/// MULTI
pub fn multi(multi: &mut Option<Multi>) -> Result<(), CommandError> {
    if multi.is_some() {
        return Err("ERR MULTI calls can not be nested".into());
    }
    *multi = Some(Multi::default());
    Ok(())
}

/// DISCARD
pub fn discard(multi: &mut Option<Multi>, watch: &mut Watch) -> Result<(), CommandError> {
    multi.take().ok_or("ERR DISCARD without MULTI")?;
    watch.clear();
    Ok(())
}

/// WATCH key [key ...]. If `bucket` is the range of a bucket, UNDERPIN.GUARD prefix [prefix ...].
pub fn watch(
    watch: &mut Watch,
    in_multi: bool,
    spec: &Spec,
    bucket: Bucket,
    args: &[Bytes],
) -> Plan {
    if in_multi {
        let name = spec.name.to_uppercase();
        return Err(format!("ERR {name} inside MULTI is not allowed").into());
    }
    if watch.seen.len() + args.len() > COMMANDS_MAX {
        watch.fail();
        return Err("ERR too many keys are watched".into());
    }
    // Copies: a small key must not keep its request's bytes while it is watched.
    let keys: Vec<Key> = args[1..].iter().map(|key| Bytes::copy_from_slice(key)).collect();
    watch.waiting += 1;
    let call = match bucket.of_range().filter(|of| is_sharded(*of)) {
        Some(bucket) => {
            let keys = Watched::Prefix(shared_prefix(&keys));
            Call::Watch(Box::new(api::watch::Watch {
                bucket,
                keys,
                after: None,
                wait_ms: 0,
                is_brief: false,
            }))
        }
        None => Call::Kv(Batch::one(bucket, Op::Versions(keys.clone()))),
    };
    let keys: Vec<_> = keys.into_iter().map(|key| (bucket, key)).collect();
    if bucket.of_range().is_none() {
        watch.missing.watch(&keys);
    }
    let format = Format::Watch { generation: watch.generation, keys };
    Ok((call, format))
}

/// What all of these begin with.
fn shared_prefix(prefixes: &[Key]) -> Key {
    let shared = |one: Key, other: Key| {
        one.slice(..one.iter().zip(&other).take_while(|(a, b)| a == b).count())
    };
    prefixes.iter().cloned().reduce(shared).unwrap_or_default()
}

/// UNWATCH; inside MULTI it is queued, and then has nothing left to do.
pub fn unwatch(watch: &mut Watch, out: &mut Out) {
    watch.clear();
    out.simple("OK");
}
