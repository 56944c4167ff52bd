//! Archives and restores of single things. The checks are in the programs of `e2e/archive`.

use std::process::Command;
use underpin_e2e::files::{minio, succeed};
use underpin_e2e::place;

/// How many ports the programs may use for their servers.
const PORTS: u16 = 64;

pub fn pytest(arguments: &[&str]) -> Command {
    let mut command = Command::new(place::python());
    command.args(place::PYTEST);
    command.args(arguments).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/archive"));
    command.env("UNDERPIN_BIN", place::underpin()).env("PYTHONDONTWRITEBYTECODE", "1");
    command.env("UNDERPIN_FIRST_PORT", place::ports(PORTS).to_string());
    command
}

#[test]
fn each_point_of_an_archive_is_restored() {
    succeed(&mut pytest(&[
        "test_archive.py::test_each_point_is_restored_and_costs_what_has_changed",
    ]));
}

#[test]
fn archives_of_earlier_releases_are_restored_and_verified() {
    succeed(&mut pytest(&[
        "test_archive.py::test_an_archive_of_the_first_format_is_restored_and_its_damage_is_named",
        "test_archive.py::test_a_stored_mark_of_pruning_tells_its_gaps_from_lost_files",
    ]));
}

#[test]
fn all_that_a_user_can_create_survives_restores_and_a_promotion() {
    succeed(&mut pytest(&["test_everything.py", "-k", "survives"]));
}

#[test]
fn a_restore_gives_out_no_number_twice() {
    succeed(&mut pytest(&["test_everything.py", "-k", "no_number_twice"]));
}

#[test]
fn a_restore_to_a_transaction_refuses_if_the_binlog_lacks_changes() {
    succeed(&mut pytest(&["test_before.py", "-k", "lacks_changes"]));
}

#[test]
fn a_large_collection_in_merged_layers_is_restored() {
    succeed(&mut pytest(&["test_layers.py"]));
}

#[test]
fn one_database_comes_back_with_its_authors() {
    succeed(&mut pytest(&["test_copies.py", "-k", "authors"]));
}

#[test]
fn a_restored_replica_is_paused() {
    succeed(&mut pytest(&["test_copies.py", "-k", "restored_replica"]));
}

#[test]
fn restored_transactions_are_paused() {
    succeed(&mut pytest(&["test_copies.py", "-k", "restored_transactions"]));
}

#[test]
fn numbers_of_replicas_and_limits_of_caches_are_restored() {
    succeed(&mut pytest(&["test_copies.py", "-k", "limits_of_caches"]));
}

#[test]
fn damage_is_not_passed_over_and_key_files_are_read_as_text() {
    succeed(&mut pytest(&["test_damage.py"]));
}

#[test]
fn fewer_replicas_need_a_yes() {
    succeed(&mut pytest(&["test_topics.py", "-k", "fewer_replicas"]));
}

#[test]
fn an_import_from_kafka_notices_hidden_groups() {
    succeed(&mut pytest(&["test_topics.py", "-k", "an_import"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_late_deletion_spares_a_restored_topic() {
    succeed(&mut pytest(&["test_topics.py", "-k", "frozen_node"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_archive_restores_a_cluster_and_finds_damage() {
    succeed(&mut pytest(&["test_archive.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_one_thing_is_restored_into_a_cluster_in_use() {
    succeed(&mut pytest(&["test_only.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_point_and_a_backup_are_one_cut_through_all_services() {
    succeed(&mut pytest(&["test_cut.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_tables_are_restored_to_just_before_a_transaction() {
    succeed(&mut pytest(&["test_before.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_interrupted_restore_from_a_backup_continues() {
    succeed(&mut pytest(&["test_continued.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_points_are_right_in_unusual_states_of_a_cluster() {
    succeed(&mut pytest(&["test_points.py", "test_lease.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_archive_survives_faults_of_nodes_archivers_and_its_location() {
    let mut command = pytest(&["-s", "deep_faults.py", "deep_large.py"]);
    succeed(command.env("UNDERPIN_MINIO", minio()));
}

#[test]
fn a_point_costs_its_changes_with_hundreds_of_shards() {
    succeed(&mut pytest(&["test_shards.py", "-k", "not deep"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_archive_follows_two_thousand_shards_under_load() {
    succeed(&mut pytest(&["-s", "test_shards.py", "-k", "deep"]));
}

#[test]
fn an_archive_in_s3_uses_roles_and_checksums() {
    succeed(&mut pytest(&["test_s3.py"]));
}

#[test]
fn a_standby_takes_over_at_one_cut_and_fences_its_primary() {
    succeed(&mut pytest(&["test_standby.py", "-k", "not switchover"]));
}

#[test]
fn a_switchover_can_be_given_up() {
    succeed(&mut pytest(&["test_standby.py", "-k", "given_up"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_switchover_loses_nothing() {
    succeed(&mut pytest(&["test_standby.py", "-k", "switchover and not given_up"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_standby_keeps_and_names_a_key_that_the_archive_leaves_out() {
    succeed(&mut pytest(&["test_left_out.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_standby_equals_a_restore() {
    succeed(&mut pytest(&["test_standby_copy.py"]));
}
