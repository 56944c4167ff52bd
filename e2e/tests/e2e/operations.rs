//! The operator's bad days. The checks are in the programs of `e2e/operations`.

use crate::archives::pytest;
use underpin_e2e::files::succeed;

fn run(file: &str) {
    let mut command = pytest(&["-s", file]);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/operations"));
    succeed(command.env("PYTHONPATH", "../archive:../browser"));
}

#[test]
fn any_node_shows_the_slow_statements_deadlocks_and_clients_of_all() {
    run("test_seeing.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_no_panel_of_the_dashboard_stays_at_zero_under_its_load() {
    run("test_dashboard.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_every_service_reads_and_frees_space_on_full_disks() {
    run("test_disks.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_clients_outlive_a_frozen_node_a_planned_stop_and_wrong_clocks() {
    run("test_nodes.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_broken_archive_is_noticed_and_its_points_stay_small() {
    run("test_archives.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_3000_partitions_restart_on_a_tenth_of_a_core() {
    run("test_crowded.py");
}

#[test]
fn the_page_tells_the_truth_about_a_standby_and_a_cluster_in_trouble() {
    run("test_console.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_the_page_works_below_a_path_of_a_proxy() {
    run("test_page.py");
}

#[test]
fn usage_shows_the_size_of_everything_that_a_user_may_see() {
    run("test_usage.py");
}

#[test]
#[ignore = "deep tier"]
fn deep_usage_adds_up_and_the_binlog_does_not_fill_the_disk() {
    run("test_space.py");
}
