//! Values that are too large for a row: the same as a plain model of them, with pages that are not in
//! memory, and nothing left of them once they are gone.

use crate::common::{MS, Shard};
use base::{Bytes, Random, Stamp};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use underpin_state::kv::{self, Answer, Batch, Bucket, Op, Outcome};
use underpin_state::{Change, Changes, Command, Machine, RowKey, Rows, ShardKind};

/// Rows of which only some are in memory.
struct Cold<'a> {
    rows: &'a BTreeMap<RowKey, Bytes>,
    warm: &'a BTreeSet<RowKey>,
    missed: RefCell<Vec<RowKey>>,
    first_run: Option<Stamp>,
}

impl Rows for Cold<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        if !self.warm.contains(key) {
            self.missed.borrow_mut().push(key.clone());
            return None;
        }
        self.rows.get(key).cloned()
    }

    fn ask(&self, keys: &[RowKey]) {
        let cold = keys.iter().filter(|key| !self.warm.contains(key));
        self.missed.borrow_mut().extend(cold.cloned());
    }

    fn lacks_rows(&self) -> bool {
        !self.missed.borrow().is_empty()
    }

    fn first_run(&self) -> Option<Stamp> {
        self.first_run
    }
}

struct Leader {
    shard: Shard,
    /// How often a command began again since a row was missing.
    again: usize,
}

impl Leader {
    fn new() -> Leader {
        Leader { shard: Shard::new(Machine::new(ShardKind::Kv)), again: 0 }
    }

    /// Runs a command as a leader does whose rows are all on disk.
    fn ask(&mut self, words: &[&str]) -> Answer {
        let args = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let batch = Batch::one(Bucket(0), Op::Command(args));
        self.shard.now.0 += MS;
        let stamp = Stamp(self.shard.now.0.max(self.shard.applied.0 + 1));
        let mut warm = BTreeSet::new();
        loop {
            let (missed, first_run) = (RefCell::default(), (!warm.is_empty()).then_some(stamp));
            let rows = Cold { rows: &self.shard.rows, warm: &warm, missed, first_run };
            let mut changes = Changes::new();
            let outcome = match batch.writes() {
                true => kv::apply(stamp, &batch, &rows, &mut changes),
                false => match kv::read(&batch, stamp, stamp, &rows) {
                    kv::ReadOutcome::Done(outcome) => outcome,
                    kv::ReadOutcome::Due => panic!("nothing ends here"),
                },
            };
            let missed = rows.missed.into_inner();
            if !missed.is_empty() {
                self.again += 1;
                warm.extend(missed);
                continue;
            }
            (self.shard.applied, self.shard.now) = (stamp, stamp);
            changes.into_iter().for_each(|change| self.change(change));
            let Outcome::Answers(mut answers) = outcome else { panic!("{outcome:?}") };
            return answers.swap_remove(0);
        }
    }

    fn change(&mut self, change: Change) {
        match change {
            Change::Put(at, row) => drop(self.shard.rows.insert(at, row)),
            Change::Delete(at) => drop(self.shard.rows.remove(&at)),
            Change::Reset(space) => self.shard.rows.retain(|at, _| at.space != space),
        }
    }

    /// Sweeps until nothing is due.
    fn sweep(&mut self) {
        while let Some(command) = self.shard.sweep_command() {
            self.shard.log(&command);
        }
    }

    fn log(&mut self, op: Op) {
        self.shard.log(&Command::Kv(Batch::one(Bucket(0), op)));
    }
}

fn texts(answer: Answer) -> Vec<String> {
    let text = |answer: &Answer| match answer {
        Answer::Bytes(text) => String::from_utf8_lossy(text).into_owned(),
        other => format!("{other:?}"),
    };
    answer.items().iter().map(text).collect()
}

fn number(answer: Answer) -> i64 {
    let Answer::Integer(number) = answer else { panic!("{answer:?}") };
    number
}

