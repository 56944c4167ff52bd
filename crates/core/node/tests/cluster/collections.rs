//! Collections of many pages beside a model, while memtables become tables, the power fails in the middle of
//! writes, and replicas that came back by snapshot lead.

use super::*;
use base::Random;
use std::collections::BTreeMap;
use underpin_node::KV;

const SECOND: u64 = 1_000 * MILLISECOND;
/// There are so many different elements; some fifty fill a page.
const ELEMENTS: u64 = 2_000;
/// What shows all of each collection, in the order of [`Model::contents`].
const READS: [&str; 5] =
    ["HGETALL hash", "SMEMBERS set", "ZRANGE sorted 0 -1", "LRANGE list 0 -1", "XRANGE stream - +"];

#[derive(Clone, Default)]
struct Model {
    hash: BTreeMap<String, u64>,
    set: BTreeSet<String>,
    sorted: BTreeMap<String, u64>,
    list: Vec<String>,
    stream: Vec<String>,
    changes: u64,
}

impl Model {
    /// Changes something, and says the command that does the same.
    fn change(&mut self, random: &mut Random) -> String {
        self.changes += 1;
        let number = self.changes;
        let count = random.between(1, 120);
        let some: Vec<String> =
            (0..count).map(|_| format!("{:080}", random.below(ELEMENTS))).collect();
        let all = some.join(" ");
        let (from, length) = (random.below(200) as usize, random.between(1, 60) as usize);
        match random.below(17) {
            0 | 1 => {
                self.hash.extend(some.iter().map(|field| (field.clone(), number)));
                format!("HSET hash {} {number}", some.join(&format!(" {number} ")))
            }
            2 => {
                some.iter().for_each(|field| _ = self.hash.remove(field));
                format!("HDEL hash {all}")
            }
            3 | 4 => {
                self.set.extend(some);
                format!("SADD set {all}")
            }
            5 => {
                some.iter().for_each(|member| _ = self.set.remove(member));
                format!("SREM set {all}")
            }
            6 | 7 => {
                let score = random.below(20);
                self.sorted.extend(some.iter().map(|member| (member.clone(), score)));
                format!("ZADD sorted {score} {}", some.join(&format!(" {score} ")))
            }
            8 => {
                let gone = self.ranked().into_iter().skip(from).take(length);
                gone.for_each(|member| _ = self.sorted.remove(&member));
                format!("ZREMRANGEBYRANK sorted {from} {}", from + length - 1)
            }
            9 | 10 => {
                self.list.extend(some);
                format!("RPUSH list {all}")
            }
            11 => {
                self.list.drain(..length.min(self.list.len()));
                format!("LTRIM list {length} -1")
            }
            12 => {
                let gone = self.list.get(from).unwrap_or(&some[0]).clone();
                self.list.retain(|element| *element != gone);
                format!("LREM list 0 {gone}")
            }
            // Its dead pages are erased while the next one of that name grows.
            13 if self.set.len() > 600 => {
                self.set.clear();
                "DEL set".into()
            }
            _ => {
                let entry = format!("{number}-0 field {}", some[0].repeat(8));
                self.stream.push(entry.clone());
                self.stream.drain(..self.stream.len().saturating_sub(40));
                format!("XADD stream MAXLEN 40 {entry}")
            }
        }
    }

    fn ranked(&self) -> Vec<String> {
        let mut members: Vec<_> = self.sorted.iter().collect();
        members.sort_by_key(|(_, score)| **score);
        members.into_iter().map(|(member, _)| member.clone()).collect()
    }

    fn contents(&self) -> [Vec<String>; 5] {
        let hash = self.hash.iter().map(|(field, value)| format!("{field} {value}")).collect();
        let set = self.set.iter().cloned().collect();
        [hash, set, self.ranked(), self.list.clone(), self.stream.clone()]
    }
}

fn call_of(line: &str) -> Call {
    Call::Kv(Batch::one(Bucket(0), Op::Command(line.split(' ').map(text).collect())))
}

/// An answer's elements; sorted where they have no order.
fn elements(answer: &kv::Answer) -> Vec<String> {
    let each = |items: &[kv::Answer], words| -> Vec<String> {
        let line =
            |items: &[kv::Answer]| items.iter().flat_map(elements).collect::<Vec<_>>().join(" ");
        items.chunks(words).map(line).collect()
    };
    let sorted = |mut lines: Vec<String>| {
        lines.sort();
        lines
    };
    match answer {
        kv::Answer::Bytes(bytes) => vec![String::from_utf8_lossy(bytes).into_owned()],
        kv::Answer::List(items) => each(items, 1),
        kv::Answer::Set(items) => sorted(each(items, 1)),
        kv::Answer::Map(items) => sorted(each(items, 2)),
        other => panic!("{other:?}"),
    }
}

struct Trial {
    cluster: Cluster,
    options: Options,
    model: Model,
    random: Random,
}

