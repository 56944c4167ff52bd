//! Which keys have changed in the shards of a bucket, for the archive.
//!
//! Unlike a [watch](super::watch), it takes each shard by itself and never waits. A gap in one
//! shard's history does not affect the others, and a client can ask its busy shards more often than
//! the thousands of idle ones.

use super::{Context, Purpose, gone};
use crate::core::{Origin, TRY_AGAIN};
use api::watch::{KeyChange, Seen, Version, Watch, Watched};
use api::{BYTES_IN_FLIGHT_MAX, Call, Reply};
use base::{Bytes, Failure, KeyRange, Mono, NotDone, ShardId};
use state::keyspace::row::{Kind, Row};
use state::kv::{Answer, Bucket, Outcome};
use std::collections::BTreeMap;

/// Shards that are asked at a time.
const AT_ONCE: usize = 64;
/// Bytes of keys beyond which further shards are reported as unchanged, and heard the next time.
const ANSWER_BYTES: usize = BYTES_IN_FLIGHT_MAX / 4;
/// What a key takes in the answer besides its bytes.
const KEY_BYTES: usize = 24;

/// The requests in progress.
#[derive(Debug, Default)]
pub(crate) struct ChangedKeys {
    open: BTreeMap<u64, Collection>,
}

/// One of them.
#[derive(Debug)]
struct Collection {
    origin: Origin,
    until: Mono,
    bucket: Bucket,
    /// The shards that were not asked, each with the version that the client has seen.
    left: Vec<(ShardId, Option<u64>)>,
    /// How many were asked and have not answered.
    awaited: usize,
    answers: Vec<Answer>,
    bytes: usize,
}

impl ChangedKeys {
    pub fn begin(
        &mut self,
        cx: &mut Context,
        (origin, until): (Origin, Mono),
        bucket: Bucket,
        after: Option<BTreeMap<ShardId, u64>>,
    ) {
        if !cx.knows_range(bucket, &KeyRange::all()) {
            return cx.core.reply(origin, Err(TRY_AGAIN));
        }
        let shards = Vec::from_iter(cx.cluster.map.all_spans_of(bucket.0).map(|span| span.shard));
        if shards.is_empty() {
            return cx.core.reply(origin, Err(gone()));
        }
        let wanted = |shard: ShardId| match &after {
            Some(after) => after.get(&shard).map(|version| (shard, Some(*version))),
            None => Some((shard, None)),
        };
        let (id, left) = (cx.next_id(), shards.into_iter().filter_map(wanted).collect());
        let collection =
            Collection { origin, until, bucket, left, awaited: 0, answers: Vec::new(), bytes: 0 };
        self.open.insert(id, collection);
        self.advance(cx, id);
    }

    /// A shard answers.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        id: u64,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let Some(it) = self.open.get_mut(&id) else { return };
        it.awaited -= 1;
        match result {
            Ok(Reply::Watch(seen)) if !seen.read_again => it.add(shard, *seen),
            Ok(Reply::Watch(_)) | Err(Failure::NotDone(NotDone::Moved)) => {}
            failed => {
                cx.core.reply(it.origin, Err(failed.err().unwrap_or(Failure::Unknown)));
                self.open.remove(&id);
                return;
            }
        }
        self.advance(cx, id);
    }

    fn advance(&mut self, cx: &mut Context, id: u64) {
        let Some(it) = self.open.get_mut(&id) else { return };
        while it.awaited < AT_ONCE
            && let Some((shard, after)) = it.left.pop()
        {
            match after.map(Version::One) {
                Some(seen) if it.bytes >= ANSWER_BYTES => it.add(shard, Seen::nothing(seen)),
                after => {
                    let keys = Watched::Prefix(Bytes::new());
                    let bucket = it.bucket;
                    let watch = Box::new(Watch { bucket, keys, after, wait_ms: 0, is_brief: true });
                    cx.send(shard, it.until, Call::Watch(watch), Purpose::ChangedKeys(id));
                    it.awaited += 1;
                }
            }
        }
        if it.awaited == 0
            && let Some(Collection { origin, answers, .. }) = self.open.remove(&id)
        {
            cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![Answer::List(answers)]))));
        }
    }
}

impl Collection {
    fn add(&mut self, shard: ShardId, seen: Seen) {
        self.bytes += seen.changes.iter().map(|it| KEY_BYTES + it.key.len()).sum::<usize>();
        let describe = |KeyChange { key, row, omitted_bytes, .. }| {
            let row = row.and_then(|row| Row::decode(row).ok());
            let size = row.map(|row| (row.kind == Kind::String).then(|| row.value.len()));
            let size = size.unwrap_or(Some(omitted_bytes.unwrap_or(0) as usize));
            [Answer::Bytes(key), size.map_or(Answer::Nil, |size| Answer::Integer(size as i64))]
        };
        self.answers.extend([
            Answer::Integer(shard.0 as i64),
            Answer::Bytes(seen.version.to_string().into()),
            Answer::List(seen.changes.into_iter().flat_map(describe).collect()),
        ]);
    }
}
