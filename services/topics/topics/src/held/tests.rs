use super::timers::Scanner;
use super::*;
use crate::catalog::tombstone::Tombstone;
use crate::tests::{partition, record};
use futures_util::future::{self, BoxFuture};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::task::Poll;
use std::time::Duration;

const POLICY: CheckPolicy = CheckPolicy { interval_ms: 30_000, checks_max: 3 };
const MINUTE: Duration = Duration::from_secs(60);

/// Producers that never answer.
#[derive(Default)]
struct Silent {
    connected: AtomicBool,
    asked: AtomicU32,
}

impl Checker for Silent {
    fn ask<'a>(&'a self, _: &'a Topic, _: &'a Waiting, _: Record) -> BoxFuture<'a, bool> {
        let connected = self.connected.load(SeqCst);
        self.asked.fetch_add(connected.into(), SeqCst);
        Box::pin(future::ready(connected))
    }

    fn parked(&self, _: &Topic, _: &Waiting) {}
}

/// Held messages on two nodes that run their timers.
async fn running(cluster: &kit::testing::Cluster) -> (Held, Partition, Arc<Silent>) {
    let (topics, producers) = (Topics::new(&cluster.database()), Arc::new(Silent::default()));
    for node in [1, 2] {
        let context = cluster.context(&crate::SERVICE, node);
        let held = Held::new(&Topics::new(context.database()));
        context.database().spawn(held.run(context.peers(), producers.clone(), POLICY.into()));
    }
    let topic = topics.catalog().create("orders", 1, crate::Config::default()).await.unwrap();
    (Held::new(&topics), topics.partition(&topic, 0).unwrap(), producers)
}

async fn keys(partition: &Partition) -> Vec<String> {
    let records = partition.fetch(0, usize::MAX, 0).await.unwrap().records;
    records.iter().map(|it| String::from_utf8_lossy(it.key.as_ref().unwrap()).into()).collect()
}

fn releaser(held: &Held) -> Scanner {
    let checker = Arc::new(Silent::default());
    Scanner { held: held.clone(), clock: Clock::Release, checker, policy: POLICY.into() }
}

#[tokio::test(start_paused = true)]
async fn the_first_decision_wins_and_ends_the_checks() {
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, producers) = running(&cluster).await;
    producers.connected.store(true, SeqCst);
    for (id, key) in [(1, "dropped"), (2, "kept"), (2, "retried")] {
        held.prepare(&to, id, &record(key, "v", 0), 1_000, "").await.unwrap();
    }
    held.db().sleep(Duration::from_secs(5)).await;
    assert_eq!((producers.asked.load(SeqCst), keys(&to).await.len()), (2, 0));

    let decide = async |id, decision| held.decide(to.topic(), id, decision).await.unwrap();
    assert_eq!(decide(1, Decision::Rollback).await, Outcome::Done);
    assert_eq!(decide(1, Decision::Commit).await, Outcome::Decided(Decision::Rollback));
    let again = held.prepare(&to, 1, &record("dropped", "v", 0), 1_000, "").await;
    assert_eq!(again, Ok(Outcome::Decided(Decision::Rollback)));
    let twice = future::join(decide(2, Decision::Commit), decide(2, Decision::Commit)).await;
    assert_eq!(twice, (Outcome::Done, Outcome::Done));
    held.db().sleep(MINUTE).await;
    assert_eq!(decide(2, Decision::Commit).await, Outcome::Done);
    assert_eq!(decide(2, Decision::Rollback).await, Outcome::Decided(Decision::Commit));
    assert_eq!(decide(3, Decision::Commit).await, Outcome::NotFound);
    held.db().sleep(MINUTE).await;
    assert_eq!((producers.asked.load(SeqCst), keys(&to).await), (2, vec!["kept".into()]));
}

