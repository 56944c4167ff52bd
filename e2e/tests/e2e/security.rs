//! Proxies, sessions, secrets, and one user beside another. The checks are in `e2e/security`.

use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

/// Each node takes six, and each balancer two.
const PORTS: u16 = 30;

fn pytest(tests: &[&str]) {
    let mut python = Command::new(place::python());
    python.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/security")).env_remove("AWS_PROFILE");
    python.args(place::PYTEST);
    python.env("UNDERPIN_BIN", place::underpin()).env("AWS_EC2_METADATA_DISABLED", "true");
    python.env("FIRST_PORT", place::ports(PORTS).to_string()).env("PORTS", PORTS.to_string());
    succeed(python.args(tests));
}

#[test]
fn a_node_behind_a_balancer_knows_its_clients() {
    pytest(&["test_proxies.py", "-k", "forwarded or protocol"]);
}

#[test]
fn only_a_proxy_that_is_meant_to_names_a_user() {
    pytest(&["test_proxies.py", "-k", "not forwarded and not protocol and not unknown"]);
}

#[test]
fn a_condition_on_addresses_fails_closed_behind_a_proxy() {
    pytest(&["test_proxies.py", "-k", "unknown"]);
}

#[test]
fn running_requests_end_with_their_session() {
    pytest(&["test_sessions.py", "-k", "running"]);
}

#[test]
fn a_logout_holds_on_all_nodes_and_after_restarts() {
    pytest(&["test_sessions.py", "-k", "logout"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_an_operator_logs_in_and_out_without_a_quorum() {
    pytest(&["test_sessions.py", "-k", "quorum"]);
}

#[test]
fn a_lock_closes_every_protocol() {
    pytest(&["test_locks.py"]);
}

#[test]
fn a_joining_node_is_protected_like_its_cluster() {
    pytest(&["test_joining.py"]);
}

#[test]
fn a_node_from_a_package_is_protected_and_sized_like_any_other() {
    pytest(&["test_packaged.py"]);
}

#[test]
fn sessions_expire_and_metrics_need_a_login() {
    pytest(&["test_logins.py"]);
}

#[test]
fn a_successor_neither_gets_a_grant_nor_sheds_a_quota() {
    pytest(&["test_grants.py"]);
}

#[test]
fn no_secret_lies_in_the_data_or_in_a_backup() {
    pytest(&["test_secrets.py", "-k", "lies_in_the_data"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_an_archive_is_restored_into_a_cluster_with_another_key() {
    pytest(&["test_secrets.py", "-k", "an_archive"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_running_cluster_gets_a_key_and_rotates_it() {
    pytest(&["test_secrets.py", "-k", "keys_rotate"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_slow_downloads_and_abandoned_procedures_refuse_nobody() {
    pytest(&["test_shares.py"]);
}

#[test]
fn a_new_cluster_has_an_audit_log_and_watches_its_certificates() {
    pytest(&["test_upkeep.py"]);
}
