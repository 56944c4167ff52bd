//! The test works for a transaction over several shards, and stands still at the worst moments.

use super::sharded::{make, make_ordered, one, spans};
use super::*;
use base::time::SECOND;
use base::{KeyRange, ShardId};
use service::legs::{Name, Step};
use service::row;
use underpin_node::KV;

const NAME: Name = Name(7, 7);

/// Whether the shard says yes.
fn takes(cluster: &mut Cluster, shard: ShardId, step: Step) -> bool {
    match cluster.call(1, Call::Leg { shard, step: Box::new(step) }) {
        Ok(Reply::Kv(Outcome::Answers(answers))) => answers[0] != kv::Answer::Integer(0),
        other => panic!("{other:?}"),
    }
}

fn hold(bucket: Bucket) -> Step {
    Step::Hold { name: NAME, since: 1, alone: false, rows: vec![row::place(bucket, b"key")] }
}

fn commit(others: Vec<ShardId>, gives: Option<KeyRange>) -> Step {
    Step::Commit { name: NAME, reads: Vec::new(), changes: Vec::new(), others, gives }
}

fn one_shard() -> (Cluster, Bucket, ShardId) {
    let mut cluster = Cluster::new(3, &Options::default());
    let bucket = make_ordered(&mut cluster, "bank", 64 << 20);
    let shard = spans(&cluster, 1)[0].shard;
    (cluster, bucket, shard)
}

#[test]
fn a_home_that_has_denied_a_decision_takes_none() {
    let (mut cluster, bucket, shard) = one_shard();
    let range = Step::HoldRange { name: NAME, bucket, range: KeyRange::all() };
    for (held, gives) in [(hold(bucket), None), (range, Some(KeyRange::all()))] {
        assert!(takes(&mut cluster, shard, held));
        assert!(!takes(&mut cluster, shard, Step::Ask { name: NAME }));
        assert!(!takes(&mut cluster, shard, commit(Vec::new(), gives)));
    }
    assert_eq!(one(&mut cluster, 2, bucket, Op::Add(text("key"), 1)), kv::Answer::Integer(1));
}

#[test]
fn what_a_pledge_rests_on_is_held_by_the_next_leader() {
    let (mut cluster, bucket, shard) = one_shard();
    let reads = vec![row::place(bucket, b"key")];
    let pledge = Step::Prepare { name: NAME, home: KV, reads, changes: Vec::new(), takes: None };
    assert!(takes(&mut cluster, KV, hold(Bucket(0))) && takes(&mut cluster, shard, hold(bucket)));
    assert!(takes(&mut cluster, shard, pledge));
    let before = spans(&cluster, 1)[0].leader;
    cluster.call(1, Call::Transfer { shard, to: None }).expect("another one leads");
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    assert_ne!(spans(&cluster, 1)[0].leader, before);
    one(&mut cluster, 2, bucket, Op::Add(text("key"), 1));
    assert!(!takes(&mut cluster, KV, commit(vec![shard], None)), "what it read was written");
}

#[test]
fn a_decision_is_kept_until_all_have_heard_of_it() {
    let mut cluster = Cluster::new(3, &Options::default());
    make(&mut cluster, "bank", 3, 1);
    let others = [1, 3].map(|node| spans(&cluster, node)[0].shard).into();
    assert!(takes(&mut cluster, KV, hold(Bucket(0))));
    assert!(takes(&mut cluster, KV, commit(others, None)));
    cluster.lose(NodeId(3));
    cluster.run_until(cluster.now + 15 * SECOND);
    assert!(takes(&mut cluster, KV, Step::Ask { name: NAME }));
}

#[test]
fn a_shard_that_was_given_nothing_yet_has_no_keys_after_a_restart_either() {
    // The split itself does not get its turn.
    let options = Options { sweep_ns: 20 * SECOND, ..Options::default() };
    let mut cluster = Cluster::new(3, &options);
    cluster.keep_logs();
    cluster.run_until(61 * SECOND);
    let bucket = make_ordered(&mut cluster, "bank", 64 << 20);
    cluster.run_until(81 * SECOND);
    sharded::split(&mut cluster, "b");
    cluster.lose_power(&options, &mut base::Random::new(1));
    cluster.run_until(cluster.now + 3 * SECOND);
    let (shard, step) = (spans(&cluster, 1)[1].shard, Box::new(hold(bucket)));
    assert!(spans(&cluster, 1)[1].leader.is_some());
    let held = cluster.call(1, Call::Leg { shard, step });
    assert!(matches!(held, Err(base::Failure::NotDone(_))), "{held:?}");
}

#[test]
fn keys_that_the_log_gives_away_are_not_written_when_others_come_just_before() {
    let part = |start, end| KeyRange { start: text(start), end: Some(text(end)) };
    for after in 0..20 {
        let (mut cluster, bucket, shard) = one_shard();
        let (name, reads, changes) = (Name(8, 8), Vec::new(), Vec::new());
        let hold = |range| Step::HoldRange { name: NAME, bucket, range };
        let back = Step::Prepare { name, home: KV, reads, changes, takes: Some(part("x", "y")) };
        let away = commit(Vec::new(), Some(part("x", "y")));
        for step in [hold(part("x", "y")), away, back, hold(part("k", "l"))] {
            assert!(takes(&mut cluster, shard, step));
        }
        let leg = |step| Call::Leg { shard, step: Box::new(step) };
        let calls = [
            (0, leg(Step::Settle { name, done: true })),
            (5, leg(commit(Vec::new(), Some(part("k", "l"))))),
            (6 + after, Call::Kv(Batch::one(bucket, Op::Add(text("key"), 1)))),
        ];
        let (leader, end) = (spans(&cluster, 1)[0].leader.unwrap(), cluster.now + 20 * DELAY);
        for (at, call) in calls {
            let (conn, consistency) = (ConnId(100 + at), Consistency::Strong);
            let request = Request { conn, seq: 1, deadline: Mono(end), consistency, call };
            let input = Input::Client(FromConn::Request(request));
            cluster.send(cluster.now + at * DELAY / 4, leader, input);
        }
        cluster.run_until(end);
        let done = cluster.answers.iter().filter(|(_, answer)| answer.result.is_ok());
        assert_eq!(done.map(|(_, answer)| answer.conn.0).collect::<Vec<_>>(), [100, 105]);
    }
}
