//! Answers a client's questions about which buckets, shards and logs exist.
//!
//! The leader of `meta` acknowledges a change shortly before the other nodes have applied it. So a
//! question first asks that leader for its newest version, and waits until the map here has it. A node
//! that cannot reach the leader answers from the map that it has.
//!
//! With Meta shards, only the controller knows all shards, so it is asked for their list and its plan.

use super::leaderless::NO_BUCKET;
use super::{Context, Purpose};
use crate::core::shard_ids::META;
use crate::core::{Origin, TRY_AGAIN};
use api::leaderless::Ask;
use api::log::Location;
use api::watch::{Watch, Watched};
use api::{Call, Reply, Request};
use base::{Bytes, ConnId, Failure, KeyRange, Mono, NotDone, Refusal, Stamp};
use state::keyspace::bucket::LEADERLESS;
use state::keyspace::number::parse_integer;
use state::keyspace::sharded::{at_position, is_ordered, is_sharded, is_system};
use state::kv::{Answer, Bucket, Outcome};
use state::meta::{BucketRecord, ClusterMap, META_BUCKET, ShardedRecord, SpanRecord};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a client waits for the map here to be the newest.
const BEHIND: Duration = Duration::from_secs(3);
/// The same if nobody can tell which that is.
const UNTOLD: Duration = Duration::from_millis(500);

/// What is asked.
#[derive(Debug)]
pub(crate) enum About {
    /// The one of this name or number.
    Bucket(Bytes),
    Buckets,
    Shards,
    Plan,
    /// The way to this key.
    Location(Bucket, Bytes),
}

/// The questions that wait for the map.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    open: BTreeMap<u64, Question>,
}

/// A question that waits for the map.
#[derive(Debug)]
struct Question {
    conn: ConnId,
    seq: u64,
    about: About,
    newest: Newest,
    until: Mono,
}

/// How far the cluster's own log is.
#[derive(Debug, PartialEq, Eq)]
enum Newest {
    /// To be asked once the connection has its earlier answers.
    Unasked,
    Untold,
    At(Stamp),
    /// The whole question is to be sent to its leader, or sent there again.
    AtController,
}

/// Answers with the shards of a range at once. Entries that the map lacks are looked up for next time.
pub(crate) fn list_shards_of(cx: &mut Context, origin: Origin, bucket: Bucket, range: &KeyRange) {
    if !is_ordered(bucket) {
        let why = "range: this bucket is not ordered; create one with ORDERED";
        return cx.core.reply(origin, Err(Failure::Refused(Refusal::Invalid(why))));
    }
    if cx.cluster.map.first_gap(bucket, range).is_some() {
        cx.knows_range(bucket, range);
    }
    let shards = cx.view().list_shards_of(bucket, range);
    cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(shards))));
}

impl Catalog {
    pub fn ask(&mut self, cx: &mut Context, request: &Request, about: About) {
        let led = cx.view().leader_of(META).is_some_and(|(leader, _)| cx.core.is_reachable(leader));
        let (newest, patience) = match led && cx.cluster.map.is_formed() {
            true => (Newest::Unasked, BEHIND),
            false => (Newest::Untold, UNTOLD),
        };
        let (id, until) = (cx.next_node_request_id(), cx.core.now.mono + patience);
        let newest = match cx.cluster.map.has_meta_shards() && for_controller(&about).is_some() {
            true if led => Newest::AtController,
            _ => newest,
        };
        self.look_up(
            cx,
            id,
            Question { conn: request.conn, seq: request.seq, about, newest, until },
        );
    }

    /// The cluster's own log has gone on, or time has passed.
    pub fn retry(&mut self, cx: &mut Context) {
        for (id, question) in std::mem::take(&mut self.open) {
            self.look_up(cx, id, question);
        }
    }

    /// The controller has answered a question, or can't yet.
    pub fn controller_told(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        let Some(question) = self.open.remove(&id) else { return };
        match result {
            Ok(reply) => cx.core.reply(Origin::Client(question.conn, question.seq), Ok(reply)),
            Err(_) => {
                _ = self.open.insert(id, Question { newest: Newest::AtController, ..question })
            }
        }
    }

