//! The manager's node leads the shards of the slots.

#![allow(clippy::print_stdout)]

use crate::clock::{run, sleep, world};
use crate::shards::Sharded;
use crate::transactions::{b, metric};
use handle::Later;
use handle::db::{Database, Memory, Range};
use handle::peers::{Network, Node, Peers};
use kit::metrics::Registry;
use sim::Hosts;
use std::sync::Arc;
use std::time::Duration;
use underpin_sql_store::Isolation::RepeatableRead;
use underpin_sql_store::{Options, Store, restore};

const SECOND: Duration = Duration::from_secs(1);

fn join(network: &Network, node: u64, db: Database, metrics: &Registry) -> Store {
    let transport = network.join(Node { id: node, alive: true, ..Node::default() }, &db);
    Store::new(db, Some(Peers::new(transport, "sql")), Options::default(), metrics)
}

/// Commits with a pause in between, until the time is over. None may fail.
async fn commit_for(store: &Store, time: Duration, pause: Duration) {
    let db = store.database();
    let (key, until) = (b(db.random().to_string()), db.now() + time);
    while db.now() < until {
        let txn = store.begin(RepeatableRead);
        txn.put(key.clone(), b("written")).unwrap();
        txn.commit().await.unwrap();
        db.sleep(pause).await;
    }
}

async fn leaders(store: &Store) -> Vec<Option<u64>> {
    let shards = store.database().shards(&restore::BUCKET, &Range::prefix("w")).await.unwrap();
    shards.into_iter().map(|shard| shard.leader).collect()
}

#[test]
fn a_leader_that_keeps_leaving_is_asked_for_ever_more_rarely() {
    run(async {
        let (shards, network) = (Arc::new(Sharded::new(Memory::new(world()))), Network::default());
        // The first shard has the rows, and the third only old events.
        shards.state().splits = vec![b("u"), b("w\x08"), b("w\x08e\0\0\0\0\0\0\0\x09")];
        shards.state().leader = Some(2);
        let store = join(&network, 1, Database::new(world(), shards.clone()), &Registry::default());
        commit_for(&store, SECOND * 10, SECOND).await;
        assert_eq!(shards.state().moves, [], "a few commits move nothing");

        let asked_in = async |time| {
            commit_for(&store, time, SECOND / 70).await;
            std::mem::take(&mut shards.state().moves)
        };
        assert_eq!(asked_in(SECOND * 2).await, [(b("w\0h"), 1), (b("w\x08h"), 1)]);
        sleep(SECOND * 100).await;
        assert_eq!(asked_in(SECOND * 2).await.len(), 2 * 4, "after 2, 4, 8 and 16 s");
        shards.state().leader = Some(1);
        sleep(SECOND * 125).await;
        assert_eq!(asked_in(SECOND * 2).await, []);
        shards.state().leader = Some(2);
        assert_eq!(asked_in(SECOND * 5).await.len(), 2, "the pauses have begun anew");
    });
}

/// Runs a test with a store on each of three simulated nodes that have no faults. The first manages.
fn simulate<F>(seed: u64, test: fn(Hosts, [Store; 3], Registry) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let program = |hosts: Hosts| -> Later<Result<(), String>> {
        Box::pin(async move {
            let (network, metrics) = (Network::default(), <[Registry; 3]>::default());
            let stores = [0, 1, 2].map(|host| {
                let db = hosts.database(host, hosts.world());
                join(&network, host as u64 + 1, db, &metrics[host])
            });
            commit_for(&stores[0], SECOND / 100, SECOND / 100).await;
            let [metrics, ..] = metrics;
            test(hosts, stores, metrics).await;
            Ok(())
        })
    };
    let calm = sim::Run { nodes: 3, seconds: 0, ..sim::Run::of(seed) };
    assert_eq!(sim::run_hosted(calm, &program, None).violation, None, "seed {seed}");
}

#[test]
fn the_leader_comes_to_the_manager_and_to_its_successor() {
    simulate(1, |hosts, stores, _| async move {
        let operator = hosts.operator("_sql");
        while leaders(&stores[2]).await != [Some(3)] {
            operator.transfer(operator.shards().await[0].0, 3).await;
            stores[2].database().sleep(SECOND / 10).await;
        }
        for is_first in [true, false] {
            // The controller may move the leader away once.
            let mut are_together = Vec::new();
            while !are_together.ends_with(&[true; 3]) {
                assert!(are_together.len() < 15, "{are_together:?}");
                commit_for(&stores[2], SECOND, SECOND / 100).await;
                let manager = (1..).zip(&stores).find(|(_, it)| it.is_manager()).map(|it| it.0);
                assert_eq!(manager == Some(1), is_first);
                are_together.push(leaders(&stores[2]).await == [manager]);
            }
            stores[0].stop();
        }
    });
}

/// The slots have all the load, so the controller first tries to spread their leaders.
#[test]
#[ignore = "deep tier"]
fn deep_the_controller_leaves_the_leaders_of_many_slot_shards_with_the_manager() {
    for seed in 2..=3 {
        simulate(seed, |hosts, stores, metrics| async move {
            let (operator, db) = (hosts.operator("_sql"), stores[0].database());
            for (count, key) in (2..).zip(["w", "w\x10", "w\x20", "w\x30"]) {
                while operator.settled_shards().await.len() < count {
                    for (shard, _) in operator.settled_shards().await {
                        operator.split(shard, b(key)).await;
                    }
                    db.sleep(SECOND / 10).await;
                }
            }
            while leaders(&stores[0]).await.len() < 4 {
                db.sleep(SECOND / 10).await;
            }
            let clients = stores.iter().chain(&stores).cloned().map(|store| {
                db.spawn(async move { commit_for(&store, SECOND * 28, SECOND / 200).await })
            });
            let (clients, mut seen) = (Vec::from_iter(clients), Vec::new());
            for _ in 0..112 {
                db.sleep(SECOND / 4).await;
                seen.push(leaders(&stores[0]).await);
            }
            futures_util::future::join_all(clients).await;
            let [written, pipelined, failed] = ["written", "pipelined", "fenced"]
                .map(|kind| metric(&metrics, &format!("underpin_sql_{kind}_batches_total")));
            let departures = [0, 1, 2, 3].map(|shard| {
                let leaders = Vec::from_iter(seen.iter().filter_map(|it| it[shard]));
                leaders.array_windows().filter(|[it, next]| *it == 1 && *next != 1).count()
            });
            println!("{departures:?}; {written} batches, {pipelined} behind, {failed} failed");
            assert!(departures.contains(&1) && departures.iter().all(|it| *it <= 1));
            assert!(seen.ends_with(&vec![vec![Some(1); 4]; 20]), "{seen:?}");
            assert!(pipelined > 0 && failed * 100 < written);
        });
    }
}
