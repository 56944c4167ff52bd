//! Sharded buckets: their creation, UNDERPIN.RANGE over ordered keys, and UNDERPIN.SHARD.

use crate::resp::reply::errors::{CommandError, SYNTAX, too_large};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::table::Context;
use api::Call;
use api::leaderless::Ask;
use base::key::KEY_BYTES_MAX;
use base::{Bytes, KeyRange, NodeId, ShardId};
use state::kv::BucketKind;
use state::kv::scan::{Walk, WalkRequest};
use state::meta::{Command, DEFAULT_REPLICAS, REPLICAS_MAX, Replicated, SHARDS_MAX, SPLIT_BYTES};
use state::redis::Shape;
use state::redis::args::{is, natural};

/// Whether a bucket is to have shards of its own.
pub fn are_wanted(options: &[Bytes]) -> bool {
    options.iter().any(|option| is(option, "shards") || is(option, "ordered"))
}

/// UNDERPIN.BUCKET CREATE name SHARDS n|ORDERED [SPLIT bytes] [COPIES n]
pub fn create(name: String, options: &[Bytes]) -> Plan {
    if name.starts_with('_') {
        return Err("ERR names that begin with '_' are reserved for system buckets".into());
    }
    create_any(name, options)
}

/// The same for any name, also that of a system bucket.
pub fn create_any(name: String, options: &[Bytes]) -> Plan {
    // With 0, the node fills in the cluster's default.
    let mut copies = if name.starts_with('_') { DEFAULT_REPLICAS } else { 0 };
    let (mut shards, mut ordered, mut split_bytes) = (1, false, SPLIT_BYTES);
    let mut options = options.iter();
    while let Some(option) = options.next() {
        if is(option, "ordered") {
            ordered = true;
            continue;
        }
        let number = natural(options.next().ok_or(SYNTAX)?)?;
        match () {
            () if is(option, "copies") => copies = replica_count(number)?,
            () if is(option, "shards") => shards = number as usize,
            () if is(option, "split") => split_bytes = number,
            () => return Err(SYNTAX),
        }
    }
    if !(1..=SHARDS_MAX).contains(&shards) {
        return Err(format!("ERR a bucket is created with 1 to {SHARDS_MAX} shards").into());
    }
    if ordered && shards > 1 {
        return Err(
            "ERR an ordered bucket begins with one shard, which is split as it grows".into()
        );
    }
    // Whoever leads the cluster's records says where they are to be.
    let nodes = vec![Vec::new(); shards];
    let command = Command::CreateSharded { name, ordered, copies, split_bytes, nodes };
    Ok((Call::Members(Box::new(command)), Format::Kv(Shape::Plain)))
}

/// Changes a number of replicas to `count`, which is a number or DEFAULT.
pub fn set_replicas(of: Replicated, count: &Bytes) -> Plan {
    let count = if is(count, "default") { 0 } else { replica_count(natural(count)?)? };
    Ok((Call::Members(Box::new(Command::SetReplicas { of, count })), Format::Done))
}

fn replica_count(number: u64) -> Result<u8, CommandError> {
    let count = u8::try_from(number).ok().filter(|count| (1..=REPLICAS_MAX).contains(count));
    count.ok_or_else(|| format!("ERR a shard has 1 to {REPLICAS_MAX} replicas").into())
}

/// UNDERPIN.RANGE start end [COUNT n] [MATCH pattern] [VALUES]
///
/// Keys of an ordered bucket in their order. Bounds are those of ZRANGEBYLEX: `[key` is in, `(key` is not, `-`
/// is the first and `+` the last key of all. Answers where to go on, or nil, and the keys, each with its value
/// behind it if these are wanted (nil for what is no string).
pub fn range(context: &Context, args: &[Bytes]) -> Plan {
    let (start, end) = (bound(&args[1], false)?, bound(&args[2], true)?);
    let range = KeyRange { start: start.unwrap_or_default(), end };
    let (mut count, mut matching, mut values) = (100, None, false);
    let mut options = args[3..].iter();
    while let Some(option) = options.next() {
        match () {
            () if is(option, "values") => values = true,
            () if is(option, "count") => {
                count = natural(options.next().ok_or(SYNTAX)?)?;
                if count == 0 {
                    return Err(SYNTAX);
                }
            }
            () if is(option, "match") => matching = Some(options.next().ok_or(SYNTAX)?.clone()),
            () => return Err(SYNTAX),
        }
    }
    let walk = Walk::Range { range, count, values, matching, goes_on: false, kind: None };
    Ok((Call::Walk(WalkRequest { bucket: context.db, walk }), Format::Range { values }))
}

/// The first key in a range, or the first one behind it; none for the end of all.
fn bound(text: &Bytes, ends: bool) -> Result<Option<Bytes>, CommandError> {
    let behind = |key: &[u8]| Bytes::from([key, &[0]].concat());
    match &text[..] {
        b"-" if !ends => Ok(None),
        b"+" if ends => Ok(None),
        b"-" => Ok(Some(Bytes::new())),
        [b'[', key @ ..] if ends => Ok(Some(behind(key))),
        [b'(', key @ ..] if !ends => Ok(Some(behind(key))),
        [b'[' | b'(', ..] => Ok(Some(text.slice(1..))),
        _ => Err("ERR min or max not valid string range item: [key, (key, - or +".into()),
    }
}

/// UNDERPIN.SHARD LIST | PLAN | LOCATE key | SPLIT shard [key] | MERGE shard | MOVE shard node [node ...]
pub fn shard(context: &Context, args: &[Bytes]) -> Plan {
    let done = |command| Ok((Call::Members(Box::new(command)), Format::Done));
    match &args[1..] {
        [word] if is(word, "list") => {
            Ok((Call::Leaderless(Box::new(Ask::Shards)), Format::Kv(Shape::Plain)))
        }
        [word] if is(word, "plan") => {
            Ok((Call::Leaderless(Box::new(Ask::Plan)), Format::Kv(Shape::Plain)))
        }
        [word, key] if is(word, "locate") => {
            if matches!(context.db.kind(), BucketKind::Leaderless | BucketKind::Paxos) {
                return Err("ERR this bucket is on a hash ring and has no shards".into());
            }
            if key.len() > KEY_BYTES_MAX {
                return Err(too_large("key", key.len() as u64, KEY_BYTES_MAX as u64));
            }
            let ask = Ask::Locate(context.db, key.clone());
            Ok((Call::Leaderless(Box::new(ask)), Format::Kv(Shape::Plain)))
        }
        [word, shard, at @ ..] if is(word, "split") && at.len() < 2 => {
            let (shard, at) = (ShardId(natural(shard)?), at.first().cloned().unwrap_or_default());
            if at.len() > KEY_BYTES_MAX {
                return Err(too_large("key", at.len() as u64, KEY_BYTES_MAX as u64));
            }
            done(Command::SplitSpan { shard, at, nodes: Vec::new() })
        }
        [word, shard] if is(word, "merge") => {
            done(Command::Merge { shard: ShardId(natural(shard)?) })
        }
        [word, shard, nodes @ ..] if is(word, "move") && !nodes.is_empty() => {
            let shard = ShardId(natural(shard)?);
            let nodes = nodes.iter().map(|node| Ok(NodeId(natural(node)?)));
            done(Command::PlaceSpan { shard, nodes: nodes.collect::<Result<_, CommandError>>()? })
        }
        _ => Err(SYNTAX),
    }
}