    /// Its leader says how far it is, or can't.
    pub fn newest_map_told(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        let Some(question) = self.open.remove(&id) else { return };
        let newest = match result {
            Ok(Reply::Watch(seen)) => Stamp(seen.version.number()),
            _ => Stamp(0),
        };
        self.look_up(cx, id, Question { newest: Newest::At(newest), ..question });
    }

    fn look_up(&mut self, cx: &mut Context, id: u64, mut question: Question) {
        let (origin, now) = (Origin::Client(question.conn, question.seq), cx.core.now.mono);
        if let About::Location(bucket, key) = &question.about
            && is_sharded(*bucket)
        {
            at_position(*bucket, key, |position| cx.cluster.hold_position(*bucket, position, now));
        }
        if self.can_tell(cx, &question) {
            if let About::Location(bucket, _) = &question.about
                && is_sharded(*bucket)
                && cx.cluster.map.sharded.get(&bucket.0).is_none_or(|it| it.name.is_empty())
            {
                return cx.core.reply(origin, Err(super::gone()));
            }
            if self.is_unconfirmed_system_bucket(cx, &question) {
                return cx.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
            }
            match self.told_of(cx, &question.about) {
                Some(answer) => {
                    return cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(vec![answer]))));
                }
                None if question.until <= now => return cx.core.reply(origin, Err(TRY_AGAIN)),
                None => {}
            }
        }
        if question.newest == Newest::AtController
            && !cx.router.clients.waits_before(question.conn, question.seq)
            && let Some(ask) = for_controller(&question.about)
        {
            question.newest = Newest::Untold;
            cx.send(META, question.until, Call::Leaderless(Box::new(ask)), Purpose::Listing(id));
        }
        if question.newest == Newest::Unasked
            && !cx.router.clients.waits_before(question.conn, question.seq)
        {
            question.newest = Newest::Untold;
            // A watch that begins is told the shard's newest version, without a write to its log.
            let keys = Watched::Prefix(Bytes::new());
            let watch = Watch { bucket: Bucket(0), keys, after: None, wait_ms: 0, is_brief: false };
            cx.send(META, question.until, Call::Watch(Box::new(watch)), Purpose::Catalog(id));
        }
        self.open.insert(id, question);
    }

    fn has_map_of(&self, cx: &Context, stamp: Stamp) -> bool {
        let meta = cx.store.replicas.get(&META).filter(|meta| meta.applied() <= cx.cluster.map_at);
        meta.is_some_and(|meta| meta.data.descriptor.applied.stamp >= stamp)
    }

    /// Whether a system bucket is missing from a map that may be stale. A service reads "no such
    /// bucket" as "empty", so it must not be told that.
    fn is_unconfirmed_system_bucket(&self, cx: &Context, question: &Question) -> bool {
        let is_current = matches!(question.newest, Newest::At(stamp) if stamp > Stamp(0) && self.has_map_of(cx, stamp));
        let is_missing = |name: &Bytes| name.starts_with(b"_") && self.named(cx, name).is_none();
        !is_current && matches!(&question.about, About::Bucket(name) if is_missing(name))
    }

    /// Whether a user has ever created a bucket.
    fn has_user_buckets(&self, cx: &Context) -> bool {
        let is_users = |record: &ShardedRecord| !is_system(Bucket(record.number));
        !cx.cluster.map.buckets.is_empty() || cx.cluster.map.sharded.values().any(is_users)
    }

    fn can_tell(&self, cx: &Context, question: &Question) -> bool {
        let never = |name| parse_integer(name).is_some_and(|number| number < i64::from(LEADERLESS));
        question.until <= cx.core.now.mono
            || matches!(question.newest, Newest::At(stamp) if self.has_map_of(cx, stamp))
            || matches!(&question.about, About::Bucket(it) if never(it) || self.named(cx, it).is_some())
    }

    fn named(&self, cx: &Context, name: &[u8]) -> Option<(u16, String)> {
        let leaderless = cx.cluster.map.bucket(name).map(|it| (it.number, it.name.clone()));
        leaderless
            .or_else(|| cx.cluster.map.sharded_bucket(name).map(|it| (it.number, it.name.clone())))
    }

    /// Returns `None` if the map lacks entries that are about to be known.
    fn told_of(&self, cx: &Context, about: &About) -> Option<Answer> {
        Some(match about {
            About::Bucket(name) => match self.named(cx, name) {
                Some((number, name)) => Answer::List(vec![
                    Answer::Integer(i64::from(number)),
                    Answer::Bytes(name.into()),
                ]),
                // A cluster without buckets answers as Redis does.
                None if !self.has_user_buckets(cx) => Answer::Nil,
                None => Answer::Error(NO_BUCKET.into()),
            },
            About::Buckets => {
                let kept = cx.cluster.map.buckets.values().filter(|record| !record.name.is_empty());
                let root = cx.cluster.root();
                let is_shown =
                    |it: &&ShardedRecord| !it.name.is_empty() && it.number != META_BUCKET.0;
                let sharded = root.sharded.values().filter(is_shown);
                let sharded = sharded.map(|it| described_shards(it, root));
                Answer::List(kept.map(described).chain(sharded).collect())
            }
            // Disaster recovery needs a list, however incomplete, while the index is unavailable.
            About::Shards | About::Plan if cx.cluster.map.has_gaps() && is_index_led(cx) => {
                return None;
            }
            About::Shards => cx.view().list_shards(),
            About::Plan => cx.view().list_plan(),
            About::Location(bucket, key) => cx.view().locate(*bucket, key)?,
        })
    }
}

