//! Redis' commands on keys: what a request or a line of a script asks for, carried out on rows.
//!
//! Two kinds of command stand in one [`table`]:
//!
//! - *Plain* ones (SET, INCR, EXPIRE ...) become an operation of [`kv`](crate::kv), which says
//!   beforehand which rows it reads; the log holds the operation and every replica applies it.
//! - *Data* commands (HSET, ZADD, SORT ...) are functions over rows. The shard's leader runs them
//!   once, on its rows and the outcome of what its log holds already, and the log gets the rows that
//!   changed. So they need not know their rows beforehand, and their code may change.
//!
//! A client's data command is an [`Op::Command`](crate::kv::Op::Command); in a batch that has one
//! and writes, everything is run that way. [`Call::call`] runs either kind, for scripts.
//!
//! **A new command** is a row in `table` and a function:
//!
//! ```text
//! row(Hashes, "hstrlen", 3, READ | FAST, KEY, "3.2.0", Data(hash::hstrlen), "Length of a field's value."),
//!
//! pub(super) fn hstrlen(on: &mut Call) -> Said {
//!     let hash = on.hash(&on.args[1])?;
//!     Ok(integer(hash.get(on, &on.args[2])?.map_or(0, |value| value.len())))
//! }
//! ```
//!
//! The arity was checked. A command answers in the forms of [`Answer`], which one place writes for
//! both versions of the protocol, and errs with the text that Redis has ([`Wrong`]); it must not
//! have changed anything then. It is deterministic: time and chance come from the [`Call`].

pub mod args;
mod bits;
mod call;
mod chance;
mod channel;
mod cold;
pub(crate) mod collection;
pub mod errors;
mod function;
mod geo;
pub(crate) mod hash;
mod hll;
mod keys;
mod list;
mod lock;
pub mod number;
pub(crate) mod page;
mod plain;
mod prefetch;
pub mod rdb;
pub mod replicated;
mod scan;
mod script;
mod script_keys;
pub mod session;
mod set;
pub mod shape;
mod sort;
mod sorted;
mod stream;
mod strings;
pub mod table;
pub(crate) mod tree;
mod under;
pub mod users;

pub use call::{Call, Said};
pub(crate) use collection::encoding;
pub use errors::Wrong;
pub use hash::FIELD_EXPIRY_MS_MAX;
pub use plain::{Context, Plan};
pub use script::time_scripts_by;
pub use shape::Shape;
pub use under::under;

use crate::kv::Answer;
use base::Bytes;

/// The keys that a request names.
pub fn keys(args: &[Bytes]) -> impl Iterator<Item = &Bytes> {
    let (_, args) = under::split(args);
    table::find(args).into_iter().flat_map(|spec| spec.keys_of(args))
}

/// Whether a request has its place among writes: it may change rows, or waits for those who do, or says
/// something that must not be said before they are changed.
pub fn writes(args: &[Bytes]) -> bool {
    let flags = table::WRITE | table::BLOCKING | table::PUBSUB;
    table::find(under::split(args).1).is_some_and(|spec| spec.has(flags))
}

/// Whether a client may keep what a request answers, though that has its place among writes.
pub fn may_be_kept(args: &[Bytes]) -> bool {
    let (_, args) = under::split(args);
    let reads = ["eval", "evalsha", "fcall", "xread"];
    table::find(args).is_some_and(|spec| reads.contains(&spec.name)) && patience_ms(args).is_none()
}

/// Whether a request may look at keys or change some that it does not name, in its own database or others.
pub fn roams(args: &[Bytes]) -> bool {
    let Some(spec) = table::find(under::split(args).1) else { return false };
    let scripts = ["eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"];
    scripts.contains(&spec.name) || ["move", "sort", "sort_ro"].contains(&spec.name)
}

/// Whether a request may pick elements at random without changing anything. Any script may.
pub fn draws(args: &[Bytes]) -> bool {
    table::find(under::split(args).1).is_some_and(|spec| {
        matches!(spec.name, "hrandfield" | "srandmember" | "zrandmember")
            || spec.group == table::Group::Scripting && spec.has(table::MOVABLE)
    })
}

/// Whether a request looks at nothing but the elements of its one key, and changes them.
pub fn changes_elements(args: &[Bytes]) -> bool {
    let spec = table::find(under::split(args).1);
    spec.is_some_and(|spec| collection::changes_elements(spec.name))
}

/// Whether a request may wait until somebody else writes.
pub fn blocks(args: &[Bytes]) -> bool {
    table::find(under::split(args).1).is_some_and(|spec| spec.has(table::BLOCKING))
}

/// The line in which a blocked request waits for a key. If one request in a line finds nothing to
/// take, none of those behind it can. `None`: each request must look for itself.
pub fn wait_line(args: &[Bytes]) -> Option<Bytes> {
    let args = under::split(args).1;
    match table::find(args)?.name {
        "blpop" | "brpop" | "blmove" | "brpoplpush" | "blmpop" => Some("list".into()),
        "bzpopmin" | "bzpopmax" | "bzmpop" => Some("zset".into()),
        "xreadgroup" if args::is(args.get(1)?, "group") => {
            Some([b"group ", &args.get(2)?[..]].concat().into())
        }
        _ => None,
    }
}

/// Whether a request may block, but never changes anything.
pub fn only_waits(args: &[Bytes]) -> bool {
    table::find(under::split(args).1).is_some_and(|spec| spec.name == "xread")
}

/// How many milliseconds a request may wait until somebody else writes (0: for ever); `None` if it
/// does not wait, or does not say so in a way that it will be taken for.
pub fn patience_ms(args: &[Bytes]) -> Option<u64> {
    let spec = table::find(args).filter(|spec| spec.has(table::BLOCKING))?;
    let seconds = match spec.name {
        "blmpop" | "bzmpop" => args.get(1),
        "xread" | "xreadgroup" => {
            let options = args.iter().take_while(|arg| !args::is(arg, "streams"));
            let block = options.zip(&args[1..]).find(|(word, _)| args::is(word, "block"));
            return block.and_then(|(_, ms)| args::natural(ms).ok());
        }
        "lock.acquire" => {
            let wait = args.iter().skip(4).zip(args.iter().skip(5));
            let wait = wait.into_iter().find(|(word, _)| args::is(word, "wait"));
            return wait.and_then(|(_, ms)| args::natural(ms).ok()).filter(|ms| *ms > 0);
        }
        _ => args.last(),
    };
    args::timeout(seconds?).ok()
}

/// Whether a request may take more space than it frees.
pub fn grows(args: &[Bytes]) -> bool {
    table::find(under::split(args).1).is_some_and(|spec| spec.has(table::DENY_OOM))
}

/// A count as an answer.
fn integer(value: usize) -> Answer {
    Answer::Integer(value as i64)
}
