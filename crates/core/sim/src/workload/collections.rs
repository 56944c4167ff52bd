//! Clients that keep large hashes, sets and sorted sets so busy that these get journals.
//!
//! They all stop writing for one second in four, so that the leader folds the journals while they read.
//! Some of their transactions also use a counter in a sharded bucket. Those lock their keys, and fetch
//! the pages and the journal in several rounds. [`crate::check::collections`] checks the answers.

use super::{Histories, Outcome, Work, command, scripted};
use crate::check::collections::{Answer, History, Kind, Op, Transaction};
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, Random};
use std::collections::VecDeque;
use wire::resp::Value;

/// Members are numbers below this.
const MEMBERS: u64 = 600;
/// Their names are so long that few of them fill a page.
const NAME_BYTES: usize = 120;
/// A collection with fewer members is filled quickly, since it has too few pages for a journal.
const MEMBERS_MIN: u64 = 280;
const BUCKET: &str = "beside-collections";

/// One such client.
pub struct Collections {
    kind: Kind,
    database: u64,
    last_id: u64,
    bucket: BucketState,
    /// How many members each key had when it last looked.
    lengths: [u64; 2],
    under_way: Option<UnderWay>,
    unsent: VecDeque<Vec<Bytes>>,
    history: History,
    is_finished: bool,
    wrong: Option<String>,
}

/// What a client knows about the sharded bucket. A transaction cannot select it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BucketState {
    Unknown,
    Exists,
    Selected,
}

struct UnderWay {
    transaction: Transaction,
    /// What each command between `MULTI` and `EXEC` is for.
    purposes: Vec<Purpose>,
    unanswered: usize,
}

#[derive(Clone, Copy)]
enum Purpose {
    /// It is the transaction's next [`Op`].
    Op,
    /// It reads the length of the list of writes.
    Place,
    /// It reads that list.
    Order,
    Other,
}

impl Collections {
    /// A client of the collections of one kind, which lie in `database`.
    pub fn new(number: u64, kind: Kind, database: u64) -> Collections {
        Collections {
            kind,
            database,
            last_id: number * 1_000_000,
            bucket: BucketState::Unknown,
            lengths: [0; 2],
            under_way: None,
            unsent: VecDeque::new(),
            history: History::default(),
            is_finished: false,
            wrong: None,
        }
    }

    fn draw_write(&self, key: usize, random: &mut Random) -> Op {
        let value_max = if self.kind == Kind::Set { 1 } else { 10_000 };
        let put = |count, random: &mut Random| {
            let pair = |_| (random.below(MEMBERS), random.between(1, value_max));
            Op::Put((0..count).map(pair).collect())
        };
        match random.below(200) {
            _ if self.lengths[key] < MEMBERS_MIN => put(80, random),
            0 => Op::Delete,
            1..3 => Op::Copy,
            3..6 => Op::Rename,
            6..10 if self.kind == Kind::SortedSet => {
                let first = random.below(self.lengths[key]);
                Op::RemoveRanks(first, first + random.below(150))
            }
            10..70 => Op::Remove(draw_members(random)),
            _ => put(random.between(1, 32), random),
        }
    }

    fn draw(&mut self, now: u64, random: &mut Random) -> Transaction {
        let writes = now / SECOND % 4 != 3 && random.chance(4, 5);
        let larger = usize::from(self.lengths[0] < self.lengths[1]);
        let key =
            if random.chance(1, 8) && self.lengths[1 - larger] > 0 { 1 - larger } else { larger };
        let mut ops = Vec::new();
        if self.bucket == BucketState::Selected {
            ops.push((key, if writes { Op::Increment } else { Op::Counter }));
        }
        if writes {
            self.last_id += 1;
            ops.extend((0..random.between(1, 2)).map(|_| (key, self.draw_write(key, random))));
        }
        if !writes || random.chance(1, 3) {
            let read = if random.chance(1, 12) { Op::All } else { Op::Get(draw_members(random)) };
            ops.push((key, read));
        }
        ops.extend([(0, Op::Len), (1, Op::Len)]);
        Transaction { id: writes.then_some(self.last_id), invoked: now, ops, answer: None }
    }

