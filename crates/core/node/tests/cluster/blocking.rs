//! Blocked commands: who is woken by what, and at what cost. The expected answers are those of
//! Redis 7.4.

use super::sharded::{batch, command};
use super::*;
use state::kv::Answer as Value;

fn started() -> Cluster {
    let mut cluster = Cluster::new(1, &Options::default());
    cluster.does(1, "HSET warm up 1");
    cluster
}

fn op(line: &str) -> Op {
    command(&line.split(' ').collect::<Vec<_>>())
}

fn block(cluster: &mut Cluster, conn: u64, line: &str) {
    let (conn, deadline, consistency) = (ConnId(conn), Mono(u64::MAX / 2), Consistency::Strong);
    let call = Call::Kv(Batch::one(Bucket(0), op(line)));
    let request = Request { conn, seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + MILLISECOND / 10);
}

/// The answers that blocked connections have got.
fn answered(cluster: &mut Cluster) -> Vec<(u64, Value)> {
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    let answers = cluster.answers.drain(..).map(|(_, answer)| match answer.result {
        Ok(Reply::Kv(Outcome::Answers(mut values))) => (answer.conn.0, values.remove(0)),
        // It was unblocked before it could take anything.
        Ok(Reply::Done) => (answer.conn.0, Value::NilList),
        other => panic!("{other:?}"),
    });
    answers.collect()
}

#[test]
fn a_write_runs_only_the_blocked_commands_that_it_can_serve() {
    for (prepare, blocks, writes) in [
        ("DEL k", "BRPOP k 0", "LPUSH k a"),
        ("DEL k", "BZPOPMIN k 0", "ZADD k 1 a"),
        (
            "XGROUP CREATE k g $ MKSTREAM",
            "XREADGROUP GROUP g c BLOCK 0 STREAMS k >",
            "XADD k * f v",
        ),
    ] {
        let mut cluster = started();
        cluster.does(1, prepare);
        (100..600).for_each(|conn| block(&mut cluster, conn, blocks));
        for first in 100..110 {
            cluster.take_runs();
            cluster.does(1, writes);
            let conns: Vec<u64> = answered(&mut cluster).into_iter().map(|it| it.0).collect();
            assert_eq!(conns, [first], "{blocks}");
            // The write, the command that it serves, and the next one, which finds nothing.
            assert_eq!(cluster.take_runs(), 3, "{blocks}");
        }
    }
}

#[test]
fn a_push_of_many_elements_serves_as_many_clients_in_their_order() {
    let mut cluster = started();
    block(&mut cluster, 10, "BZPOPMIN k 0");
    (11..16).for_each(|conn| block(&mut cluster, conn, "BLPOP other k 0"));
    cluster.does(1, "RPUSH k 11 12 13");
    let popped = |conn: u64| {
        (conn, Value::List(vec![Value::Bytes(text("k")), Value::Bytes(text(&conn.to_string()))]))
    };
    assert_eq!(answered(&mut cluster), [11, 12, 13].map(popped));
}

