//! What is longer than tables or links can hold is answered, and every node goes on.

use std::time::Duration;
use underpin_e2e::cluster::{self, Servers, Setup};
use underpin_e2e::resp::Conn;

const SETTINGS: &str = "\n[storage]\nmemtable_bytes = \"4 MiB\"\nflush_log_bytes = \"4 MiB\"\n";

/// Bucket, request, and a part of its answer. LONG is more than a table's key. Three times HUGE is more
/// than a value, five times fits into a frame, and six times does not.
const CASES: [(&str, &str, &str); 16] = [
    ("0", "EVAL redis.call('set',ARGV[1],'v') 0 LONG", "larger than"),
    ("0", "EVAL return(redis.call('exists',ARGV[1])) 0 LONG", "0"),
    ("0", "EVAL return(redis.call('publish',ARGV[1],'v')) 0 LONG", "0"),
    ("0", "EVAL redis.call('publish','c',ARGV[1]:rep(3)) 0 HUGE", "larger than"),
    ("0", "LOCK.ACQUIRE LONG me 60000", "larger than"),
    ("0", "LOCK.ACQUIRE held LONG 60000 WAIT 10", "larger than"),
    ("0", "FCALL LONG 0", "not found"),
    ("0", "PUBSUB NUMSUB HUGE HUGE HUGE HUGE HUGE", "xxx"),
    ("0", "PUBSUB NUMSUB HUGE HUGE HUGE HUGE HUGE HUGE", "send it in parts"),
    ("0", "UNDERPIN.MOMENT KEEP 1 18446744073709551615", "0"),
    ("events", "SCAN 0 MATCH LONG", "0"),
    ("events", "UNDERPIN.RANGE [LONG +", "filler"),
    ("events", "UNDERPIN.SHARD SPLIT 65537 LONG", "larger than"),
    ("events", "EVAL redis.call('mset',KEYS[1],1,ARGV[1],2) 1 k LONG", "larger than"),
    ("carts", "HSET k a HUGE b HUGE c HUGE", "larger than"),
    ("seats", "HSET k a HUGE b HUGE c HUGE", "larger than"),
];

#[test]
fn no_word_is_so_long_that_a_node_ends() {
    let servers = Servers::start_with(3, &Setup { settings: SETTINGS, ..Setup::default() });
    servers.tell(0, &["bucket", "create", "events", "--ordered"]);
    servers.tell(0, &["bucket", "create", "carts", "--replicas", "1"]);
    servers.tell(0, &["bucket", "create", "seats", "--paxos"]);
    let (long, huge) = ("a".repeat(70_000), "x".repeat(3 << 20));
    let mut conn = Conn::open(servers.address(0), Duration::from_secs(30)).unwrap();
    conn.accepted(&["LOCK.ACQUIRE", "held", "me", "60000"]);
    let write_tables = |conn: &mut Conn| {
        for bucket in ["0", "events"].repeat(3) {
            conn.accepted(&["SELECT", bucket]);
            conn.repeated(&["SET", "filler", &huge]);
        }
        cluster::caught_up(&servers);
    };
    write_tables(&mut conn);
    for (bucket, request, expected) in CASES {
        conn.accepted(&["SELECT", bucket]);
        let words = request.replace("LONG", &long).replace("HUGE", &huge);
        let said = conn.call(&words.split(' ').collect::<Vec<_>>()).expect(request).text();
        assert!(said.contains(expected), "{request}: {said:.200}");
    }
    write_tables(&mut conn);
    cluster::ready(&servers);
}
