//! The coordination tree, as it was at one instant.
//!
//! A client that watches all nodes is told of every change before any answer that shows it. So it reads
//! everything once, reads again what it was told of, and when nothing is left to read its copy is the tree
//! as the last answer found it. A tree may change faster than it can be read. Its copy then has each node
//! as it was at some time after the copy began.
//!
//! Only access lists have no watches, but they have versions. A copied list is that of the snapshot
//! if the node still has its version at some time from the snapshot on. Those nodes that were read last
//! are compared while the tree is paused, and the others afterwards. If one of the others has changed or
//! is gone, its list is in doubt. It is then read again, so the next pause compares it.
//!
//! Nodes that go with a session are left out: their owners are gone when a backup is needed.

use super::file::{Node, Part};
use super::now_ms;
use super::tree::{Access, failed, number};
use super::tree_stats::Stats;
use base::checksum::hash64;
use client::tree::{Lifetime, Stat, TreeClient, TreeError, code};
use cmdline::progress::Progress;
use kit::cli::report::{Failed, say};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// Nodes in one block, on average.
const BLOCK_NODES: u64 = 256;
/// A tree whose versions take longer to read is not compared for every point of an archive.
const QUICK: Duration = Duration::from_millis(500);
/// It is then compared after this many times as long.
const REST_FACTOR: u32 = 50;
/// Bytes after which a block ends.
const BLOCK_BYTES: usize = 1 << 20;
/// Once it was read whole, so long a tree may change faster than it can be read.
const RESTLESS_MAX: Duration = Duration::from_secs(2);
/// The tree is not paused for a copy that has more nodes than this to read.
const BACKLOG_MAX: usize = 1_000;
/// After a pause was too short for the copy, the tree is not paused for so long.
const PAUSE_REST: Duration = Duration::from_secs(600);
/// The kind of event that says that a node's data has changed.
const DATA_CHANGED: i32 = 3;
/// So many nodes are compared while the tree is paused.
const RECENT_MAX: usize = 1_000;
/// The counts below this node change without an event.
const QUOTAS: &str = "/zookeeper/quota/";

/// A copy under way.
#[derive(Default)]
struct Copy {
    /// Each with the [version](acl_version) of its access list, or with an earlier one.
    nodes: BTreeMap<String, (Node, (i64, i32))>,
    /// The nodes that were last read with their access lists.
    recent: VecDeque<String>,
    /// To be read in this round, and in the next.
    left: BTreeSet<String>,
    next: BTreeSet<String>,
    /// Of these only the data has changed.
    changed: BTreeSet<String>,
    /// Of these only the number of children has changed.
    numbers: BTreeSet<String>,
    /// Whether it is not of one instant.
    is_behind: bool,
}

/// A copy that follows the tree.
pub struct Mirror {
    access: Access,
    /// The first watches all nodes.
    clients: Option<(TreeClient, Stats)>,
    copy: Copy,
    /// It has the changes of access lists up to this zxid, and up to this time.
    acls_zxid: i64,
    acls_ms: u64,
    /// The zxid and the time at which it has last followed a snapshot, and the nodes that it has
    /// compared then.
    followed: (i64, u64, BTreeSet<String>),
    /// How long it took to compare all nodes, and the time before which that is not done again.
    comparison: Duration,
    rests_until: Instant,
    /// Whether it may have changes that came after the last snapshot.
    pub is_late: bool,
    /// From when on the tree may be paused for it.
    pauses_at: Instant,
    has_warned: bool,
}

impl Mirror {
    /// It reads nothing yet.
    pub fn new(access: Access) -> Mirror {
        Mirror {
            access,
            clients: None,
            copy: Copy::default(),
            acls_zxid: 0,
            acls_ms: 0,
            followed: Default::default(),
            comparison: Duration::ZERO,
            rests_until: Instant::now(),
            is_late: false,
            pauses_at: Instant::now(),
            has_warned: false,
        }
    }

