//! Most nodes are lost with their disks: what is left goes on, by one command, and the old disks do no harm when
//! they come back.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place;
use underpin_e2e::resp::{Conn, Reply};
use underpin_e2e::wait;

/// `underpin recover` through a node: its exit code, and all that it said.
fn recover(cluster: &Servers, node: usize, words: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(place::underpin());
    command.arg("recover").args(words).env("UNDERPIN_ENDPOINT", cluster.address(node).to_string());
    let output = command.output().expect("the binary runs");
    let said = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&said).into_owned())
}

fn ask(cluster: &Servers, node: usize, words: &[&str]) -> Reply {
    let mut conn = Conn::open(cluster.address(node), Duration::from_secs(20)).unwrap();
    conn.call(words).unwrap()
}

/// `underpin tree` at a node of this cluster: without an address it would ask whoever has the usual port.
fn tree(cluster: &Servers, node: usize, words: &[&str]) -> String {
    let address = cluster.zookeeper(node).to_string();
    cluster.tell(node, &[&["tree"], words, &["--zookeeper", &address]].concat())
}

/// Makes a bucket of each kind and fills them: their numbers.
fn fill(cluster: &Servers) -> [String; 2] {
    let create = |words: &[&str]| ask(cluster, 0, words).number().expect("a bucket").to_string();
    let hashed = create(&["UNDERPIN.BUCKET", "CREATE", "orders", "SHARDS", "8"]);
    let ordered = create(&["UNDERPIN.BUCKET", "CREATE", "events", "ORDERED"]);
    for bucket in ["0", &hashed, &ordered] {
        let mut conn = Conn::open(cluster.address(1), Duration::from_secs(20)).unwrap();
        assert_eq!(conn.call(&["SELECT", bucket]).unwrap().text(), "OK");
        for key in 0..100 {
            let (key, value) = (format!("key{key}"), format!("{bucket}:{key}"));
            assert_eq!(conn.repeated(&["SET", &key, &value]).text(), "OK");
        }
    }
    tree(cluster, 0, &["create", "/config", "v1"]);
    [hashed, ordered]
}