    /// Queues a transaction's commands. One that `hides_writes` in scripts first gets shared locks.
    fn begin(&mut self, transaction: Transaction, hides_writes: bool, reads_order: bool) {
        let list = format!("{:?}:order", self.kind);
        let write = if hides_writes { scripted } else { command };
        let mut commands = Vec::new();
        for (key, op) in &transaction.ops {
            let line = self.line(*key, op);
            let encode = if matches!(op, Op::Put(_) | Op::Remove(_)) { write } else { command };
            commands.push((Purpose::Op, encode(&Vec::from_iter(line.split(' ')))));
        }
        let in_bucket = usize::from(matches!(transaction.ops[0].1, Op::Increment | Op::Counter));
        let select = command(&["SELECT", &self.database.to_string()]);
        commands.insert(in_bucket, (Purpose::Other, select));
        commands.push((Purpose::Place, command(&["LLEN", &list])));
        if let Some(id) = transaction.id {
            commands.push((Purpose::Other, write(&["RPUSH", &list, &id.to_string()])));
        }
        if reads_order {
            commands.push((Purpose::Order, command(&["LRANGE", &list, "0", "-1"])));
        }
        let purposes;
        (purposes, self.unsent) = commands.into_iter().unzip();
        self.unsent.push_front(command(&["MULTI"]));
        self.unsent.push_back(command(&["EXEC"]));
        self.under_way = Some(UnderWay { transaction, purposes, unanswered: self.unsent.len() });
        self.leave_bucket();
    }

    fn line(&self, key: usize, op: &Op) -> String {
        let kind = self.kind;
        let [key, other] = [key, 1 - key].map(|number| format!("{kind:?}:{number}"));
        let [put, remove, get, len] = match kind {
            Kind::Hash => ["HSET", "HDEL", "HMGET", "HLEN"],
            Kind::Set => ["SADD", "SREM", "SMISMEMBER", "SCARD"],
            Kind::SortedSet => ["ZADD", "ZREM", "ZMSCORE", "ZCARD"],
        };
        let name = |member: &u64| format!(" {member:03}:{}", "x".repeat(NAME_BYTES));
        let pair = |(member, value): &(u64, u64)| match kind {
            Kind::Hash => format!("{} {value}", name(member)),
            Kind::Set => name(member),
            Kind::SortedSet => format!(" {value}{}", name(member)),
        };
        match op {
            Op::Put(all) => format!("{put} {key}{}", String::from_iter(all.iter().map(pair))),
            Op::Remove(all) => format!("{remove} {key}{}", String::from_iter(all.iter().map(name))),
            Op::Get(all) => format!("{get} {key}{}", String::from_iter(all.iter().map(name))),
            Op::RemoveRanks(first, last) => format!("ZREMRANGEBYRANK {key} {first} {last}"),
            Op::Copy => format!("COPY {key} {other} REPLACE"),
            Op::Rename => format!("RENAME {key} {other}"),
            Op::Delete => format!("DEL {key}"),
            Op::Increment => format!("INCR {kind:?}"),
            Op::Counter => format!("GET {kind:?}"),
            Op::Len => format!("{len} {key}"),
            Op::All => match kind {
                Kind::Hash => format!("HGETALL {key}"),
                Kind::Set => format!("SMEMBERS {key}"),
                Kind::SortedSet => format!("ZRANGE {key} 0 -1 WITHSCORES"),
            },
        }
    }

