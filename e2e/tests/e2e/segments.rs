//! The segment files of topics on real processes: catching up, repair, deletion and memory.

use crate::full::{self, Mount};
use crate::kafka::Brokers;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers, Setup};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::{resp, wait};

const MESSAGE_BYTES: u64 = 1_000;
const PATIENCE: Duration = Duration::from_secs(600);

fn topic(brokers: &Brokers, words: &[&str]) {
    brokers.servers.tell(0, &[&["topic"], words].concat());
}

fn produce(brokers: &Brokers, megabytes: u64) {
    assert!(try_to_produce(brokers, megabytes, PATIENCE));
}

fn try_to_produce(brokers: &Brokers, megabytes: u64, timeout: Duration) -> bool {
    let mut kcat = Command::new("kcat");
    kcat.args(["-X", &format!("message.timeout.ms={}", timeout.as_millis())]);
    kcat.args(["-P", "-b", &brokers.addresses, "-t", "t", "-X", "enable.idempotence=true"]);
    let mut kcat =
        kcat.args(["-X", "sticky.partitioning.linger.ms=1"]).stdin(Stdio::piped()).spawn().unwrap();
    let lines = format!("{}\n", "x".repeat(MESSAGE_BYTES as usize)).repeat(1_000);
    let mut input = kcat.stdin.take().unwrap();
    (0..megabytes).for_each(|_| input.write_all(lines.as_bytes()).unwrap());
    drop(input);
    kcat.wait().unwrap().success()
}

fn consumed_megabytes(brokers: &Brokers) -> u64 {
    let mut kcat = Command::new("kcat");
    kcat.args(["-C", "-e", "-q", "-b", &brokers.addresses, "-t", "t", "-f", "%S\n"]);
    // When its queue is full, kcat pauses for a second.
    kcat.args(["-X", "queued.min.messages=2000000", "-X", "queued.max.messages.kbytes=1000000"]);
    let sizes = kcat.args(["-X", "check.crcs=true"]).output().unwrap().stdout;
    let sizes = String::from_utf8(sizes).unwrap();
    sizes.lines().map(|size| size.parse::<u64>().unwrap()).sum::<u64>() / 1_000_000
}

/// A node's segment files by shard and number. Their names also have the replica's number.
pub fn files(servers: &Servers, node: usize) -> BTreeMap<String, PathBuf> {
    let entries = fs::read_dir(servers.data(node).join("segments")).into_iter().flatten().flatten();
    let named = |path: PathBuf| {
        let numbers: Vec<&str> = path.file_name()?.to_str()?.split('-').collect();
        Some((format!("{}-{}", numbers[0], numbers[2]), path.clone()))
    };
    entries.filter_map(|entry| named(entry.path())).collect()
}

fn await_equal_files(servers: &Servers) {
    wait::until("equal segment files", PATIENCE, || {
        std::thread::sleep(Duration::from_millis(200));
        let [first, second, third] = [0, 1, 2].map(|node| files(servers, node));
        let sizes = |files: &BTreeMap<String, PathBuf>| {
            Vec::from_iter(files.values().map(|it| fs::metadata(it).map(|it| it.len()).ok()))
        };
        let is_equal = |other: &BTreeMap<String, PathBuf>| {
            sizes(&first) == sizes(other)
                && first
                    .values()
                    .zip(other.values())
                    .all(|(a, b)| fs::read(a).ok() == fs::read(b).ok())
        };
        (is_equal(&second) && is_equal(&third)).then_some(())
    });
}

fn leader(servers: &Servers) -> usize {
    wait::until("the partition's leader", wait::READY, || {
        let shards = resp::ask(servers.address(0), &["UNDERPIN.SHARD", "LIST"]).ok()?;
        let is_log = |it: &&resp::Reply| it.field("bucket").is_some_and(|it| it.text() == "_logs");
        let leader = shards.items().iter().find(is_log)?.field("leader")?.number()?;
        (leader as usize).checked_sub(1)
    })
}

/// Returns the cluster with all of it in one partition.
fn catch_up(mut brokers: Brokers, known: u64, missed: u64) -> Brokers {
    brokers.servers = brokers.servers.started();
    topic(&brokers, &["create", "t", "--partitions", "1"]);
    produce(&brokers, known);
    await_equal_files(&brokers.servers);
    wait::until("the leader's third link to each peer, for topics", wait::READY, || {
        let metrics = Metrics::of(brokers.servers.http(leader(&brokers.servers))).ok()?;
        (metrics.value("underpin_links_up") as u64 == 6).then_some(())
    });
    brokers.servers.kill(2);
    produce(&brokers, missed);
    brokers.servers.start(2);
    cluster::ready(&brokers.servers);
    await_equal_files(&brokers.servers);
    let metrics = Metrics::of(brokers.servers.http(2)).unwrap();
    let received = metrics.value("underpin_peer_received_bytes_total") as u64 / 1_000_000;
    println!("a replica that had {known} MB and missed {missed} MB received {received} MB");
    assert!((missed..missed + known).contains(&received), "{received} MB");
    brokers
}