#[test]
fn a_group_read_ends_with_an_error_when_its_stream_goes() {
    let key = || text("s");
    let set =
        Op::Set { key: key(), value: key(), expiry: Expiry::Never, when: When::Always, old: false };
    for (removal, error) in [
        (Op::Delete(vec![key()]), "NOGROUP"),
        (Op::Flush, "NOGROUP"),
        (Op::FlushAll, "NOGROUP"),
        (Op::Rename { from: key(), to: text("t"), absent: false }, "NOGROUP"),
        (Op::Expire(key(), Expiry::InMs(10), Default::default()), "NOGROUP"),
        (op("XGROUP DESTROY s g"), "NOGROUP"),
        (op("FLUSHDB"), "NOGROUP"),
        (set, "WRONGTYPE"),
    ] {
        let mut cluster = started();
        cluster.does(1, "XGROUP CREATE s g $ MKSTREAM");
        (10..12)
            .for_each(|conn| block(&mut cluster, conn, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"));
        block(&mut cluster, 12, "XREAD BLOCK 0 STREAMS s $");
        cluster.kv(1, removal.clone());
        cluster.run_until(cluster.now + 1_000 * MILLISECOND);
        let answers = answered(&mut cluster);
        let is_error =
            |value: &Value| matches!(value, Value::Error(it) if it.starts_with(error.as_bytes()));
        let all_fail = answers.len() == 2 && answers.iter().all(|(_, value)| is_error(value));
        assert!(all_fail, "{removal:?}: {answers:?}");
    }
}

#[test]
fn a_blocked_pop_keeps_waiting_while_its_key_has_another_type() {
    let mut cluster = started();
    let lines = ["BLPOP k 0", "BLMOVE k to LEFT LEFT 0", "BLMPOP 0 1 k LEFT", "BZPOPMIN k 0"];
    (10..).zip(lines).for_each(|(conn, line)| block(&mut cluster, conn, line));
    block(&mut cluster, 20, "BLPOP k 0.5");
    let ops = ["RPUSH k a", "DEL k", "SET k text"].map(|line| (Bucket(0), op(line))).to_vec();
    batch(&mut cluster, 1, Batch { conditions: Vec::new(), ops });
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    assert_eq!(answered(&mut cluster), [(20, Value::NilList)]);
    assert!(matches!(cluster.does(1, "BLPOP k 0"), Value::Error(_)), "a new one is refused");
    cluster.does(1, "DEL k");
    cluster.does(1, "RPUSH k a b c");
    let conns: Vec<u64> = answered(&mut cluster).into_iter().map(|it| it.0).collect();
    assert_eq!(conns, [10, 11, 12]);
}

#[test]
fn an_unblocked_pop_times_out_or_gets_its_element_but_never_loses_it() {
    for node in (1..=3).map(NodeId) {
        let mut cluster = Cluster::new(3, &Options::default());
        cluster.does(1, "HSET warm up 1");
        cluster.run_until(cluster.now + 2_000 * MILLISECOND);
        let request = |cluster: &mut Cluster, conn, at, line| {
            let (deadline, consistency) = (Mono(u64::MAX / 2), Consistency::Strong);
            let call = Call::Kv(Batch::one(Bucket(0), op(line)));
            let request = Request { conn: ConnId(conn), seq: 1, deadline, consistency, call };
            cluster.send(cluster.now, at, Input::Client(FromConn::Request(request)));
        };
        let mut outcomes = std::collections::BTreeSet::new();
        // The push comes ever later, from before the UNBLOCK until after it.
        for round in 0..20 {
            let (popper, pusher, leader) = (100 + round, 200 + round, cluster.leader());
            request(&mut cluster, popper, node, "BLPOP k 0");
            cluster.run_until(cluster.now + 20 * MILLISECOND);
            let unblock = Input::Client(FromConn::Unblock(ConnId(popper), 1));
            cluster.send(cluster.now + 5 * MILLISECOND, node, unblock);
            cluster.run_until(cluster.now + round * MILLISECOND / 2);
            request(&mut cluster, pusher, leader, "LPUSH k a");
            let answers = answered(&mut cluster);
            let popped = answers.iter().find(|(conn, _)| *conn == popper).expect("an answer");
            let has_element = popped.1 != Value::NilList;
            assert_eq!(cluster.does(1, "DEL k"), Value::Integer(i64::from(!has_element)));
            outcomes.insert(has_element);
        }
        assert_eq!(outcomes.len(), 2, "the push came both before and after the UNBLOCK");
    }
}

#[test]
fn a_pop_is_unblocked_while_it_is_queued_and_takes_nothing_that_is_pushed_later() {
    let mut cluster = started();
    let send =
        |cluster: &mut Cluster, from| cluster.send(cluster.now, NodeId(1), Input::Client(from));
    let request = |conn, line| {
        let (deadline, consistency) = (Mono(u64::MAX / 2), Consistency::Strong);
        let call = Call::Kv(Batch::one(Bucket(0), op(line)));
        FromConn::Request(Request { conn: ConnId(conn), seq: 1, deadline, consistency, call })
    };
    send(&mut cluster, request(100, "BLPOP k 0"));
    send(&mut cluster, FromConn::Unblock(ConnId(100), 1));
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    assert_eq!(answered(&mut cluster), [(100, Value::NilList)]);

    block(&mut cluster, 101, "BLPOP k 0");
    send(&mut cluster, FromConn::Unblock(ConnId(101), 1));
    send(&mut cluster, request(102, "LPUSH k a"));
    assert!(answered(&mut cluster).contains(&(101, Value::NilList)));
    assert_eq!(cluster.does(1, "LLEN k"), Value::Integer(1));
}
