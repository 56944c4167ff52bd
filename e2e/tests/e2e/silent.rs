//! A log is as long as what its shards need, though one of them has been silent for long.

use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::resp::{Conn, Reply};
use underpin_e2e::wait;

/// Many segments soon, and little that is kept for anybody.
const SETTINGS: &str = "\n[log]\nsegment_bytes = \"10 MiB\"\nretention_bytes = \"1 MiB\"\n\
                        [storage]\nmemtable_bytes = \"4 MiB\"\nflush_log_bytes = \"4 MiB\"\n";
const VALUE: usize = 1 << 20;

/// Files of a node's log that hold something.
fn segments(cluster: &Servers, node: usize) -> usize {
    let files = std::fs::read_dir(cluster.data(node).join("wal")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".log")).count()
}

/// Who took part in a shard's last words while another one was away hears nothing more of it: the
/// shard of the cluster's own records is silent for weeks, and others write gigabytes meanwhile.
#[test]
#[ignore = "deep tier"]
fn deep_a_silent_shard_keeps_no_segments() {
    let mut cluster = Servers::start_with(3, &Setup { settings: SETTINGS, ..Setup::default() });
    cluster::registered(&cluster);
    let leader = cluster::leader_of(&cluster, "meta");
    cluster.kill(leader);
    cluster::leader(&cluster);
    std::thread::sleep(Duration::from_secs(2));
    cluster.start(leader);
    cluster::caught_up(&cluster);

    let mut conn = Conn::open(cluster.addresses()[0], Duration::from_secs(10)).unwrap();
    let value = vec![b'x'; VALUE];
    for n in 0..300 {
        let key = format!("key:{}", n % 8);
        assert_eq!(conn.repeated(&[b"SET", key.as_bytes(), &value]), Reply::Simple("OK".into()));
        // The entries kept for a follower that lags far would be copied, and fill further segments.
        if n % 10 == 9 {
            cluster::caught_up(&cluster);
        }
    }
    let few = || (0..3).all(|node| segments(&cluster, node) <= 3).then_some(());
    wait::until("three segments of a log of 300 MiB", wait::READY, few);
}
