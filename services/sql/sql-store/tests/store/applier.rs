//! The applier and the tail: long snapshots, shards that fail or split, and managers that are replaced.

use crate::clock::{run, run_seed, sleep, world};
use crate::shards::Sharded;
use crate::transactions::{MINUTE, all, b, get, metric, set, stored};
use bytes::Bytes;
use handle::db::{Database, Memory};
use handle::peers::{Network, Node, Peers};
use kit::metrics::Registry;
use sim::process::Process;
use std::sync::Arc;
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::{
    Direction, Error, KeyRange, Options, Part, Pieces, Shard, Step, Store, View,
};

const SECOND: Duration = Duration::from_secs(1);
const TAIL_BYTES: usize = 64 << 10;

/// Three nodes whose applier has started. The first is the manager.
struct Cluster {
    network: Network,
    shards: Arc<Sharded>,
    stores: [Store; 3],
    processes: [Process; 3],
    metrics: [Registry; 3],
}

impl Cluster {
    async fn start() -> Cluster {
        let (shards, network) = (Arc::new(Sharded::new(Memory::new(world()))), Network::default());
        let processes = [(); 3].map(|()| Process::new(world()));
        let metrics: [Registry; 3] = Default::default();
        let options = Options {
            tail_bytes: TAIL_BYTES,
            small_bytes: 4_000,
            step_bytes: 4_000,
            ..Options::default()
        };
        let stores = [0, 1, 2].map(|node| {
            let db = Database::new(Arc::new(processes[node].clone()), shards.clone());
            let joined = Node { id: node as u64 + 1, alive: true, ..Node::default() };
            let peers = Some(Peers::new(network.join(joined, &db), "sql"));
            Store::new(db, peers, options.clone(), &metrics[node])
        });
        for _ in 0..2 {
            set(&stores[0], "first", None).await;
        }
        Cluster { network, shards, stores, processes, metrics }
    }

    async fn stored(&self, kinds: &str) -> usize {
        stored(self.stores[2].database(), kinds).await
    }

    async fn newest(&self, key: &str) -> Option<Bytes> {
        get(&self.stores[2].begin(RepeatableRead), key).await
    }
}

#[test]
fn only_the_last_version_of_a_key_is_written_and_no_undo_key() {
    run(async {
        let cluster = Cluster::start().await;
        let written = || metric(&cluster.metrics[0], "underpin_sql_written_keys_total");
        for round in 0..100 {
            set(&cluster.stores[1], "k", Some(&round.to_string())).await;
        }
        set(&cluster.stores[1], "gone", Some("soon")).await;
        set(&cluster.stores[1], "gone", None).await;
        assert_eq!((cluster.stored("d").await, cluster.newest("k").await), (0, Some(b("99"))));
        let before = written();
        sleep(8 * SECOND).await;
        assert!(written() - before < 103 + 20, "it does more than delete the redo records");
        assert_eq!([cluster.stored("d").await, cluster.stored("u").await], [1, 0]);
        assert_eq!(cluster.stored("w").await, 64, "only the slots stay");
        assert_eq!(cluster.newest("k").await, Some(b("99")));
        assert_eq!(metric(&cluster.metrics[2], "underpin_sql_tail_bytes"), 0);
    });
}

#[test]
fn a_long_snapshot_stays_whole_and_does_not_overfill_the_tail() {
    run(async {
        let cluster = Cluster::start().await;
        let [_, writer, other] = &cluster.stores;
        for key in 0..10 {
            set(writer, &format!("k{key}"), Some("old")).await;
        }
        let reader = other.begin(RepeatableRead);
        let before = all(&reader).await;
        for round in 0..3_000 {
            set(writer, &format!("k{}", round % 13), (round % 3 > 0).then_some("new")).await;
            cluster.newest("k0").await;
            let bytes = metric(&cluster.metrics[2], "underpin_sql_tail_bytes");
            assert!(bytes <= TAIL_BYTES as u64 + 200, "the tail has {bytes} bytes");
        }
        assert!(cluster.stored("u").await > 0);
        assert_eq!((all(&reader).await, get(&reader, "k12").await), (before, None));
        drop(reader);
        sleep(MINUTE).await;
        assert_eq!(cluster.stored("dgu").await, all(&other.begin(RepeatableRead)).await.len());
    });
}

