//! Busy collections, whose changes go to a journal: they equal a plain model whatever happens to the
//! batches and to the leader's memory, and the journal is bounded and leaves nothing behind.

use crate::common::MS;
use base::{Bytes, Random, Stamp};
use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use underpin_state::kv::{self, Answer, Batch, Bucket, CollectionCache, Op, Outcome, ReadOutcome};
use underpin_state::{Change, Changes, Command, Machine, Reply, RowKey, Rows, ShardKind};

type Table = BTreeMap<RowKey, Bytes>;

/// The rows of one run. Those in `cold` have to be fetched first.
struct View<'a> {
    rows: &'a Table,
    cache: Option<&'a CollectionCache>,
    cold: &'a BTreeSet<RowKey>,
    missed: RefCell<Vec<RowKey>>,
}

impl Rows for View<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        if self.cold.contains(key) {
            self.missed.borrow_mut().push(key.clone());
            return None;
        }
        self.rows.get(key).cloned()
    }

    fn ask(&self, keys: &[RowKey]) {
        keys.iter().for_each(|key| drop(self.get(key)));
    }

    fn lacks_rows(&self) -> bool {
        !self.missed.borrow().is_empty()
    }

    fn collection_cache(&self) -> Option<&dyn Any> {
        self.cache.map(|cache| cache as _)
    }
}

struct Leader {
    rows: Table,
    cache: Option<CollectionCache>,
    cold: BTreeSet<RowKey>,
    now: Stamp,
    /// How many pages have been written.
    pages_written: usize,
}

fn is_page(at: &RowKey) -> bool {
    at.key[0] == 6 && at.key[17] < 128
}

fn is_of_journal(at: &RowKey) -> bool {
    at.key[0] == 6 && at.key[17] >= 128 || at.key[0] == 10
}

fn batch(lines: &[String]) -> Batch {
    let op = |line: &String| Op::Command(line.split(' ').map(|it| it.to_owned().into()).collect());
    Batch { conditions: Vec::new(), ops: lines.iter().map(|line| (Bucket(0), op(line))).collect() }
}

fn say(answer: &Answer) -> Vec<String> {
    match answer {
        Answer::Bytes(text) => vec![String::from_utf8_lossy(text).into_owned()],
        Answer::Integer(number) => vec![number.to_string()],
        Answer::Double(number) => vec![number.get().to_string()],
        Answer::Nil | Answer::Done => Vec::new(),
        Answer::Error(_) | Answer::Refused(_) => panic!("{answer:?}"),
        many => many.items().iter().flat_map(say).collect(),
    }
}

impl Leader {
    fn new() -> Leader {
        let (rows, cold, cache) = (Table::new(), BTreeSet::new(), CollectionCache::new(4 << 20));
        let now = Stamp(1_000 * MS);
        Leader { rows, cache: Some(cache), cold, now, pages_written: 0 }
    }

    /// Runs a command until it has all its rows, without applying its changes.
    fn compute(&mut self, command: &Command) -> (Reply, Changes) {
        self.now.0 += MS;
        loop {
            let (view, mut changes) = (self.view(&self.rows), Changes::new());
            let reply = Machine::new(ShardKind::Kv).apply(self.now, command, &view, &mut changes);
            match view.missed.into_inner() {
                missed if missed.is_empty() => return (reply, changes),
                missed => missed.iter().for_each(|at| _ = self.cold.remove(at)),
            }
        }
    }

    fn view<'a>(&'a self, rows: &'a Table) -> View<'a> {
        let (cache, missed) = (self.cache.as_ref(), RefCell::default());
        View { rows, cache, cold: &self.cold, missed }
    }

    fn log(&mut self, command: &Command) -> Reply {
        let (reply, changes) = self.compute(command);
        for change in changes {
            match change {
                Change::Put(at, row) => {
                    self.pages_written += usize::from(is_page(&at));
                    self.rows.insert(at, row);
                }
                Change::Delete(at) => drop(self.rows.remove(&at)),
                Change::Reset(space) => self.rows.retain(|at, _| at.space != space),
            }
        }
        reply
    }

