//! A command runs again from its start when it misses a row. The number of runs must not grow with
//! the number of rows that it misses.

use super::sharded::{batch, command, make, one};
use super::*;
use state::kv::Answer as Value;

const COUNT: usize = 3_000;
/// Runs that one command may take. One for each missing page would be hundreds.
const RUNS_MAX: usize = 40;

/// Rows leave memory as soon as a memtable is written out.
fn without_cache() -> Options {
    let mut options = Options::default();
    options.engine.memtable_bytes = 16 << 10;
    options.engine.cache_bytes = 0;
    options
}

fn op(line: &str) -> Op {
    command(&line.split(' ').collect::<Vec<_>>())
}

/// The words for all numbers up to [`COUNT`], with each `#` replaced by the number.
fn each(pattern: &str) -> Vec<String> {
    (1..=COUNT).map(|number| pattern.replace('#', &number.to_string())).collect()
}

fn run_all(cluster: &mut Cluster, bucket: Bucket, lines: &[String]) {
    for lines in lines.chunks(500) {
        let ops = lines.iter().map(|line| (bucket, op(line))).collect();
        batch(cluster, 1, Batch { conditions: Vec::new(), ops });
    }
}

fn evict(cluster: &mut Cluster) {
    for _ in 0..3 {
        cluster.set(1, "filler", &"x".repeat(32 << 10));
        cluster.run_until(cluster.now + 20 * MILLISECOND);
    }
    cluster.take_runs();
}

#[test]
fn a_script_that_discovers_its_keys_runs_a_few_times() {
    // Each fails on a missing value, so that a run ends at the first row that it misses.
    let scripts = [
        "local n = 0 for _, id in ipairs(redis.call('ZRANGE', 'index', 0, -1)) do \
         n = n + #redis.call('GET', 'user:' .. redis.call('HGET', 'job:' .. id, 'owner')) end \
         return n",
        "local n = 0 for i = 1, 3000 do n = n + #redis.call('GET', 'user:u' .. i) end return n",
        "local n = 0 while true do local id = redis.call('LPOP', 'queue') \
         if not id then return n end n = n + redis.call('HGET', 'job:' .. id, 'size') end",
        "local n = 0 for _, id in ipairs(redis.call('ZRANGE', 'index', 0, -1)) do \
         n = n + redis.call('HGET', 'job:' .. id, 'size') redis.call('DEL', 'job:' .. id) end \
         return n",
    ];
    for sharded in [false, true] {
        let mut cluster = Cluster::new(1, &without_cache());
        cluster.does(1, "HSET warm up 1");
        let bucket = if sharded { make(&mut cluster, "jobs", 4, 1) } else { Bucket(0) };
        for line in
            ["ZADD index # j#x", "RPUSH queue j#x", "HSET job:j#x owner u# size 1", "SET user:u# x"]
        {
            run_all(&mut cluster, bucket, &each(line));
        }
        for script in scripts {
            evict(&mut cluster);
            let answer = one(&mut cluster, 1, bucket, command(&["EVAL", script, "0"]));
            assert_eq!(answer, Value::Integer(COUNT as i64), "{script}");
            let runs = cluster.take_runs();
            assert!((2..=RUNS_MAX).contains(&runs), "{runs} runs, sharded {sharded}: {script}");
        }
    }
}

