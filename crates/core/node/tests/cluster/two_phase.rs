//! The test works for a transaction over several shards, and stands still at the worst moments.

use super::sharded::{command, make, make_ordered, one, spans};
use super::*;
use base::time::SECOND;
use base::{KeyRange, ShardId};
use state::keyspace::computed::RowChange;
use state::keyspace::row;
use state::meta;
use state::two_phase::{Step, TransactionId};
use underpin_node::KV;

const NAME: TransactionId = TransactionId(7, 7);

/// Whether the shard says yes.
fn takes(cluster: &mut Cluster, shard: ShardId, step: Step) -> bool {
    match cluster.call(1, Call::step(shard, step)) {
        Ok(Reply::Kv(Outcome::Answers(answers))) => answers[0] != kv::Answer::Integer(0),
        other => panic!("{other:?}"),
    }
}

/// Asks node 1 on a connection of its own, and lets a moment pass.
fn ask(cluster: &mut Cluster, call: Call) -> ConnId {
    let (conn, deadline) = (ConnId(cluster.numbered), Mono(cluster.now + 60 * SECOND));
    let request = Request { conn, seq: 1, deadline, consistency: Consistency::Strong, call };
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Request(request)));
    cluster.run_until(cluster.now + DELAY / 2);
    conn
}

fn ask_for(cluster: &mut Cluster, bucket: Bucket, op: Op) -> ConnId {
    let conn = ask(cluster, Call::Kv(Batch::one(bucket, op)));
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    conn
}

fn answer(cluster: &mut Cluster, conn: ConnId) -> Option<kv::Answer> {
    answers(cluster, conn)?.first().cloned()
}

/// What it is answered, if that comes soon.
fn answers(cluster: &mut Cluster, conn: ConnId) -> Option<&[kv::Answer]> {
    cluster.run_until(cluster.now + 100 * MILLISECOND);
    let (_, answer) = cluster.answers.iter().find(|(_, answer)| answer.conn == conn)?;
    match &answer.result {
        Ok(Reply::Kv(Outcome::Answers(answers))) => Some(answers),
        _ => None,
    }
}

/// As the youngest of all transactions, for which others wait.
fn hold_alone(name: TransactionId, bucket: Bucket, key: &str) -> Step {
    Step::Lock {
        name,
        since: u64::MAX,
        exclusive: true,
        held: 0,
        rows: vec![row::place(bucket, key.as_bytes())],
    }
}

fn pledge_deletion(
    cluster: &mut Cluster,
    (bucket, shard): (Bucket, ShardId),
    name: TransactionId,
    key: &str,
) {
    let changes = vec![RowChange::Delete(row::place(bucket, key.as_bytes()))];
    let prepare = Step::Prepare { name, coordinator: KV, reads: Vec::new(), changes, takes: None };
    assert!(takes(cluster, shard, hold_alone(name, bucket, key)) && takes(cluster, shard, prepare));
}

fn part(start: &str, end: &str) -> KeyRange {
    KeyRange { start: text(start), end: (!end.is_empty()).then(|| text(end)) }
}

/// Begins a split at `m` that does not get on: the test holds `n`. Says which shard is new.
fn stalled_split(cluster: &mut Cluster, bucket: Bucket, shard: ShardId) -> ShardId {
    assert!(takes(cluster, shard, hold_alone(TransactionId(9, 9), bucket, "n")));
    sharded::split(cluster, "m");
    spans(cluster, 1)[1].shard
}

/// Keys without rows go from one shard to another, which has yet to hear that they have.
fn hand_over(
    cluster: &mut Cluster,
    bucket: Bucket,
    [coordinator, to]: [ShardId; 2],
    range: KeyRange,
) {
    let (reads, changes, gives) = (Vec::new(), Vec::new(), Some(range.clone()));
    assert!(takes(cluster, coordinator, Step::LockRange { name: NAME, bucket, range }));
    assert!(takes(
        cluster,
        to,
        Step::Prepare { name: NAME, coordinator, reads, changes, takes: gives.clone() }
    ));
    assert!(takes(cluster, coordinator, commit(vec![to], gives)));
}