/// Everything is there, and can be written.
fn serves(cluster: &Servers, node: usize, buckets: &[String; 2]) {
    for bucket in ["0", &buckets[0], &buckets[1]] {
        let mut conn = Conn::open(cluster.address(node), Duration::from_secs(20)).unwrap();
        assert_eq!(conn.call(&["SELECT", bucket]).unwrap().text(), "OK");
        for key in 0..100 {
            let (key, value) = (format!("key{key}"), format!("{bucket}:{key}"));
            assert_eq!(conn.repeated(&["GET", &key]).text(), value);
            assert_eq!(conn.repeated(&["SET", &key, &value]).text(), "OK");
        }
    }
    assert_eq!(tree(cluster, node, &["get", "/config"]).trim(), "v1");
    tree(cluster, node, &["set", "/config", "v1"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_one_of_three_nodes_goes_on_when_the_others_are_lost() {
    let mut cluster = Servers::start(3);
    cluster::registered(&cluster);
    let buckets = fill(&cluster);
    cluster::caught_up(&cluster);
    let (code, said) = recover(&cluster, 0, &["--yes"]);
    assert_eq!(code, Some(5), "{said}");
    assert!(said.contains("every shard still has a majority of its replicas"), "{said}");

    cluster.kill(2);
    wait::until("n3 to be silent", wait::READY, || {
        let (code, said) = recover(&cluster, 0, &["--lost", "3", "--yes"]);
        assert_eq!(code, Some(5), "{said}");
        said.contains("every shard still has a majority of its replicas").then_some(())
    });
    assert_eq!(ask(&cluster, 0, &["SET", "last", "word"]).text(), "OK");
    // The last word has to be on the disk that is left.
    cluster.kill(1);

    let said = wait::until("both to be silent", wait::READY, || {
        let (code, said) = recover(&cluster, 0, &[]);
        assert_eq!(code, Some(0), "{said}");
        // Whoever led goes on doing so for a moment.
        let all = said.contains("--lost 2,3 --yes") && said.contains("the cluster's records");
        all.then_some(said)
    });
    println!("{said}");
    for part in ["the cluster's records", "databases", "the tree", "a part of orders", "1 of 3"] {
        assert!(said.contains(part), "no {part:?} in\n{said}");
    }
    let (code, said) = recover(&cluster, 0, &["--lost", "2", "--yes"]);
    assert!(
        code == Some(5) && said.contains("n3 does not respond") && said.contains("2,3"),
        "{said}"
    );
    wait::until("n1 to know that it is alone", wait::READY, || {
        let refused = ask(&cluster, 0, &["SET", "a", "1"]).text();
        assert_ne!(refused, "OK");
        refused.contains("DOWN").then_some(())
    });

    let (code, said) = recover(&cluster, 0, &["--lost", "2,3", "--yes"]);
    println!("{said}");
    assert_eq!(code, Some(0), "{said}");
    serves(&cluster, 0, &buckets);
    assert_eq!(ask(&cluster, 0, &["GET", "last"]).text(), "word");

    // The old disks are a majority of the old cluster. They come back together, and end.
    cluster.start(1);
    cluster.start(2);
    for node in [1, 2] {
        let (status, said) = cluster.end_of(node);
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains("this directory never comes back"), "{said}");
    }
    serves(&cluster, 0, &buckets);

    for node in [1, 2] {
        fs::remove_dir_all(cluster.data(node)).unwrap();
        cluster.bring_back(node, "replace");
        cluster.start(node);
    }
    cluster::ready(&cluster);
    wait::until("three copies of all, which vote", wait::READY, || {
        let shards = cluster::status(cluster.address(0))?["shards"].as_array()?.clone();
        shards.iter().all(|shard| shard["voters"].as_array().map(Vec::len) == Some(3)).then_some(())
    });
    cluster::agree(&cluster);
    cluster.kill(0);
    serves(&cluster, 2, &buckets);
}

#[test]
#[ignore = "deep tier"]
fn deep_buckets_lose_most_copies_of_some_shards_and_all_of_others() {
    let mut cluster = Servers::start(5);
    cluster::registered(&cluster);
    let create = |words: &[&str]| ask(&cluster, 0, words).number().expect("a bucket").to_string();
    let three = create(&["UNDERPIN.BUCKET", "CREATE", "three", "SHARDS", "10"]);
    let single = create(&["UNDERPIN.BUCKET", "CREATE", "single", "SHARDS", "10", "COPIES", "1"]);
    let set = |cluster: &Servers, bucket: &str| {
        let mut conn = Conn::open(cluster.address(0), Duration::from_secs(20)).unwrap();
        conn.call(&["SELECT", bucket]).unwrap();
        (0..100).for_each(|key| {
            let set = conn.repeated(&["SET", &format!("key{key}"), "v"]);
            assert_eq!(set.text(), "OK");
        });
        conn
    };
    for bucket in [&three, &single] {
        set(&cluster, bucket);
    }
    // An idle shard's followers have all of it within milliseconds.
    thread::sleep(Duration::from_secs(1));
    cluster.kill(3);
    cluster.kill(4);
    let said = wait::until("both to be silent", wait::READY, || {
        let (code, said) = recover(&cluster, 0, &[]);
        (code == Some(0) && said.contains("--lost 4,5 --yes")).then_some(said)
    });
    println!("{said}");
    for part in ["a part of three", "1 of 3", "a part of single", "begins again, empty"] {
        assert!(said.contains(part), "no {part:?} in\n{said}");
    }
    assert!(!said.contains("databases"), "they have a majority: {said}");
    let (code, said) = recover(&cluster, 0, &["--lost", "4,5", "--yes"]);
    println!("{said}");
    assert_eq!(code, Some(0), "{said}");
    let count = |conn: &mut Conn| conn.call(&["DBSIZE"]).unwrap().number();
    let mut conn = Conn::open(cluster.address(1), Duration::from_secs(20)).unwrap();
    conn.call(&["SELECT", &single]).unwrap();
    assert!((20..100).contains(&count(&mut conn).unwrap()), "some of its shards are left");
    conn.call(&["SELECT", &three]).unwrap();
    assert_eq!(count(&mut conn), Some(100));
    for bucket in [&three, &single] {
        assert_eq!(count(&mut set(&cluster, bucket)), Some(100));
    }
}