#[test]
fn a_list_is_the_same_as_a_vector() {
    let (mut leader, mut model, mut random) = (Leader::new(), Vec::<String>::new(), Random::new(1));
    for step in 0..400 {
        let at = random.below(model.len() as u64 + 1) as usize;
        match random.below(if step < 200 { 6 } else { 9 }) {
            0 | 1 => {
                let left = random.chance(1, 2);
                let new: Vec<String> = (0..random.below(150))
                    .map(|number| format!("element {step} {number}"))
                    .collect();
                let mut words = vec![if left { "LPUSH" } else { "RPUSH" }, "l", "one"];
                words.extend(new.iter().map(String::as_str));
                let all = words[2..].iter().map(|word| (*word).to_owned());
                match left {
                    true => drop(model.splice(0..0, all.rev())),
                    false => model.extend(all),
                }
                assert_eq!(number(leader.ask(&words)), model.len() as i64);
            }
            2 if at < model.len() => {
                model[at] = format!("set in {step}");
                leader.ask(&["LSET", "l", &at.to_string(), &model[at]]);
            }
            3 if at < model.len() => {
                let pivot = model[at].clone();
                let first =
                    model.iter().position(|element| *element == pivot).expect("it is there");
                model.insert(first, format!("put in {step}"));
                leader.ask(&["LINSERT", "l", "BEFORE", &pivot, &model[first]]);
            }
            4 => {
                let found = leader.ask(&["LRANGE", "l", &at.to_string(), &(at + 99).to_string()]);
                let end = model.len().min(at + 100);
                assert_eq!(texts(found), model[at..end]);
            }
            5 if !model.is_empty() => {
                let count = random.below(80).to_string();
                let gone = texts(leader.ask(&["LPOP", "l", &count]));
                assert_eq!(gone, model.drain(..gone.len()).collect::<Vec<_>>());
            }
            6 => {
                let end = (at + 1000).min(model.len());
                leader.ask(&["LTRIM", "l", &at.to_string(), &(at + 999).to_string()]);
                model = model[at..end].to_vec();
            }
            7 => {
                leader.ask(&["LREM", "l", "0", "one"]);
                model.retain(|element| element != "one");
            }
            _ => {}
        }
        assert_eq!(number(leader.ask(&["LLEN", "l"])), model.len() as i64);
    }
    assert_eq!(texts(leader.ask(&["LRANGE", "l", "0", "-1"])), model);
    leader.ask(&["DEL", "l"]);
    leader.sweep();
    assert!(leader.shard.rows.keys().all(|at| at.key[0] == 8), "{:?}", leader.shard.rows);
}

#[test]
fn a_sorted_set_knows_ranks_and_scores_of_thousands() {
    let (mut leader, mut random) = (Leader::new(), Random::new(2));
    let mut model = BTreeMap::<String, i64>::new();
    for step in 0..250 {
        let member = format!("m{}", random.below(6000));
        match random.below(10) {
            0..=4 => {
                let new: Vec<(String, i64)> = (0..60)
                    .map(|_| (format!("m{}", random.below(6000)), random.below(500) as i64 - 250))
                    .collect();
                let mut words = vec!["ZADD".to_owned(), "z".to_owned()];
                for (member, score) in &new {
                    words.extend([score.to_string(), member.clone()]);
                    model.insert(member.clone(), *score);
                }
                leader.ask(&words.iter().map(String::as_str).collect::<Vec<_>>());
            }
            5 => {
                leader.ask(&["ZREM", "z", &member]);
                model.remove(&member);
            }
            6 if step > 150 => {
                leader.ask(&["ZREMRANGEBYSCORE", "z", "(100", "120"]);
                model.retain(|_, score| !(101..=120).contains(score));
            }
            _ => {
                let mut order: Vec<(i64, &String)> = model.iter().map(|(m, s)| (*s, m)).collect();
                order.sort_unstable();
                let rank = model.get(&member).map(|score| {
                    order.binary_search(&(*score, &member)).expect("it is there") as i64
                });
                let found = leader.ask(&["ZRANK", "z", &member]);
                assert_eq!(found, rank.map_or(Answer::Nil, Answer::Integer));
                let some = texts(leader.ask(&["ZRANGE", "z", "1000", "1020"]));
                let expected =
                    order.iter().skip(1000).take(21).map(|(_, member)| (*member).clone());
                assert_eq!(some, expected.collect::<Vec<_>>());
            }
        }
    }
    assert_eq!(number(leader.ask(&["ZCARD", "z"])), model.len() as i64);
    assert!(leader.again > 500, "pages were missing only {} times", leader.again);
}

#[test]
fn a_walk_over_a_large_hash_misses_nothing_that_stays() {
    let mut leader = Leader::new();
    let fields: Vec<String> = (0..5000).map(|number| format!("field {number}")).collect();
    for some in fields.chunks(500) {
        let mut words = vec!["HSET", "h"];
        words.extend(some.iter().flat_map(|field| [field.as_str(), "v"]));
        leader.ask(&words);
    }
    let (mut cursor, mut seen, mut pages) = ("0".to_owned(), BTreeSet::new(), 0);
    loop {
        let answer = leader.ask(&["HSCAN", "h", &cursor, "COUNT", "100"]);
        let [Answer::Bytes(next), Answer::List(_)] = answer.items() else { panic!("{answer:?}") };
        cursor = String::from_utf8_lossy(next).into_owned();
        assert!(cursor.parse::<u64>().expect("a number") < 1 << 53);
        let found = texts(answer.items()[1].clone());
        seen.extend(found.chunks(2).map(|pair| pair[0].clone()));
        pages += 1;
        // Others come and go meanwhile.
        leader.ask(&["HSET", "h", &format!("new {pages}"), "v"]);
        leader.ask(&["HDEL", "h", &format!("new {}", pages / 2)]);
        if cursor == "0" {
            break;
        }
    }
    assert!(fields.iter().all(|field| seen.contains(field)));
    assert!((40..70).contains(&pages), "{pages} pages");
}

