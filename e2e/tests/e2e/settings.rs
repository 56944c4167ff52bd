//! The settings of a cluster. The checks are in `e2e/archive/test_settings.py`.

use crate::archives::pytest;
use underpin_e2e::files::succeed;

fn run(name: &str) {
    succeed(&mut pytest(&["test_settings.py", "-k", name]));
}

#[test]
fn the_protocols_are_views_of_one_store() {
    run("views_of_one_store");
}

#[test]
fn settings_outlast_a_restore_and_a_promotion() {
    run("outlast_a_restore");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_setting_holds_on_all_nodes_after_kills_and_without_a_quorum() {
    run("holds_on_all_nodes");
}

#[test]
#[ignore = "deep tier"]
fn deep_nothing_is_stored_before_an_upgrade_is_finalized() {
    run("before_an_upgrade");
}
