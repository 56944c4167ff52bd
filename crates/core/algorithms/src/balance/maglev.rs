//! Maglev's table (Eisenbud and others, NSDI 2016): a large prime number of slots that servers fill
//! in turns, each in an order of its own. Shares are equal to a slot, a look-up is one read, and when
//! a server leaves, few clients of the others move along with its own.

use super::Server;
use super::hash::mix;

/// Slots; over a hundred for each of 600 servers, which keeps shares within a percent.
const SLOTS: u64 = 65_537;
const FREE: u32 = u32::MAX;

#[derive(Clone, Debug, Default)]
pub(super) struct Maglev {
    slots: Vec<u32>,
    built_for: Vec<(u64, u32, bool)>,
}

impl Maglev {
    /// Fills the table with the open servers.
    pub(super) fn build(&mut self, servers: &[Server]) {
        let wanted: Vec<_> =
            servers.iter().map(|server| (server.key, server.weight, server.is_open())).collect();
        if wanted == self.built_for {
            return;
        }
        self.slots.clear();
        let heaviest = servers.iter().filter(|s| s.is_open()).map(|s| u64::from(s.weight)).max();
        if let Some(heaviest) = heaviest {
            self.slots.resize(SLOTS as usize, FREE);
            self.fill(servers, heaviest);
        }
        self.built_for = wanted;
    }

    fn fill(&mut self, servers: &[Server], heaviest: u64) {
        // Each server's next preferred slot, its step to the one after, and what it has saved for a turn.
        let mut preferences: Vec<(u32, u64, u64, u64, u64)> = (0..)
            .zip(servers)
            .filter(|(_, server)| server.is_open())
            .map(|(at, server)| {
                let start = mix(server.key) % SLOTS;
                let step = mix(server.key ^ 0x6d61_676c_6576) % (SLOTS - 1) + 1;
                (at, start, step, u64::from(server.weight), 0)
            })
            .collect();
        let mut left = SLOTS;
        loop {
            for (at, slot, step, weight, saved) in &mut preferences {
                *saved += *weight;
                if *saved < heaviest {
                    continue;
                }
                *saved -= heaviest;
                while self.slots[*slot as usize] != FREE {
                    *slot = (*slot + *step) % SLOTS;
                }
                self.slots[*slot as usize] = *at;
                left -= 1;
                if left == 0 {
                    return;
                }
            }
        }
    }

    /// The server of `client`, then others in an order of the client's own.
    pub(super) fn walk(&self, client: u64) -> impl Iterator<Item = usize> {
        // A prime number of slots: any step visits all of them.
        let step = mix(client) % (SLOTS - 1) + 1;
        (0..self.slots.len() as u64)
            .map(move |n| self.slots[((client % SLOTS + n * step) % SLOTS) as usize] as usize)
    }
}
