//! For backups, page by page: `UNDERPIN.MOMENT`, all databases and buckets with shards as they were at one moment;
//! and `UNDERPIN.COPY`, one bucket.
//!
//! ```text
//! UNDERPIN.MOMENT OPEN                                   -> view, shard, node, bucket, shard, node, bucket, …
//! UNDERPIN.MOMENT PAGE  view node shard bucket place     -> next place, [key, kind, ends at, value, key, …]
//! UNDERPIN.MOMENT VALUE view node shard bucket key       -> nil, [key, kind, ends at, value]
//! UNDERPIN.MOMENT VALUE … key first count                -> the same of these elements; empty behind the last
//! UNDERPIN.MOMENT KEEP  view node                        -> how many shards the node has of it
//! UNDERPIN.MOMENT END   view node                        -> 0
//! UNDERPIN.COPY 0 0                  -> view, shard, next cursor, [key, kind, ends at, value, key, …]
//! UNDERPIN.COPY cursor view          -> the next page as of the same moment; a cursor of 0: the first
//! ```
//!
//! A kind of 0 is a string. Of 1 is any other value, in the form of `DUMP`; one that is too large for a row
//! is missing, and `VALUE` has it. In a bucket without a leader it is what `UNDERPIN.RENEW` takes.
//!
//! Of a moment, bucket 0 stands for the databases 0 to 15, which lie on one shard; the first place is empty, and a
//! next one of nil is the last. A number in place of a page, or a view of 0, says that the view is no longer known,
//! since a node was lost or nobody asked for a minute. Then all begins anew.

use super::Resp;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::slot::Want;
use super::table::Context;
use api::Call;
use api::copies::Ask;
use base::{Bytes, NodeId, ShardId};
use state::kv::Bucket;
use state::kv::scan::{Cursor, Moment, Walk, WalkReply, WalkRequest};
use state::redis::Shape;
use state::redis::args::{is, natural};
use wire::resp::Out;

/// The kind of a key whose value is a string and stands as it is, and of one that DUMP has.
const STRING: i64 = 0;
const DUMP: i64 = 1;

/// UNDERPIN.COPY cursor view
pub(super) fn copy(
    _: &mut Conn,
    _: &mut Resp,
    context: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    let walk =
        Walk::Copy { cursor: Cursor::of_number(natural(&args[1])?), view: natural(&args[2])? };
    Ok((Call::Walk(WalkRequest { bucket: context.db, walk }), Want::Copy))
}

/// UNDERPIN.MOMENT OPEN | PAGE … | VALUE … | KEEP … | END …
pub(super) fn moment(
    _: &mut Conn,
    _: &mut Resp,
    _: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    if let [_, word] = args
        && is(word, "open")
    {
        return Ok((Call::Copies(Box::new(Ask::Moment)), Want::Kv(Shape::Plain)));
    }
    let [_, word, view, node, rest @ ..] = args else { return Err(SYNTAX) };
    let (mut bucket, mut shard) = (Bucket(0), ShardId(0));
    if let [at, of, _, ..] = rest {
        shard = ShardId(natural(at)?);
        bucket = Bucket(u16::try_from(natural(of)?).map_err(|_| SYNTAX)?);
    }
    let step = match rest {
        [_, _, from] if is(word, "page") => Moment::Page { shard, from: from.clone() },
        [_, _, key] if is(word, "value") => Moment::Value { shard, key: key.clone(), slice: None },
        [_, _, key, from, count] if is(word, "value") => {
            let slice = Some((natural(from)?, natural(count)?));
            Moment::Value { shard, key: key.clone(), slice }
        }
        [] if is(word, "keep") => Moment::Keep,
        [] if is(word, "end") => Moment::End,
        _ => return Err(SYNTAX),
    };
    let walk = Walk::Moment { view: natural(view)?, step };
    let ask = Ask::Of(NodeId(natural(node)?), WalkRequest { bucket, walk });
    Ok((Call::Copies(Box::new(ask)), Want::Copy))
}

pub(super) fn write(reply: WalkReply, out: &mut Out) {
    let found = match reply {
        WalkReply::Copy { view, shard, next, found } => {
            out.array(4);
            for number in [view, shard.0, next.number()] {
                out.bulk(number.to_string().as_bytes());
            }
            found
        }
        WalkReply::Part { next, found } => {
            out.array(2);
            match next {
                Some(next) => out.bulk(&next),
                None => out.null(),
            }
            found
        }
        WalkReply::Count(count) => return out.integer(count as i64),
        _ => return out.null(),
    };
    out.array(4 * found.len());
    for found in found {
        out.bulk(&found.key);
        out.integer(if found.dumped { DUMP } else { STRING });
        match found.expires_at_ms {
            Some(end) => out.integer(end as i64),
            None => out.null(),
        }
        match &found.value {
            Some(value) => out.bulk(value),
            None => out.null(),
        }
    }
}