#[tokio::test(start_paused = true)]
#[ignore = "deep tier"]
async fn deep_only_delivered_checks_count_and_a_parked_message_can_be_resumed() {
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, producers) = running(&cluster).await;
    let listed = async |state| held.list(to.topic(), state, None, 10).await.unwrap();
    // The producer's clock says 1970, and the first wait is longer than all checks together.
    producers.connected.store(true, SeqCst);
    held.prepare(&to, 1, &record("a", "v", 0), 300_000, "").await.unwrap();
    held.db().sleep(4 * MINUTE).await;
    producers.connected.store(false, SeqCst);
    held.db().sleep(10 * MINUTE).await;
    assert_eq!((producers.asked.load(SeqCst), listed(State::Half).await[0].checks), (0, 0));

    producers.connected.store(true, SeqCst);
    held.db().sleep(10 * MINUTE).await;
    assert_eq!((producers.asked.load(SeqCst), listed(State::Parked).await[0].checks), (3, 3));
    assert_eq!(held.check_again(to.topic(), 1).await, Ok(Outcome::Done));
    held.db().sleep(10 * MINUTE).await;
    assert_eq!(producers.asked.load(SeqCst), 6);
    assert_eq!(held.decide(to.topic(), 1, Decision::Commit).await, Ok(Outcome::Done));
    held.db().sleep(MINUTE).await;
    assert_eq!((keys(&to).await, listed(State::Parked).await), (vec!["a".into()], vec![]));
}

#[tokio::test(start_paused = true)]
async fn delayed_messages_come_on_time_also_after_a_node_has_died() {
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, _) = running(&cluster).await;
    let now_ms = held.topics.now_ms().await.unwrap();
    for (id, key, delay_ms) in [(1, "late", 9_000), (2, "recalled", 5_000), (3, "early", 3_000)] {
        held.delay(&to, id, &record(key, "v", 0), now_ms + delay_ms).await.unwrap();
    }
    assert_eq!(held.decide(to.topic(), 2, Decision::Rollback).await, Ok(Outcome::Done));
    for (pause_ms, expected) in [(2_900, &[][..]), (200, &["early"]), (5_800, &["early"])] {
        held.db().sleep(Duration::from_millis(pause_ms)).await;
        assert_eq!(keys(&to).await, expected);
    }
    cluster.stop(1);
    held.db().sleep(Duration::from_secs(1)).await;
    assert_eq!(keys(&to).await, ["early", "late"]);
    let recall = held.decide(to.topic(), 1, Decision::Rollback).await;
    assert_eq!(recall, Ok(Outcome::Decided(Decision::Commit)));
}

/// Their number decides how long this takes; `UNDERPIN_DELAYED` sets it.
#[tokio::test(start_paused = true)]
#[ignore = "deep tier"]
async fn deep_the_delayed_messages_of_a_day_come_once_and_on_time() {
    const DAY_MS: u64 = 86_400_000;
    let count = std::env::var("UNDERPIN_DELAYED").map_or(1_000_000, |it| it.parse().unwrap());
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, _) = running(&cluster).await;
    let first_ms = held.topics.now_ms().await.unwrap() + 1_000;
    // Ten messages share each time.
    let due_ms = |number: u64| first_ms + number / 10 * 10 * DAY_MS / count;
    for number in 0..count {
        let record = record(&number.to_string(), "v", 0);
        held.delay(&to, number.into(), &record, due_ms(number)).await.unwrap();
    }
    let mut seen = vec![false; count as usize];
    let mut offset = 0;
    while offset < count {
        // The database in memory polls for changes. Jumps of the clock skip most of those polls.
        tokio::time::advance(Duration::from_millis(500)).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        let fetched = to.fetch(offset, usize::MAX, 0).await.unwrap();
        let now_ms = held.topics.now_ms().await.unwrap();
        assert!(now_ms < due_ms(offset) + 1_000, "message {offset} is late");
        for record in fetched.records {
            let number: u64 = str::from_utf8(&record.key.unwrap()).unwrap().parse().unwrap();
            assert!(now_ms >= due_ms(number), "message {number} is early");
            assert!(!std::mem::replace(&mut seen[number as usize], true), "{number} came twice");
        }
        offset = fetched.next;
    }
}

#[tokio::test(start_paused = true)]
async fn messages_that_are_delivered_one_after_another_keep_their_order_whatever_their_ids() {
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, _) = running(&cluster).await;
    for (id, key) in [(3, "a"), (2, "b"), (3, "a"), (1, "c")] {
        held.deliver_once(&to, id, &record(key, "v", 0)).await.unwrap();
    }
    held.db().sleep(MINUTE).await;
    assert_eq!(keys(&to).await, ["a", "b", "c"]);
}

