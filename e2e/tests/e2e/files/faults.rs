//! Files while nodes are killed, disks are lost and bytes are flipped.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::Folder;
use underpin_e2e::process::Process;
use underpin_e2e::{http, wait};

const PATIENCE: Duration = Duration::from_secs(180);

#[test]
fn acknowledged_uploads_survive_kills() {
    let mut nodes = FileServers::start(3, "");
    let keys = write_during_kills(&mut nodes, "3");
    succeed(nodes.python().args(["load.py", "verify"]).args(&keys));
}

#[test]
#[ignore = "deep tier"]
fn deep_three_copies_survive_kills_a_lost_disk_and_flipped_bytes() {
    survive(3, "3", &[&[0, 1]]);
}

#[test]
#[ignore = "deep tier"]
fn deep_erasure_coding_survives_kills_a_lost_disk_and_flipped_bytes() {
    survive(6, "4+2", &[&[0, 3], &[4, 5]]);
}

#[test]
#[ignore = "deep tier"]
fn deep_six_nodes_serve_every_object_with_any_two_down() {
    let mut nodes = FileServers::start(6, "redundancy = \"4+2\"\n");
    let (folder, sizes) = (Folder::new("files-pairs"), [100, 50_000, 1_500_000]);
    let text = |size: usize| (0..size / 10).map(|n| format!("{n:9}\n")).collect::<String>();
    succeed(nodes.underpin().args(["fs", "mb", "s3://data"]));
    for size in sizes {
        fs::write(folder.join("source"), text(size)).unwrap();
        let url = format!("s3://data/{size}");
        succeed(nodes.underpin().args(["fs", "cp"]).arg(folder.join("source")).arg(url));
    }
    for pair in (0..6).flat_map(|one| (0..one).map(move |other| [one, other])) {
        for node in pair.map(|node| (node + 1).to_string()) {
            succeed(nodes.underpin().args(["node", "safe-to-stop", &node, "--wait", "120"]));
        }
        pair.iter().for_each(|node| nodes.servers.kill(*node));
        for size in sizes {
            let read = wait::until(&format!("an object without {pair:?}"), wait::READY, || {
                let url = format!("s3://data/{size}");
                let output = nodes.underpin().args(["fs", "cat", &url]).output().ok()?;
                output.status.success().then_some(output.stdout)
            });
            assert!(read == text(size).as_bytes(), "{size} bytes without {pair:?}");
        }
        pair.iter().for_each(|node| nodes.servers.start(*node));
        cluster::ready(&nodes.servers);
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_restarted_node_takes_its_first_upload() {
    let (mut nodes, folder) = (FileServers::start(3, ""), Folder::new("files-restart"));
    succeed(nodes.underpin().args(["fs", "mb", "s3://load"]));
    for round in 0..10 {
        nodes.servers.kill(0);
        let log = folder.join(&format!("log{round}"));
        let mut client = Process::start(nodes.python().args(["load.py", "arrive"]), &log);
        wait::until("the client", wait::READY, || (!client.out().is_empty()).then_some(()));
        nodes.servers.start(0);
        assert!(client.wait(PATIENCE).success(), "{}", client.log());
        cluster::ready(&nodes.servers);
    }
}

#[test]
fn uploads_are_readable_after_volumes_were_changed_under_a_running_node() {
    let (nodes, folder) = (FileServers::start(1, ""), Folder::new("files-volumes"));
    let (source, directory) = (folder.join("source"), nodes.servers.data(0).join("services/files"));
    let each = |change: fn(&Path)| nodes.volume_files(0).iter().for_each(|path| change(path));
    let changes: [&dyn Fn(); 6] = [
        &|| {},
        &|| each(|path| fs::remove_file(path).unwrap()),
        &|| each(|path| fs::write(path, "").unwrap()),
        &|| fs::remove_dir_all(&directory).unwrap(),
        &|| each(|path| fs::write(path, vec![0; 1 << 20]).unwrap()),
        &|| {
            each(|path| {
                fs::copy(path, path.with_extension("copy")).unwrap();
                fs::rename(path.with_extension("copy"), path).unwrap();
            });
        },
    ];
    succeed(nodes.underpin().args(["fs", "mb", "s3://data"]));
    for (number, change) in changes.iter().enumerate() {
        change();
        let (text, url) = (number.to_string().repeat(20_000), format!("s3://data/{number}"));
        fs::write(&source, &text).unwrap();
        succeed(nodes.underpin().args(["fs", "cp"]).arg(&source).arg(&url));
        assert!(succeed(nodes.underpin().args(["fs", "cat", &url])) == text, "change {number}");
    }
}

/// `proofs` are sets of nodes that lose their volumes afterwards, so that only repaired fragments
/// can keep the objects readable.
fn survive(count: u16, redundancy: &str, proofs: &[&[usize]]) {
    let mut nodes = FileServers::start(count, "");
    let keys = write_during_kills(&mut nodes, redundancy);
    let verify = |nodes: &FileServers| {
        succeed(nodes.python().args(["load.py", "verify"]).args(&keys));
        wait_for_repair(nodes);
    };
    wait_for_repair(&nodes);

    let (flipped, replaced) = (1, 2);
    nodes.servers.kill(flipped);
    for path in nodes.volume_files(flipped) {
        let mut bytes = fs::read(&path).unwrap();
        bytes.iter_mut().skip(10).step_by(70_001).for_each(|byte| *byte ^= 0x55);
        fs::write(path, bytes).unwrap();
    }
    nodes.servers.start(flipped);
    nodes.servers.kill(replaced);
    fs::remove_dir_all(nodes.servers.data(replaced)).unwrap();
    cluster::ready(&nodes.servers);
    nodes.servers.bring_back(replaced, "replace");
    nodes.servers.start(replaced);
    wait::until("the replaced node to be ready", PATIENCE, || {
        http::get(nodes.servers.http(replaced), "/readyz").ok().filter(|it| it.contains(" 200 "))
    });
    assert!(!nodes.volume_files(replaced).is_empty(), "it is ready without its files");
    cluster::ready(&nodes.servers);
    nodes.key = nodes.create_key("default");
    verify(&nodes);

    for proof in proofs {
        nodes.servers.kill_all();
        let files = proof.iter().flat_map(|node| nodes.volume_files(*node));
        files.for_each(|path| fs::remove_file(path).unwrap());
        (0..count.into()).for_each(|node| nodes.servers.start(node));
        cluster::ready(&nodes.servers);
        verify(&nodes);
    }

    succeed(nodes.python().args(["load.py", "delete"]));
    wait::until("the space of deleted objects", PATIENCE, || {
        (0..count.into()).all(|node| nodes.volume_files(node).is_empty()).then_some(())
    });
}

/// Returns the keys whose uploads were acknowledged.
fn write_during_kills(nodes: &mut FileServers, redundancy: &str) -> Vec<String> {
    let (folder, mut command) = (Folder::new("files-load"), nodes.python());
    command.args(["load.py", "write", redundancy]);
    let mut load = Process::start_reading(&mut command, &folder.join("log"), Stdio::piped());
    let mut wait_for_uploads = || {
        let before = load.out().lines().count();
        wait::until("more uploads", PATIENCE, || {
            assert_eq!(load.ended(), None, "{}", load.log());
            (load.out().lines().count() >= before + 4).then_some(())
        });
    };
    for node in [0, 2] {
        wait_for_uploads();
        nodes.servers.kill(node);
        wait_for_uploads();
        nodes.servers.start(node);
        cluster::ready(&nodes.servers);
    }
    load.end_input();
    assert!(load.wait(PATIENCE).success(), "{}", load.log());
    load.out().lines().map(str::to_owned).collect()
}

fn wait_for_repair(nodes: &FileServers) {
    wait::until("full redundancy", PATIENCE, || {
        nodes.status().filter(|status| status["checking"] == false && status["degraded_blobs"] == 0)
    });
}
