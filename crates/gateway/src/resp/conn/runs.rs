//! Runs: consecutive reads of a pipeline that go to the node as one request.
//!
//! The node routes, tracks and answers a request at about the cost of executing a `GET`. A run pays
//! that once, with one lease check, and one message if it is forwarded.
//!
//! ```text
//! GET a | GET b | HGET c f | SET a 1 | SET b 2
//! \______________________/   \_____/   \_____/    three requests
//! ```
//!
//! Writes form no runs, because clients could tell: each write has a version of its own, and a
//! blocked client is served between two pushes. The leader batches and groups writes instead. Only
//! the sixteen databases have runs, because the gateway does not know the shards of other buckets.

use crate::resp::table::Spec;
use api::{Call, FromConn, Reply};
use base::{ConnId, Failure};
use state::keyspace::spec::{FAST, READ};
use state::kv::{BUCKETS, Batch, Op, Outcome};

/// Commands in a run. Sixteen values of the largest size fit the limit on one request's answers.
const COMMANDS_MAX: usize = 16;
/// Bytes of a command that may join a run.
const COMMAND_BYTES_MAX: usize = 1 << 10;
/// Reads form runs only while a connection's recent answers are smaller than this.
pub const ANSWER_BYTES_MAX: usize = 64 << 10;

/// Whether a command of `bytes`, which has become this batch, is a small read of one key.
pub fn may_join(spec: &Spec, batch: &Batch, bytes: usize) -> bool {
    match &batch.ops[..] {
        [(bucket, _)] if bucket.0 >= BUCKETS || bytes > COMMAND_BYTES_MAX => false,
        [(_, Op::Get(_))] => true,
        _ => {
            let is_fast = spec.has(READ) && spec.has(FAST) && batch.cost() <= 2;
            is_fast && !batch.writes() && !batch.draws()
        }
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
