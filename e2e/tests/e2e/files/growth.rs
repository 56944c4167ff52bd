//! A node and disks are added, and a disk is lost, during uploads and kills.

use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::metrics::Metrics;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::wait;

const PATIENCE: Duration = Duration::from_secs(300);

#[test]
#[ignore = "deep tier"]
fn deep_use_converges_after_a_node_and_disks_are_added_and_a_disk_is_lost() {
    grow(40, 40_000, 1);
}

#[test]
#[ignore = "deep tier"]
fn deep_use_converges_with_large_objects_and_more_kills() {
    grow(100, 2_500_000, 6);
}

#[test]
fn the_objects_of_an_unmounted_disk_are_listed_until_it_returns() {
    let folder = Folder::new("files-disk");
    let (disk, away) = (new_disk(&folder, "disk"), folder.join("away"));
    let mut nodes =
        FileServers::start(1, &format!("disks = [{disk:?}]\nrebalance_bytes_per_second = 0\n"));
    let source = write_objects(&folder, "first", 30, 20_000);
    succeed(nodes.underpin().args(["fs", "mb", "s3://data"]));
    succeed(nodes.underpin().args(["fs", "cp", "-r"]).arg(&source).arg("s3://data/"));
    assert_eq!(succeed(nodes.underpin().args(["fs", "degraded"])), "");

    nodes.servers.kill(0);
    fs::rename(&disk, &away).unwrap();
    fs::create_dir(&disk).unwrap();
    nodes.servers.start(0);
    cluster::ready(&nodes.servers);
    succeed(nodes.underpin().args(["fs", "cp"]).arg(source.join("0")).arg("s3://data/later"));
    assert!(fs::read_dir(&disk).unwrap().next().is_none());
    assert!(succeed(nodes.underpin().args(["fs", "status"])).contains("no file underpin.disk"));
    // The test finds the objects on the disk by their bytes.
    let files = fs::read_dir(&away).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap());
    let stored = String::from_utf8_lossy(&Vec::from_iter(files).concat()).into_owned();
    let gone = (0..30).filter(|number| stored.contains(&format!("<first/{number}>")));
    let mut expected =
        Vec::from_iter(gone.map(|number| format!("lost         s3://data/{number}")));
    expected.sort();
    let listed = nodes.underpin().args(["fs", "degraded"]).output().unwrap();
    assert_eq!(Vec::from_iter(String::from_utf8_lossy(&listed.stdout).lines()), expected);
    assert_eq!(listed.status.code(), Some(1));

    fs::rename(&away, &disk).unwrap();
    wait::until("the disk to return", PATIENCE, || {
        nodes.underpin().args(["fs", "degraded"]).output().ok()?.status.success().then_some(())
    });
    succeed(nodes.underpin().args(["fs", "rm", "s3://data/later"]));
    assert_stored(&mut nodes.underpin(), "s3://data/", &source);
}

