//! Snapshot reads for backups, page by page. `UNDERPIN.MOMENT` reads one snapshot of all databases
//! and sharded buckets, and `UNDERPIN.COPY` reads one bucket.
//!
//! ```text
//! UNDERPIN.MOMENT OPEN                                   -> view, shard, node, bucket, shard, node, bucket, …
//! UNDERPIN.MOMENT OPEN [LOGS] [TREE ms]                  -> the same, [log, end, log, end, …]
//! UNDERPIN.MOMENT RESUME view                            -> whether the tree has paused until now
//! UNDERPIN.MOMENT PAGE  view node shard bucket place     -> next place, [key, kind, expiry, value, key, …]
//! UNDERPIN.MOMENT VALUE view node shard bucket key       -> nil, [key, kind, expiry, value]
//! UNDERPIN.MOMENT VALUE … key first count                -> the same of these elements; empty behind the last
//! UNDERPIN.MOMENT DONE  view node shard bucket place     -> 0; the keys before it, or all, are given up
//! UNDERPIN.MOMENT KEEP  view node                        -> how many shards the node has of it
//! UNDERPIN.MOMENT END   view node                        -> 0
//! UNDERPIN.MOMENT CHANGES [versions]                     -> shard, version, [key, size, …], shard, …
//! UNDERPIN.COPY 0 0                  -> view, shard, next cursor, [key, kind, expiry, value, key, …]
//! UNDERPIN.COPY cursor view          -> the next page of the same snapshot; a cursor of 0: the first
//! ```
//!
//! Kind 0 is a string. Kind 1 is any other value, in the format of `DUMP`. A value that is too
//! large for a row is left out, and `VALUE` returns it. In a leaderless bucket the value is what
//! `UNDERPIN.RENEW` accepts.
//!
//! For `UNDERPIN.MOMENT`, bucket 0 stands for the databases 0 to 15, which share one shard. The
//! first place is empty, and a next place of nil marks the last page. A number in place of a page,
//! or a view of 0, means that the snapshot is gone, because a node was lost or nobody used it for a
//! minute. The client must then start again.

use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::Context;
use api::Call;
use api::leaderless::{AlsoPaused, Ask};
use api::watch::Version;
use base::{Bytes, NodeId, ShardId};
use state::keyspace::cursor::Cursor;
use state::keyspace::sharded::is_sharded;
use state::kv::Bucket;
use state::kv::scan::{SnapshotStep, Walk, WalkRequest};
use state::redis::Shape;
use state::redis::args::{is, natural};

/// UNDERPIN.COPY cursor view
pub fn one_bucket(context: &Context, args: &[Bytes]) -> Plan {
    let walk =
        Walk::Copy { cursor: Cursor::of_number(natural(&args[1])?), view: natural(&args[2])? };
    Ok((Call::Walk(WalkRequest { bucket: context.db, walk }), Format::Snapshot))
}

/// UNDERPIN.MOMENT OPEN … | RESUME … | PAGE … | VALUE … | DONE … | KEEP … | END … | CHANGES …
pub fn all_buckets(context: &Context, args: &[Bytes]) -> Plan {
    let plain = |ask| Ok((Call::Leaderless(Box::new(ask)), Format::Kv(Shape::Plain)));
    match args {
        [_, word, rest @ ..] if is(word, "open") => {
            let logs = rest.first().is_some_and(|word| is(word, "logs"));
            let tree_ms = match &rest[usize::from(logs)..] {
                [] => None,
                [word, ms] if is(word, "tree") => Some(natural(ms)?),
                _ => return Err(SYNTAX),
            };
            return plain(Ask::Snapshot(AlsoPaused { logs, tree_ms }));
        }
        [_, word, view] if is(word, "resume") => return plain(Ask::ResumeTree(natural(view)?)),
        [_, word, rest @ ..] if is(word, "changes") => {
            if !is_sharded(context.db) {
                return Err("ERR CHANGES needs a sharded bucket; use UNDERPIN.WATCH here"
                    .to_owned()
                    .into());
            }
            let after = match rest {
                [] => None,
                [versions] => match String::from_utf8_lossy(versions).parse() {
                    Ok(Version::Each(versions)) => Some(versions),
                    Ok(Version::One(_)) | Err(_) => return Err(SYNTAX),
                },
                _ => return Err(SYNTAX),
            };
            return plain(Ask::ChangedKeys(context.db, after));
        }
        _ => {}
    }
    let [_, word, view, node, rest @ ..] = args else { return Err(SYNTAX) };
    let (mut bucket, mut shard) = (Bucket(0), ShardId(0));
    if let [at, of, _, ..] = rest {
        shard = ShardId(natural(at)?);
        bucket = Bucket(u16::try_from(natural(of)?).map_err(|_| SYNTAX)?);
    }
    let step = match rest {
        [_, _, from] if is(word, "page") => SnapshotStep::Page { shard, from: from.clone() },
        [_, _, key] if is(word, "value") => {
            SnapshotStep::Value { shard, key: key.clone(), slice: None }
        }
        [_, _, key, from, count] if is(word, "value") => {
            let slice = Some((natural(from)?, natural(count)?));
            SnapshotStep::Value { shard, key: key.clone(), slice }
        }
        [_, _, until] if is(word, "done") => SnapshotStep::Done { shard, until: until.clone() },
        [] if is(word, "keep") => SnapshotStep::Keep,
        [] if is(word, "end") => SnapshotStep::End,
        _ => return Err(SYNTAX),
    };
    let walk = Walk::Snapshot { view: natural(view)?, step };
    let ask = Ask::Of(NodeId(natural(node)?), WalkRequest { bucket, walk });
    Ok((Call::Leaderless(Box::new(ask)), Format::Snapshot))
}