/// Holds a message as SQL's delivery does, on a node whose clock says `now_ms`.
async fn hold(held: &Held, to: &Partition, key: &str, delay_ms: u64, now_ms: u64) {
    let headers = vec![(DELAY_HEADER.into(), Some(delay_ms.to_string().into()))];
    let (topics, record) = (&held.topics, Record { headers, ..record(key, "v", 0) });
    let messages = &[crate::commits::admit(topics, to, &record).await.unwrap()];
    let hold =
        |txn| async move { crate::commits::hold_in(topics, &txn, to, messages, now_ms).await };
    held.db().transact(hold).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn committed_messages_keep_their_order_when_the_clock_steps_back() {
    let (topics, to) = partition(&[("message.type", "delay")]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    for (key, delay_ms, behind_ms) in [("c", 50, 10), ("a", 0, 20), ("d", 50, 30), ("b", 0, 40)] {
        hold(&held, &to, key, delay_ms, now_ms - behind_ms).await;
    }
    releaser(&held).fire(0, now_ms - 20).await.unwrap();
    assert_eq!(keys(&to).await, ["a", "b"]);
    releaser(&held).fire(0, now_ms + 50).await.unwrap();
    assert_eq!(keys(&to).await, ["a", "b", "c", "d"]);
}

#[tokio::test(start_paused = true)]
async fn a_scan_that_has_passed_a_committed_message_goes_back_for_it() {
    let (topics, to) = partition(&[("message.type", "delay")]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    for (key, delay_ms, ahead_ms) in [("a", 0, 0), ("b", 0, 1), ("late", 900, 2), ("c", 0, 3)] {
        hold(&held, &to, key, delay_ms, now_ms + ahead_ms).await;
    }
    assert_eq!(releaser(&held).fire(now_ms + 3, now_ms + 3).await, Ok(now_ms + 900));
    assert_eq!(keys(&to).await, ["a", "b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_row_that_is_restored_after_its_release_holds_nothing_up() {
    let (topics, to) = partition(&[("message.type", "delay")]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    hold(&held, &to, "a", 0, now_ms).await;
    let (key, row) = held.db().range(&BUCKET, &Range::prefix("w")).await.unwrap().remove(0);
    releaser(&held).fire(0, now_ms).await.unwrap();
    held.db().set(&BUCKET, key, row).await.unwrap();
    hold(&held, &to, "b", 0, now_ms).await;
    releaser(&held).fire(0, now_ms).await.unwrap();
    assert_eq!(keys(&to).await, ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn a_due_message_keeps_its_place_when_it_is_committed() {
    let (topics, to) = partition(&[("message.type", "delay")]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    hold(&held, &to, "a", 0, now_ms - 2).await;
    hold(&held, &to, "b", 0, now_ms - 1).await;
    let first = held.list(to.topic(), State::Delayed, None, 1).await.unwrap()[0].id;
    assert_eq!(held.decide(to.topic(), first, Decision::Commit).await, Ok(Outcome::Done));
    releaser(&held).fire(0, now_ms).await.unwrap();
    assert_eq!(keys(&to).await, ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn timers_change_nothing_until_their_topic_is_restored() {
    let cluster = kit::testing::Cluster::new(2);
    let (held, to, _) = running(&cluster).await;
    let (db, mark, all) = (held.db(), rows::restore_mark(to.topic().id), Range::prefix(""));
    db.set(&BUCKET, &mark, "").await.unwrap();
    held.delay(&to, 1, &record("due", "v", 0), 0).await.unwrap();
    held.prepare(&to, 2, &record("half", "v", 0), 1_000, "").await.unwrap();
    let before = db.range(&BUCKET, &all).await.unwrap();
    db.sleep(MINUTE).await;
    assert_eq!(db.range(&BUCKET, &all).await.unwrap(), before);
    db.delete(&BUCKET, mark).await.unwrap();
    db.sleep(Duration::from_secs(1)).await;
    assert_eq!(keys(&to).await, ["due"]);
}

#[tokio::test(start_paused = true)]
async fn due_messages_are_discarded_only_while_their_topic_is_gone() {
    let (topics, to) = partition(&[]).await;
    let held = Held::new(&topics);
    held.delay(&to, 1, &record("due", "v", 0), 0).await.unwrap();
    let waiting = || held.list(to.topic(), State::Delayed, None, 10);
    let due = [Timer::of(to.topic().id, &waiting().await.unwrap()[0])];
    purge::discard(held.db(), Clock::Release, &due).await.unwrap_err();
    assert_eq!(waiting().await.unwrap().len(), 1);
    topics.catalog().delete("orders", None).await.unwrap();
    releaser(&held).fire(0, due[0].due_ms).await.unwrap();
    assert_eq!(held.db().range(&BUCKET, &Range::prefix("")).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_purged_topic_leaves_no_timers_or_decisions() {
    let (topics, to) = partition(&[("message.type", "delay")]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    for delay_ms in 0..2 + MESSAGES_PER_COMMIT as u64 {
        hold(&held, &to, "a", delay_ms, now_ms).await;
    }
    held.prepare(&to, 1, &record("half", "v", 0), 1_000, "").await.unwrap();
    releaser(&held).fire(0, now_ms).await.unwrap();
    topics.catalog().delete("orders", None).await.unwrap();
    let deleted = Tombstone::before(held.db(), u64::MAX).await.unwrap();
    purge::messages(&deleted[0]).await.unwrap();
    assert_eq!(held.db().range(&BUCKET, &Range::prefix("")).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_release_that_stalls_or_dies_at_any_step_happens_once() {
    for (steps, resumes) in (0..).flat_map(|steps| [(steps, false), (steps, true)]) {
        let (topics, to) = partition(&[]).await;
        let (held, mut expected) = (Held::new(&topics), vec!["first".to_owned()]);
        held.delay(&to, 0, &record("first", "v", 0), 0).await.unwrap();
        let (scanner, now_ms) = (releaser(&held), topics.now_ms().await.unwrap());
        let mut stalled = Box::pin(scanner.fire(0, now_ms));
        for _ in 0..steps {
            if future::poll_fn(|cx| Poll::Ready(stalled.as_mut().poll(cx).is_ready())).await {
                return assert!(steps > 5, "the release could not be interrupted");
            }
            tokio::task::yield_now().await;
        }
        // Another node goes on, for longer than the log remembers a producer's batches.
        for id in 1..8 {
            expected.push(id.to_string());
            held.delay(&to, id, &record(&id.to_string(), "v", 0), 0).await.unwrap();
            scanner.fire(0, now_ms).await.unwrap();
        }
        if resumes {
            stalled.await.unwrap();
        }
        assert_eq!(scanner.fire(0, now_ms).await, Ok(u64::MAX));
        assert_eq!(keys(&to).await, expected, "after {steps} steps");
    }
}

#[tokio::test(start_paused = true)]
async fn releases_go_on_in_a_log_that_was_restored_without_its_producers() {
    let (topics, to) = partition(&[]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    held.delay(&to, 1, &record("before", "v", 0), 0).await.unwrap();
    releaser(&held).fire(0, now_ms).await.unwrap();
    topics.database().delete_logs(to.topic().id).await.unwrap();
    let large = Record { value: Some(vec![7; 4 << 20].into()), ..record("after", "", 0) };
    held.delay(&to, 2, &large, 0).await.unwrap();
    while releaser(&held).fire(0, now_ms).await != Ok(u64::MAX) {}
    assert!(to.fetch(0, 10, 0).await.unwrap().records == [large]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_kafka_batch_is_delayed_once_by_its_headers() {
    let (topics, to) = partition(&[]).await;
    let (held, now_ms) = (Held::new(&topics), topics.now_ms().await.unwrap());
    let batch = |delay: &'static str| {
        let headers = vec![(DELAY_HEADER.into(), Some(delay.into()))];
        let records =
            [Record { headers, ..record("a", "v", 0) }, record("b", "v", 0), record("c", "v", 0)];
        let by = crate::records::Producer { id: 1, epoch: 0, sequence: 0 };
        Batch::encode(&records, Compression::None).produced_by(by, false)
    };
    assert!(held.delay_batch(&to, &batch("soon")).await.is_err());
    for _ in 0..2 {
        held.delay_batch(&to, &batch("500")).await.unwrap();
        assert_eq!(releaser(&held).fire(0, now_ms).await, Ok(now_ms + 500));
    }
    releaser(&held).fire(0, now_ms + 500).await.unwrap();
    assert_eq!(keys(&to).await, ["b", "c", "a"]);
}
