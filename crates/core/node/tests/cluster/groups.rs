//! What is done together: simple writes, commands on collections, and the Raft messages of many shards.

use super::sharded::{command, keys, make};
use super::*;
use state::kv::Answer as Value;

/// Hands a node the commands of several connections within one turn.
fn send_together(cluster: &mut Cluster, node: NodeId, bucket: Bucket, lines: &[(u64, String)]) {
    let (now, mut effects) = (time(cluster.now), Vec::new());
    for (conn, line) in lines {
        cluster.seq += 1;
        let op = match line.split(' ').collect::<Vec<_>>()[..] {
            ["INCR", key] => Op::Add(text(key), 1),
            ["SET", key, value, version] => {
                let (expiry, when) = (Expiry::Never, When::Version(version.parse().unwrap()));
                Op::Set { key: text(key), value: text(value), expiry, when, old: false }
            }
            ref words => command(words),
        };
        let request = Request {
            conn: ConnId(*conn),
            seq: cluster.seq,
            deadline: Mono(u64::MAX),
            consistency: Consistency::Strong,
            call: Call::Kv(Batch::one(bucket, op)),
        };
        let input = Input::Client(FromConn::Request(request));
        cluster.hosts.get_mut(&node).unwrap().node.step(now, input, &mut effects);
    }
    assert!(effects.is_empty(), "{effects:?}");
    cluster.send(cluster.now, node, Input::Tick);
}

/// The answers of the next 20 ms, each with its connection.
fn answers(cluster: &mut Cluster) -> Vec<(u64, Value)> {
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    let answers = cluster.answers.drain(..).map(|(_, answer)| match answer.result {
        Ok(Reply::Kv(Outcome::Answers(mut answers))) => (answer.conn.0, answers.remove(0)),
        other => panic!("{other:?}"),
    });
    answers.collect()
}

fn lines(lines: &[(u64, &str)]) -> Vec<(u64, String)> {
    lines.iter().map(|(conn, line)| (*conn, line.to_string())).collect()
}

fn version(cluster: &mut Cluster, key: &str) -> i64 {
    let Value::List(versions) = cluster.kv(1, Op::Versions(vec![text(key)])) else { panic!() };
    let [Value::Integer(version)] = versions[..] else { panic!("{versions:?}") };
    version
}

#[test]
fn simple_writes_of_different_keys_share_a_command_and_each_has_its_own_answer() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.set(1, "text", "x");
    let writes = lines(&[(2, "INCR a"), (3, "INCR text"), (4, "SET text y 0"), (5, "SET b y 0")]);
    send_together(cluster, cluster.leader(), Bucket(0), &writes);
    let refused = Value::Refused(base::Refusal::NotAnInteger);
    let expected = [(2, Value::Integer(1)), (3, refused), (4, Value::Nil), (5, Value::Done)];
    assert_eq!(answers(cluster), expected);

    send_together(cluster, cluster.leader(), Bucket(0), &lines(&[(2, "INCR a"), (3, "INCR c")]));
    assert_eq!(answers(cluster), [(2, Value::Integer(2)), (3, Value::Integer(1))]);
    assert_eq!(version(cluster, "a"), version(cluster, "c"));
}

#[test]
fn two_writes_of_a_hot_key_never_share_a_version() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.set(1, "hot", "0");
    let before = version(cluster, "hot");
    let writes = Vec::from_iter((10..60).map(|conn| (conn, format!("SET hot 1 {before}"))));
    send_together(cluster, cluster.leader(), Bucket(0), &writes);
    let won = answers(cluster).into_iter().filter(|(_, answer)| *answer == Value::Done);
    assert_eq!(Vec::from_iter(won), [(10, Value::Done)]);

    let writes = lines(&[(2, "INCR a"), (3, "INCR hot"), (4, "INCR hot"), (5, "INCR b")]);
    send_together(cluster, cluster.leader(), Bucket(0), &writes);
    assert_eq!(answers(cluster)[1..3], [(3, Value::Integer(2)), (4, Value::Integer(3))]);
    assert_eq!(version(cluster, "hot"), version(cluster, "a") + 1);
}

#[test]
fn the_requests_behind_a_joint_write_follow_it() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.set(1, "warm", "up");
    let writes = lines(&[(2, "INCR a"), (3, "INCR b"), (2, "INCR a"), (2, "INCR a")]);
    send_together(cluster, cluster.leader(), Bucket(0), &writes);
    let counted = [(2, 1), (3, 1), (2, 2), (2, 3)].map(|(conn, n)| (conn, Value::Integer(n)));
    assert_eq!(answers(cluster), counted);
    assert_eq!(cluster.status(cluster.leader()).requests_waiting, 0);
}

