//! What shards cost that nobody asks for anything.

use super::many::create;
use crate::machine;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster::{self, Cluster, Servers};

/// So many, each with a copy on all three nodes.
pub const SHARDS: usize = 3_000;
/// Until elections and the first tables are over.
const SETTLING: Duration = Duration::from_secs(10);

/// Of three nodes together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub percent_of_core: f64,
    pub memory_bytes: u64,
}

/// The same three nodes without those shards, and with them, for so long each.
pub fn measure(each: Duration) -> io::Result<[Cost; 2]> {
    let servers = Servers::start(3);
    cluster::registered(&servers);
    let processes: Vec<u32> = (0..3).filter_map(|node| Some(servers.process(node)?.id())).collect();
    let cost = || {
        let (began, before) = (Instant::now(), machine::cpu_seconds(&processes));
        thread::sleep(each);
        let share = (machine::cpu_seconds(&processes) - before) / began.elapsed().as_secs_f64();
        Cost {
            percent_of_core: 100.0 * share,
            memory_bytes: machine::memory(&processes).iter().sum(),
        }
    };
    let without = cost();
    create(servers.addresses()[0], SHARDS)?;
    thread::sleep(SETTLING);
    Ok([without, cost()])
}
