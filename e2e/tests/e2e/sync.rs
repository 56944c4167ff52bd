//! A sync that fails: nobody knows what of it is on the disk, so the node ends, and says why.

use crate::damage::segments;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::place::Folder;
use underpin_e2e::wait;
use underpin_e2e::writers::{self, WriteHistory, Writers};

/// Compiles the library that makes syncs of the log fail, and returns the variables that load it into
/// a server. A path in `LD_PRELOAD` cannot have a space, so that has only the name.
fn failing_sync(folder: &Folder) -> [(&'static str, &Path); 2] {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/failing_sync.c");
    let library = Path::new("failing_sync.so");
    let mut compiler = Command::new("cc");
    compiler
        .args(["-shared", "-fPIC", "-O1", "-o"])
        .arg(folder.path().join(library))
        .arg(source)
        .arg("-ldl");
    assert!(compiler.status().expect("a C compiler").success(), "{compiler:?} failed");
    [("LD_PRELOAD", library), ("LD_LIBRARY_PATH", folder.path())]
}

fn switch(cluster: &Servers, node: usize) -> PathBuf {
    cluster.home(node).join("fail-sync")
}

/// Asserts that a node has ended since a sync failed, and says so with what to do.
fn ended(cluster: &mut Servers, node: usize) {
    let (status, said) = cluster.end_of(node);
    assert_eq!(status.code(), Some(1), "{said}");
    for part in ["syncing wal", "Input/output error", "check the disk, then start the node again"] {
        assert!(said.contains(part), "no \"{part}\" in\n{said}");
    }
}

/// Where batches of the log begin, and the bytes of their payload.
fn batches(segment: &Path) -> Vec<(usize, usize)> {
    let content = fs::read(segment).unwrap();
    let number = |at: usize, bytes: usize| {
        content[at..at + bytes].iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
    };
    let heads = (512..content.len() - 48).step_by(64);
    let found = heads.filter(|at| &content[*at..at + 4] == b"Upwl" && number(at + 16, 8) == *at);
    found.map(|at| (at, number(at + 4, 4))).collect()
}

/// Leaves of the last batch what a power cut may leave: its beginning. What was written after it,
/// an empty batch that nobody waits for, is gone.
fn tear(segment: &Path) {
    let mut batches = batches(segment);
    let file = File::options().write(true).open(segment).unwrap();
    while batches.last().is_some_and(|(_, payload)| *payload == 0) {
        let (at, _) = batches.pop().unwrap();
        file.write_all_at(&[0; 48], at as u64).unwrap();
    }
    let (at, payload) = batches.pop().expect("a batch to tear");
    let half = payload / 2;
    file.write_all_at(&vec![0; payload - half], (at + 48 + half) as u64).unwrap();
}

/// Asserts that nothing acknowledged is lost, wherever one asks.
fn kept(cluster: &Servers, diaries: Vec<WriteHistory>) {
    writers::assert_kept(cluster, &diaries);
    cluster::agree(cluster);
}

#[test]
fn a_failed_sync_ends_the_node_and_nothing_acknowledged_is_lost() {
    let folder = Folder::new("failing-sync");
    let environment = &failing_sync(&folder);
    let mut cluster = Servers::start_with(3, &Setup { environment, ..Setup::default() });
    let load = Writers::start(&cluster.addresses(), 12);
    load.everyone(20);

    // One disk: the others go on, and the node comes back with what is on its disk.
    let leader = cluster::leader(&cluster);
    fs::write(switch(&cluster, leader), "").unwrap();
    ended(&mut cluster, leader);
    load.everyone(20);
    fs::remove_file(switch(&cluster, leader)).unwrap();
    cluster.start(leader);
    cluster::ready(&cluster);
    load.everyone(20);

    // All disks at once: nothing goes on until they are healthy again. Whoever is left alone before
    // it has anything to sync doesn't notice.
    for node in 0..3 {
        fs::write(switch(&cluster, node), "").unwrap();
    }
    wait::until("two nodes to end", wait::READY, || {
        ((0..3).filter(|node| cluster.ended(*node)).count() >= 2).then_some(())
    });
    for node in 0..3 {
        if cluster.ended(node) {
            ended(&mut cluster, node);
        } else {
            cluster.kill(node);
        }
        fs::remove_file(switch(&cluster, node)).unwrap();
    }
    for node in 0..3 {
        cluster.start(node);
    }
    cluster::ready(&cluster);
    load.everyone(20);
    kept(&cluster, load.finish());
}

/// The last batch was written and never synced; the power went, and half of it is on the disk.
#[test]
fn a_torn_tail_is_cut_off_and_nothing_acknowledged_is_lost() {
    let folder = Folder::new("torn");
    let environment = &failing_sync(&folder);
    let mut cluster = Servers::start_with(3, &Setup { environment, ..Setup::default() });
    let load = Writers::start(&cluster.addresses(), 6);
    load.everyone(20);
    let node = (cluster::leader(&cluster) + 1) % 3;
    fs::write(switch(&cluster, node), "").unwrap();
    ended(&mut cluster, node);
    fs::remove_file(switch(&cluster, node)).unwrap();
    tear(segments(&cluster, node).last().unwrap());
    load.everyone(20);

    cluster.start(node);
    cluster::ready(&cluster);
    load.everyone(20);
    let said = cluster.process(node).unwrap().said();
    assert!(said.contains("the log ended in an incomplete batch, which was discarded"), "{said}");
    kept(&cluster, load.finish());
}
