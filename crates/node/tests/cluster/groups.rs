//! What is done together: commands on collections, and the Raft messages of many shards.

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
