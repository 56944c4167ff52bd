//! Commands on strings that no single operation of [`kv`](crate::kv) carries out.

use super::args::{at_least, is};
use super::errors::SYNTAX;
use super::{Call, CommandResult, Context, plain};
use crate::keyspace::{Answer, Op, When};

/// MSETEX count key value [key value ...] [NX|XX] [EX|PX|EXAT|PXAT time|KEEPTTL]
pub(super) fn msetex(on: &mut Call) -> CommandResult {
    let count = at_least(&on.args[1], 1, "ERR invalid numkeys value")? as usize;
    let split = on.args[2..].split_at_checked(count.saturating_mul(2));
    let (pairs, options) = split.ok_or("ERR wrong number of key-value pairs")?;
    // The options are those of SET, except for GET.
    if options.iter().any(|option| is(option, "get")) {
        return Err(SYNTAX);
    }
    let context = Context { now_ms: on.now_ms(), db: on.bucket, name: on.name };
    let like_set = [&on.args[..1], &pairs[..2], options].concat();
    let (Op::Set { expiry, when, .. }, _) = plain::set(&context, &like_set)? else {
        unreachable!("SET is planned as Op::Set")
    };
    let mut holds = true;
    for key in pairs.iter().step_by(2).filter(|_| when != When::Always) {
        holds &= on.executor.find(on.bucket, key).is_some() == (when == When::Present);
    }
    for pair in pairs.as_chunks::<2>().0.iter().filter(|_| holds) {
        let (key, value) = (pair[0].clone(), pair[1].clone());
        on.executor
            .op(on.bucket, &Op::Set { key, value, expiry, when: When::Always, old: false })?;
    }
    Ok(Answer::Integer(i64::from(holds)))
}