    fn write(&mut self, lines: &[String]) -> Vec<String> {
        let reply = self.log(&Command::Kv(batch(lines)));
        let Reply::Kv(Outcome::Answers(answers)) = reply else { panic!("{reply:?}") };
        answers.iter().flat_map(say).collect()
    }

    fn read(&self, rows: &Table, line: &str) -> Vec<String> {
        let view = View { cold: &BTreeSet::new(), ..self.view(rows) };
        match kv::read(&batch(&[line.to_owned()]), self.now, self.now, &view) {
            ReadOutcome::Done(Outcome::Answers(answers)) => say(&answers[0]),
            other => panic!("{other:?}"),
        }
    }

    /// What the leader would log now. It is the same until the rows or the time change.
    fn due(&self) -> Vec<Command> {
        let machine = Machine::new(ShardKind::Kv);
        let spans = machine.due_spans(self.now);
        let is_due =
            |at: &&RowKey| spans.iter().any(|it| it.0 == at.space && it.1.contains(&at.key));
        let own_rows = self.rows.keys().take_while(|at| at.space.0 == 0);
        machine.sweep_commands(own_rows.filter(is_due).map(|at| (at.space, at.key.clone())))
    }

    fn sweep_after(&mut self, ms: u64) {
        self.now.0 += ms * MS;
        self.due().iter().for_each(|command| drop(self.log(command)));
    }

    fn sweep_all(&mut self) {
        for _ in 0..50 {
            self.sweep_after(1_000);
        }
        assert!(self.due().is_empty());
    }

    fn journal_bytes(&self) -> usize {
        self.rows.iter().filter(|(at, _)| is_of_journal(at)).map(|(_, row)| row.len()).sum()
    }

    /// Fills the hash `h`, and keeps it busy with so many batches of 100 changes.
    fn fill_and_change(&mut self, batches: usize) {
        let set = |field: u64, round: usize| format!("HSET h {field} {round:040}");
        self.write(&Vec::from_iter((0..5_000).map(|field| set(field, 0))));
        self.pages_written = 0;
        let mut random = Random::new(1);
        for round in 0..batches {
            self.write(&Vec::from_iter((0..100).map(|_| set(random.below(5_000), round))));
        }
    }
}

#[derive(Clone, Default)]
struct Model {
    hash: BTreeMap<String, String>,
    scores: BTreeMap<String, u64>,
}

impl Model {
    fn ranked(&self) -> Vec<String> {
        let mut order = Vec::from_iter(self.scores.iter().map(|(member, score)| (score, member)));
        order.sort_unstable();
        order.into_iter().map(|(_, member)| member.clone()).collect()
    }

    /// Makes a random change. Returns its command, and the answer that Redis specifies.
    fn change(&mut self, random: &mut Random, shrinks: bool) -> (String, String) {
        let name = format!("element-{:020}", random.below(4_000));
        let removes = random.chance(if shrinks { 9 } else { 1 }, 10);
        let (line, count) = match (random.chance(1, 2), removes) {
            (true, true) => (format!("HDEL h {name}"), self.hash.remove(&name).is_some()),
            (false, true) => (format!("ZREM z {name}"), self.scores.remove(&name).is_some()),
            (true, false) => {
                let longest = if random.chance(1, 100) { 3_000 } else { 40 };
                let value = "v".repeat(1 + random.below(longest) as usize);
                (format!("HSET h {name} {value}"), self.hash.insert(name, value).is_none())
            }
            (false, false) => {
                let score = random.below(1_000);
                (format!("ZADD z {score} {name}"), self.scores.insert(name, score).is_none())
            }
        };
        (line, u8::from(count).to_string())
    }

    fn check(&self, leader: &Leader, rows: &Table) {
        let pairs = leader.read(rows, "HGETALL h");
        let hash = BTreeMap::from_iter(pairs.chunks(2).map(|it| (it[0].clone(), it[1].clone())));
        assert!(hash == self.hash && pairs.len() == 2 * hash.len());
        let ranked = self.ranked();
        assert!(leader.read(rows, "ZRANGE z 0 -1") == ranked);
        for (rank, member) in ranked.iter().enumerate().step_by(97) {
            assert_eq!(leader.read(rows, &format!("ZRANK z {member}")), [rank.to_string()]);
            let score = self.scores[member].to_string();
            assert_eq!(leader.read(rows, &format!("ZSCORE z {member}")), [score]);
        }
    }
}

