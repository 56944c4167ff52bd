//! Runs: consecutive reads or writes of a pipeline that go to the node as one request.
//!
//! The node routes, tracks and answers a request at about the cost of executing a `GET`. A run pays
//! that once, with one lease check or one command in the log, and one message if it is forwarded.
//!
//! ```text
//! GET a | GET b | HGET c f | SET a 1 | INCR b | DEL c | DEL d | LPUSH q x | HSET h f 1
//! \______________________/   \______________/   \___________/   \____________________/   four requests
//! ```
//!
//! Each command still succeeds or fails alone. A full disk or a full cache refuses a whole request, so
//! the writes of a run are all of one [`Kind`]. They share a version, so writes of strings are of
//! different keys. A blocked client must be served between two pushes, so commands on lists, sorted sets
//! and streams form runs only at the leader, which knows that nobody waits. Scripts form none, since one
//! that runs too long fails its whole request. Only the sixteen databases have runs, because the gateway
//! does not know the shards of other buckets.

use crate::resp::table::Context;
use api::leader::Leader;
use api::{Call, FromConn, Reply};
use base::{Bytes, ConnId, Failure, Key};
use state::keyspace::spec::{DENY_OOM, FAST, Group, READ};
use state::kv::{Batch, KeyFilter, Op, Outcome};
use state::redis::changes_elements;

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
    /// They add elements to collections.
    Add,
    /// They remove elements, and may answer with them.
    Take,
}

/// The kind of run that a command of `bytes`, which has become this operation, may be part of.
pub fn kind(context: &Context, op: &Op, bytes: usize, leader: &dyn Leader) -> Option<Kind> {
    let spec = context.spec;
    match op {
        _ if !context.db.is_database() || bytes > COMMAND_BYTES_MAX => None,
        Op::Get(_) => Some(Kind::Read),
        Op::Set { old: false, .. } | Op::Add(..) | Op::AddDecimal(..) => Some(Kind::Store),
        Op::Expire(..) => Some(Kind::Expire),
        Op::Delete(keys) if keys.len() == 1 => Some(Kind::Delete),
        Op::Command(args) if changes_elements(spec.name) => kind_on_elements(context, args, leader),
        _ => {
            let is_fast = spec.has(READ) && spec.has(FAST) && op.cost() <= 2;
            (is_fast && !op.writes() && !op.draws()).then_some(Kind::Read)
        }
    }
}

fn kind_on_elements(context: &Context, args: &[Bytes], leader: &dyn Leader) -> Option<Kind> {
    let Context { db, spec, .. } = *context;
    // The commands that need only a key are the pops. With a count, one may answer with very much.
    let is_pop = spec.takes(2);
    let may_be_awaited = is_pop || !matches!(spec.group, Group::Hashes | Group::Sets);
    if is_pop && args.len() > 2 || may_be_awaited && !leader.is_unawaited(db, &args[1]) {
        return None;
    }
    Some(if spec.has(DENY_OOM) { Kind::Add } else { Kind::Take })
}

/// The key of a write of a string, which a run may have only once.
pub fn written_key(op: &Op) -> Option<&Key> {
    match op {
        Op::Set { key, .. } | Op::Add(key, _) | Op::AddDecimal(key, _) | Op::Expire(key, ..) => {
            Some(key)
        }
        Op::Delete(keys) => keys.first(),
        _ => None,
    }
}

/// Whether a run does not write this key yet. `keys` remembers those that it does.
pub fn has_new_key(run: &Batch, key: Option<&Key>, keys: &mut KeyFilter) -> bool {
    let Some(key) = key else { return true };
    if let [(_, first)] = &run.ops[..] {
        *keys = KeyFilter::default();
        written_key(first).into_iter().for_each(|first| _ = keys.insert(first));
    }
    keys.insert(key)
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