fn hold(bucket: Bucket) -> Step {
    Step::Lock {
        name: NAME,
        since: 1,
        exclusive: false,
        held: 0,
        rows: vec![row::place(bucket, b"key")],
    }
}

fn commit(others: Vec<ShardId>, gives: Option<KeyRange>) -> Step {
    Step::Commit { name: NAME, reads: Vec::new(), changes: Vec::new(), others, gives }
}

fn send_batch(cluster: &mut Cluster, node: NodeId, ops: Vec<(Bucket, Op)>) -> ConnId {
    let (call, conn) = (Call::Kv(Batch { conditions: Vec::new(), ops }), ConnId(7));
    let (deadline, consistency) = (Mono(cluster.now + 60 * SECOND), Consistency::Strong);
    let request = Request { conn, seq: 1, deadline, consistency, call };
    cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
    conn
}

/// Runs until such a message is on its way, and takes it out of the network.
fn intercept(cluster: &mut Cluster, is_it: impl Fn(&Input) -> bool) -> Input {
    let found = (0..1_000).find_map(|_| {
        cluster.run_until(cluster.now + DELAY / 2);
        cluster.events.extract_if(.., |_, (_, input)| is_it(input)).next()
    });
    let (_, (_, input)) = found.expect("the message is sent");
    input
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
    let range = Step::LockRange { name: NAME, bucket, range: KeyRange::all() };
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
    let prepare =
        Step::Prepare { name: NAME, coordinator: KV, reads, changes: Vec::new(), takes: None };
    assert!(takes(&mut cluster, KV, hold(Bucket(0))) && takes(&mut cluster, shard, hold(bucket)));
    assert!(takes(&mut cluster, shard, prepare));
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
    let held = ask(&mut cluster, Call::TwoPhase { shard, step, is_essential: false });
    assert_eq!(answer(&mut cluster, held), None);
}

