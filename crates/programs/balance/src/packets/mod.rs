//! Packets that the kernel passes on by rules of ours; nothing of them comes here.
//!
//! The rules are nftables'. We give them to one `nft` process that runs as long as we do: its tables
//! are flagged as owned, so that nobody else can change them, and vanish with it, however we end.
//! Changes of the registry replace the rules in one step; connections stay where they are.

mod accept;
mod nft;
mod plan;

pub use accept::Accepting;

use crate::config::Packets;
use crate::registry::Registry;
use nft::Nft;
use plan::Planner;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// How soon refused rules are offered again, and a process that has ended is replaced.
const AGAIN: Duration = Duration::from_secs(1);
/// Changes often come in groups.
const GATHERING: Duration = Duration::from_millis(50);

/// The rules for `packets` as they would be now, to look at.
pub fn rules(packets: &[Packets], registry: &Registry) -> Result<String, String> {
    Planner::default().rules(packets, registry, &network_card)
}

/// Keeps the kernel's rules true while it lives.
#[derive(Debug)]
pub struct Kernel {
    packets: Vec<Packets>,
    registry: Arc<Registry>,
    planner: Planner,
    /// The rules that the kernel has taken.
    now: String,
    process: Nft,
}

impl Kernel {
    /// Sets the rules up, or says why they can't be.
    pub async fn start(packets: &[Packets], registry: &Arc<Registry>) -> Result<Kernel, String> {
        let mut kernel = Kernel {
            packets: Vec::new(),
            registry: Arc::clone(registry),
            planner: Planner::default(),
            now: String::new(),
            process: Nft::start()?,
        };
        kernel.set(packets).await?;
        Ok(kernel)
    }

    /// Makes the rules those of `packets` and the registry, or leaves them as they are and says why.
    pub async fn set(&mut self, packets: &[Packets]) -> Result<(), String> {
        if self.process.has_ended() {
            self.process = Nft::start()?;
            self.now.clear();
        }
        // Nothing is remembered of rules that are refused.
        let mut planner = self.planner.clone();
        let rules = planner.rules(packets, &self.registry, &network_card)?;
        if rules != self.now {
            self.process.apply(&(plan::undo(&self.now) + &rules)).await?;
        }
        (self.packets, self.planner, self.now) = (packets.to_vec(), planner, rules);
        Ok(())
    }

    /// Follows the registry.
    pub async fn follow(kernel: Arc<Mutex<Kernel>>) {
        let mut version = kernel.lock().await.registry.version();
        // The first checks may have come in while the first rules were on their way.
        version.mark_changed();
        let mut told = None;
        loop {
            let changed = tokio::time::timeout(AGAIN, version.changed()).await.is_ok();
            if changed {
                tokio::time::sleep(GATHERING).await;
                version.mark_unchanged();
            }
            let mut kernel = kernel.lock().await;
            if changed || told.is_some() || kernel.process.has_ended() {
                let packets = kernel.packets.clone();
                let problem = kernel.set(&packets).await.err();
                if let Some(problem) = problem.as_ref().filter(|_| problem != told) {
                    tracing::warn!(%problem, "the rules for packets are out of date");
                }
                told = problem;
            }
        }
    }
}

/// The address of an interface's network card.
fn network_card(interface: &str) -> Option<String> {
    let path = Path::new("/sys/class/net").join(interface).join("address");
    std::fs::read_to_string(path).ok().map(|address| address.trim().to_owned())
}
