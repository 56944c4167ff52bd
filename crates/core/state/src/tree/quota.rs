//! Quotas: how many nodes and bytes may lie under a path (ZooKeeper administrator's guide, "quotas").
//!
//! They are nodes themselves. `/zookeeper/quota/app/zookeeper_limits` holds what `/app` may have, as
//! text, and `zookeeper_stats` beside it what it has, which the tree keeps true. Soft limits, which
//! ZooKeeper only warns of, change nothing.

use super::Tree;
use super::path::above;

/// Where quotas lie.
pub const ROOT: &str = "/zookeeper/quota";

/// What a quota allows, or what there is; −1 stands for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amounts {
    /// Nodes.
    pub count: i64,
    /// Bytes of data.
    pub bytes: i64,
}

/// Where what lies under `path` is counted.
pub fn stats_path(path: &str) -> String {
    format!("{ROOT}{path}/zookeeper_stats")
}

fn limits_path(path: &str) -> String {
    format!("{ROOT}{path}/zookeeper_limits")
}

/// The path whose quota or count this node is, if it is one.
pub fn subject(path: &str) -> Option<(&str, bool)> {
    let below = path.strip_prefix(ROOT)?;
    let (subject, is_limit) = match below.strip_suffix("/zookeeper_stats") {
        Some(subject) => (subject, false),
        None => (below.strip_suffix("/zookeeper_limits")?, true),
    };
    Some((subject, is_limit))
}

/// What the data of such a node says: `count=5,bytes=-1=;byteHardLimit=100;countHardLimit=10`. A
/// hard limit is the one that counts.
fn read(data: &[u8], hard: bool) -> Option<Amounts> {
    let mut amounts = Amounts { count: -1, bytes: -1 };
    for pair in std::str::from_utf8(data).ok()?.split([',', ';']).filter(|pair| !pair.is_empty()) {
        let mut parts = pair.split('=');
        let (name, value) = (parts.next()?, parts.next()?);
        let value: i64 = if value.is_empty() { -1 } else { value.parse().ok()? };
        match (name, hard) {
            ("countHardLimit", true) | ("count", false) => amounts.count = value,
            ("byteHardLimit", true) | ("bytes", false) => amounts.bytes = value,
            _ => {}
        }
    }
    Some(amounts)
}

/// Whether such a node may have this data.
pub fn is_valid(data: &[u8]) -> bool {
    read(data, false).is_some()
}

impl Amounts {
    /// As ZooKeeper writes it.
    pub fn text(self) -> String {
        format!("count={},bytes={}", self.count, self.bytes)
    }
}

impl Tree {
    /// The path at or above `path`, nearest to it, that has a quota.
    pub(super) fn with_quota<'a>(&self, path: &'a str) -> Option<&'a str> {
        if self.node(ROOT).is_ok_and(|node| node.life().children == 0) {
            return None;
        }
        let has = |path: &&str| self.node(&limits_path(path)).is_ok();
        let itself = Some(path).filter(|path| *path != "/");
        above(path).chain(itself).filter(has).last()
    }

    /// Whether there may be so many more nodes and bytes under `path`, which has a quota.
    pub(super) fn allows(&self, path: &str, more: Amounts) -> bool {
        let amounts = |path: String, hard| {
            let node = self.node(&path).ok()?;
            read(node.data.as_deref().unwrap_or_default(), hard)
        };
        let limits = amounts(limits_path(path), true);
        let Some((limits, now)) = limits.zip(amounts(stats_path(path), false)) else {
            return true;
        };
        let fits = |more: i64, now: i64, limit: i64| {
            more == 0 || limit < 0 || now.saturating_add(more) <= limit
        };
        fits(more.count, now.count, limits.count) && fits(more.bytes, now.bytes, limits.bytes)
    }

    /// What is counted under `path`, with so much more.
    pub(super) fn counted(&self, path: &str, more: Amounts) -> Option<Amounts> {
        let node = self.node(&stats_path(path)).ok()?;
        let now = read(node.data.as_deref().unwrap_or_default(), false)?;
        // Clients may write there, any number.
        let (count, bytes) =
            (now.count.saturating_add(more.count), now.bytes.saturating_add(more.bytes));
        Some(Amounts { count, bytes })
    }

    /// Counts the node at `path` and all below it.
    pub(super) fn count(&self, path: &str) -> Amounts {
        let mut all = Amounts { count: 0, bytes: 0 };
        self.visit(path, &mut |node| {
            all.count += 1;
            all.bytes += i64::from(node.stat().data_length);
        });
        all
    }
}
