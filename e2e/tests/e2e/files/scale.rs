//! Files at size: many keys, large uploads, and the space that they take and return.

use crate::full::Mount;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};
use underpin_e2e::cluster;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::Folder;
use underpin_e2e::resp::{Conn, Reply};
use underpin_e2e::{http, wait};

const PATIENCE: Duration = Duration::from_secs(180);
const MIB: u64 = 1 << 20;

fn load(nodes: &FileServers, words: &[&str]) {
    succeed(nodes.python().arg("load.py").args(words));
}

fn volume_bytes(nodes: &FileServers) -> u64 {
    let files = (0..nodes.endpoints.len()).flat_map(|node| nodes.volume_files(node));
    files.filter_map(|path| Some(path.metadata().ok()?.len())).sum()
}

fn wait_for_space(nodes: &FileServers, bytes_max: u64) {
    wait::until("space to return", PATIENCE, || (volume_bytes(nodes) <= bytes_max).then_some(()));
}

#[test]
#[ignore = "deep tier"]
fn deep_rclone_checks_ten_thousand_files() {
    let nodes = FileServers::start(3, "");
    succeed(nodes.pytest("test_tools.py::test_rclone").env("UNDERPIN_FILES", "10000"));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_upload_of_five_gibibytes_needs_little_memory() {
    let nodes = FileServers::start(3, "redundancy = \"2+1\"\n");
    for way in ["stream", "multipart"] {
        load(&nodes, &[way, "5120"]);
        for node in 0..3 {
            let peak_kb = nodes.servers.process(node).unwrap().fact("VmHWM");
            println!("{way}: node {node} had at most {peak_kb} kB");
            assert!(peak_kb * 1_024 < 300_000_000);
        }
        load(&nodes, &["delete"]);
        wait_for_space(&nodes, 0);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_space_returns_after_deletes_and_abandoned_uploads() {
    let nodes = FileServers::start(3, "abandoned_upload_ms = 20000\nlifecycle_interval_ms = 500\n");
    load(&nodes, &["litter"]);
    // 40 MiB stay, in three copies. Up to a third of a volume may be garbage.
    wait_for_space(&nodes, 3 * 41 * MIB * 3 / 2);
    println!("the volumes have {} MiB", volume_bytes(&nodes) / MIB);
    load(&nodes, &["verify_litter"]);
    load(&nodes, &["delete"]);
    wait_for_space(&nodes, 0);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_page_among_a_million_keys_costs_what_it_does_among_a_thousand() {
    let nodes = FileServers::start(3, "");
    let s3 = |method, target: &str| {
        let answer =
            http::send(nodes.servers.http(0), method, &format!("/v1/files/s3/{target}"), "");
        answer.ok().filter(|answer| answer.starts_with("HTTP/1.1 200"))
    };
    let key = |number: u64| format!("{:03}/{:03}", number / 1_000, number % 1_000);
    // A million requests would take minutes, so the row of one object is copied instead.
    let fill = |bucket: &str, count: u64| {
        s3("PUT", bucket).and_then(|_| s3("PUT", &format!("{bucket}/{}", key(0)))).unwrap();
        let mut conn = Conn::open(nodes.servers.address(0), PATIENCE).unwrap();
        conn.accepted(&["UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_files"]);
        let row_key = |number| format!("o{bucket}\0{}", key(number)).into_bytes();
        let Reply::Bulk(row) = conn.repeated(&[b"GET".to_vec(), row_key(0)]) else {
            panic!("no row")
        };
        for first in (0..count).step_by(500) {
            let rows = (first..first + 500).flat_map(|number| [row_key(number), row.clone()]);
            conn.repeated(&Vec::from_iter([b"MSET".to_vec()].into_iter().chain(rows)));
        }
    };
    let time = |target: &str, tag: &str, count: usize| {
        let began = Instant::now();
        let page = s3("GET", target).expect("a page");
        let took = began.elapsed();
        assert_eq!(page.matches(tag).count(), count);
        took
    };
    let median = |mut times: Vec<Duration>| {
        times.sort();
        times[times.len() / 2]
    };
    fill("thousand", 1_000);
    let small = || time("thousand?list-type=2", "<Key>", 1_000);
    let alone = median((0..41).map(|_| small()).collect());
    fill("million", 1_000_000);
    let large = |first| time(&format!("million?list-type=2&start-after={first}"), "<Key>", 1_000);
    let (few, many) = (0..41).map(|round| (small(), large(key(round * 24_337)))).unzip();
    let (few, many) = (median(few), median(many));
    let folders = time("million?list-type=2&delimiter=/&max-keys=100", "<CommonPrefixes>", 100);
    println!("a page of a thousand keys takes {alone:?} in an empty cluster");
    println!("then {few:?} in its bucket, and {many:?} in one with a million keys");
    println!("a page of 100 folders with a thousand keys each takes {folders:?}");
    assert!(many < few * 2);
}

#[test]
#[ignore = "deep tier"]
fn deep_full_disks_refuse_uploads_and_leave_the_rest_working() {
    let folder = Folder::new("files-disks");
    let disk = |node: char| folder.join(&format!("disk{node}"));
    let _mounts: Vec<Mount> = "123".chars().map(|node| Mount::new(&disk(node))).collect();
    let link = |home: &Path| {
        let data = disk(home.to_string_lossy().chars().last().unwrap()).join("data");
        fs::create_dir(&data).unwrap();
        symlink(data, home.join("data")).unwrap();
    };
    let settings = format!("reserve_bytes = \"32 MiB\"\n{}", crate::full::SETTINGS);
    let nodes = FileServers::start_prepared(3, &settings, &link);
    load(&nodes, &["fill"]);
    for node in 0..3 {
        let mut conn = Conn::open(nodes.servers.address(node), PATIENCE).unwrap();
        conn.accepted(&["SET", "key", &"x".repeat(100_000)]);
    }
    cluster::ready(&nodes.servers);
    load(&nodes, &["delete"]);
    wait_for_space(&nodes, 0);
    load(&nodes, &["fill"]);
}
