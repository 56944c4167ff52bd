//! Splits and lists the shards that hold SQL's data.
//!
//! No statement splits a table, so this module spells keys as `sql-store` and `sql-query` lay them
//! out. [`expect_writes`] notices when that layout has changed.

use std::collections::BTreeMap;
use std::io;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::resp::{self, Reply};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// The first key after all tables. The manager's own records begin here.
pub const RECORDS: &[u8] = b"e";
/// The number of slots, in which commits are recorded with their events.
const SLOTS: usize = 64;
/// More log entries than a shard gets from a change of its leader.
const WRITES_MIN: u64 = 5;

/// One shard. Nodes are counted from 0.
#[derive(Clone, Debug)]
pub struct Shard {
    /// Its number.
    pub id: i64,
    /// The nodes that have a replica.
    pub nodes: Vec<usize>,
    /// Its leader, if one is known.
    pub leader: Option<usize>,
    /// The requests a second that its leader has reported.
    pub requests: i64,
    is_changing: bool,
}

/// The key of a row with an integer as its primary key. A new cluster numbers its tables from 1.
pub fn row_key(table: u64, id: u64) -> Vec<u8> {
    let digits = &id.to_be_bytes()[id.leading_zeros() as usize / 8..];
    [&index_key(table, 0)[..], &[0x80 + digits.len() as u8], digits].concat()
}

/// The first key of an index. The rows are index 0.
pub fn index_key(table: u64, index: u32) -> Vec<u8> {
    [&b"dt"[..], &table.to_be_bytes(), &index.to_be_bytes()].concat()
}

/// The first key of one of several equal parts of the slots.
pub fn slots_key(part: usize, parts: usize) -> Vec<u8> {
    vec![b'w', (part * SLOTS / parts) as u8]
}

/// The shards in the order of their keys.
pub fn list(nodes: &SqlServers) -> io::Result<Vec<Shard>> {
    let mut conn = resp::Conn::open(nodes.servers.address(0), wait::READY)?;
    let listed = conn.call(&["UNDERPIN.SHARD", "LIST"])?;
    if let Reply::Error(text) = listed {
        return Err(io::Error::other(text));
    }
    let is_sql = |shard: &&Reply| shard.field("bucket").is_some_and(|it| it.text() == "_sql");
    Ok(listed.items().iter().filter(is_sql).filter_map(read).collect())
}

/// Makes each key the first of a shard. The cluster places the new shards on its nodes in turn.
pub fn split(nodes: &SqlServers, keys: &[Vec<u8>]) {
    keys.iter().for_each(|key| nodes.split_sql_shard_at(0, key));
    wait::until("the splits", wait::READY, || {
        let all = list(nodes).ok().filter(|all| all.len() > keys.len())?;
        all.iter().all(|it| !it.is_changing && it.leader.is_some()).then_some(())
    });
}

/// Runs `work`, and fails unless it has written to every shard that was there before.
pub fn expect_writes<T>(nodes: &SqlServers, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let (shards, before) = (list(nodes)?, applied(nodes));
    let result = work()?;
    let after = applied(nodes);
    let index = |of: &BTreeMap<i64, u64>, shard: &Shard| of.get(&shard.id).copied().unwrap_or(0);
    match shards.iter().find(|it| index(&after, it) < index(&before, it) + WRITES_MIN) {
        None => Ok(result),
        Some(Shard { id, .. }) => Err(io::Error::other(format!(
            "shard {id} got no writes: its split has missed the data"
        ))),
    }
}

/// The highest log index that a replica of each shard has applied.
fn applied(nodes: &SqlServers) -> BTreeMap<i64, u64> {
    let mut highest = BTreeMap::new();
    for status in nodes.servers.addresses().into_iter().filter_map(cluster::status) {
        for replica in status["shards"].as_array().into_iter().flatten() {
            let index = highest.entry(replica["shard"].as_i64().unwrap_or(0)).or_insert(0);
            *index = replica["applied"].as_u64().unwrap_or(0).max(*index);
        }
    }
    highest
}

fn read(shard: &Reply) -> Option<Shard> {
    let number = |name| shard.field(name).and_then(Reply::number);
    let node = |node: &Reply| usize::try_from(node.number()? - 1).ok();
    Some(Shard {
        id: number("shard")?,
        nodes: shard.field("nodes")?.items().iter().filter_map(node).collect(),
        leader: shard.field("leader").and_then(node),
        requests: number("requests")?,
        is_changing: number("split-from").is_some() || number("moving") == Some(1),
    })
}
