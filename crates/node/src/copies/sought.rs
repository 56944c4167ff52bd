//! A client asks which buckets and shards there are.
//!
//! A change of them is acknowledged by the leader of the cluster's own log, a moment before other nodes have
//! applied it. So these ask how far that log is, and wait for their map. One that is cut off says what it knows.

use super::NO_BUCKET;
use crate::control::RANGES_LEVEL;
use crate::core::Origin;
use crate::node::{META, Node};
use api::{Reply, Request};
use base::{Bytes, ConnId, Failure, Mono, NotDone, Stamp};
use state::copies::FIRST;
use state::kv::number::parse_integer;
use state::kv::sharded::{is_ordered, is_system};
use state::kv::{Answer, Bucket, Outcome};
use state::meta::{BucketRecord, ShardedRecord};
use std::time::Duration;

/// How long a client waits for the map here to be the newest.
const BEHIND: Duration = Duration::from_secs(3);
/// The same if nobody can tell which that is.
const UNTOLD: Duration = Duration::from_millis(500);

/// What is asked.
#[derive(Debug)]
pub(super) enum About {
    /// The one of this name or number.
    Bucket(Bytes),
    Buckets,
    Shards,
    Plan,
}

/// A question that waits for the map.
#[derive(Debug)]
pub(super) struct Sought {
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
}

impl Node {
    pub(super) fn seek(&mut self, request: &Request, about: About) {
        let led = self.leader_of(META).is_some_and(|(leader, _)| self.is_reachable(leader));
        let (newest, patience) = match led && self.map.apply_level >= RANGES_LEVEL {
            true => (Newest::Unasked, BEHIND),
            false => (Newest::Untold, UNTOLD),
        };
        let (id, until) = (self.copies.number(), self.core.now.mono + patience);
        self.look_up(id, Sought { conn: request.conn, seq: request.seq, about, newest, until });
    }

    /// The cluster's own log has gone on, or time has passed.
    pub(crate) fn seek_buckets_again(&mut self) {
        for (id, sought) in std::mem::take(&mut self.copies.sought) {
            self.look_up(id, sought);
        }
    }

    /// Its leader says how far it is, or can't.
    pub(crate) fn newest_map_told(&mut self, id: u64, result: Result<Reply, Failure>) {
        let Some(sought) = self.copies.sought.remove(&id) else { return };
        let newest = match result {
            Ok(Reply::Watch(seen)) => Stamp(seen.version.number()),
            _ => Stamp(0),
        };
        self.look_up(id, Sought { newest: Newest::At(newest), ..sought });
    }

    fn look_up(&mut self, id: u64, mut sought: Sought) {
        if self.can_tell(&sought) {
            if self.is_unconfirmed_system_bucket(&sought) {
                let failure = Failure::NotDone(NotDone::NoQuorum);
                return self.core.reply(Origin::Client(sought.conn, sought.seq), Err(failure));
            }
            let reply = Reply::Kv(Outcome::Answers(vec![self.told_of(&sought.about)]));
            return self.core.reply(Origin::Client(sought.conn, sought.seq), Ok(reply));
        }
        if sought.newest == Newest::Unasked && !self.clients.waits_before(sought.conn, sought.seq) {
            sought.newest = Newest::Untold;
            self.ask_for_newest_map(id, sought.until);
        }
        self.copies.sought.insert(id, sought);
    }

    fn has_map_of(&self, stamp: Stamp) -> bool {
        let meta = self.shards.get(&META).filter(|meta| meta.applied() <= self.map_at);
        meta.is_some_and(|meta| meta.descriptor.applied.stamp >= stamp)
    }

    /// Whether a system bucket is missing from a map that may be stale. A service reads "no such
    /// bucket" as "empty", so it must not be told that.
    fn is_unconfirmed_system_bucket(&self, sought: &Sought) -> bool {
        let is_current = matches!(sought.newest, Newest::At(stamp) if stamp > Stamp(0) && self.has_map_of(stamp));
        let is_missing = |name: &Bytes| name.starts_with(b"_") && self.named(name).is_none();
        !is_current && matches!(&sought.about, About::Bucket(name) if is_missing(name))
    }

    /// Whether a user has ever created a bucket.
    fn has_user_buckets(&self) -> bool {
        let is_users = |record: &ShardedRecord| !is_system(Bucket(record.number));
        !self.map.buckets.is_empty() || self.map.sharded.values().any(is_users)
    }

    fn can_tell(&self, sought: &Sought) -> bool {
        let never = |name| parse_integer(name).is_some_and(|number| number < i64::from(FIRST));
        sought.until <= self.core.now.mono
            || matches!(sought.newest, Newest::At(stamp) if self.has_map_of(stamp))
            || matches!(&sought.about, About::Bucket(it) if never(it) || self.named(it).is_some())
    }

    fn named(&self, name: &[u8]) -> Option<(u16, &String)> {
        let leaderless = self.map.bucket(name).map(|it| (it.number, &it.name));
        leaderless.or_else(|| self.map.sharded_bucket(name).map(|it| (it.number, &it.name)))
    }

    fn told_of(&self, about: &About) -> Answer {
        match about {
            About::Bucket(name) => match self.named(name) {
                Some((number, name)) => Answer::List(vec![
                    Answer::Integer(i64::from(number)),
                    Answer::Bytes(name.clone().into()),
                ]),
                // Who has made none is told what a Redis says.
                None if !self.has_user_buckets() => Answer::Nil,
                None => Answer::Error(NO_BUCKET.into()),
            },
            About::Buckets => {
                let kept = self.map.buckets.values().filter(|record| !record.name.is_empty());
                let sharded = self.map.sharded.values().filter(|record| !record.name.is_empty());
                let sharded = sharded.map(|record| {
                    described_shards(record, self.map.spans_of(record.number).count())
                });
                Answer::List(kept.map(described).chain(sharded).collect())
            }
            About::Shards => Answer::List(
                self.map.spans.keys().filter_map(|id| self.described_span(*id)).collect(),
            ),
            About::Plan => {
                let plan = self.plan().into_iter();
                Answer::List(plan.map(|it| Answer::Bytes(it.to_string().into())).collect())
            }
        }
    }
}

fn number(name: &'static str, value: u64) -> [Answer; 2] {
    [Answer::Bytes(Bytes::from_static(name.as_bytes())), Answer::Integer(value as i64)]
}

fn described_shards(record: &ShardedRecord, shards: usize) -> Answer {
    let ordered = is_ordered(Bucket(record.number));
    let kind = if ordered { "ordered" } else { "sharded" };
    let texts = [("name", record.name.clone()), ("kind", kind.to_owned())];
    let texts = texts.map(|(name, text)| [Answer::Bytes(name.into()), Answer::Bytes(text.into())]);
    let numbers = [
        number("number", record.number.into()),
        number("copies", record.copies.into()),
        number("shards", shards as u64),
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
