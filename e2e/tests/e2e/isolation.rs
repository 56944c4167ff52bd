//! No client can freeze a node or take its memory. The checks are in `e2e/isolation`.

use underpin_e2e::isolation::Node;
use underpin_e2e::{files::succeed, place};

fn pytest(node: &Node, words: &[&str]) {
    let mut python = node.python();
    succeed(python.args(place::PYTEST).args(words));
}

#[test]
#[ignore = "deep tier"]
fn deep_long_statements_leave_the_other_services_alone_and_can_be_ended() {
    pytest(&Node::start(&[], false), &["test_compute.py"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_unfinished_and_oversized_requests_stay_within_the_memory_budget() {
    pytest(&Node::start(&[], false), &["test_memory.py", "-k", "not test_heavy"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_every_listener_survives_its_costliest_requests_under_a_memory_cap() {
    pytest(&Node::start(&[], false), &["test_memory.py", "-k", "test_heavy"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_full_listener_says_so_and_still_serves_administrators() {
    let node = Node::start(&["limits.connections_max=20"], false);
    pytest(&node, &["test_connections.py::test_full"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_panic_in_any_listener_or_role_leaves_the_node_serving() {
    let settings = ["files.lifecycle_interval_ms=1000", "coordinator.allowed_hosts=127.0.0.1"];
    pytest(&Node::start(&settings, true), &["test_panics.py"]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_dev_node_takes_a_thousand_connections_on_each_port() {
    pytest(&Node::start(&[], false), &["test_connections.py::test_thousands"]);
}
