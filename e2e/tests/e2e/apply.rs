//! `underpin apply`, misspelled rules and the quota of a statement's time. The checks are in
//! `e2e/users/test_apply.py`.

use std::process::Command;
use underpin_e2e::cluster::Servers;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

/// Runs some tests against a new node that seals its secrets.
fn pytest(names: &str) {
    let (mut servers, mut python) = (Servers::formatted(1), Command::new(place::python()));
    for (listener, port) in ["mysql", "kafka", "s3"].into_iter().zip(place::ports(3)..) {
        servers = servers.set(&format!("listen.{listener}=127.0.0.1:{port}"));
        python.env(format!("PORT_{}", listener.to_uppercase()), port.to_string());
    }
    let key = servers.home(0).join("test.key");
    std::fs::write(&key, "7".repeat(64)).unwrap();
    let servers = servers.set(&format!("secrets.key_file={}", key.display())).started();
    python
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "test_apply.py", "-k", names])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/users"))
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("UNDERPIN_BIN", place::underpin())
        .env("UNDERPIN_ENDPOINT", servers.address(0).to_string());
    succeed(&mut python);
}

#[test]
fn a_file_sets_a_cluster_up_for_every_protocol() {
    pytest("test_whole_");
}

#[test]
fn the_shop_is_brought_back_after_changes_by_hand() {
    pytest("test_shop_");
}

#[test]
fn nothing_is_changed_by_a_wrong_file_or_lost_by_pruning() {
    pytest("test_safe_");
}

#[test]
fn misspelled_rules_are_refused_and_statements_have_a_quota() {
    pytest("test_rules_");
}