#[test]
fn large_batches_stay_out_of_the_log_and_survive_a_kill() {
    let mut brokers = Brokers::start(1);
    topic(&brokers, &["create", "t", "--partitions", "2"]);
    let logged = || {
        let metrics = Metrics::of(brokers.servers.http(0)).unwrap();
        metrics.value("underpin_log_written_bytes_total") as u64
    };
    let before = logged();
    let mut kcat = Command::new("kcat");
    kcat.args(["-P", "-b", &brokers.addresses, "-t", "t"]).stdin(Stdio::piped());
    let mut kcat = kcat.spawn().unwrap();
    let lines = format!("{}\n", "x".repeat(100_000)).repeat(80);
    kcat.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
    assert!(kcat.wait().unwrap().success());
    let logged = logged() - before;
    assert!(logged < 1_000_000, "{logged} bytes in the log for 8 MB of records");

    brokers.servers.kill(0);
    brokers.servers = brokers.servers.started();
    assert_eq!(consumed_megabytes(&brokers), 8);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_gets_only_what_it_missed_and_damaged_files_are_repaired() {
    let mut brokers = Brokers::formatted(3);
    for setting in ["log.retention_bytes=0", "storage.flush_log_bytes=1048576"] {
        brokers.servers = brokers.servers.set(setting);
    }
    let brokers = catch_up(brokers, 24, 4);
    let (servers, leader) = (&brokers.servers, leader(&brokers.servers));
    let (_, path) = files(servers, leader).pop_first().unwrap();
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(b"damage", 3_000_000).unwrap();
    assert_eq!(consumed_megabytes(&brokers), 28);
    // If the leadership has moved meanwhile, only the scrubber reads that file.
    if Metrics::of(servers.http(leader)).unwrap().value("underpin_damaged_segments_total") > 0.0 {
        await_equal_files(servers);
    } else {
        assert_ne!(self::leader(servers), leader, "the damage was not noticed");
    }

    topic(&brokers, &["delete", "t"]);
    wait::until("the files to be deleted", PATIENCE, || {
        (0..3).all(|node| files(servers, node).is_empty()).then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_full_disks_refuse_producers_and_serve_consumers() {
    let folder = Folder::new("topics-disks");
    let disk = |node: char| folder.join(&format!("disk{node}"));
    let _mounts: Vec<Mount> = "123".chars().map(|node| Mount::new(&disk(node))).collect();
    let link = |home: &Path| {
        let data = disk(home.to_string_lossy().chars().last().unwrap()).join("data");
        fs::create_dir(&data).unwrap();
        symlink(data, home.join("data")).unwrap();
    };
    let setup = Setup { settings: full::SETTINGS, prepare: &link, ..Setup::default() };
    let mut brokers = Brokers::formatted_with(3, &setup);
    brokers.servers = brokers.servers.started();
    for _ in 0..2 {
        topic(&brokers, &["create", "t", "--partitions", "1"]);
        let timeout = Duration::from_secs(15);
        let stored = (0..100).take_while(|_| try_to_produce(&brokers, 1, timeout)).count() as u64;
        assert!((5..100).contains(&stored), "{stored} MB were acknowledged");
        assert!((stored..=stored + 1).contains(&consumed_megabytes(&brokers)));
        topic(&brokers, &["delete", "t"]);
        wait::until("writes to resume", wait::READY, || {
            let is_empty = (0..3).all(|node| files(&brokers.servers, node).is_empty());
            let reply = resp::ask(brokers.servers.address(0), &["SET", "key", "value"]).ok()?;
            (is_empty && reply.text() == "OK").then_some(())
        });
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_that_missed_a_gigabyte_gets_only_that() {
    catch_up(Brokers::formatted(3), 300, 1_000);
}

/// `UNDERPIN_MEGABYTES` sets how much is stored.
#[test]
#[ignore = "deep tier"]
fn deep_a_node_with_a_thousand_partitions_needs_little_memory() {
    let (mut brokers, megabytes) = (Brokers::start(1), place::number("UNDERPIN_MEGABYTES", 10_000));
    topic(&brokers, &["create", "t", "--partitions", "1000"]);
    produce(&brokers, megabytes);
    let peak = brokers.servers.process(0).unwrap().fact("VmHWM") / 1_000;
    brokers.servers.kill(0);
    let killed = Instant::now();
    brokers.servers = brokers.servers.started();
    let restart = killed.elapsed();
    println!("{megabytes} MB: at most {peak} MB of memory, and a restart in {restart:.1?}");
    assert_eq!(consumed_megabytes(&brokers), megabytes);
    let io = fs::read_to_string(format!("/proc/{}/io", brokers.servers.ids()[0])).unwrap();
    let read = io.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1_000_000;
    println!("the node read {read} MB to serve them");
    assert!(read < 5 * megabytes, "fetches read far more than they return");
    assert!(peak < 400, "{peak} MB");
}