fn run_against_the_model(seed: u64) {
    let (mut leader, mut model, mut random) = (Leader::new(), Model::default(), Random::new(seed));
    let (mut earlier, mut steps_with_journal) = ((Table::new(), Model::default()), 0);
    for step in 0..400 {
        let (count, mut next) = (1 + random.below(150), model.clone());
        let shrinks = (250..350).contains(&step);
        let changes = (0..count).map(|_| next.change(&mut random, shrinks));
        let (mut lines, answers): (Vec<_>, Vec<_>) = changes.unzip();
        let words = |text: &str| Vec::from_iter(text.split(';').map(str::to_owned));
        match random.below(40) {
            // An entry that is lost, after which the next one has the same stamp.
            0..=3 => {
                leader.compute(&Command::Kv(batch(&lines)));
                leader.now.0 -= MS;
                continue;
            }
            4 => leader.cache = Some(CollectionCache::new(random.below(1 << 20) as usize)),
            5 => {
                leader.cold = leader.rows.keys().filter(|_| random.chance(1, 8)).cloned().collect()
            }
            6 | 7 => leader.sweep_after(random.below(1_000)),
            8 if !model.hash.is_empty() => {
                leader.write(&words("COPY h copy;DEL h;RENAME copy h"));
            }
            9 if !model.scores.is_empty() => {
                // The fold was planned under the key's former name.
                leader.now.0 += 600 * MS;
                let due = leader.due();
                leader.write(&words("RENAME z away"));
                due.iter().for_each(|command| drop(leader.log(command)));
                leader.write(&words("RENAME away z"));
            }
            // Each of these stores the values in the middle of the batch.
            10 | 11 => lines.insert(lines.len() / 2, "HGET h absent".to_owned()),
            12..=14 => earlier = (leader.rows.clone(), model.clone()),
            _ => {}
        }
        // A transaction across shards has no cache.
        let cache = leader.cache.take_if(|_| random.chance(1, 20));
        assert_eq!(leader.write(&lines), answers, "seed {seed}, step {step}");
        (leader.cache, model) = (cache.or(leader.cache.take()), next);
        if random.chance(1, 50) {
            let from = random.below(1_000) as usize;
            leader.write(&[format!("ZREMRANGEBYRANK z {from} {}", from + 1_499)]);
            model.ranked().iter().skip(from).take(1_500).for_each(|it| _ = model.scores.remove(it));
        }
        steps_with_journal += usize::from(leader.journal_bytes() > 0);
        if random.chance(1, 12) {
            earlier.1.check(&leader, &earlier.0);
            model.check(&leader, &leader.rows);
        }
    }
    assert!(steps_with_journal > 200, "{steps_with_journal}");
    leader.sweep_all();
    assert_eq!(leader.journal_bytes(), 0);
    leader.cache = None;
    model.check(&leader, &leader.rows);
    leader.write(&["DEL h z".to_owned()]);
    leader.sweep_after(7 * 3_600_000);
    leader.sweep_all();
    assert_eq!(leader.rows.keys().next(), None);
}

#[test]
fn busy_values_equal_their_model() {
    run_against_the_model(0);
}

#[test]
#[ignore = "deep tier"]
fn deep_busy_values_equal_their_model() {
    (1..100).for_each(run_against_the_model);
}

#[test]
fn a_page_is_written_once_for_several_changes_and_the_journal_stays_bounded() {
    let (mut with, mut without) = (Leader::new(), Leader::new());
    without.cache = None;
    with.fill_and_change(200);
    without.fill_and_change(200);
    assert!(without.rows.keys().all(|at| !is_of_journal(at)));
    assert!(5 * with.pages_written < without.pages_written, "{}", with.pages_written);
    let pages = with.rows.keys().filter(|at| is_page(at)).count();
    assert!((1..pages * 600).contains(&with.journal_bytes()), "{}", with.journal_bytes());
}