fn for_controller(about: &About) -> Option<Ask> {
    match about {
        About::Shards => Some(Ask::Shards),
        About::Plan => Some(Ask::Plan),
        About::Bucket(_) | About::Buckets | About::Location(..) => None,
    }
}

/// Whether Root and all Meta shards have leaders that this node can reach.
fn is_index_led(cx: &Context) -> bool {
    let is_led = |id| cx.view().leader_of(id).is_some_and(|(node, _)| cx.core.is_reachable(node));
    is_led(META) && cx.cluster.map.spans_of(META_BUCKET.0).all(|span| is_led(span.shard))
}

fn number(name: &'static str, value: u64) -> [Answer; 2] {
    [Answer::Bytes(Bytes::from_static(name.as_bytes())), Answer::Integer(value as i64)]
}

fn described_shards(record: &ShardedRecord, root: &ClusterMap) -> Answer {
    let ordered = is_ordered(Bucket(record.number));
    let kind = if ordered { "ordered" } else { "sharded" };
    let texts = [("name", record.name.clone()), ("kind", kind.to_owned())];
    let texts = texts.map(|(name, text)| [Answer::Bytes(name.into()), Answer::Bytes(text.into())]);
    let numbers = [
        number("number", record.number.into()),
        number("copies", root.replicas_of(record).into()),
        number("shards", root.shard_count(record.number)),
    ];
    let split = [number("split", record.split_bytes)];
    Answer::Map(texts.into_iter().chain(numbers).chain(split).flatten().collect())
}

fn described(record: &BucketRecord) -> Answer {
    let name = [Answer::Bytes("name".into()), Answer::Bytes(record.name.clone().into())];
    let numbers = [
        number("number", record.number.into()),
        number("copies", record.copies.into()),
        number("read", record.read.into()),
        number("write", record.write.into()),
    ];
    let kind = if record.agrees { "paxos" } else { "leaderless" };
    let kind = [Answer::Bytes("kind".into()), Answer::Bytes(kind.into())];
    let all = name.into_iter().chain(numbers.into_iter().flatten()).chain(kind);
    Answer::Map(all.collect())
}

/// Answers a request for the list of logs.
pub(crate) fn list_logs(cx: &mut Context, request: &Request, set: Option<u128>) {
    let locate = |span: &SpanRecord| {
        let leader = cx.view().leader_of(span.shard).map(|(node, _)| node);
        let nodes = span.copies.values().map(|(node, _)| *node).collect();
        Some(Location { log: span.log()?, leader, nodes })
    };
    let logs = cx.cluster.map.logs(set).filter_map(locate).collect();
    cx.core.reply(Origin::Client(request.conn, request.seq), Ok(Reply::Logs(logs)));
}