    /// Whether it can be expected to catch up during a short pause of the tree.
    pub fn is_worth_a_pause(&self) -> bool {
        self.copy.backlog() <= BACKLOG_MAX && self.pauses_at <= Instant::now()
    }

    /// It has not caught up during the longest pause.
    pub fn forgo_pauses(&mut self) {
        self.pauses_at = Instant::now() + PAUSE_REST;
    }

    /// Reads what it can before a snapshot, so that it can [follow](Mirror::follow_snapshot) quickly.
    pub fn prepare(&mut self) -> Result<(), Failed> {
        self.follow()?;
        let (began, began_ms, zxid) = (Instant::now(), now_ms(), self.sync()?);
        if zxid == self.acls_zxid {
            self.acls_ms = began_ms;
            return Ok(());
        }
        let quotas = self.copy.nodes.range(QUOTAS.to_owned()..).map(|it| it.0);
        self.copy.changed.extend(quotas.take_while(|it| it.starts_with(QUOTAS)).cloned());
        if self.rests_until <= began {
            self.compare(&self.copy.except(&BTreeSet::new()))?;
            (self.comparison, self.acls_zxid, self.acls_ms) = (began.elapsed(), zxid, began_ms);
        }
        self.follow()
    }

    /// Brings the copy up to a snapshot, for which the tree should be paused.
    pub fn follow_snapshot(&mut self) -> Result<(), Failed> {
        self.follow()?;
        let (began_ms, zxid) = (now_ms(), self.sync()?);
        let recent = if zxid == self.acls_zxid { BTreeSet::new() } else { self.copy.recent() };
        self.compare(&recent)?;
        if self.copy.backlog() > 0 && !self.copy.is_behind {
            self.follow()?;
        }
        self.followed = (zxid, began_ms, recent);
        Ok(())
    }

    /// Compares the remaining access lists. Returns `false` if one is in doubt, which another
    /// snapshot may resolve.
    pub fn confirm(&mut self) -> Result<bool, Failed> {
        let (zxid, began_ms) = (self.followed.0, self.followed.1);
        if self.acls_zxid < zxid {
            let others = self.copy.except(&self.followed.2);
            if !others.is_empty() && Instant::now() < self.rests_until {
                return Ok(true);
            } else if !self.compare(&others)? {
                return Ok(false);
            }
            (self.acls_zxid, self.acls_ms) = (zxid, began_ms);
        }
        Ok(true)
    }

    /// The time since which it may lack changes of access lists that belong to the last snapshot.
    pub fn acls_lacking_since(&self) -> Option<u64> {
        (self.acls_zxid < self.followed.0).then_some(self.acls_ms)
    }

    /// Whether it may have changes that do not belong to the last snapshot.
    pub fn is_ahead(&self) -> bool {
        self.is_late || self.copy.is_behind
    }

    /// Spares a large tree the next comparisons.
    pub fn rest(&mut self) {
        let took = std::mem::take(&mut self.comparison);
        if took > QUICK {
            self.rests_until = Instant::now() + took * REST_FACTOR;
        }
    }

    /// Keeps the sessions and the watches alive between two points.
    pub fn keep(&mut self) {
        self.clients.take_if(|it| it.1.sync().is_err() || self.copy.catch_up(&mut it.0).is_err());
    }

    /// Makes the copy equal to the tree as it is at some instant of this call, but for access lists.
    fn follow(&mut self) -> Result<(), Failed> {
        self.keep();
        if self.clients.is_some() {
            return Ok(());
        }
        let (mut client, mut stats) = self.access.open_to_read()?;
        (self.acls_ms, self.acls_zxid) = (now_ms(), stats.sync().map_err(|it| failed("/", it))?);
        client.watch("/", true).map_err(|error| failed("/", error))?;
        self.copy = Copy { left: ["/".to_owned()].into(), ..Copy::default() };
        self.copy.catch_up(&mut client)?;
        // Reading a large tree outlasts an idle session.
        if stats.sync().is_err() {
            stats = self.access.open_to_read()?.1;
        }
        self.clients = Some((client, stats));
        Ok(())
    }

