//! Real nodes move the index to Meta shards under load, and a large cluster serves through nodes that
//! have neither the databases nor the tree.

use crate::placement::until_done;
use client::tree::TreeClient;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::{self, Conn};
use underpin_e2e::wait;

fn levels(cluster: &Servers, node: usize) -> Vec<String> {
    let way = cluster.tell(node, &["shard", "locate", "key7", "--bucket", "orders"]);
    way.lines().skip(1).filter_map(|line| line.split(' ').next().map(str::to_owned)).collect()
}

#[test]
#[ignore = "deep tier"]
fn deep_the_index_moves_to_meta_and_survives_kills_and_a_backup() {
    let mut cluster = Servers::formatted(3).set("storage.root_shards=12").started();
    cluster::registered(&cluster);
    let create = |name| {
        let words = ["UNDERPIN.BUCKET", "CREATE", name, "SHARDS", "8"];
        wait::until("a bucket", wait::READY, || {
            resp::ask(cluster.address(0), &words).ok()?.number()
        });
    };
    create("orders");
    assert_eq!(levels(&cluster, 1), ["root", "shard"]);
    create("more");
    let keys: Vec<String> = (0..200).map(|number| format!("key{number}")).collect();
    let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
    conn.accepted(&["SELECT", "orders"]);
    keys.iter().for_each(|key| _ = until_done(&mut conn, &["SET", key, key]));
    wait::until("Meta", wait::READY, || {
        (levels(&cluster, 1) == ["root", "meta", "shard"]).then_some(())
    });
    assert!(!cluster.tell(1, &["bucket", "list"]).contains("_meta"));

    (0..3).for_each(|node| cluster.kill(node));
    (0..2).for_each(|node| cluster.start(node));
    cluster::ready(&cluster);
    for node in 0..2 {
        let mut conn = Conn::open(cluster.address(node), wait::READY).unwrap();
        until_done(&mut conn, &["SELECT", "orders"]);
        keys.iter().for_each(|key| assert_eq!(until_done(&mut conn, &["GET", key]).text(), *key));
    }
    cluster.start(2);
    cluster::ready(&cluster);
    let file = cluster.home(0).join("backup").display().to_string();
    cluster.tell(2, &["backup", &file, "--without-tree"]);
    let restored = Servers::start(1);
    restored.tell(0, &["restore", &file, "--without-tree", "--merge"]);
    let mut conn = Conn::open(restored.address(0), wait::READY).unwrap();
    conn.accepted(&["SELECT", "orders"]);
    assert_eq!(until_done(&mut conn, &["DBSIZE"]).number(), Some(200));

    let mut conn = Conn::open(cluster.address(0), wait::READY).unwrap();
    conn.accepted(&["SELECT", "more"]);
    resp::reply(cluster.address(0), &["UNDERPIN.BUCKET", "DROP", "more"]);
    let refusal = conn.call(&["UNDERPIN.SHARD", "LOCATE", "key7"]).unwrap();
    assert!(refusal.text().contains("it has been dropped"), "{refusal:?}");
}

#[test]
#[ignore = "deep tier"]
fn deep_the_ninth_node_serves_without_the_databases_and_gets_the_tree_for_a_client() {
    let mut cluster = Servers::start_of(3, 9);
    cluster::registered(&cluster);
    for _ in 3..9 {
        cluster.join(0);
        cluster::ready(&cluster);
    }
    let kinds = || {
        let status = cluster::status(cluster.address(8)).unwrap();
        let has = |kind: &&str| cluster::shard(&status, kind).is_some();
        ["meta", "kv", "tree"].into_iter().filter(has).collect::<Vec<_>>()
    };
    let mut conn = Conn::open(cluster.address(8), wait::READY).unwrap();
    until_done(&mut conn, &["SET", "k", "v"]);
    until_done(&mut conn, &["ID.NEXT", "default"]);
    assert_eq!(until_done(&mut conn, &["GET", "k"]).text(), "v");
    resp::reply(cluster.address(0), &["ACL", "SETUSER", "ann", "on", ">sesame", "+@all", "~*"]);
    wait::until("the new user", wait::READY, || {
        resp::ask(cluster.address(8), &["AUTH", "ann", "sesame"])
            .ok()
            .filter(|it| it.text() == "OK")
    });
    assert_eq!(kinds(), ["meta"]);
    TreeClient::open(&[cluster.zookeeper(8).to_string()], wait::READY).unwrap();
    assert_eq!(kinds(), ["meta", "tree"]);
    assert!(cluster.tell(8, &["node", "remove", "2"]).contains("out of the cluster"));
    until_done(&mut conn, &["SET", "k", "w"]);
}
