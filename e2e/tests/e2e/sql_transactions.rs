//! Sessions of SQL that wait for each other, or whose locks are lost.

use std::process::Command;
use std::time::Duration;
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{place, wait};

#[test]
#[ignore = "deep tier"]
fn deep_statements_that_have_waited_answer_as_in_mysql() {
    succeed(&mut pytest(&SqlServers::start(1), "test_waits.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_tables_are_altered_beside_writers() {
    succeed(&mut SqlServers::start(1).pytest("test_online_alter.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_rows_that_are_written_in_batches_are_checked_one_by_one() {
    succeed(&mut SqlServers::start(1).pytest("test_bulk.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_transaction_may_be_larger_than_the_memory_for_requests_allows() {
    let nodes = SqlServers::start_with(2, "[limits]\nrequest_memory_bytes = \"64 MiB\"\n");
    succeed(&mut nodes.pytest("test_large.py"));
}

#[test]
fn the_tables_about_locks_show_who_blocks_whom_across_nodes() {
    succeed(&mut SqlServers::start(2).pytest("test_lock_tables.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_mysql_passes_the_tests_of_online_changes_locks_and_batches() {
    let (mysql, nodes) = (start_mysql(), SqlServers::start(1));
    for tests in ["test_online_alter.py", "test_lock_tables.py", "test_bulk.py", "test_large.py"] {
        succeed(nodes.pytest(tests).env("UNDERPIN_MYSQL", mysql.address.port().to_string()));
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_two_sessions_never_draw_the_same_number_when_the_manager_dies() {
    let test = "test_failover.py::test_two_sessions_never_draw_the_same_number";
    succeed(&mut pytest(&SqlServers::start(3), test));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_commit_without_a_quorum_is_reported_as_a_rollback() {
    let test = "test_failover.py::test_a_commit_without_a_quorum_is_reported_as_a_rollback";
    succeed(&mut pytest(&SqlServers::start(3), test));
}

/// `SQL_INTERLEAVINGS` sets how many are run at each isolation level.
#[test]
#[ignore = "deep tier"]
fn deep_generated_interleavings_get_the_answers_of_mysql() {
    let (mysql, nodes) = (start_mysql(), SqlServers::start(1));
    let mut comparison = nodes.client(place::python());
    comparison.arg("../mysql_differential/interleavings.py");
    comparison.args([mysql.address.port(), nodes.ports.start].map(|port| port.to_string()));
    comparison.arg(nodes.servers.http(0).to_string());
    comparison.arg(format!("--runs={}", place::number("SQL_INTERLEAVINGS", 200)));
    assert!(comparison.status().unwrap().success(), "the output lists the differences");
}

fn start_mysql() -> MySql {
    let mysql = MySql::start(1);
    wait::until("MySQL to answer", Duration::from_secs(300), || {
        let asked = MySql::tool("mysql", mysql.address, &["-e", "DO 1"]).output();
        asked.unwrap().status.success().then_some(())
    });
    mysql
}

/// Runs tests that also get the nodes' addresses for metrics, and the ids of their processes.
fn pytest(nodes: &SqlServers, tests: &str) -> Command {
    let list =
        |item: &dyn Fn(usize) -> String| Vec::from_iter((0..nodes.ports.len()).map(item)).join(",");
    let mut command = nodes.pytest(tests);
    command.env("UNDERPIN_HTTP", list(&|node| nodes.servers.http(node).to_string()));
    command
        .env("UNDERPIN_PIDS", list(&|node| nodes.servers.process(node).unwrap().id().to_string()));
    command
}