#[test]
fn a_retry_after_lost_entries_does_not_see_their_changes() {
    let mut leader = Leader::new();
    leader.fill_and_change(0);
    let (rows, start) = (leader.rows.clone(), leader.now);
    // Single changes are written as pages, so the journal does not show them.
    for field in (0..5_000).step_by(100) {
        leader.write(&[format!("HSET h {field} {:_>40}", "lost")]);
    }
    let retried = Vec::from_iter((1..5_000).step_by(5).map(|field| format!("HSET h {field} new")));
    let now = Stamp(start.0 + 60 * MS);
    leader.now = now;
    leader.write(&retried);
    (leader.rows, leader.now) = (rows, now);
    leader.write(&retried);
    assert!(leader.journal_bytes() > 0);
    assert!(leader.read(&leader.rows, "HVALS h").iter().all(|value| !value.ends_with("lost")));
}

#[test]
fn a_transaction_whose_rows_are_of_different_times_gets_an_error() {
    let mut leader = Leader::new();
    leader.fill_and_change(20);
    let before = leader.rows.clone();
    leader.sweep_all();
    leader.rows.extend(before.into_iter().filter(|(at, _)| is_of_journal(at)));
    leader.cache = None;
    let lines = Vec::from_iter((0..100).map(|field| format!("HSET h {field} new")));
    let (reply, _) = leader.compute(&Command::Kv(batch(&lines)));
    let Reply::Kv(Outcome::Answers(answers)) = reply else { panic!("{reply:?}") };
    assert!(answers.iter().any(|answer| matches!(answer, Answer::Error(_))));
    assert!(!answers.iter().any(Answer::is_broken));
}

#[test]
fn folding_waits_for_a_pause_and_leaves_the_keys_row_alone() {
    let mut leader = Leader::new();
    leader.fill_and_change(20);
    let rows = leader.rows.clone();
    leader.sweep_after(100);
    assert!(leader.rows == rows);
    leader.sweep_all();
    let key = underpin_state::keyspace::row::place(Bucket(0), b"h");
    assert_eq!((&leader.rows[&key], leader.journal_bytes()), (&rows[&key], 0));
    assert_eq!(leader.read(&leader.rows, "HGETALL h"), leader.read(&rows, "HGETALL h"));
}

#[test]
fn the_journal_of_a_value_that_is_gone_is_deleted() {
    for end in ["DEL h", "SET h text", "PEXPIRE h 1"] {
        let mut leader = Leader::new();
        leader.fill_and_change(5);
        leader.write(&[end.to_owned()]);
        assert!(leader.journal_bytes() > 0);
        leader.sweep_all();
        assert!(leader.rows.keys().all(|at| !is_of_journal(at)), "{end}");
        assert_eq!(leader.cache.unwrap().journal_bytes(), 0);
    }
}

#[test]
fn a_value_keeps_its_journal_after_any_renamings_writes_and_folds() {
    const STEPS: u32 = 4;
    let mut folded = Leader::new();
    folded.fill_and_change(1);
    folded.sweep_all();
    for order in 0..4_u32.pow(STEPS) {
        let mut leader = Leader { rows: folded.rows.clone(), now: folded.now, ..Leader::new() };
        let (mut name, mut values) = ("h".to_owned(), vec![None; 10]);
        for step in 0..STEPS {
            match (order >> (2 * step)) & 3 {
                0 => {
                    leader.write(&[format!("RENAME {name} {name}h")]);
                    name.push('h');
                }
                1 => leader.sweep_after(1_000),
                kind => {
                    // Only the larger batch goes to a journal.
                    let (count, value) = (if kind == 2 { 1 } else { 10 }, format!("{step:x<40}"));
                    let set = |field| format!("HSET {name} {field} {value}");
                    leader.write(&Vec::from_iter((0..count).map(set)));
                    values[..count].fill(Some(value));
                }
            }
        }
        leader.sweep_all();
        assert_eq!(leader.journal_bytes(), 0);
        for (field, value) in values.into_iter().flatten().enumerate() {
            let found = leader.read(&leader.rows, &format!("HGET {name} {field}"));
            assert_eq!(found, [value], "order {order}");
        }
    }
}