    fn sync(&mut self) -> Result<i64, Failed> {
        self.with_stats(|_, stats| stats.sync())
    }

    fn compare(&mut self, paths: &BTreeSet<String>) -> Result<bool, Failed> {
        self.with_stats(|copy, stats| copy.compare(stats, paths))
    }

    fn with_stats<T>(
        &mut self,
        work: impl FnOnce(&mut Copy, &mut Stats) -> Result<T, TreeError>,
    ) -> Result<T, Failed> {
        let (_, stats) = self.clients.as_mut().expect("it has just followed the tree");
        let result = work(&mut self.copy, stats);
        self.clients.take_if(|_| result.is_err());
        result.map_err(|error| failed("/", error))
    }

    /// The copy in blocks, parents first. A block ends after certain paths, so a change leaves the
    /// other blocks as they are.
    pub fn parts(&mut self) -> Vec<Part> {
        self.warn();
        let (mut parts, mut block, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut paths = BTreeSet::from(["/"]);
        for node in self.copy.nodes.values().map(|it| &it.0) {
            // A copy that is behind may have a node whose parent has been deleted or is new.
            if !paths.contains(parent(&node.path)) {
                continue;
            }
            paths.insert(&node.path);
            bytes += node.path.len() + node.data.as_ref().map_or(0, |data| data.len());
            block.push(node.clone());
            if hash64(node.path.as_bytes(), 0).is_multiple_of(BLOCK_NODES) || bytes >= BLOCK_BYTES {
                parts.push(Part::Nodes(std::mem::take(&mut block)));
                bytes = 0;
            }
        }
        parts.extend((!block.is_empty()).then_some(Part::Nodes(block)));
        parts
    }

    fn warn(&mut self) {
        // ZooKeeper shows the hashes in an access list only to those who may change it.
        let is_masked = |acl: &client::tree::Acl| acl.scheme == "digest" && acl.id.ends_with(":x");
        let mut nodes = self.copy.nodes.values().map(|it| &it.0);
        let masked = nodes.find(|node| node.acls.iter().any(is_masked));
        let is_inexact = self.is_ahead() || self.acls_lacking_since().is_some();
        let is_incomplete = masked.is_some() || is_inexact;
        if std::mem::replace(&mut self.has_warned, is_incomplete) {
            return;
        }
        if self.copy.is_behind {
            say(
                "warning: the tree changes faster than it can be read, so it is not of one instant",
            );
        } else if self.is_late {
            say("warning: the tree could not be read during a pause, so it is ahead of the rest");
        } else if is_inexact {
            say("warning: the latest changes of the znodes' ACLs may be missing");
        }
        if let Some(node) = masked {
            say(&format!(
                "warning: access lists such as that of {} are saved without their passwords, so \
                 those users lose their rights in a restore; add digest:super:PASSWORD with \
                 --auth-file",
                node.path
            ));
        }
    }
}

impl Copy {
    /// How many reads it knows to be due.
    fn backlog(&self) -> usize {
        [&self.left, &self.next, &self.numbers, &self.changed].iter().map(|it| it.len()).sum()
    }

    /// The nodes that are compared while the tree is paused.
    fn recent(&self) -> BTreeSet<String> {
        match self.nodes.len() <= RECENT_MAX {
            true => self.nodes.keys().cloned().collect(),
            false => {
                self.recent.iter().filter(|it| self.nodes.contains_key(*it)).cloned().collect()
            }
        }
    }

    /// The nodes other than these.
    fn except(&self, paths: &BTreeSet<String>) -> BTreeSet<String> {
        self.nodes.keys().filter(|it| !paths.contains(*it)).cloned().collect()
    }

