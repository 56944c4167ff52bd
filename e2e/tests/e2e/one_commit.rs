//! Topics as tables, and one commit for a row and a message. The checks are in `e2e/one_commit`.

use crate::archives;
use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

fn pytest(arguments: &[&str]) -> Command {
    let mut command = archives::pytest(arguments);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/one_commit"));
    command.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/archive"));
    command
}

#[test]
fn a_row_and_a_message_commit_together() {
    let cases = "exactly_if_its_transaction_commits or permissions";
    succeed(&mut pytest(&["test_tables.py", "-k", cases]));
}

#[test]
#[ignore = "deep tier"]
fn deep_topics_and_offsets_are_tables_for_drivers_and_orms() {
    succeed(&mut pytest(&["test_tables.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_pipeline_counts_exactly_through_kills_pauses_and_restores() {
    succeed(&mut pytest(&["test_pipeline.py"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_pipeline_counts_exactly_through_many_faults() {
    let rounds = place::number("UNDERPIN_ROUNDS", 30).to_string();
    succeed(pytest(&["-s", "test_pipeline.py"]).env("UNDERPIN_ROUNDS", rounds));
}
