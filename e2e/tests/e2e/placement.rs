//! Real nodes merge the shards of an emptied bucket, and share bytes by the size of their disks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::{self, Conn, Outcome, Reply};
use underpin_e2e::wait;

const PATIENCE: Duration = Duration::from_secs(300);

fn create(address: SocketAddr, words: &[&str]) {
    let words = [&["UNDERPIN.BUCKET", "CREATE"], words].concat();
    wait::until("a bucket", wait::READY, || resp::ask(address, &words).ok()?.number());
}

/// The nodes of each shard, or nothing while the list cannot be had.
fn shards(address: SocketAddr) -> Option<BTreeMap<i64, Vec<i64>>> {
    let listed = resp::ask(address, &["UNDERPIN.SHARD", "LIST"]).ok()?;
    let placed = |shard: &Reply| {
        let nodes = shard.field("nodes")?.items().iter().filter_map(Reply::number);
        Some((shard.field("shard")?.number()?, nodes.collect()))
    };
    listed.items().iter().map(placed).collect()
}

pub fn until_done(conn: &mut Conn, words: &[&str]) -> Reply {
    wait::until(words[0], PATIENCE, || match conn.once(words) {
        Outcome::Done(reply) => Some(reply),
        _ => None,
    })
}

#[test]
#[ignore = "deep tier"]
fn deep_an_emptied_bucket_is_merged_into_one_shard_although_a_node_is_killed() {
    let mut cluster = Servers::formatted(3).set("storage.merge_after_s=2").started();
    cluster::registered(&cluster);
    let address = cluster.address(0);
    create(address, &["events", "ORDERED", "SPLIT", "65536"]);
    let mut conn = Conn::open(address, wait::READY).unwrap();
    conn.accepted(&["SELECT", "events"]);
    let keys: Vec<String> = (0..100).map(|number| format!("event:{number:03}")).collect();
    for key in &keys {
        until_done(&mut conn, &["SET", key, &"x".repeat(4_000)]);
    }
    wait::until("splits", PATIENCE, || shards(address).filter(|all| all.len() >= 7));
    let (kept, deleted): (Vec<_>, Vec<_>) = keys.iter().partition(|key| key.ends_with('5'));
    for key in deleted {
        until_done(&mut conn, &["DEL", key]);
    }
    for key in &kept {
        until_done(&mut conn, &["SET", key, key]);
    }
    wait::until("a merge", PATIENCE, || shards(address).filter(|all| all.len() < 7));
    cluster.kill(1);
    cluster.start(1);
    wait::until("one shard", PATIENCE, || shards(address).filter(|all| all.len() == 1));
    assert_eq!(until_done(&mut conn, &["DBSIZE"]).number(), Some(10));
    for key in kept {
        assert_eq!(until_done(&mut conn, &["GET", key]).text(), *key);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_node_with_a_larger_disk_gets_more_shards_and_none_moves_back() {
    let mut cluster = Servers::formatted(3);
    for (node, gibibytes) in [(0, 10), (1, 10), (2, 40)] {
        let name = format!("storage.capacity_bytes={gibibytes} GiB");
        cluster.start_with_setting(node, &name);
    }
    cluster::ready(&cluster);
    cluster::registered(&cluster);
    let address = cluster.address(0);
    create(address, &["spread", "SHARDS", "24", "COPIES", "1"]);
    // Wherever they began, all are first sent to the small disks.
    let all = wait::until("the shards", PATIENCE, || shards(address).filter(|it| it.len() == 24));
    for (number, shard) in all.keys().enumerate() {
        let words = ["UNDERPIN.SHARD", "MOVE", &shard.to_string(), &(1 + number % 2).to_string()];
        wait::until("a move", PATIENCE, || {
            resp::ask(address, &words).ok().filter(|it| it.text() == "OK")
        });
    }
    let mut on_large = BTreeSet::new();
    wait::until("shares by disk size", PATIENCE, || {
        let all = shards(address)?;
        let on = |node| all.iter().filter(move |(_, nodes)| **nodes == [node]).map(|it| *it.0);
        let now = BTreeSet::from_iter(on(3));
        assert!(now.is_superset(&on_large), "a shard has left the node that lacks shards");
        on_large = now;
        ([1, 2, 3].map(|node| on(node).count()) == [4, 4, 16]).then_some(())
    });
}
