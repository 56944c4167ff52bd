//! What reads see that need not see everything, and who answers them.

use super::*;
use base::ShardId;
use state::meta::Command;
use underpin_node::KV;

const WRITER: ConnId = ConnId(1);

/// Asks at a level, on a connection of its own, and waits for the answer.
fn ask(
    cluster: &mut Cluster,
    node: NodeId,
    conn: ConnId,
    consistency: Consistency,
    call: Call,
) -> Result<Reply, Failure> {
    cluster.seq += 1;
    let (seq, deadline) = (cluster.seq, Mono(cluster.now + 2_000 * MILLISECOND));
    let request = Request { conn, seq, deadline, consistency, call };
    cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
    for _ in 0..3_000 {
        cluster.run_until(cluster.now + MILLISECOND);
        let ours = |(from, answer): &(NodeId, Answer)| {
            (*from, answer.conn, answer.seq) == (node, conn, seq)
        };
        if let Some(at) = cluster.answers.iter().position(ours) {
            return cluster.answers.remove(at).expect("just found").1.result;
        }
    }
    panic!("no answer in three seconds")
}

fn get(
    cluster: &mut Cluster,
    node: NodeId,
    conn: ConnId,
    consistency: Consistency,
) -> Result<String, Failure> {
    let call = Call::Kv(Batch::one(Bucket(0), Op::Get(text("k"))));
    ask(cluster, node, conn, consistency, call).map(|reply| match reply {
        Reply::Kv(Outcome::Answers(answers)) => match &answers[0] {
            kv::Answer::Bytes(value) => String::from_utf8_lossy(value).into_owned(),
            other => format!("{other:?}"),
        },
        other => format!("{other:?}"),
    })
}

fn set(cluster: &mut Cluster, node: NodeId, conn: ConnId, value: &str) {
    let (key, value) = (text("k"), text(value));
    let op = Op::Set { key, value, expiry: Expiry::Never, when: When::Always, old: false };
    ask(cluster, node, conn, Consistency::Strong, Call::Kv(Batch::one(Bucket(0), op))).unwrap();
}

#[test]
fn a_token_is_answered_in_the_turn_of_the_request_before_it() {
    let mut cluster = Cluster::new(1, &Options::default());
    set(&mut cluster, NodeId(1), WRITER, "old");
    let deadline = Mono(cluster.now + 2_000 * MILLISECOND);
    for call in [Call::Kv(Batch::one(Bucket(0), Op::Add(text("n"), 1))), Call::Token(None)] {
        cluster.seq += 1;
        let (seq, consistency) = (cluster.seq, Consistency::Strong);
        let request = Request { conn: WRITER, seq, deadline, consistency, call };
        cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    }
    cluster.answers.clear();
    while cluster.answers.is_empty() {
        cluster.run_until(cluster.now + 1_000);
    }
    assert_eq!(cluster.answers.len(), 2);
    assert!(matches!(cluster.answers[1].1.result, Ok(Reply::Token(_))));
}

/// A follower that applies nothing for a while: its tables don't tell rows.
#[test]
fn each_level_sees_what_it_promises_and_no_weaker_one_does() {
    let mut cluster = Cluster::new(3, &Options::default());
    set(&mut cluster, NodeId(1), WRITER, "old");
    cluster.run_until(cluster.now + 1_000 * MILLISECOND);
    let leader = cluster.leader();
    let (here, there) = (NodeId(1 + leader.0 % 3), NodeId(1 + (leader.0 + 1) % 3));
    let token = |cluster: &mut Cluster, node, conn, given: Option<Bytes>| match ask(
        cluster,
        node,
        conn,
        Consistency::Strong,
        Call::Token(given),
    ) {
        Ok(Reply::Token(token)) => Ok(token),
        other => Err(format!("{other:?}")),
    };
    // What it asks the leader through the node that is about to fall behind shows how fresh that is.
    assert_eq!(get(&mut cluster, here, ConnId(9), Consistency::Strong).unwrap(), "old");
    let (from, to) = (leader, here);
    cluster.deaf = Some((from, to));
    set(&mut cluster, there, WRITER, "new");
    let given = token(&mut cluster, there, WRITER, None).unwrap();

    let levels = [Consistency::Eventual, Consistency::Monotonic, Consistency::Session];
    for (conn, level) in (10..).map(ConnId).zip(levels) {
        assert_eq!(
            get(&mut cluster, here, conn, level).unwrap(),
            "old",
            "{level:?} has seen nothing"
        );
    }
    let within = |ms| Consistency::Within { ms };
    assert_eq!(get(&mut cluster, here, ConnId(20), within(60_000)).unwrap(), "old");
    // Whoever brings a token is as far as its giver; it is asked of the leader, whom nobody hears.
    let reader = ConnId(30);
    assert!(token(&mut cluster, here, reader, Some(text("u1-1"))).unwrap_err().contains("token"));
    token(&mut cluster, here, reader, Some(given)).unwrap();
    assert!(get(&mut cluster, here, reader, Consistency::Session).is_err());
    assert_eq!(get(&mut cluster, here, reader, Consistency::Eventual).unwrap(), "old");
    assert!(get(&mut cluster, here, ConnId(21), within(10)).is_err());

    cluster.deaf = None;
    cluster.mend(here);
    cluster.run_until(cluster.now + 3_000 * MILLISECOND);
    for (conn, level) in (40..).map(ConnId).zip([Consistency::Session, within(10), within(60_000)])
    {
        assert_eq!(get(&mut cluster, here, conn, level).unwrap(), "new", "{level:?}");
    }
    assert_eq!(get(&mut cluster, here, reader, Consistency::Session).unwrap(), "new");
}

