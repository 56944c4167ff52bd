//! Forms, policies, temporary credentials, Object Lock and notifications.

use std::process::Stdio;
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::files::{FileServers, minio, succeed};
use underpin_e2e::place::Folder;
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const LIFECYCLE: &str = "lifecycle_interval_ms = 300\n";
const PATIENCE: Duration = Duration::from_secs(180);

#[test]
fn policies_and_sessions_follow_amazons_rules() {
    succeed(&mut FileServers::start(1, "").pytest("test_policies.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_forms_checksums_policies_and_sessions_follow_amazons_rules() {
    let tests = ["test_checksums.py", "test_policies.py", "test_kept_attributes.py"];
    succeed(FileServers::start(1, "").pytest("test_forms.py").args(tests));
}

#[test]
fn no_route_removes_a_locked_version() {
    succeed(&mut FileServers::start(1, LIFECYCLE).pytest("test_object_lock.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_notifications_commit_with_their_objects() {
    succeed(&mut FileServers::start(1, LIFECYCLE).pytest("test_notifications.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_each_version_has_one_event_in_its_order_although_nodes_are_killed() {
    let (mut nodes, folder) = (FileServers::start(3, ""), Folder::new("files-events"));
    let mut command = nodes.python();
    let mut load =
        Process::start_reading(command.arg("events.py"), &folder.join("log"), Stdio::piped());
    let mut wait_for_writes = || {
        let before = load.out().lines().count();
        wait::until("more writes", PATIENCE, || {
            assert_eq!(load.ended(), None, "{}", load.log());
            (load.out().lines().count() >= before + 40).then_some(())
        });
    };
    // The first node releases the events.
    for node in [0, 1, 0, 2] {
        wait_for_writes();
        nodes.servers.kill(node);
        wait_for_writes();
        nodes.servers.start(node);
        cluster::ready(&nodes.servers);
    }
    load.end_input();
    assert!(load.wait(PATIENCE).success(), "{}", load.log());
}

#[test]
#[ignore = "deep tier"]
fn deep_mc_gives_the_same_results_as_on_minio_and_moves_its_buckets() {
    let programs = [("UNDERPIN_MC", minio().with_file_name("mc")), ("UNDERPIN_MINIO", minio())];
    succeed(FileServers::start(1, "").pytest("test_mc.py").envs(programs));
}
