//! Commands that only the leader runs, over rows in a map.

use crate::common::MS;
use base::{Bytes, Stamp};
use std::collections::BTreeMap;
use underpin_state::kv::{self, Answer, Batch, Bucket, Op, Outcome, ReadOutcome, Wait};
use underpin_state::{Change, Changes, RowKey, Rows};

/// A leader's rows, and how it runs batches on them.
#[derive(Default)]
struct Leader {
    rows: BTreeMap<RowKey, Bytes>,
    stamp: u64,
}

struct All<'a>(&'a BTreeMap<RowKey, Bytes>);

impl Rows for All<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.0.get(key).cloned()
    }
}

impl Leader {
    fn run(&mut self, batch: &Batch) -> Outcome {
        self.stamp += MS;
        if !batch.writes() {
            let stamp = Stamp(self.stamp);
            let ReadOutcome::Done(outcome) = kv::read(batch, stamp, stamp, &All(&self.rows)) else {
                panic!("nothing ends here")
            };
            return outcome;
        }
        assert!(batch.computed());
        let mut changes = Changes::new();
        let outcome = kv::apply(Stamp(self.stamp), batch, &All(&self.rows), &mut changes);
        for change in changes {
            match change {
                Change::Put(at, row) => drop(self.rows.insert(at, row)),
                Change::Delete(at) => drop(self.rows.remove(&at)),
                Change::Reset(space) => self.rows.retain(|at, _| at.space != space),
            }
        }
        outcome
    }

    /// The answer to one command, its words separated by spaces.
    fn ask(&mut self, line: &str) -> String {
        match self.run(&Batch::one(Bucket(0), command(line))) {
            Outcome::Answers(answers) => say(&answers[0]),
            other => format!("{other:?}"),
        }
    }
}

fn command(line: &str) -> Op {
    Op::Command(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect())
}