fn grow(count: usize, size: usize, kills: usize) {
    let (folder, servers) = (Folder::new("files-growth"), Servers::start_of(3, 4));
    let mut nodes = FileServers { servers, endpoints: Vec::new(), key: Default::default() };
    let endpoints = Vec::from_iter(nodes.servers.addresses().iter().map(ToString::to_string));
    let underpin = || {
        let mut command = Command::new(place::underpin());
        command.env("UNDERPIN_ENDPOINT", endpoints.join(","));
        command
    };
    let upload = |name: &str, count| {
        let (source, url) =
            (write_objects(&folder, name, count, size), format!("s3://data/{name}"));
        let output = underpin().args(["fs", "cp", "-r"]).arg(&source).arg(&url).output().unwrap();
        output.status.success().then_some((url, source))
    };
    succeed(underpin().args(["fs", "mb", "s3://data"]));
    let mut stored = vec![upload("first", count).unwrap()];
    let disks = ["kept", "lost"].map(|name| new_disk(&folder, name));

    // Each step allows a few more uploads, which run beside it.
    let (allowed, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            let mut stored = Vec::new();
            for number in 0.. {
                let may_go_on = || (number < allowed.load(SeqCst)).then_some(true);
                let next = || may_go_on().or(is_done.load(SeqCst).then_some(false));
                if wait::within(PATIENCE, next) != Some(true) {
                    break;
                }
                stored.extend(upload(&number.to_string(), 2));
            }
            stored
        });
        let restart = |nodes: &mut FileServers, node| {
            allowed.fetch_add(3, SeqCst);
            nodes.servers.kill(node);
            nodes.servers.start(node);
            cluster::ready(&nodes.servers);
        };
        let path = nodes.servers.home(1).join("underpin.toml");
        let config = fs::read_to_string(&path).unwrap();
        fs::write(path, format!("{config}\n[files]\ndisks = {disks:?}\n")).unwrap();
        restart(&mut nodes, 1);
        allowed.fetch_add(3, SeqCst);
        nodes.servers.join(0);
        wait::until("files to move", PATIENCE, || {
            let status = nodes.status()?;
            let has_files = |place: &Value| place["live_bytes"].as_u64() > Some(0);
            (has_files(&status["nodes"][3]) && has_files(&status["nodes"][1]["disks"][2]))
                .then_some(())
        });
        allowed.fetch_add(3, SeqCst);
        fs::rename(&disks[1], folder.join("gone")).unwrap();
        (0..kills).for_each(|round| restart(&mut nodes, round * 3 % 4));
        is_done.store(true, SeqCst);
        stored.extend(load.join().unwrap());
    });
    assert!(stored.len() > 1, "no upload succeeded during the changes");

    let converged = wait::within(PATIENCE, || nodes.status().filter(has_converged));
    assert!(converged.is_some(), "{:#}", nodes.status().unwrap_or_default());
    succeed(underpin().args(["fs", "status"]));
    assert_eq!(succeed(underpin().args(["fs", "degraded"])), "");
    assert!(!disks[1].exists());
    wait::until("the metric", PATIENCE, || {
        let metrics = Metrics::of(nodes.servers.http(1)).ok()?;
        (metrics.value("underpin_files_failed_disks") > 0.0).then_some(())
    });
    // Each object has three copies again, so it outlives the volumes of two more nodes.
    [0, 2]
        .iter()
        .flat_map(|node| nodes.volume_files(*node))
        .for_each(|it| drop(fs::remove_file(it)));
    stored.iter().for_each(|(url, source)| assert_stored(&mut underpin(), url, source));
}

/// All disks are on one file system, so they have the same size. The node with two of them would
/// get more than a copy of everything, so it is compared only with itself.
fn has_converged(status: &Value) -> bool {
    let bytes = |place: &Value, name: &str| place[name].as_u64().unwrap_or(0);
    let are_even = |places: &[&Value]| {
        let sizes = || places.iter().map(|place| bytes(place, "volume_bytes"));
        let is_compact = |it: &&Value| bytes(it, "volume_bytes") <= bytes(it, "live_bytes") * 6 / 5;
        sizes().max() <= sizes().min().map(|least| least * 13 / 10) && places.iter().all(is_compact)
    };
    let (nodes, disks) = (&status["nodes"], &status["nodes"][1]["disks"]);
    status["checking"] == false
        && status["rebalancing"] == false
        && status["degraded_blobs"] == 0
        && disks[2]["fault"].is_string()
        && are_even(&[&nodes[0], &nodes[2], &nodes[3]])
        && are_even(&[&disks[0], &disks[1]])
        && bytes(&nodes[1], "live_bytes") > bytes(&nodes[0], "live_bytes")
}

fn new_disk(folder: &Folder, name: &str) -> PathBuf {
    fs::create_dir(folder.join(name)).unwrap();
    fs::write(folder.join(name).join("underpin.disk"), "").unwrap();
    folder.join(name)
}

/// Makes a directory of files that each repeat their own name.
fn write_objects(folder: &Folder, name: &str, count: usize, size: usize) -> PathBuf {
    fs::create_dir(folder.join(name)).unwrap();
    for number in 0..count {
        let text = format!("<{name}/{number}>");
        fs::write(folder.join(&format!("{name}/{number}")), text.repeat(size / text.len()))
            .unwrap();
    }
    folder.join(name)
}

fn assert_stored(underpin: &mut Command, url: &str, source: &Path) {
    let copy = source.with_extension("copy");
    succeed(underpin.args(["fs", "cp", "-r", url]).arg(&copy));
    succeed(Command::new("diff").arg("-rq").arg(source).arg(copy));
}
