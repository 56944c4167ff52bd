//! Runs: consecutive reads or writes of a pipeline that go to the node as one request.
//!
//! The node routes, tracks and answers a request at about the cost of executing a `GET`. A run pays
//! that once, with one lease check or one command in the log, and one message if it is forwarded.
//!
//! ```text
//! GET a | GET b | HGET c f | SET a 1 | INCR b | DEL c | DEL d | LPUSH q x
//! \______________________/   \______________/   \___________/   \_______/    four requests
//! ```
//!
//! Each command still succeeds or fails alone. A full disk or a full cache refuses a whole request, so
//! the writes of a run are all of one [`Kind`]. They share a version, so they are of different keys.
//! Commands on collections and scripts form no runs: the leader groups them, and serves a blocked client
//! between two pushes. Only the sixteen databases have runs, because the gateway does not know the shards
//! of other buckets.

use crate::resp::table::Spec;
use api::{Call, FromConn, Reply};
use base::{ConnId, Failure, Key};
use state::keyspace::spec::{FAST, READ};
use state::kv::{BUCKETS, Batch, Op, Outcome};

/// Commands in a run. Sixteen values of the largest size fit the limit on one request's answers.
const COMMANDS_MAX: usize = 16;
/// Bytes of a command that may join a run.
const COMMAND_BYTES_MAX: usize = 1 << 10;
/// Reads form runs only while a connection's recent answers are smaller than this.
pub const ANSWER_BYTES_MAX: usize = 64 << 10;

/// What all commands of a run do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Read,
    /// They add data, which a full cache and a full disk refuse.
    Store,
    /// They change TTLs, which only a full disk refuses.
    Expire,
    Delete,
}

/// The kind of run that a command of `bytes`, which has become this batch, may be part of.
pub fn kind(spec: &Spec, batch: &Batch, bytes: usize) -> Option<Kind> {
    match &batch.ops[..] {
        [(bucket, _)] if bucket.0 >= BUCKETS || bytes > COMMAND_BYTES_MAX => None,
        [(_, Op::Get(_))] => Some(Kind::Read),
        [(_, Op::Set { old: false, .. } | Op::Add(..) | Op::AddDecimal(..))] => Some(Kind::Store),
        [(_, Op::Expire(..))] => Some(Kind::Expire),
        [(_, Op::Delete(keys))] if keys.len() == 1 => Some(Kind::Delete),
        _ => {
            let is_fast = spec.has(READ) && spec.has(FAST) && batch.cost() <= 2;
            (is_fast && !batch.writes() && !batch.draws()).then_some(Kind::Read)
        }
    }
}

/// Whether a run of writes has the key of the write in `next` already.
pub fn repeats_key(run: &Batch, next: &Batch) -> bool {
    let key = next.ops.first().and_then(|(_, op)| written_key(op));
    key.is_some() && run.ops.iter().any(|(_, op)| written_key(op) == key)
}

fn written_key(op: &Op) -> Option<&Key> {
    match op {
        Op::Set { key, .. } | Op::Add(key, _) | Op::AddDecimal(key, _) | Op::Expire(key, ..) => {
            Some(key)
        }
        Op::Delete(keys) => keys.first(),
        _ => None,
    }
}

/// The batch of the request `first`, if that is the last in `out` and can take the command with the
/// number `next`. The commands of a run have consecutive numbers.
pub fn open_batch(
    out: &mut [FromConn],
    (conn, first): (ConnId, u64),
    next: u64,
) -> Option<&mut Batch> {
    let Some(FromConn::Request(request)) = out.last_mut() else { return None };
    let is_ours = (request.conn, request.seq) == (conn, first);
    let Call::Kv(batch) = &mut request.call else { return None };
    let length = batch.ops.len();
    (is_ours && first + length as u64 == next && length < COMMANDS_MAX).then(|| {
        batch.ops.reserve(COMMANDS_MAX - length);
        batch
    })
}

/// The result of each of a run's `count` commands.
pub fn split(
    result: Result<Reply, Failure>,
    count: usize,
) -> impl Iterator<Item = Result<Reply, Failure>> {
    let (answers, failure) = match result {
        Ok(Reply::Kv(Outcome::Answers(answers))) => (answers, Failure::Unknown),
        Ok(_) => (Vec::new(), Failure::Unknown),
        Err(failure) => (Vec::new(), failure),
    };
    let answers = answers.into_iter().map(|it| Ok(Reply::Kv(Outcome::Answers(vec![it]))));
    answers.chain(std::iter::repeat(Err(failure))).take(count)
}