fn say(answer: &Answer) -> String {
    match answer {
        Answer::Done => "OK".to_owned(),
        Answer::Nil | Answer::NilList => "nil".to_owned(),
        Answer::Integer(number) => number.to_string(),
        Answer::Bytes(text) | Answer::Error(text) => String::from_utf8_lossy(text).into_owned(),
        Answer::List(items) => items.iter().map(say).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}

#[test]
fn a_key_keeps_its_type() {
    let mut leader = Leader::default();
    assert_eq!(leader.ask("HSET h a 1 b 2 a 3"), "2");
    assert_eq!(leader.ask("HGET h a"), "3");
    assert_eq!(leader.ask("HGET h c"), "nil");
    assert_eq!(leader.ask("SETBIT b 9 1"), "0");
    assert_eq!(leader.ask("GETBIT b 9"), "1");
    let wrong = "WRONGTYPE Operation against a key holding the wrong kind of value";
    for line in ["GETBIT h 1", "HGET b a", "LPUSH h a", "GET h", "APPEND h a", "INCR h"] {
        assert_eq!(leader.ask(line), wrong, "{line}");
    }
    assert_eq!(leader.ask("HSET h a"), "ERR wrong number of arguments for 'hset' command");
    assert_eq!(leader.ask("SET h now-a-string"), "OK");
    assert_eq!(leader.ask("GET h"), "now-a-string");
}

#[test]
fn whoever_finds_nothing_waits_unless_in_a_hurry() {
    let mut leader = Leader::default();
    let mut batch = Batch::one(Bucket(0), command("BLPOP a b 0.5"));
    let keys = vec![(Bucket(0), Bytes::from("a")), (Bucket(0), Bytes::from("b"))];
    assert_eq!(
        leader.run(&batch),
        Outcome::Wait(Box::new(Wait { keys, timeout_ms: 500, ..Wait::default() }))
    );
    assert_eq!(leader.ask("LPUSH b 1 2"), "2");
    assert_eq!(leader.ask("BLPOP a b 0.5"), "b 2");
    assert_eq!(leader.ask("BLPOP a b 0.5"), "b 1");
    assert!(leader.rows.is_empty());
    batch.hurry();
    assert!(
        matches!(leader.run(&batch), Outcome::Answers(answers) if answers[0] == Answer::NilList)
    );
}

#[test]
fn plain_operations_beside_a_command_are_run_with_it() {
    let mut leader = Leader::default();
    let set = Op::SetMany { pairs: vec![("a".into(), "1".into())], absent: false };
    let ops = [set, command("SETBIT a 7 0"), command("HSET h a 1"), Op::Get("a".into())];
    let ops = ops.into_iter().map(|op| (Bucket(0), op)).collect();
    let outcome = leader.run(&Batch { conditions: Vec::new(), ops });
    let Outcome::Answers(answers) = outcome else { panic!("{outcome:?}") };
    assert_eq!(answers.iter().map(say).collect::<Vec<_>>(), ["OK", "1", "1", "0"]);
    assert_eq!(leader.rows.len(), 2);
}

// ---- scripts ---------------------------------------------------------------------------------

impl Leader {
    /// The answer to one command, whose words may have spaces.
    fn says(&mut self, words: &[&str]) -> String {
        let args = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        match self.run(&Batch::one(Bucket(0), Op::Command(args))) {
            Outcome::Answers(answers) => say(&answers[0]),
            other => format!("{other:?}"),
        }
    }
}

const LIMITER: &str = "local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {n, redis.call('PTTL', KEYS[1]) > 0}";

#[test]
fn a_script_that_reaches_a_limit_changes_nothing_and_one_that_fails_keeps_its_writes() {
    const READS_TOO_MUCH: &str = "redis.call('SET', 'key', string.rep('a', 2^20))
        for _ = 1, 99 do redis.call('GET', 'key') end";
    let mut leader = Leader::default();
    for (end, error, exist) in [
        ("while true do end", "ERR Script killed", "0"),
        ("return string.rep('a', 2^27)", "ERR not enough memory", "0"),
        ("assert(pcall(string.rep, 'a', 2^27))", "ERR user_script", "0"),
        (READS_TOO_MUCH, "ERR 'get' can't be done at once", "0"),
        ("return redis.call('INCR', 'list')", "WRONGTYPE", "2"),
    ] {
        let script = format!("redis.call('SET', 'key', 1) redis.call('RPUSH', 'list', 1) {end}");
        let answer = leader.says(&["EVAL", &script, "0"]);
        assert!(answer.starts_with(error), "{answer}");
        assert_eq!(leader.says(&["EXISTS", "key", "list"]), exist);
    }
}

#[test]
fn a_script_calls_commands_of_every_kind_on_the_same_rows() {
    let mut leader = Leader::default();
    for n in ["1 1", "2 1", "3 1"] {
        assert_eq!(leader.says(&["EVAL", LIMITER, "1", "limit:7", "60000"]), n);
    }
    let move_all = "while true do
        local job = redis.call('LPOP', KEYS[1])
        if not job then return redis.call('HLEN', KEYS[2]) end
        redis.call('HSET', KEYS[2], job, redis.call('TIME')[1])
    end";
    assert_eq!(leader.says(&["RPUSH", "jobs", "a", "b", "c"]), "3");
    assert_eq!(leader.says(&["EVAL", move_all, "2", "jobs", "taken"]), "3");
    assert_eq!(leader.says(&["EXISTS", "jobs"]), "0");
    let caught = "return redis.pcall('LPUSH', KEYS[1], 'x')['err']";
    let wrong = "WRONGTYPE Operation against a key holding the wrong kind of value";
    assert_eq!(leader.says(&["EVAL", caught, "1", "taken"]), wrong);
    assert_eq!(
        leader.says(&["EVAL", "return redis.call('EVAL', 'x', 0)", "0"]).split(" script:").next(),
        Some("ERR This Redis command is not allowed from script")
    );
}

#[test]
fn a_script_is_known_by_its_sha_once_any_client_sent_it() {
    let mut leader = Leader::default();
    let (script, sha) = ("return 'x'", "7fe3afec8b4a9e0a8ebdd8a4d8f7ea7d1a0ae8d5");
    let unknown = "NOSCRIPT No matching script. Please use EVAL.";
    assert_eq!(leader.says(&["EVALSHA", sha, "0"]), unknown);
    assert_eq!(leader.says(&["EVAL", script, "0"]), "x");
    let sha = leader.says(&["SCRIPT", "LOAD", script]);
    assert_eq!(sha.len(), 40);
    assert_eq!(leader.says(&["EVALSHA", &sha.to_uppercase(), "0"]), "x");
    assert_eq!(leader.says(&["SCRIPT", "EXISTS", &sha, "0"]), "1 0");
    assert_eq!(leader.says(&["SCRIPT", "FLUSH"]), "OK");
    assert_eq!(leader.says(&["EVALSHA", &sha, "0"]), unknown);
}

#[test]
fn what_may_not_write_does_not() {
    let mut leader = Leader::default();
    leader.says(&["SET", "k", "1"]);
    assert_eq!(leader.says(&["EVAL_RO", "return redis.call('GET', 'k')", "0"]), "1");
    let refused = leader.says(&["EVAL_RO", "return redis.call('SET', 'k', 2)", "0"]);
    assert!(refused.starts_with("ERR Write commands are not allowed from read-only scripts."));
    assert_eq!(leader.says(&["GET", "k"]), "1");
}

#[test]
fn functions_are_kept_with_their_library() {
    let mut leader = Leader::default();
    let library = "#!lua name=counts
redis.register_function('more', function(keys, args) return redis.call('INCRBY', keys[1], args[1]) end)
redis.register_function{function_name='now', callback=function(keys) return redis.call('GET', keys[1]) end, flags={'no-writes'}}";
    assert_eq!(leader.says(&["FUNCTION", "LOAD", library]), "counts");
    assert_eq!(leader.says(&["FUNCTION", "LOAD", library]), "ERR Library 'counts' already exists");
    assert_eq!(leader.says(&["FUNCTION", "LOAD", "REPLACE", library]), "counts");
    assert_eq!(leader.says(&["FCALL", "more", "1", "n", "5"]), "5");
    assert_eq!(leader.says(&["FCALL_RO", "now", "1", "n"]), "5");
    assert!(leader.says(&["FUNCTION", "LIST"]).contains("counts"));
    assert_eq!(leader.says(&["FUNCTION", "DELETE", "counts"]), "OK");
    assert_eq!(leader.says(&["FCALL", "more", "1", "n", "5"]), "ERR Function not found");
}

/// What commands of a batch leave open for the next ones is as good as what is written.
#[test]
fn commands_of_a_batch_do_what_they_do_one_by_one() {
    let mut random = base::Random::new(11);
    let (mut together, mut alone) = (Leader::default(), Leader::default());
    let lines = [
        "hset K F V",
        "hset K F V",
        "hsetnx K F V",
        "hincrby K F 3",
        "hdel K F",
        "hget K F",
        "hlen K",
        "lpush K V",
        "rpush K V V V",
        "lpushx K V",
        "lpop K",
        "rpop K 2",
        "lrange K 0 3",
        "llen K",
        "sadd K F",
        "sadd K F V",
        "srem K F",
        "scard K",
        "zadd K V F",
        "zadd K NX V F",
        "zadd K INCR inf F",
        "zadd K INCR -inf F",
        "zincrby K V F",
        "zrem K F",
        "zpopmin K",
        "zrank K F",
        "zrange K 0 2 WITHSCORES",
        "del K",
        "type K",
        "pexpire K 100000",
        "persist K",
        "set K V",
    ];
    for round in 0..400 {
        let pad = ["", "-long-enough-to-need-pages-of-its-own-when-there-are-many-of-these"];
        let mut line = || {
            let key = ["a", "b", "c"][random.below(3) as usize];
            let field = format!("f{}{}", random.below(300), pad[round % 2]);
            let value = random.below(50).to_string();
            let line =
                lines[random.below(lines.len() as u64 - u64::from(round % 40 > 0) * 5) as usize];
            line.replace('K', key).replace('F', &field).replace('V', &value)
        };
        let lines: Vec<String> = (0..60).map(|_| line()).collect();
        let ops = lines.iter().map(|line| (Bucket(0), command(line))).collect();
        let Outcome::Answers(answers) = together.run(&Batch { conditions: Vec::new(), ops }) else {
            panic!("it was not carried out")
        };
        for (line, answer) in lines.iter().zip(&answers) {
            assert_eq!(say(answer), alone.ask(line), "round {round}: {line}");
        }
        for key in ["a", "b", "c"] {
            let reads = [
                "hgetall K",
                "lrange K 0 -1",
                "smembers K",
                "zrange K 0 -1 WITHSCORES",
                "object encoding K",
            ];
            for line in reads.map(|line| line.replace(" K", &format!(" {key}"))) {
                assert_eq!(together.ask(&line), alone.ask(&line), "round {round}: {line}");
            }
        }
    }
}
