//! Files through a backup and a restore, when a node is removed, and on a full disk.

use std::fs;
use underpin_e2e::cluster::Cluster;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::Folder;
use underpin_e2e::wait;

fn run(nodes: &FileServers, folder: &Folder, words: &str) -> String {
    succeed(nodes.underpin().args(words.split(' ')).current_dir(folder.path()))
}

/// Two parts, of which the first has several pieces in a backup.
fn large_text() -> String {
    (0..1_200_000).map(|number| format!("{number:06}\n")).collect()
}

#[test]
#[ignore = "deep tier"]
fn deep_a_backup_has_the_bytes_of_files_and_fits_a_smaller_cluster() {
    let (folder, text) = (Folder::new("files-backup"), large_text());
    fs::write(folder.join("large"), &text).unwrap();
    fs::write(folder.join("small"), "inline").unwrap();
    let source = FileServers::start(3, "redundancy = \"2+1\"\n");
    for words in [
        "fs mb s3://kept",
        "fs cp large s3://kept/large",
        "fs cp small s3://kept/small",
        "fs cp s3://kept/large s3://kept/copy",
        "backup all --without-tree --without-users",
        "backup rest --without-tree --without-users --without-files",
    ] {
        run(&source, &folder, words);
    }
    drop(source);
    assert!(fs::metadata(folder.join("rest")).unwrap().len() < 100_000);

    let target = FileServers::start(1, "");
    let run = |words| run(&target, &folder, words);
    // The clients' readiness checks have left keys behind.
    run("restore all --without-tree --merge");
    assert_eq!(run("fs cat s3://kept/small"), "inline");
    assert!(run("fs cat s3://kept/large") == text);
    run("fs rm s3://kept/large");
    assert!(run("fs cat s3://kept/copy") == text);
    run("fs rm s3://kept/copy");
    wait::until("the space of the restored files", wait::READY, || {
        target.volume_files(0).is_empty().then_some(())
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_removed_node_hands_over_even_single_copies() {
    let (folder, text) = (Folder::new("files-remove"), "x".repeat(20_000));
    fs::write(folder.join("file"), &text).unwrap();
    let mut nodes = FileServers::start(4, "redundancy = \"1\"\n");
    run(&nodes, &folder, "fs mb s3://single");
    run(&nodes, &folder, "fs cp file s3://single");
    let holder = (0..4).find(|node| !nodes.volume_files(*node).is_empty()).unwrap();
    nodes.servers.tell((holder + 1) % 4, &["node", "remove", &(holder + 1).to_string()]);
    nodes.servers.kill(holder);
    assert!(run(&nodes, &folder, "fs cat s3://single/file") == text);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_disk_without_room_refuses_uploads_of_any_size() {
    let folder = Folder::new("files-full");
    let nodes = FileServers::start(1, "reserve_bytes = 1000000000000000000\n");
    run(&nodes, &folder, "fs mb s3://full");
    for size in [10, 20_000] {
        fs::write(folder.join("file"), "x".repeat(size)).unwrap();
        let mut upload = nodes.underpin();
        let refused = upload.args(["fs", "cp"]).arg(folder.join("file")).arg("s3://full").output();
        assert!(String::from_utf8_lossy(&refused.unwrap().stderr).contains("StorageFull"));
    }
    run(&nodes, &folder, "fs rb s3://full");
}