    /// Compares nodes with their stats, and plans to read those again that differ. Returns whether
    /// all access lists are the same.
    fn compare(&mut self, stats: &mut Stats, paths: &BTreeSet<String>) -> Result<bool, TreeError> {
        let paths = Vec::from_iter(paths.iter().map(String::as_str));
        let mut are_same = true;
        for (path, stat) in paths.iter().zip(stats.read(&paths)?) {
            let (node, version) = &self.nodes[*path];
            let is_same = stat.as_ref().map(acl_version) == Some(*version);
            // No event tells of a child that this session may not read.
            if !is_same || stat.as_ref().map(number) != Some(node.number) {
                self.next.insert(node.path.clone());
            }
            are_same &= is_same;
        }
        Ok(are_same)
    }

    /// Reads in rounds until nothing is left that it was told of, or until that takes too long.
    fn catch_up(&mut self, client: &mut TreeClient) -> Result<(), Failed> {
        let (mut progress, mut whole_at) = (Progress::new("saved", None).of("node"), None);
        client.sync().map_err(|error| failed("/", error))?;
        loop {
            self.heed(client);
            self.is_behind = self.backlog() > 0;
            if !self.is_behind || whole_at.is_some_and(|at: Instant| at.elapsed() > RESTLESS_MAX) {
                progress.clear();
                return Ok(());
            }
            self.left.append(&mut self.next);
            while let Some(path) = self.left.pop_first() {
                self.read(client, &path).map_err(|error| failed(&path, error))?;
                progress.add(1, 0);
            }
            for path in std::mem::take(&mut self.numbers) {
                self.count(client, &path).map_err(|error| failed(&path, error))?;
            }
            for path in self.changed.clone() {
                self.read_data(client, &path).map_err(|error| failed(&path, error))?;
            }
            whole_at.get_or_insert_with(Instant::now);
        }
    }

    fn read_data(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        match self.nodes.get_mut(path).map(|node| (node, client.read(path))) {
            Some(((node, _), Ok((data, _)))) => node.data = data.map(Into::into),
            Some((_, Err(TreeError::Refused(code::NO_NODE)))) | None => {}
            Some((_, Err(error))) => return Err(error),
        }
        // The answer shows every change that was told before it.
        self.heed(client);
        self.changed.remove(path);
        Ok(())
    }

    fn read(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        match self.look(client, path) {
            // Whoever took it away meanwhile had that told.
            Err(TreeError::Refused(code::NO_NODE)) => drop(self.nodes.remove(path)),
            result => return result,
        }
        Ok(())
    }

    fn look(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        let (data, stat) = client.read(path)?;
        let lifetime = match stat.ephemeral_owner {
            0 => client.lifetime(path)?,
            _ => Lifetime::Ephemeral,
        };
        if lifetime == Lifetime::Ephemeral {
            // It may have taken the place of another node.
            self.nodes.remove(path);
            return Ok(());
        }
        let acls = client.acls(path)?;
        for name in client.children(path)? {
            let child = if path == "/" { format!("/{name}") } else { format!("{path}/{name}") };
            if !self.nodes.contains_key(&child) {
                self.left.insert(child);
            }
        }
        let (path, data, number) = (path.to_owned(), data.map(Into::into), number(&stat));
        self.recent.drain(..self.recent.len().saturating_sub(RECENT_MAX - 1));
        self.recent.push_back(path.clone());
        let node = Node { path, data, acls, number, lifetime };
        self.nodes.insert(node.path.clone(), (node, acl_version(&stat)));
        Ok(())
    }

    fn count(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        if let Some(stat) = client.exists(path)?
            && let Some((node, _)) = self.nodes.get_mut(path)
        {
            node.number = number(&stat);
        }
        Ok(())
    }

    /// Takes note of what was told.
    fn heed(&mut self, client: &mut TreeClient) {
        for event in client.take_events() {
            if event.what == DATA_CHANGED {
                self.changed.insert(event.path);
                continue;
            }
            self.numbers.insert(parent(&event.path).to_owned());
            self.next.insert(event.path);
        }
    }
}

fn parent(path: &str) -> &str {
    path.rfind('/').map_or("/", |slash| &path[..slash.max(1)])
}

/// It changes with every change of a path's access list.
fn acl_version(stat: &Stat) -> (i64, i32) {
    (stat.czxid, stat.aversion)
}
