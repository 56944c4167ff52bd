//! Hash fields that expire, against a map as the model, while time passes and sweeps come late.

use base::{Bytes, Random, Stamp};
use std::collections::BTreeMap;
use underpin_state::kv::{self, Answer, Batch, Bucket, Op, Outcome, ReadOutcome};
use underpin_state::{Change, Changes, Command, Machine, RowKey, Rows, ShardKind};

const MS: u64 = base::time::MILLISECOND;

/// A leader's rows.
struct Leader {
    rows: BTreeMap<RowKey, Bytes>,
    applied: Stamp,
    now_ms: u64,
}

impl Rows for Leader {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.rows.get(key).cloned()
    }
}

impl Leader {
    fn new() -> Leader {
        Leader { rows: BTreeMap::new(), applied: Stamp(0), now_ms: 1000 }
    }

    fn log(&mut self, command: &Command) -> underpin_state::Reply {
        self.applied = Stamp((self.now_ms * MS).max(self.applied.0 + 1));
        let mut changes = Changes::new();
        let reply = Machine::new(ShardKind::Kv).apply(self.applied, command, self, &mut changes);
        for change in changes {
            match change {
                Change::Put(at, row) => drop(self.rows.insert(at, row)),
                Change::Delete(at) => drop(self.rows.remove(&at)),
                Change::Reset(space) => self.rows.retain(|at, _| at.space != space),
            }
        }
        reply
    }

    fn answer(&mut self, line: &str) -> Answer {
        let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let batch = Batch::one(Bucket(0), Op::Command(words));
        let outcome = loop {
            if batch.writes() {
                let underpin_state::Reply::Kv(outcome) = self.log(&Command::Kv(batch)) else {
                    panic!("{line}")
                };
                break outcome;
            }
            match kv::read(&batch, self.applied, Stamp(self.now_ms * MS), self) {
                ReadOutcome::Done(outcome) => break outcome,
                ReadOutcome::Due => drop(self.log(&Command::Stamp)),
            }
        };
        let Outcome::Answers(mut answers) = outcome else { panic!("{line}: {outcome:?}") };
        answers.remove(0)
    }

    fn number(&mut self, line: &str) -> i64 {
        let answer = self.answer(line);
        match answer.items().first().unwrap_or(&answer) {
            Answer::Integer(number) => *number,
            _ => panic!("{line}: {answer:?}"),
        }
    }

    /// One round of the sweep; whether there was anything to do.
    fn sweep(&mut self) -> bool {
        let machine = Machine::new(ShardKind::Kv);
        let spans = machine.due_spans(Stamp(self.now_ms * MS));
        let due = spans.iter().flat_map(|(space, span)| {
            self.rows.keys().filter(move |at| at.space == *space && span.contains(&at.key))
        });
        let command = machine.sweep_commands(due.map(|at| (at.space, at.key.clone()))).pop();
        command.map(|command| self.log(&command)).is_some()
    }
}

fn compare_with_model(seed: u64, fields: u64, ttl_ms_max: u64) {
    let (mut random, mut leader) = (Random::new(seed), Leader::new());
    let mut model: BTreeMap<String, Option<u64>> = BTreeMap::new();
    for _ in 0..4000 {
        leader.now_ms += random.below(3);
        model.retain(|_, expiry| expiry.is_none_or(|ms| ms > leader.now_ms));
        let field = format!("a-field-with-a-long-name-{}", random.below(fields));
        let (ttl_ms, known) = (1 + random.below(ttl_ms_max), model.get(&field).copied());
        match random.below(16) {
            0..4 => {
                leader.answer(&format!("HSETEX h PX {ttl_ms} FIELDS 1 {field} 1"));
                model.insert(field, Some(leader.now_ms + ttl_ms));
            }
            4 => {
                assert_eq!(leader.number(&format!("HSET h {field} 1")), i64::from(known.is_none()));
                model.insert(field, None);
            }
            5 => {
                let value = leader.number(&format!("HINCRBY h {field} 1"));
                assert_eq!(value > 1, known.is_some());
                model.insert(field, known.flatten());
            }
            6 => {
                assert_eq!(leader.number(&format!("HDEL h {field}")), i64::from(known.is_some()));
                model.remove(&field);
            }
            7..10 => {
                let answer = leader.number(&format!("HPEXPIRE h {ttl_ms} FIELDS 1 {field}"));
                assert_eq!(answer, if known.is_some() { 1 } else { -2 });
                model.entry(field).and_modify(|expiry| *expiry = Some(leader.now_ms + ttl_ms));
            }
            10 => {
                let left = known.map_or(-2, |it| it.map_or(-1, |ms| (ms - leader.now_ms) as i64));
                assert_eq!(leader.number(&format!("HPTTL h FIELDS 1 {field}")), left);
            }
            11 if random.below(8) == 0 => drop(leader.sweep()),
            12 if !model.is_empty() && random.below(16) == 0 => {
                let (from, back) = (["COPY h copy REPLACE", "RENAME h copy"], "RENAME copy h");
                leader.answer(from[random.below(2) as usize]);
                assert_eq!(leader.answer(back), Answer::Done);
            }
            13 => assert_eq!(leader.answer("HKEYS h").items().len(), model.len()),
            14 => {
                let page = leader.answer("HSCAN h 0 COUNT 10000 NOVALUES");
                assert_eq!(page.items()[1].items().len(), model.len());
            }
            _ => {
                assert_eq!(leader.number("TTL h"), if model.is_empty() { -2 } else { -1 });
                assert_eq!(leader.number("HLEN h"), model.len() as i64);
            }
        }
    }
    for field in model.keys() {
        leader.answer(&format!("HPEXPIRE h 5 FIELDS 1 {field}"));
    }
    leader.now_ms += 24 * 3_600_000;
    while leader.sweep() {}
    assert_eq!(leader.rows.keys().next(), None, "the sweep leaves nothing behind");
}

#[test]
fn a_small_hash_behaves_as_the_model() {
    compare_with_model(1, 3, 12);
}

#[test]
fn a_hash_in_pages_behaves_as_the_model() {
    compare_with_model(2, 400, 1500);
}

#[test]
fn the_sweep_frees_expired_fields_of_a_hash_that_stays() {
    let mut leader = Leader::new();
    let pairs: Vec<String> = (0..5000).map(|at| format!("field-{at} value")).collect();
    leader.answer(&format!("HSETEX h PX 10 FIELDS 5000 {}", pairs.join(" ")));
    leader.answer("HSET h stays 1");
    leader.answer("EXPIRE h 100");
    assert!(leader.rows.len() > 100);
    leader.now_ms += 10;
    assert_eq!(leader.number("HLEN h"), 1);
    while leader.sweep() {}
    assert!(leader.rows.len() < 10, "{} rows are left", leader.rows.len());
    assert_eq!((leader.number("HLEN h"), leader.number("PTTL h")), (1, 99_990));
}