#[test]
fn an_idle_node_that_has_run_a_fragment_does_not_hold_the_applier_back() {
    run(async {
        let cluster = Cluster::start().await;
        let [reader, idle, _] = &cluster.stores;
        idle.serve_fragments(|_, _, answer| async { Some(Step { answer, resume: None }) });
        reader.place(vec![Shard { keys: KeyRange::all(), leader: Some(2) }]);
        for key in ["k1", "k2", "k3"] {
            set(reader, key, Some("row")).await;
        }
        sleep(10 * SECOND).await;
        let (txn, keys) = (reader.begin(RepeatableRead), KeyRange::of_prefix(b"k"));
        let mut scan = txn.scan(keys, Direction::Forward, View::Snapshot).expecting(1);
        scan.next_page().await.unwrap();
        let mut pieces = Pieces::of(&scan).await.unwrap().unwrap();
        pieces.send(Some(b("fragment")), false);
        assert!(matches!(pieces.next().await, Ok(Some(Part::Remote { node: 2, .. }))));
        drop((pieces, scan, txn));
        set(reader, "later", Some("row")).await;
        sleep(10 * SECOND).await;
        assert_eq!(cluster.stored("w").await, 64, "the redo records are applied and deleted");
    });
}

#[test]
fn a_node_that_misses_a_takeover_holds_the_applier_back_only_until_it_answers() {
    run(async {
        let cluster = Cluster::start().await;
        let [first, second, _] = &cluster.stores;
        cluster.processes[2].pause(15 * SECOND);
        first.stop();
        cluster.network.remove(1);
        set(second, "k", Some("row")).await;
        sleep(40 * SECOND).await;
        assert_eq!(cluster.stored("d").await, 1);
    });
}

/// The snapshot's answer is under way while its node sends heartbeats and the applier has a round.
#[test]
fn a_reader_that_pauses_at_any_step_sees_a_whole_snapshot() {
    for steps in 0..12 {
        run_seed(steps, async move {
            let cluster = Cluster::start().await;
            let [writer, _, reader] = cluster.stores.clone();
            let write = async |value: &str| {
                let txn = writer.begin(RepeatableRead);
                ["a", "b"].into_iter().for_each(|key| txn.put(b(key), b(value)).unwrap());
                txn.commit().await.unwrap();
            };
            write("old").await;
            cluster.processes[2].plan(steps, sim::process::Fault::Pause(8 * SECOND));
            let read = reader.database().clone().spawn(async move {
                let txn = reader.begin(RepeatableRead);
                [get(&txn, "a").await, txn.get(b"b", View::Snapshot).await.unwrap()]
            });
            sleep(SECOND / 10).await;
            write("new").await;
            let [one, other] = read.await;
            assert!(one.is_some() && one == other, "after {steps} steps: {one:?} and {other:?}");
        });
    }
}

#[test]
fn a_shard_that_is_down_holds_back_only_its_own_writers() {
    run(async {
        let cluster = Cluster::start().await;
        let [first, writer, _] = &cluster.stores;
        cluster.shards.state().splits = vec![b("db"), b("dc")];
        cluster.shards.state().down = Some(KeyRange::of_prefix(b"db"));
        let mut count = 0;
        let refusal = loop {
            let txn = writer.begin(RepeatableRead);
            txn.put(b(format!("b{count:04}")), b("x".repeat(100))).unwrap();
            match txn.commit().await {
                Ok(_) => count += 1,
                Err(error) => break error,
            }
            sleep(SECOND / 10).await;
        };
        assert!(matches!(refusal, Error::Unavailable(_)) && count > 50, "{count}: {refusal:?}");
        for round in 0..2_000 {
            set(writer, &format!("a{}", round % 10), Some("small")).await;
            if round == 1_000 {
                first.stop();
            }
        }
        let large = writer.begin(RepeatableRead);
        (0..200).for_each(|row| large.put(b(format!("a{row}")), b("large")).unwrap());
        large.commit().await.unwrap();
        assert_eq!(cluster.newest("a0").await, Some(b("large")));
        assert_eq!(all(&writer.begin(RepeatableRead)).await.len(), 200 + count);

        cluster.shards.state().down = None;
        set(writer, "b0000", Some("again")).await;
        sleep(3 * MINUTE).await;
        assert_eq!(cluster.stored("dgu").await, 200 + count);
        assert_eq!(cluster.stored("w").await, 64);
    });
}

#[test]
fn the_late_write_of_a_replaced_applier_brings_no_key_back() {
    // After the last split, the successor has no key for the shard that keeps the old fence.
    for splits in [vec![], vec![b("dj")], vec![b("de")]] {
        run(async move {
            let cluster = Cluster::start().await;
            let [first, writer, _] = &cluster.stores;
            cluster.shards.state().holds = Some(b("dk"));
            set(writer, "k", Some("old")).await;
            sleep(10 * SECOND).await;
            let late = cluster.shards.state().held.take().expect("the applier has written");
            first.stop();
            cluster.shards.state().splits = splits;
            set(writer, "k", None).await;
            sleep(3 * MINUTE).await;
            assert_eq!(cluster.stored("w").await, 64, "the successor has applied all");
            assert!(late.await.is_err());
            assert_eq!(all(&writer.begin(RepeatableRead)).await, []);
        });
    }
}