#[test]
fn a_command_on_many_cold_elements_runs_a_few_times() {
    /// The words, then members with these numbers, each with its number before it if they come in pairs.
    fn ask(leader: &mut Leader, words: &str, numbers: impl Iterator<Item = u32>) -> Answer {
        let pairs = words.starts_with("HSET") || words.starts_with("ZADD");
        let member = |number| match words.starts_with("HSET") {
            true => format!(" member-{number} {number}"),
            false if pairs => format!(" {number} member-{number}"),
            false => format!(" member-{number}"),
        };
        let line: String = [words.to_owned()].into_iter().chain(numbers.map(member)).collect();
        leader.ask(&line.split(' ').collect::<Vec<_>>())
    }
    let mut leader = Leader::new();
    for fills in ["HSET h", "SADD s", "ZADD z"] {
        ask(&mut leader, fills, (0..40_000).step_by(2));
    }
    ask(&mut leader, "SADD few", (0..40_000).step_by(200));
    let (there, new) = (|| (0..40_000).step_by(200), || (1..40_000).step_by(200));
    let mut expect = |words: &str, numbers: &mut dyn Iterator<Item = u32>| {
        let before = leader.again;
        let count = match ask(&mut leader, words, numbers) {
            Answer::Integer(count) => count as usize,
            answer => answer.items().iter().filter(|item| **item != Answer::Nil).count(),
        };
        let runs = leader.again - before;
        assert!(count == 200 && runs < 20, "{words}: {count} elements in {runs} runs");
    };
    for words in ["HSET h", "SADD s", "ZADD z"] {
        expect(words, &mut new());
    }
    for words in ["SINTER s few", "SRANDMEMBER s 200", "HRANDFIELD h -200"] {
        expect(words, &mut std::iter::empty());
    }
    for words in ["HMGET h", "SMISMEMBER s", "ZMSCORE z", "HDEL h", "SREM s", "ZREM z"] {
        expect(words, &mut there());
    }
    for words in ["SPOP s 200", "ZREMRANGEBYRANK z 5000 5199"] {
        expect(words, &mut std::iter::empty());
    }
}

#[test]
fn the_pages_of_a_value_that_is_gone_are_swept() {
    let mut leader = Leader::new();
    let fields: Vec<String> = (0..9_000).map(|number| format!("f{number}")).collect();
    let fill = |leader: &mut Leader, key: &str| {
        for some in fields.chunks(3000) {
            let mut words = vec!["SADD", key];
            words.extend(some.iter().map(String::as_str));
            leader.ask(&words);
        }
    };
    fill(&mut leader, "s");
    let pages = leader.shard.rows.len();
    assert!(pages > 50, "{pages} rows");
    leader.ask(&["COPY", "s", "copy"]);
    leader.ask(&["RENAME", "copy", "renamed"]);
    assert_eq!(number(leader.ask(&["SCARD", "renamed"])), 9_000);
    // A DEL that every replica applies, and a SET that does not look at what it overwrites.
    leader.log(Op::Delete(vec!["s".into()]));
    leader.log(Op::SetMany { pairs: vec![("renamed".into(), "v".into())], absent: false });
    assert!(leader.shard.rows.len() > pages);
    leader.sweep();
    assert!(leader.shard.rows.len() > pages / 2, "who was overwritten is not found at once");
    leader.shard.now.0 += 7 * 3600 * 1000 * MS;
    leader.sweep();
    assert_eq!(leader.shard.rows.len(), 1, "the string is left alone");
    // One that is still there when it is looked at stays, under the same version.
    fill(&mut leader, "t");
    let versions = |leader: &mut Leader| {
        let batch = Batch::one(Bucket(0), Op::Versions(vec!["t".into()]));
        leader.shard.read(&batch).0
    };
    let before = versions(&mut leader);
    leader.shard.now.0 += 7 * 3600 * 1000 * MS;
    leader.sweep();
    assert_eq!(versions(&mut leader), before);
    assert_eq!(number(leader.ask(&["SCARD", "t"])), 9_000);
    // An expiry ends it too.
    leader.ask(&["PEXPIRE", "t", "5"]);
    leader.shard.now.0 += 7 * 3600 * 1000 * MS;
    leader.sweep();
    leader.shard.now.0 += 7 * 3600 * 1000 * MS;
    leader.sweep();
    assert_eq!(leader.shard.rows.len(), 1, "{:?}", leader.shard.rows);
}