impl Trial {
    fn new(seed: u64) -> Trial {
        let mut options = Options::default();
        (options.engine.memtable_bytes, options.engine.cache_bytes) = (128 << 10, 32 << 10);
        options.raft.retain_bytes_max = 4 << 10;
        let mut cluster = Cluster::new(3, &options);
        cluster.keep_logs();
        cluster.run_until(3 * SECOND);
        Trial { cluster, options, model: Model::default(), random: Random::new(seed) }
    }

    fn does(&mut self, line: &str) -> kv::Answer {
        self.cluster.does(self.cluster.leader().0, line)
    }

    fn work(&mut self, changes: usize) {
        for _ in 0..changes {
            let line = self.model.change(&mut self.random);
            let answer = self.does(&line);
            assert!(!matches!(answer, kv::Answer::Error(_) | kv::Answer::Refused(_)), "{answer:?}");
        }
    }

    fn contents(&mut self) -> [Vec<String>; 5] {
        READS.map(|read| elements(&self.does(read)))
    }

    /// All elements, and the counts in the pages above them.
    fn compare(&mut self, when: &str) {
        let (seen, due) = (self.contents(), self.model.contents());
        let lengths = ["HLEN hash", "SCARD set", "ZCARD sorted", "LLEN list", "XLEN stream"];
        for (at, length) in lengths.into_iter().enumerate() {
            assert!(seen[at] == due[at], "{} differs {when}", READS[at]);
            assert_eq!(self.does(length), kv::Answer::Integer(due[at].len() as i64), "{when}");
        }
        let [_, _, sorted, list, _] = due;
        for (rank, member) in (0..).zip(&sorted).step_by(97) {
            assert_eq!(
                self.does(&format!("ZRANK sorted {member}")),
                kv::Answer::Integer(rank),
                "{when}"
            );
        }
        for (at, element) in list.iter().enumerate().step_by(97) {
            assert_eq!(
                self.does(&format!("LINDEX list {at}")),
                kv::Answer::Bytes(text(element)),
                "{when}"
            );
        }
    }

    /// A follower misses more than the log keeps, and leads once it is back.
    fn lead_from_snapshot(&mut self) {
        let leader = self.cluster.leader();
        let away = NodeId(1 + leader.0 % 3);
        let installed = |cluster: &Cluster| cluster.status(away).shards[1].snapshots_installed;
        let before = installed(&self.cluster);
        self.cluster.cut.insert(away);
        let missed = self.cluster.status(leader).shards[1].last.next();
        while self.cluster.status(leader).shards[1].first <= missed.next() {
            self.work(50);
        }
        self.cluster.mend(away);
        self.work(10);
        self.cluster.run_until(self.cluster.now + 3 * SECOND);
        assert!(installed(&self.cluster) > before, "no snapshot came");
        self.cluster.call(leader.0, Call::Transfer { shard: KV, to: Some(away) }).unwrap();
        self.cluster.run_until(self.cluster.now + SECOND);
        assert_eq!(self.cluster.leader(), away);
    }

    /// The power of all fails during a write; whether that was done. If not, nothing of it may show.
    fn crash_in_write(&mut self) -> bool {
        let mut with = self.model.clone();
        let (call, cluster) = (call_of(&with.change(&mut self.random)), &mut self.cluster);
        let (deadline, consistency) = (Mono(cluster.now + SECOND), Consistency::Strong);
        let request = Request { conn: ConnId(2), seq: 1, deadline, consistency, call };
        cluster.send(cluster.now, cluster.leader(), Input::Client(FromConn::Request(request)));
        cluster.run_until(cluster.now + self.random.below(6 * DELAY));
        let answered = cluster.answers.drain(..).any(|(_, answer)| answer.result.is_ok());
        cluster.lose_power(&self.options, &mut self.random);
        cluster.run_until(cluster.now + 4 * SECOND);
        let done = answered || self.contents() == with.contents();
        if done {
            self.model = with;
        }
        done
    }
}

#[test]
fn large_collections_are_as_their_model_through_flushes_crashes_and_snapshots() {
    let mut outcomes = BTreeSet::new();
    for seed in 1..=2 {
        let mut trial = Trial::new(seed);
        for round in 0..5 {
            trial.lead_from_snapshot();
            trial.compare(&format!("after snapshot {round} of seed {seed}"));
            trial.work(15);
            outcomes.insert(trial.crash_in_write());
            trial.compare(&format!("after crash {round} of seed {seed}"));
        }
        let Trial { cluster, model, .. } = trial;
        let lengths = [model.hash.len(), model.sorted.len(), model.list.len()];
        assert!(lengths.iter().all(|length| *length > 600), "{lengths:?}");
        assert!(cluster.hosts.values().all(|host| host.tables.generation() > 10));
    }
    assert_eq!(outcomes.len(), 2, "some writes outlive the crash, and some do not");
}

/// Whether the tables of the leader have the head of a journal.
fn has_flushed_a_journal(cluster: &Cluster) -> bool {
    let tables = &cluster.hosts[&cluster.leader()].tables;
    let all = storage::tables::RangeLimit { rows: usize::MAX, bytes: usize::MAX };
    let found =
        storage::tables::Tables::range(tables, &base::KeyRange::all(), tables.generation(), all);
    found.unwrap().rows.iter().any(|(key, _)| key.get(8) == Some(&6) && key.ends_with(&[255; 4]))
}

