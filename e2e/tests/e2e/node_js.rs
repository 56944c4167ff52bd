//! Redis' clients in Node.js, whose numbers are doubles.

use std::process::Command;
use underpin_e2e::cluster::Servers;
use underpin_e2e::files::succeed;

fn rounds_nothing(library: &str) {
    let servers = Servers::start(1);
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/node/numbers.js");
    let address = servers.address(0).to_string();
    let said = succeed(Command::new("node").args([script, library, &address]));
    assert_eq!(said, "ids\ncursors\nversions\nsessions\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_node_redis_rounds_no_id_cursor_or_version() {
    rounds_nothing("node-redis");
}

#[test]
fn ioredis_rounds_no_id_cursor_or_version() {
    rounds_nothing("ioredis");
}