#[test]
fn a_command_on_many_pages_runs_a_few_times() {
    let mut cluster = Cluster::new(1, &without_cache());
    cluster.does(1, "HSET warm up 1");
    let long = format!("{}#", "m".repeat(100));
    let all = |pattern: &str| each(pattern).join(" ");
    let (members, ids) = (all(&long), all("#-1"));
    let small_sets = (1..=100).map(|n| format!("part{n}")).collect::<Vec<_>>();
    let some = each(&long)[..40].join(" ");
    let parts: Vec<_> = small_sets.iter().map(|key| format!("SADD {key} {some}")).collect();
    run_all(&mut cluster, Bucket(0), &parts);
    for line in [
        format!("SADD set {long}"),
        format!("HSET hash {long} v"),
        format!("ZADD sorted # {long}"),
        format!("RPUSH list {long}"),
        format!("XADD stream #-1 f {long}"),
    ] {
        run_all(&mut cluster, Bucket(0), &each(&line));
    }
    cluster.does(1, "XGROUP CREATE stream g 0");
    let most = each(&long).into_iter().enumerate().filter(|(at, _)| at % 10 > 0);
    let most = most.map(|(_, member)| member).collect::<Vec<_>>().join(" ");
    let mut too_many = Vec::new();
    for line in [
        "SMEMBERS set".into(),
        format!("SUNION {}", small_sets.join(" ")),
        format!("SINTER {}", small_sets.join(" ")),
        format!("ZUNION 100 {}", small_sets.join(" ")),
        "ZUNIONSTORE union 2 sorted set".into(),
        "SORT list ALPHA".into(),
        "DUMP sorted".into(),
        "COPY sorted copy".into(),
        "LPOS list absent".into(),
        "LREM list 0 absent".into(),
        "LINSERT list BEFORE absent x".into(),
        "XREADGROUP GROUP g c STREAMS stream >".into(),
        "XREADGROUP GROUP g c STREAMS stream 0".into(),
        "XPENDING stream g - + 3000 c".into(),
        "XINFO STREAM stream FULL COUNT 0".into(),
        format!("XCLAIM stream g d 0 {ids}"),
        "XAUTOCLAIM stream g e 0 0 COUNT 3000".into(),
        format!("XACK stream g {ids}"),
        "XGROUP SETID stream g 0".into(),
        "XREADGROUP GROUP g c STREAMS stream >".into(),
        "XGROUP DELCONSUMER stream g c".into(),
        format!("XDEL stream {ids}"),
        format!("HMGET hash {members}"),
        format!("HDEL hash {most}"),
        format!("ZREM copy {most}"),
        "ZREMRANGEBYSCORE sorted 100 2900".into(),
        "SPOP set 2700".into(),
    ] {
        evict(&mut cluster);
        let answer = cluster.does(1, &line);
        let name = &line[..line.len().min(40)];
        assert!(!matches!(answer, Value::Error(_)), "{name}: {answer:?}");
        let runs = cluster.take_runs();
        too_many.extend((runs > RUNS_MAX).then(|| format!("{name}: {runs} runs")));
    }
    assert!(too_many.is_empty(), "{too_many:#?}");
}

#[test]
fn each_of_many_reads_from_disk_runs_twice() {
    let mut cluster = Cluster::new(1, &without_cache());
    cluster.does(1, "HSET warm up 1");
    run_all(&mut cluster, Bucket(0), &each("SET key# value"));
    evict(&mut cluster);
    for (conn, key) in (10..).zip(each("key#")) {
        let (deadline, consistency) =
            (Mono(cluster.now + 9_000 * MILLISECOND), Consistency::Strong);
        let call = Call::Kv(Batch::one(Bucket(0), Op::Get(text(&key))));
        let request = Request { conn: ConnId(conn), seq: 1, deadline, consistency, call };
        cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    }
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let found = Ok(Reply::Kv(Outcome::Answers(vec![Value::Bytes(text("value"))])));
    assert_eq!(cluster.answers.iter().filter(|(_, answer)| answer.result == found).count(), COUNT);
    assert_eq!(cluster.take_runs(), 2 * COUNT);
}

#[test]
fn a_large_command_reports_its_progress() {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "HSET warm up 1");
    run_all(&mut cluster, Bucket(0), &each("ZADD sorted # m#"));
    let reports = std::rc::Rc::new(std::cell::Cell::new(0));
    let counted = reports.clone();
    state::progress::observe(Box::new(move || counted.set(counted.get() + 1)));
    for line in ["ZUNIONSTORE union 1 sorted", "SORT union ALPHA", "ZREMRANGEBYSCORE sorted 1 2999"]
    {
        cluster.does(1, line);
        assert!(reports.replace(0) >= COUNT / 256, "{line}");
    }
}
