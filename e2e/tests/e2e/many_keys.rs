//! Commands over many keys on three processes: `SCAN` and `KEYS` in scripts, compared with Redis,
//! a large `WATCH`, and the memory of followers.

use std::time::Duration;
use underpin_e2e::cluster::{self, Servers, Setup};
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::{Conn, Reply};
use underpin_e2e::wait;

/// Most keys are on disk with these.
const SMALL_MEMORY: &str =
    "\n[storage]\nflush_log_bytes = \"1 MiB\"\nrow_cache_bytes = \"1 MiB\"\n";
const PATIENCE: Duration = Duration::from_secs(60);

const LIST: &str = "local keys = redis.call('KEYS', ARGV[1]) table.sort(keys) return keys";
/// As cache plug-ins flush a prefix.
const FLUSH: &str = "local cursor, deleted = 0, 0
    repeat
        local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 100)
        cursor = tonumber(page[1]) == 0 and 0 or page[1]
        if #page[2] > 0 then deleted = deleted + redis.call('DEL', unpack(page[2])) end
    until cursor == 0
    return deleted";
const OWN_WRITES: &str = "redis.call('SET', 'a:1new', 1) redis.call('DEL', 'a:10')
    redis.call('RPUSH', 'a:1list', 1)
    local keys, lists, cursor = redis.call('KEYS', 'a:1*'), {}, '0'
    repeat
        local page = redis.call('SCAN', cursor, 'TYPE', 'list', 'COUNT', 1000)
        for _, key in ipairs(page[2]) do lists[#lists + 1] = key end
        cursor = page[1]
    until cursor == '0'
    table.sort(keys) return {keys, lists}";
const WRONG: &str = "return {redis.pcall('SCAN', 'x').err, redis.pcall('SCAN', 0, 'COUNT', 0).err}";

fn fill(conn: &mut Conn, prefix: &str, count: usize) {
    for first in (0..count).step_by(500) {
        let pairs =
            (first..first + 500).flat_map(|key| [format!("{prefix}{key}"), "x".repeat(300)]);
        conn.accepted(&["MSET".to_string()].into_iter().chain(pairs).collect::<Vec<_>>());
    }
}

fn follower(cluster: &Servers) -> Conn {
    Conn::open(cluster.address((cluster::leader(cluster) + 1) % 3), PATIENCE).unwrap()
}

#[test]
#[ignore = "deep tier"]
fn deep_scripts_find_the_keys_that_they_find_in_redis() {
    let cluster = Servers::start_with(3, &Setup { settings: SMALL_MEMORY, ..Setup::default() });
    cluster::registered(&cluster);
    let redis = Redis::start(&[]);
    let mut conns = [follower(&cluster), Conn::open(redis.address, PATIENCE).unwrap()];
    for conn in &mut conns {
        ["a:", "b:", "c:"].into_iter().for_each(|prefix| fill(conn, prefix, 3_000));
    }
    for words in [
        ["EVAL", LIST, "0", "a:2?"],
        ["EVAL_RO", LIST, "0", "b:*7"],
        ["EVAL", OWN_WRITES, "0", ""],
        ["EVAL", WRONG, "0", ""],
        ["EVAL", FLUSH, "0", "b:*"],
        ["EVAL", FLUSH, "0", "b:*"],
        ["EVAL_RO", LIST, "0", "?:*"],
    ] {
        let [ours, theirs] = conns.each_mut().map(|conn| conn.repeated(&words));
        assert!(!matches!(theirs, Reply::Error(_)), "{theirs:?}");
        assert!(
            ours == theirs,
            "{words:?}: {} items, and Redis has {}",
            ours.items().len(),
            theirs.items().len()
        );
    }

    // A script sees the writes that are in the log before it, even if they are not applied yet.
    let [conn, _] = &mut conns;
    for round in 1..=50 {
        conn.send(&["SET", &format!("d:{round}"), "1"]).unwrap();
        conn.send(&["EVAL", "return #redis.call('KEYS', 'd:*')", "0"]).unwrap();
        let (set, found) = (conn.receive().unwrap(), conn.receive().unwrap());
        if set.text() != "OK" {
            break;
        }
        assert!(found.number() == Some(round) || found.text().starts_with("TRYAGAIN"), "{found:?}");
    }

    conn.accepted(&["ACL", "SETUSER", "app", "on", ">secret", "~a:*", "+@all"]);
    wait::until("the new user", wait::READY, || {
        (conn.call(&["AUTH", "app", "secret"]).ok()?.text() == "OK").then_some(())
    });
    assert_eq!(conn.repeated(&["EVAL", LIST, "0", "a:299?"]).items().len(), 10);
    for script in [LIST, FLUSH] {
        let refusal = conn.call(&["EVAL", script, "0", "*"]).unwrap().text();
        assert!(refusal.contains("can't access at least one of the keys"), "{refusal}");
    }
}

#[test]
fn a_watch_of_thirty_thousand_keys_notices_a_change_of_one() {
    let cluster = Servers::start(3);
    cluster::registered(&cluster);
    let (mut conn, mut other) = (follower(&cluster), follower(&cluster));
    let keys = (0..30_000).map(|key| format!("key:{key}"));
    let watch: Vec<String> = ["WATCH".to_string()].into_iter().chain(keys).collect();
    assert_eq!(conn.accepted(&watch).text(), "OK");
    other.repeated(&["SET", "key:29999", "1"]);
    conn.call(&["MULTI"]).unwrap();
    conn.call(&["SET", "result", "1"]).unwrap();
    conn.call(&["EXEC"]).unwrap();
    assert_eq!(conn.accepted(&["EXISTS", "result"]).number(), Some(0));
}

#[test]
#[ignore = "deep tier"]
fn deep_followers_need_no_more_memory_for_a_large_set_than_the_leader() {
    let cluster = Servers::start(3);
    cluster::registered(&cluster);
    let leader = cluster::leader(&cluster);
    let mut conn = Conn::open(cluster.address(leader), PATIENCE).unwrap();
    for first in (0..2_400_000).step_by(1_000) {
        let members = (first..first + 1_000).map(|member| format!("member:{member}"));
        conn.repeated(
            &["SADD".into(), "set".into()].into_iter().chain(members).collect::<Vec<_>>(),
        );
    }
    cluster::caught_up(&cluster);
    let megabytes = [0, 1, 2].map(|node| cluster.process(node).unwrap().fact("VmRSS") / 1_000);
    println!("n{} leads; megabytes: {megabytes:?}", leader + 1);
    assert!(megabytes.iter().all(|it| 2 * it < 3 * megabytes[leader]), "{megabytes:?}");
}