#[test]
fn joint_writes_of_a_leader_that_is_cut_off_are_all_answered_truthfully() {
    let cluster = &mut Cluster::new(3, &Options::default());
    cluster.set(1, "warm", "up");
    let former = cluster.leader();
    cluster.cut.insert(former);
    let writes = lines(&[(2, "INCR a"), (3, "INCR b"), (4, "RPUSH q x"), (5, "RPUSH q y")]);
    send_together(cluster, former, Bucket(0), &writes);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    cluster.mend(former);
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    let told = Vec::from_iter(cluster.answers.drain(..).map(|(_, answer)| answer));
    assert_eq!(BTreeSet::from_iter(told.iter().map(|it| it.conn.0)), [2, 3, 4, 5].into());
    let is_done = |conn| told.iter().any(|it| it.conn.0 == conn && it.result.is_ok());
    for (conn, key) in [(2, "a"), (3, "b")] {
        let expected = if is_done(conn) { Value::Bytes(text("1")) } else { Value::Nil };
        assert_eq!(cluster.get(1, key), expected);
    }
    assert_eq!(cluster.does(1, "LLEN q"), Value::Integer(is_done(4) as i64 + is_done(5) as i64));
}

#[test]
fn a_blocked_client_separates_only_the_commands_on_its_key() {
    let (mut cluster, node) = (Cluster::new(1, &Options::default()), NodeId(1));
    cluster.does(1, "HSET warm up 1");
    send_together(&mut cluster, node, Bucket(0), &lines(&[(2, "BLPOP awaited 0")]));
    assert_eq!(answers(&mut cluster), []);
    cluster.take_runs();

    let pushes = ["RPUSH list #", "XADD stream * field #"].into_iter().cycle().zip(10..110);
    let pushes: Vec<_> = pushes.map(|(line, conn)| (conn, line.to_owned())).collect();
    send_together(&mut cluster, node, Bucket(0), &pushes);
    assert_eq!(answers(&mut cluster).len(), 100);
    assert_eq!(cluster.take_runs(), 1);
    assert_eq!(cluster.does(1, "XLEN stream"), Value::Integer(50));

    let pushes = lines(&[(3, "LPUSH awaited first"), (3, "LPUSH awaited second")]);
    send_together(&mut cluster, node, Bucket(0), &pushes);
    let popped = Value::List(vec![Value::Bytes(text("awaited")), Value::Bytes(text("first"))]);
    assert_eq!(
        answers(&mut cluster),
        [(3, Value::Integer(1)), (2, popped), (3, Value::Integer(1))]
    );
}

#[test]
fn a_cold_page_holds_up_only_its_own_connection() {
    let mut options = Options::default();
    (options.engine.memtable_bytes, options.engine.cache_bytes) = (16 << 10, 0);
    let (mut cluster, node) = (Cluster::new(1, &options), NodeId(1));
    cluster.does(1, "RPUSH cold a");
    for _ in 0..3 {
        cluster.set(1, "filler", &"x".repeat(32 << 10));
        cluster.run_until(cluster.now + 20 * MILLISECOND);
    }
    cluster.set(1, "counter", "0");

    cluster.silent.insert(node, Vec::new());
    let commands =
        [(2, "RPUSH cold b"), (2, "INCR counter"), (3, "INCR counter"), (2, "LLEN cold")];
    send_together(&mut cluster, node, Bucket(0), &lines(&commands));
    assert_eq!(answers(&mut cluster), [(3, Value::Integer(1))]);

    for (id, fetch) in cluster.silent.remove(&node).unwrap() {
        let fetched = cluster.fetch(node, fetch);
        cluster.send(cluster.now, node, Input::Fetched(id, fetched));
    }
    assert_eq!(answers(&mut cluster), [(); 3].map(|()| (2, Value::Integer(2))));
}

#[test]
fn the_appends_of_many_shards_share_a_frame() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make(&mut cluster, "many", 30, 3);
    let increments = (10..).zip(keys(200));
    let increments: Vec<_> =
        increments.map(|(conn, key)| (conn, format!("INCR {}", key.escape_ascii()))).collect();
    cluster.heard = Some(Vec::new());
    send_together(&mut cluster, NodeId(1), bucket, &increments);
    assert_eq!(answers(&mut cluster).len(), 200);
    let heard = cluster.heard.take().unwrap();
    for kind in ["Append {", "Appended {"] {
        let most = heard.iter().map(|frame| frame.matches(kind).count()).max();
        assert!(most >= Some(5), "{most:?} times {kind} in one frame");
    }
}

#[test]
fn the_commands_of_shards_that_wait_for_their_turn_share_entries() {
    let entries = |turn_proposers| {
        let options = Options { turn_proposers, turn_requests: 8, ..Options::default() };
        let (mut cluster, node) = (Cluster::new(1, &options), NodeId(1));
        let bucket = make(&mut cluster, "many", 100, 1);
        cluster.hosts.get_mut(&node).unwrap().node.take_work();
        let adds: Vec<_> = (10..410).map(|conn| (conn, format!("INCR key{conn}"))).collect();
        send_together(&mut cluster, node, bucket, &adds);
        let answers = answers(&mut cluster);
        assert_eq!(answers.iter().filter(|(_, it)| *it == Value::Integer(1)).count(), adds.len());
        cluster.hosts.get_mut(&node).unwrap().node.take_work().entries
    };
    let (in_turns, at_once) = (entries(1), entries(100));
    assert!(3 * in_turns < 2 * at_once, "{in_turns} entries against {at_once}");
}
