//! Joins the lone `SET`s and `INCR`s of a turn's clients into one request.
//!
//! Routing, logging and answering a request cost more than the `SET` in it does. A write is *lone* if its
//! connection waits for nothing else, so it has no earlier request to follow. Later requests of that
//! connection stay queued until it is answered, and a connection that had one is never joined again.
//!
//! The writes of a request share a version, so they are of different keys. They are of one database,
//! because a full cache refuses a whole request. Only the leader joins them, and only while no key is
//! locked, so that none waits for another one's lock.

use crate::core::Core;
use crate::core::shard_ids::KV;
use crate::router::Clients;
use crate::tasks::{Context, Purpose};
use api::{Answer, Call, Reply, Request};
use base::time::MILLISECOND;
use base::{ConnId, Failure, Key, Stamp};
use state::kv::{self, Batch, Bucket, KeyFilter, Op, Outcome};
use std::vec::Drain;

/// So many keys are still told apart by a [`KeyFilter`].
const WRITES_MAX: usize = 96;
/// A larger write gains little.
const WRITE_BYTES_MAX: usize = 1 << 10;
/// The writes get the deadline of the first, which is at most so far from their own.
const DEADLINES_APART_NS: u64 = 10 * MILLISECOND;

/// The database, the key and the operation of a request that is one small `SET` or `INCR`.
fn simple_write(request: &Request) -> Option<(Bucket, &Key, &Op)> {
    let Call::Kv(Batch { conditions, ops }) = &request.call else { return None };
    let ([], [(bucket, op)]) = (&conditions[..], &ops[..]) else { return None };
    let (key, value_bytes) = match op {
        Op::Set { key, value, old: false, .. } => (key, value.len()),
        Op::Add(key, _) => (key, 0),
        _ => return None,
    };
    (bucket.is_database() && key.len() + value_bytes <= WRITE_BYTES_MAX)
        .then_some((*bucket, key, op))
}

/// Whether a new request is a lone write. Its connection then counts as waiting for it.
pub(super) fn is_lone_write(core: &Core, clients: &mut Clients, request: &Request) -> bool {
    let Some((bucket, _, op)) = simple_write(request) else { return false };
    kv::check_op(bucket, op, &core.options.limits).is_ok()
        && !core.cached.has(request.conn)
        && clients.join(request.conn)
}

/// Sends the first of the lone writes as joint requests, until one has to go alone. Returns that one.
pub(super) fn send(cx: &mut Context, writes: &mut Drain<Request>) -> Option<Request> {
    let may_join = !cx.core.stopping
        && !cx.core.traces.any()
        && cx.store.replicas.get(&KV).is_some_and(|it| it.leads_without_locks());
    loop {
        let until = writes.as_slice().first()?.deadline;
        let count = if may_join { joinable(writes.as_slice()) } else { 1 };
        if count == 1 {
            return writes.next();
        }
        let (mut members, mut ops) = (Vec::with_capacity(count), Vec::with_capacity(count));
        for Request { conn, seq, call, .. } in writes.by_ref().take(count) {
            let Call::Kv(mut batch) = call else { unreachable!("it is a simple write") };
            ops.append(&mut batch.ops);
            members.push((conn, seq));
        }
        let call = Call::Kv(Batch { conditions: Vec::new(), ops });
        cx.send(KV, until, call, Purpose::Joint(members));
    }
}

/// Gives each client its part of the answer, which has seen the databases up to `at`.
pub(super) fn answered(
    cx: &mut Context,
    members: Vec<(ConnId, u64)>,
    result: Result<Reply, Failure>,
    at: Stamp,
) {
    let (mut answers, failure) = match result {
        Ok(Reply::Kv(Outcome::Answers(answers))) => (answers.into_iter(), Failure::Unknown),
        other => (Default::default(), other.err().unwrap_or(Failure::Unknown)),
    };
    for (conn, seq) in members {
        let result = match answers.next() {
            Some(answer) => Ok(Reply::Kv(Outcome::Answers(vec![answer]))),
            None => Err(failure.clone()),
        };
        if cx.router.clients.leave(conn, at) {
            cx.core.answer(Answer { conn, seq, more: false, result });
        }
    }
}

/// How many of the first writes may share a request; at least one.
fn joinable(writes: &[Request]) -> usize {
    let (mut keys, mut database, first) = (KeyFilter::default(), None, writes[0].deadline);
    let joins = |write: &&Request| {
        simple_write(write).is_some_and(|(bucket, key, _)| {
            *database.get_or_insert(bucket) == bucket
                && write.deadline.0.abs_diff(first.0) <= DEADLINES_APART_NS
                && keys.insert(key)
        })
    };
    writes.iter().take(WRITES_MAX).take_while(joins).count()
}