#[test]
fn changes_that_are_not_folded_outlive_crashes_before_and_during_their_folding() {
    let (mut trial, mut crashes_with_journal) = (Trial::new(3), 0);
    trial.work(200);
    for round in 0..10 {
        trial.work(40);
        // The leader begins to fold half a second after the last change.
        trial.cluster.run_until(trial.cluster.now + round * 90 * MILLISECOND);
        crashes_with_journal += usize::from(has_flushed_a_journal(&trial.cluster));
        trial.cluster.lose_power(&trial.options, &mut trial.random);
        trial.cluster.run_until(trial.cluster.now + 4 * SECOND);
        trial.compare(&format!("after crash {round}"));
    }
    assert!(crashes_with_journal > 3, "{crashes_with_journal}");
    for filler in 0..100 {
        trial.does(&format!("HSET filler-{filler} field {}", "x".repeat(3_000)));
    }
    assert!(!has_flushed_a_journal(&trial.cluster));
}

#[test]
fn a_collection_that_is_not_in_memory_is_fetched_level_by_level() {
    let mut trial = Trial::new(1);
    let some = vec!["x".repeat(200); 1_000].join(" ");
    for _ in 0..20 {
        trial.does(&format!("RPUSH list {some}"));
    }
    trial.cluster.run_until(trial.cluster.now + SECOND);
    let asked = trial.cluster.now;
    assert_eq!(elements(&trial.does("LRANGE list 0 -1")).len(), 20_000);
    let fetches = (trial.cluster.now - asked) / DELAY;
    assert!(fetches <= 8, "it ran {fetches} times");
}

/// One node, whose tables have a large sorted set.
fn flushed() -> Cluster {
    let mut options = Options::default();
    options.engine.memtable_bytes = 16 << 10;
    let mut cluster = Cluster::new(1, &options);
    let members: Vec<String> = (0..1_000).map(|n| format!("{n} {n:040}")).collect();
    cluster.does(1, &format!("ZADD sorted {}", members.join(" ")));
    cluster.run_until(cluster.now + SECOND);
    cluster
}

#[test]
fn a_batch_reads_the_large_value_that_it_has_just_made() {
    let lines = ["ZUNIONSTORE made 1 sorted", "ZRANGE made 0 -1"];
    let ops = lines.map(|line| (Bucket(0), Op::Command(line.split(' ').map(text).collect())));
    let done = flushed().call(1, Call::Kv(Batch { conditions: Vec::new(), ops: ops.into() }));
    let Ok(Reply::Kv(Outcome::Answers(answers))) = done else { panic!("{done:?}") };
    assert_eq!(elements(&answers[1]).len(), 1_000);
}

#[test]
fn a_batch_reads_its_copy_of_a_value_whose_journal_was_folded() {
    let mut cluster = flushed();
    for round in 1..=2 {
        let members = (0..1_000).step_by(50).map(|n| format!(" {} {n:040}", n + round));
        cluster.does(1, &format!("ZADD sorted{}", String::from_iter(members)));
    }
    cluster.run_until(cluster.now + 3 * SECOND);
    let lines = ["COPY sorted copy", "ZRANGE copy 0 -1"];
    let ops = lines.map(|line| (Bucket(0), Op::Command(line.split(' ').map(text).collect())));
    let done = cluster.call(1, Call::Kv(Batch { conditions: Vec::new(), ops: ops.into() }));
    let Ok(Reply::Kv(Outcome::Answers(answers))) = done else { panic!("{done:?}") };
    assert_eq!(elements(&answers[1]).len(), 1_000);
}

#[test]
fn a_large_value_keeps_its_pages_if_it_is_renamed_while_a_sweep_comes_to_look_at_it() {
    let (mut cluster, node) = (flushed(), NodeId(1));
    cluster.events.clear();
    cluster.late = Some((node, None));
    cluster.send(cluster.now + 7 * 3_600 * SECOND, node, Input::Tick);
    cluster.run_until(cluster.now + 7 * 3_600 * SECOND + 10 * MILLISECOND);
    let Some((_, Some((fetch, asked)))) = cluster.late.take() else { panic!("nobody sweeps") };
    cluster.kv(1, Op::Rename { from: text("sorted"), to: text("other"), absent: false });
    cluster.send(cluster.now, node, Input::Fetched(fetch, cluster.fetch(node, asked)));
    cluster.run_until(cluster.now + 3 * SECOND);
    assert_eq!(elements(&cluster.does(1, "ZRANGE other 0 -1")).len(), 1_000);
}

#[test]
fn a_script_that_names_a_key_by_time_and_chance_comes_to_an_end() {
    let cluster = &mut flushed();
    let script = "return redis.call('INCR', table.concat(redis.call('TIME')) .. math.random(1e9))";
    for bucket in [Bucket(0), sharded::make(cluster, "times", 2, 1)] {
        let counted = sharded::one(cluster, 1, bucket, sharded::command(&["EVAL", script, "0"]));
        assert_eq!(counted, kv::Answer::Integer(1));
    }
}
