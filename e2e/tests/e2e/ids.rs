//! Ids of servers that are killed at full speed, one with its clock set back. `cargo xtask unique-ids`
//! does it with a hundred million.

use std::time::Duration;
use underpin_e2e::ids::{self, Plan};

#[test]
fn no_id_of_killed_servers_comes_twice() {
    run(2_000_000, 2);
}

#[test]
#[ignore = "deep tier"]
fn deep_no_id_comes_twice_when_every_server_is_killed() {
    run(5_000_000, 4);
}

fn run(ids: u64, kills: usize) {
    let plan = Plan { ids, kills, calm: Duration::from_secs(1), ..Plan::default() };
    let report = ids::run(&plan);
    println!("{report}");
    assert!(report.ids.iter().all(|ids| *ids > 100_000), "{report}");
}
