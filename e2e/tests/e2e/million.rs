//! Many keys are all there after `kill -9` of every node, in every kind of scan. `cargo xtask million` does
//! the same with a million keys on a release build, and also bounds the duration of each turn of a node.

use underpin_e2e::million::{self, Plan};

#[test]
#[ignore = "deep tier"]
fn deep_many_keys_are_all_there_after_every_node_was_killed() {
    let plan = Plan { keys: 100_000, connections: 12, pipeline: 64, ..Plan::default() };
    let report = million::run(&plan);
    println!("{report}");
    let turns: u64 = report.phases.iter().map(|phase| phase.turns.cpu.all).sum();
    assert!(turns > 0, "/metrics does not count the nodes' turns");
}