fn trade(cluster: &mut Cluster, node: NodeId, conn: ConnId, given: Option<Bytes>) -> Bytes {
    match ask(cluster, node, conn, Consistency::Strong, Call::Token(given)) {
        Ok(Reply::Token(token)) => token,
        other => panic!("{other:?}"),
    }
}

fn newest_shard(cluster: &Cluster) -> ShardId {
    cluster.status(NodeId(1)).shards.last().expect("there are some").shard
}

fn lead(cluster: &mut Cluster, shard: ShardId, node: NodeId) {
    cluster.call(node.0, Call::Transfer { shard, to: Some(node) }).unwrap();
    cluster.run_until(cluster.now + 200 * MILLISECOND);
}

fn store(cluster: &mut Cluster, node: NodeId, bucket: Bucket, value: &str) {
    let op = Op::SetMany { pairs: vec![(text("order"), text(value))], absent: false };
    ask(cluster, node, WRITER, Consistency::Strong, Call::Kv(Batch::one(bucket, op))).unwrap();
}

/// What [`store`] has stored, if anybody answers.
fn stored(
    cluster: &mut Cluster,
    (node, conn): (NodeId, ConnId),
    bucket: Bucket,
    level: Consistency,
) -> Option<Bytes> {
    let call = Call::Kv(Batch::one(bucket, Op::Get(text("order"))));
    match ask(cluster, node, conn, level, call).ok()? {
        Reply::Kv(Outcome::Answers(answers)) => match &answers[0] {
            kv::Answer::Bytes(value) => Some(value.clone()),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_token_stays_good_when_its_key_goes_to_another_shard() {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = sharded::make_ordered(&mut cluster, "orders", 1 << 30);
    let (shard, leader, behind) = (newest_shard(&cluster), NodeId(1), NodeId(3));
    let reader = (behind, ConnId(7));
    store(&mut cluster, leader, bucket, "old");
    cluster.run_until(cluster.now + 200 * MILLISECOND);
    cluster.cut.insert(behind);
    cluster.run_until(cluster.now + 2_000 * MILLISECOND);
    store(&mut cluster, leader, bucket, "new");
    let token = trade(&mut cluster, leader, WRITER, None);
    let split = Command::SplitSpan { shard, at: text("m"), nodes: Vec::new() };
    cluster.call(leader.0, Call::Members(Box::new(split))).unwrap();
    cluster.run_until(cluster.now + 5_000 * MILLISECOND);
    assert!(newest_shard(&cluster) > shard, "it is not split");

    // A node that knows neither of the write nor of the split.
    trade(&mut cluster, behind, reader.1, Some(token.clone()));
    assert_eq!(stored(&mut cluster, reader, bucket, Consistency::Eventual), Some(text("old")));
    for level in [Consistency::Session, Consistency::Monotonic, Consistency::Ordered] {
        assert_eq!(stored(&mut cluster, reader, bucket, level), None, "{level:?}");
    }
    cluster.mend(behind);
    // It counts as cut off until it has heard the others again.
    cluster.run_until(cluster.now + 500 * MILLISECOND);
    for node in [1, 2, 3].map(NodeId) {
        trade(&mut cluster, node, ConnId(8), Some(token.clone()));
        let seen = stored(&mut cluster, (node, ConnId(8)), bucket, Consistency::Session);
        assert_eq!(seen, Some(text("new")), "{node}");
    }
}

/// The bucket's leader is behind in the databases.
#[test]
fn who_saw_a_write_in_a_sharded_bucket_sees_what_came_before_it_in_the_databases() {
    for level in [Consistency::Session, Consistency::Ordered] {
        let mut cluster = Cluster::new(3, &Options::default());
        let bucket = sharded::make(&mut cluster, "orders", 1, 3);
        let ([leader, writes, behind], shard) = ([1, 2, 3].map(NodeId), newest_shard(&cluster));
        set(&mut cluster, writes, WRITER, "old");
        lead(&mut cluster, KV, leader);
        lead(&mut cluster, shard, behind);
        cluster.deaf = Some((leader, behind));
        set(&mut cluster, writes, WRITER, "new");
        store(&mut cluster, writes, bucket, "paid");

        let [reader, heir, stranger] = [7, 8, 9].map(ConnId);
        assert_eq!(stored(&mut cluster, (behind, reader), bucket, level), Some(text("paid")));
        let token = trade(&mut cluster, behind, reader, None);
        trade(&mut cluster, behind, heir, Some(token));
        let old = Ok("old".to_owned());
        assert_eq!(get(&mut cluster, behind, stranger, level), old, "{level:?}");
        assert_ne!(get(&mut cluster, behind, reader, level), old, "{level:?}");
        assert_ne!(get(&mut cluster, behind, heir, level), old, "{level:?}");

        // After one trip to the leader the copy here answers again.
        cluster.deaf = None;
        cluster.mend(behind);
        cluster.run_until(cluster.now + 3_000 * MILLISECOND);
        assert_eq!(get(&mut cluster, behind, reader, level).unwrap(), "new");
        cluster.cut.insert(behind);
        assert_eq!(get(&mut cluster, behind, reader, level).unwrap(), "new");
    }
}
