//! Looks a request up in the [`table`], to run it or to say how it must be treated.

use super::call::CommandResult;
use super::{Call, args, as_user, table};
use crate::executor::Executor;
use crate::keyspace::spec::{BLOCKING, DENY_OOM, Group, MOVABLE, PUBSUB, WRITE};
use crate::keyspace::{Answer, Bucket};
use base::{Bytes, Key};

/// Runs a request as a part of a batch.
pub(crate) fn run(executor: &mut Executor, bucket: Bucket, args: &[Bytes]) -> Answer {
    Call::run(executor, table::find, bucket, args)
}

/// Runs `DUMP` on a slice of a key's elements, given as its start and its length.
pub(crate) fn dump(
    executor: &mut Executor,
    bucket: Bucket,
    key: &Key,
    slice: (u64, u64),
) -> CommandResult {
    let args = &[Bytes::from_static(b"DUMP"), key.clone()];
    let mut call = Call { executor, lookup: table::find, bucket, args, name: "dump", user: None };
    super::keys::dump_slice(&mut call, slice)
}

/// The keys that a request names.
pub fn keys(args: &[Bytes]) -> impl Iterator<Item = &Bytes> {
    let (_, args) = as_user::split(args);
    table::find(args).into_iter().flat_map(|spec| spec.keys_of(args))
}

/// Whether a request has its place among writes: it may change rows, or waits for those who do, or says
/// something that must not be said before they are changed.
pub fn writes(args: &[Bytes]) -> bool {
    let flags = WRITE | BLOCKING | PUBSUB;
    table::find(as_user::split(args).1).is_some_and(|spec| spec.has(flags))
}

/// Whether a client may keep what a request answers, though that has its place among writes.
pub fn may_be_kept(args: &[Bytes]) -> bool {
    let (_, args) = as_user::split(args);
    let reads = ["eval", "evalsha", "fcall", "xread"];
    table::find(args).is_some_and(|spec| reads.contains(&spec.name))
}

/// Whether a request runs a script or a function.
pub fn is_script(args: &[Bytes]) -> bool {
    let spec = table::find(as_user::split(args).1);
    spec.is_some_and(|spec| spec.group == Group::Scripting && spec.has(MOVABLE))
}

/// Whether a request may look at keys or change some that it does not name, in its own database or others.
pub fn roams(args: &[Bytes]) -> bool {
    let args = as_user::split(args).1;
    let Some(spec) = table::find(args) else { return false };
    let scripts = ["eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"];
    let names_database = || args.iter().skip(3).any(|option| args::is(option, "db"));
    scripts.contains(&spec.name)
        || spec.name == "copy" && names_database()
        || ["move", "sort", "sort_ro"].contains(&spec.name)
}

/// Whether a request may pick elements at random without changing anything. Any script may.
pub fn draws(args: &[Bytes]) -> bool {
    table::find(as_user::split(args).1).is_some_and(|spec| {
        matches!(spec.name, "hrandfield" | "srandmember" | "zrandmember")
            || spec.group == Group::Scripting && spec.has(MOVABLE)
    })
}

/// Whether a request looks at nothing but the elements of its one key, and changes them.
pub fn is_on_elements(args: &[Bytes]) -> bool {
    let spec = table::find(as_user::split(args).1);
    spec.is_some_and(|spec| super::call::changes_elements(spec.name))
}

/// Whether a request may wait until somebody else writes.
pub fn blocks(args: &[Bytes]) -> bool {
    table::find(as_user::split(args).1).is_some_and(|spec| spec.has(BLOCKING))
}

/// The line in which a blocked request waits for a key. If one request in a line finds nothing to
/// take, none of those behind it can. `None`: each request must look for itself.
pub fn wait_line(args: &[Bytes]) -> Option<Bytes> {
    let args = as_user::split(args).1;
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
    table::find(as_user::split(args).1).is_some_and(|spec| spec.name == "xread")
}

/// How many milliseconds a request may wait until somebody else writes (0: for ever); `None` if it
/// does not wait, or does not say so in a way that it will be taken for.
pub fn patience_ms(args: &[Bytes]) -> Option<u64> {
    let spec = table::find(args).filter(|spec| spec.has(BLOCKING))?;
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
    table::find(as_user::split(args).1).is_some_and(|spec| spec.has(DENY_OOM))
}

/// Whether a full cache refuses a request before it runs. Scripts, locks and sessions are not stored
/// among its keys.
pub fn adds_data(args: &[Bytes]) -> bool {
    table::find(as_user::split(args).1).is_some_and(super::evict::adds_data)
}

/// Whether a request finds out by itself if a full disk has room for what it does.
pub(crate) fn checks_disk(args: &[Bytes]) -> bool {
    is_script(args) || table::find(args).is_some_and(|spec| spec.name == "script|load")
}