#[test]
fn keys_that_the_log_gives_away_are_not_written_when_others_come_just_before() {
    for after in 0..20 {
        let (mut cluster, bucket, shard) = one_shard();
        let (name, reads, changes) = (TransactionId(8, 8), Vec::new(), Vec::new());
        let hold = |range| Step::LockRange { name: NAME, bucket, range };
        let back =
            Step::Prepare { name, coordinator: KV, reads, changes, takes: Some(part("x", "y")) };
        let away = commit(Vec::new(), Some(part("x", "y")));
        for step in [hold(part("x", "y")), away, back, hold(part("k", "l"))] {
            assert!(takes(&mut cluster, shard, step));
        }
        let step_call = |step| Call::step(shard, step);
        let calls = [
            (0, step_call(Step::Resolve { name, committed: true })),
            (5, step_call(commit(Vec::new(), Some(part("k", "l"))))),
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
        let committed = cluster.answers.iter().filter(|(_, answer)| answer.result.is_ok());
        assert_eq!(committed.map(|(_, answer)| answer.conn.0).collect::<Vec<_>>(), [100, 105]);
    }
}

#[test]
fn a_key_is_written_where_it_is_held_whatever_its_node_has_heard_since() {
    let (mut cluster, bucket, shard) = one_shard();
    let (cluster, other) = (&mut cluster, TransactionId(8, 8));
    let new = stalled_split(cluster, bucket, shard);
    hand_over(cluster, bucket, [shard, new], part("m", "n"));
    assert!(takes(cluster, KV, hold_alone(other, Bucket(0), "home")));
    let ops = vec![(Bucket(0), Op::Add(text("home"), 1)), (bucket, Op::Add(text("z"), 1))];
    let written = ask(cluster, Call::Kv(Batch { conditions: Vec::new(), ops }));
    ask_for(cluster, bucket, Op::GetMany(vec![text("m"), text("z")]));
    takes(cluster, KV, Step::Release { name: other });
    assert_eq!(answer(cluster, written), Some(kv::Answer::Integer(1)));
    assert_eq!(one(cluster, 2, bucket, Op::Get(text("z"))), kv::Answer::Bytes(text("1")));
}

#[test]
fn a_request_for_a_moved_key_does_not_send_its_other_keys_after_it() {
    let (mut cluster, bucket, shard) = one_shard();
    let cluster = &mut cluster;
    let new = stalled_split(cluster, bucket, shard);
    hand_over(cluster, bucket, [shard, new], part("m", "n"));
    takes(cluster, new, Step::Resolve { name: NAME, committed: true });
    let keys = ["z", "m2", "a", "m1"];
    let ops = keys.map(|key| (bucket, Op::Add(text(key), 1))).into();
    let written = ask(cluster, Call::Kv(Batch { conditions: Vec::new(), ops }));
    assert_eq!(answer(cluster, written), Some(kv::Answer::Integer(1)));
    let read = ask_for(cluster, bucket, Op::Get(text("t")));
    assert_eq!(answer(cluster, read), Some(kv::Answer::Nil), "the split has not come this far");
}

#[test]
fn a_pledge_holds_on_if_the_log_had_no_room_for_its_end() {
    let mut options = Options::default();
    options.raft.uncommitted_bytes_max = 1;
    let cluster = &mut Cluster::new(3, &options);
    let bucket = make_ordered(cluster, "bank", 64 << 20);
    let (shard, settle) =
        (spans(cluster, 1)[0].shard, Step::Resolve { name: NAME, committed: true });
    pledge_deletion(cluster, (bucket, shard), NAME, "key");
    ask(cluster, Call::Kv(Batch::one(bucket, Op::Add(text("other"), 1))));
    let refused = ask(cluster, Call::step(shard, settle.clone()));
    assert_eq!(answer(cluster, refused), None);
    let added = ask_for(cluster, bucket, Op::Add(text("key"), 1));
    assert_eq!(answer(cluster, added), None, "it would be undone");
    assert!(takes(cluster, shard, settle));
}

#[test]
fn pages_come_only_from_who_is_bringing_their_keys_now() {
    let (mut cluster, bucket, shard) = one_shard();
    let (cluster, name) = (&mut cluster, TransactionId(8, 8));
    let new = stalled_split(cluster, bucket, shard);
    let awaits = || Step::LockRange { name, bucket, range: part("m", "n") };
    let fill = || Step::Fill { name, changes: Vec::new() };
    assert!(!takes(cluster, new, fill()));
    assert!(takes(cluster, new, awaits()) && takes(cluster, new, fill()));
    hand_over(cluster, bucket, [shard, new], part("m", "n"));
    takes(cluster, new, Step::Resolve { name: NAME, committed: true });
    assert!(!takes(cluster, new, fill()));
    assert!(takes(cluster, new, awaits()) && !takes(cluster, new, fill()));
}

#[test]
fn keys_on_their_way_are_held_for_as_long_as_their_mover_is_heard_of() {
    let (mut cluster, bucket, shard) = one_shard();
    takes(&mut cluster, shard, Step::LockRange { name: NAME, bucket, range: part("m", "") });
    for (seconds, holds) in [(6, true), (6, true), (11, false)] {
        cluster.run_until(cluster.now + seconds * SECOND);
        assert_eq!(
            takes(&mut cluster, shard, Step::Check { name: NAME, reads: Vec::new() }),
            holds
        );
    }
}

#[test]
fn a_split_does_not_end_before_the_keys_of_the_one_before_have_arrived() {
    let (mut cluster, bucket, shard) = one_shard();
    let cluster = &mut cluster;
    let new = stalled_split(cluster, bucket, shard);
    hand_over(cluster, bucket, [shard, new], part("m", "n"));
    takes(cluster, new, Step::Resolve { name: NAME, committed: true });
    takes(cluster, shard, Step::Release { name: TransactionId(9, 9) });
    hand_over(cluster, bucket, [shard, new], part("n", ""));
    cluster.run_until(cluster.now + 400 * MILLISECOND);
    sharded::split(cluster, "t");
    let added = ask_for(cluster, bucket, Op::Add(text("z"), 1));
    assert_eq!(answer(cluster, added), Some(kv::Answer::Integer(1)));
}

#[test]
fn a_read_of_many_keys_waits_for_what_was_pledged_while_it_waited() {
    let (mut cluster, bucket, shard) = one_shard();
    let (cluster, later) = (&mut cluster, TransactionId(8, 8));
    one(cluster, 1, bucket, Op::Add(text("key2"), 1));
    pledge_deletion(cluster, (bucket, shard), NAME, "key1");
    let read = ask_for(cluster, bucket, Op::Exists(sharded::keys(3_000)));
    pledge_deletion(cluster, (bucket, shard), later, "key2");
    for (name, due) in [(NAME, None), (later, Some(kv::Answer::Integer(0)))] {
        takes(cluster, shard, Step::Resolve { name, committed: true });
        assert_eq!(answer(cluster, read), due);
    }
}

#[test]
fn nothing_is_popped_for_who_left_while_a_transaction_held_the_list() {
    let (mut cluster, bucket, shard) = one_shard();
    let cluster = &mut cluster;
    one(cluster, 1, bucket, command(&["RPUSH", "jobs", "x"]));
    takes(cluster, shard, hold_alone(NAME, bucket, "jobs"));
    let conn = ask_for(cluster, bucket, command(&["BLPOP", "jobs", "0"]));
    cluster.send(cluster.now, NodeId(1), Input::Client(FromConn::Close(conn)));
    assert_eq!(answer(cluster, conn), None);
    takes(cluster, shard, Step::Release { name: NAME });
    cluster.run_until(cluster.now + SECOND);
    assert_eq!(one(cluster, 2, bucket, command(&["LLEN", "jobs"])), kv::Answer::Integer(1));
}

#[test]
fn who_waits_for_keys_hears_of_them_on_whichever_shards_they_come_to_lie() {
    let (mut cluster, bucket, _) = one_shard();
    let cluster = &mut cluster;
    let popped = ask_for(cluster, bucket, command(&["BLPOP", "queue", "0"]));
    sharded::split(cluster, "m");
    one(cluster, 2, bucket, command(&["RPUSH", "queue", "x"]));
    assert!(matches!(answer(cluster, popped), Some(kv::Answer::List(_))));

    let read = command(&["XREAD", "BLOCK", "0", "STREAMS", "a", "z", "$", "$"]);
    let read = ask_for(cluster, bucket, read);
    one(cluster, 2, bucket, command(&["XADD", "z", "*", "field", "value"]));
    assert!(matches!(answer(cluster, read), Some(kv::Answer::PairsOrMap(_))));
}

#[test]
fn no_sweep_takes_the_pages_of_a_value_that_a_pledge_keeps() {
    let (mut cluster, bucket, shard) = one_shard();
    let (cluster, at) = (&mut cluster, row::place(bucket, b"list"));
    one(cluster, 1, bucket, command(&[&["RPUSH", "list"][..], &["element"; 2_000]].concat()));
    let held = ask(cluster, Call::step(shard, hold_alone(NAME, bucket, "list")));
    let Some([_, kv::Answer::Bytes(endless)]) = answers(cluster, held) else { panic!("no row") };
    let (reads, changes) = (Vec::new(), vec![RowChange::Put(at, endless.clone())]);
    takes(cluster, shard, Step::Release { name: NAME });
    one(cluster, 1, bucket, command(&["PEXPIRE", "list", "50"]));
    takes(cluster, shard, hold_alone(NAME, bucket, "list"));
    assert!(takes(
        cluster,
        shard,
        Step::Prepare { name: NAME, coordinator: KV, reads, changes, takes: None }
    ));
    cluster.run_until(cluster.now + 900 * MILLISECOND);
    takes(cluster, shard, Step::Resolve { name: NAME, committed: true });
    cluster.run_until(cluster.now + SECOND);
    assert_eq!(
        one(cluster, 1, bucket, command(&["LINDEX", "list", "999"])),
        kv::Answer::Bytes(text("element"))
    );
}

#[test]
fn a_pipeline_keeps_its_order_on_keys_that_go_to_another_shard() {
    for keys in [&["z"][..], &["a", "z"]] {
        let cluster = &mut Cluster::new(3, &Options::default());
        let bucket = make_ordered(cluster, "bank", 64 << 20);
        let (shard, leader) = (spans(cluster, 1)[0].shard, spans(cluster, 1)[0].leader.unwrap());
        let node = NodeId(1 + leader.0 % 3);
        let write = |cluster: &mut Cluster, seq: u64| {
            let pairs = keys.iter().map(|key| (text(key), text(&seq.to_string()))).collect();
            let call = Call::Kv(Batch::one(bucket, Op::SetMany { pairs, absent: false }));
            let (deadline, consistency) = (Mono(cluster.now + 60 * SECOND), Consistency::Strong);
            let request = Request { conn: ConnId(7), seq, deadline, consistency, call };
            cluster.send(cluster.now, node, Input::Client(FromConn::Request(request)));
            cluster.run_until(cluster.now);
        };
        // The first two are on their way for as long as the split takes.
        (1..=2).for_each(|seq| write(cluster, seq));
        let is_write = |_: &_, (_, input): &mut (NodeId, Input)| match input {
            Input::Peer(_, body) => {
                underpin_node::describe_message(body.clone()).contains("SetMany")
            }
            _ => false,
        };
        let slow: Vec<_> = cluster.events.extract_if(.., is_write).collect();
        let split = meta::Command::SplitSpan { shard, at: text("m"), nodes: Vec::new() };
        cluster.call(1, Call::Members(Box::new(split))).unwrap();
        cluster.run_until(cluster.now + 2 * SECOND);
        write(cluster, 3);
        slow.into_iter().for_each(|(_, (to, input))| cluster.send(cluster.now, to, input));
        cluster.run_until(cluster.now + SECOND);
        assert_eq!(cluster.answers.iter().filter(|(_, it)| it.result.is_ok()).count(), 3);
        assert_eq!(one(cluster, 1, bucket, Op::Get(text("z"))), kv::Answer::Bytes(text("3")));
    }
}

#[test]
fn nobody_waits_for_a_bucket_that_was_dropped() {
    let (mut cluster, bucket, coordinator) = one_shard();
    let (cluster, reads) = (&mut cluster, vec![row::place(Bucket(0), b"key")]);
    let popped = ask_for(cluster, bucket, command(&["BLPOP", "jobs", "0"]));
    let prepare =
        Step::Prepare { name: NAME, coordinator, reads, changes: Vec::new(), takes: None };
    assert!(takes(cluster, KV, hold(Bucket(0))) && takes(cluster, KV, prepare));
    let drop = meta::Command::DropBucket { name: "bank".into() };
    cluster.call(1, Call::Members(Box::new(drop))).unwrap();
    cluster.set(1, "key", "free");
    assert!(cluster.answers.iter().any(|(_, it)| it.conn == popped && it.result.is_err()));
}

#[test]
fn a_journal_is_not_folded_under_a_transaction_that_reads_its_value() {
    let mut cluster = Cluster::new(3, &Options::default());
    cluster.run_until(3 * SECOND);
    for step in [1, 20] {
        let pairs = (0..1_000).step_by(step).map(|field| format!(" {field} {step:060}"));
        cluster.does(1, &format!("HSET key{}", String::from_iter(pairs)));
    }
    let last = |cluster: &Cluster| cluster.status(cluster.leader()).shards[1].last;
    assert!(takes(&mut cluster, KV, hold(Bucket(0))));
    let before = last(&cluster);
    cluster.run_until(cluster.now + SECOND);
    assert_eq!(last(&cluster), before);
    takes(&mut cluster, KV, Step::Release { name: NAME });
    cluster.run_until(cluster.now + SECOND);
    assert!(last(&cluster) > before);
}

#[test]
fn a_later_round_gets_no_locks_once_one_of_an_earlier_round_is_lost() {
    let (mut cluster, bucket, shard) = one_shard();
    let lock = |held, key: &[u8]| {
        let rows = vec![row::place(bucket, key)];
        Step::Lock { name: NAME, since: 1, exclusive: true, held, rows }
    };
    assert!(takes(&mut cluster, shard, lock(0, b"a")) && takes(&mut cluster, shard, lock(1, b"b")));
    cluster.call(1, Call::Transfer { shard, to: None }).expect("another one leads");
    cluster.run_until(cluster.now + 20 * MILLISECOND);
    assert!(!takes(&mut cluster, shard, lock(2, b"a")));
    assert!(takes(&mut cluster, shard, lock(0, b"c")), "it belongs to the first round");
    assert!(!takes(&mut cluster, shard, lock(3, b"a")));
}

#[test]
fn a_transaction_that_lost_its_shared_lock_does_not_write_back_the_pages_that_it_read() {
    let (mut cluster, bucket, shard) = one_shard();
    let cluster = &mut cluster;
    one(cluster, 1, bucket, command(&[&["RPUSH", "list"][..], &["old"; 2_000]].concat()));
    let ops = vec![
        (Bucket(0), Op::Add(text("count"), 1)),
        (bucket, command(&["LLEN", "list"])),
        (bucket, command(&["EVAL", "redis.call('LSET', 'list', 0, 'own')", "0"])),
    ];
    let leader = spans(cluster, 1)[0].leader.unwrap();
    let conn = send_batch(cluster, NodeId(1 + leader.0 % 3), ops);
    // Its request for the exclusive lock is delayed, after it has read the pages.
    let upgrade = |input: &Input| {
        let Input::Peer(_, body) = input else { return None };
        match underpin_node::step_in_message(body.clone())?.1 {
            Step::Lock { name, exclusive: true, rows, .. } => {
                rows.contains(&row::place(bucket, b"list")).then_some(name)
            }
            _ => None,
        }
    };
    let delayed = intercept(cluster, |input| upgrade(input).is_some());
    takes(cluster, shard, Step::Release { name: upgrade(&delayed).unwrap() });
    one(cluster, leader.0, bucket, command(&["LSET", "list", "1", "other"]));
    cluster.send(cluster.now, leader, delayed);
    assert_eq!(answer(cluster, conn), Some(kv::Answer::Integer(1)));
    for (index, element) in [("0", "own"), ("1", "other")] {
        let found = one(cluster, 1, bucket, command(&["LINDEX", "list", index]));
        assert_eq!(found, kv::Answer::Bytes(text(element)));
    }
}

#[test]
fn a_late_answer_does_not_count_for_a_lock_that_was_lost_with_its_link() {
    let (mut cluster, bucket, _) = one_shard();
    let cluster = &mut cluster;
    let add = |amount| Op::Add(text("key"), amount);
    one(cluster, 1, bucket, add(7_000));
    let leader = spans(cluster, 1)[0].leader.unwrap();
    let node = NodeId(1 + leader.0 % 3);
    let conn = send_batch(cluster, node, vec![(bucket, add(1)), (Bucket(0), add(1))]);
    let is_locked = |input: &Input| {
        let Input::Peer(_, body) = input else { return false };
        let text = underpin_node::describe_message(body.clone());
        text.starts_with("Answered") && text.contains("Bytes(")
    };
    let late = intercept(cluster, is_locked);
    cluster.send(cluster.now, leader, Input::PeerDown(node));
    cluster.send(cluster.now, leader, Input::PeerUp(node));
    assert_eq!(one(cluster, leader.0, bucket, add(10)), kv::Answer::Integer(7_010));
    cluster.send(cluster.now, node, Input::PeerDown(leader));
    cluster.send(cluster.now, node, Input::PeerUp(leader));
    let fresh = intercept(cluster, is_locked);
    [late, fresh].into_iter().for_each(|answer| cluster.send(cluster.now, node, answer));
    assert_eq!(answer(cluster, conn), Some(kv::Answer::Integer(7_011)));
}

#[test]
fn a_transaction_that_has_ended_does_not_get_the_lock_that_it_waited_for() {
    let (mut cluster, bucket, shard) = one_shard();
    let (cluster, other) = (&mut cluster, TransactionId(8, 8));
    assert!(takes(cluster, shard, hold_alone(other, bucket, "key")));
    let waits = ask(cluster, Call::step(shard, hold(bucket)));
    assert_eq!(answer(cluster, waits), None);
    for name in [NAME, other] {
        takes(cluster, shard, Step::Release { name });
    }
    let added = ask_for(cluster, bucket, Op::Add(text("key"), 1));
    assert_eq!(answer(cluster, added), Some(kv::Answer::Integer(1)));
}