    /// Reads the reply to `EXEC`. Returns nothing if it has an error or the wrong shape.
    fn answer(&mut self, now: u64, sent: &UnderWay, reply: &Value) -> Option<Answer> {
        let replies = reply.items().filter(|it| it.len() == sent.purposes.len())?;
        let mut answer = Answer { returned: now, after: 0, replies: Vec::new() };
        for (purpose, reply) in sent.purposes.iter().zip(replies) {
            let items = reply.items().unwrap_or(std::slice::from_ref(reply));
            let mut numbers: Vec<u64> = items.iter().map(number).collect::<Option<_>>()?;
            match purpose {
                Purpose::Op => {
                    match (&sent.transaction.ops[answer.replies.len()], self.kind) {
                        ((key, Op::Len), _) => self.lengths[*key] = *numbers.first()?,
                        ((_, Op::All), Kind::Hash) => {
                            numbers.as_chunks_mut::<2>().0.sort_unstable()
                        }
                        ((_, Op::All), Kind::Set) => numbers.sort_unstable(),
                        _ => {}
                    }
                    answer.replies.push(numbers);
                }
                Purpose::Place => answer.after = *numbers.first()? as usize,
                Purpose::Order => (self.history.order, self.is_finished) = (numbers, true),
                Purpose::Other => {}
            }
        }
        Some(answer)
    }

    fn leave_bucket(&mut self) {
        if self.bucket == BucketState::Selected {
            self.bucket = BucketState::Exists;
        }
    }
}

impl Work for Collections {
    fn connected(&mut self) {
        self.leave_bucket();
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        match self.bucket {
            _ if self.is_finished => {}
            _ if peace => {
                let ops = vec![(0, Op::All), (1, Op::All)];
                self.begin(Transaction { id: None, invoked: now, ops, answer: None }, false, true);
            }
            BucketState::Unknown if random.chance(1, 5) => {
                return Some(command(&["UNDERPIN.BUCKET", "CREATE", BUCKET, "SHARDS", "1"]));
            }
            BucketState::Exists if random.chance(1, 5) => {
                return Some(command(&["SELECT", BUCKET]));
            }
            _ => {
                let transaction = self.draw(now, random);
                self.begin(transaction, random.chance(1, 3), false);
            }
        }
        self.unsent.pop_front()
    }

    fn behind(&mut self, _: u64, _: &mut Random) -> Option<Vec<Bytes>> {
        self.unsent.pop_front()
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        match (&mut self.under_way, &outcome) {
            (Some(sent), _) => sent.unanswered -= 1,
            (None, Outcome::Reply(Value::Integer(_))) => self.bucket = BucketState::Exists,
            (None, Outcome::Reply(Value::Simple(_))) => self.bucket = BucketState::Selected,
            (None, _) => {}
        }
        let Some(mut sent) = self.under_way.take_if(|it| it.unanswered == 0) else { return };
        match outcome {
            Outcome::NotDone => return,
            Outcome::Unknown => {}
            Outcome::Reply(reply) => match self.answer(now, &sent, &reply) {
                None => self.wrong = Some(format!("collections were answered with\n    {reply:?}")),
                answer => sent.transaction.answer = answer,
            },
        }
        self.history.transactions.push(sent.transaction);
    }

    fn pause(&self, random: &mut Random, _: u64) -> u64 {
        random.between(1, 120 * MILLISECOND)
    }

    fn finished(&self) -> bool {
        self.is_finished
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, histories: &mut Histories) {
        let all = histories.collections.entry(self.kind).or_default();
        all.transactions.append(&mut self.history.transactions);
        if all.order.len() < self.history.order.len() {
            all.order = std::mem::take(&mut self.history.order);
        }
    }
}

fn draw_members(random: &mut Random) -> Vec<u64> {
    (0..random.between(1, 32)).map(|_| random.below(MEMBERS)).collect()
}

/// A reply as a number: 0 for what is missing, and 1 for `OK`.
fn number(reply: &Value) -> Option<u64> {
    match reply {
        Value::Null => Some(0),
        Value::Error(text) if text == "ERR no such key" => Some(0),
        Value::Simple(_) => Some(1),
        Value::Integer(number) => u64::try_from(*number).ok(),
        other => super::number_in(other.bytes()?),
    }
}
