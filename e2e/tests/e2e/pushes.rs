//! What a Redis client is told without asking, checked by redis-py on Redis and on every node.

use std::process::Command;
use underpin_e2e::cluster::{self, Servers};
use underpin_e2e::redis::Redis;
use underpin_e2e::{files, place};

fn run(ports: [u16; 2]) {
    let script = format!("{}/redis_py/pushes.py", env!("CARGO_MANIFEST_DIR"));
    let ports = ports.map(|port| port.to_string());
    files::succeed(Command::new(place::python()).args(["-B", &script]).args(ports));
}

#[test]
fn invalidations_events_and_unblocking_are_those_of_redis() {
    let redis = Redis::start(&[]);
    run([redis.address.port(); 2]);
    let servers = Servers::start(3);
    cluster::registered(&servers);
    cluster::caught_up(&servers);
    let leader = cluster::leader(&servers);
    run([(leader + 1) % 3, leader].map(|node| servers.address(node).port()));
}
