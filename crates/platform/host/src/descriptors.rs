//! File descriptors: each connection takes one, and systems start programs with few.
//!
//! The usual soft limit is 1,024, so that ancient programs which can't count further don't break; the
//! hard limit is what the administrator allows. A server raises the one to the other. All listeners
//! of the process take their connections from what is left after the nodes' files and peers.

use cmdline::descriptors::raise;
use resources::connections::Pool;

/// What each node keeps for its files and its peers.
const KEPT: u64 = 512;
/// Of the descriptors beyond so many, a quarter keeps more table files open, up to as many a node.
const PLENTY: u64 = 32_768;

/// The client connections of a process.
#[derive(Clone, Debug)]
pub struct Connections {
    /// What the listeners share.
    pub pool: Pool,
    /// How many there can be.
    pub capacity: usize,
    /// How many more table files than usual each node may keep open.
    pub more_table_files: usize,
}

impl Connections {
    /// For a process with so many nodes, which each run these services.
    pub fn of_process(nodes: u64, services: &[kit::Service]) -> Connections {
        let descriptors = raise();
        let for_tables = (descriptors.saturating_sub(PLENTY) / 4 / nodes).min(PLENTY);
        let capacity = capacity(descriptors - for_tables * nodes, nodes);
        // HTTP, Redis and ZooKeeper have listeners too.
        let listeners = (crate::services::listeners(services).len() + 3) * nodes as usize;
        Connections {
            pool: Pool::new(capacity, listeners),
            capacity,
            more_table_files: for_tables as usize,
        }
    }

    /// How many of `wanted` connections one listener can have.
    pub fn grant(&self, wanted: usize) -> usize {
        if self.capacity < wanted {
            tracing::warn!(
                "room for {} client connections of {wanted}: raise the limit on open files \
                 (ulimit -Hn, or LimitNOFILE of the service)",
                self.capacity
            );
        }
        wanted.min(self.capacity)
    }
}

fn capacity(descriptors: u64, nodes: u64) -> usize {
    let room = descriptors - (KEPT * nodes).min(descriptors / 2);
    usize::try_from(room).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_peers_keep_their_share() {
        assert_eq!(capacity(1_024, 1), 512);
        assert_eq!(capacity(20_000, 3), 18_464);
        assert_eq!(capacity(60, 1), 30);
    }
}
