//! UNDERPIN.RECOVER: shards that lost most of their copies for good, and what is left of them.
//!
//! ```text
//! UNDERPIN.RECOVER LIST            -> nodes [1], shards [[shard 2, kind kv, node 1, left 1, of 3,
//!                                     until 1766480101042, copy 2:1:7:40:], ...]
//! UNDERPIN.RECOVER TAKE 2,3 2:1:7:40:
//!                                  -> 1: so many go on with that copy, nodes 2 and 3 being lost; - for none
//! ```
//!
//! A copy is named by shard, replica, and the term and index of its last entry, by which its node sees that it
//! is the one that was listed; then come the other replicas that are left, with commas in between.

use super::Resp;
use super::channels::Shown;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::slot::Want;
use super::table::Context;
use api::Call;
use api::channel::{self, Ask};
use api::recover::{Copy, Heir, Stranded, TakeOver, stranded};
use base::{Bytes, Index, NodeId, ReplicaId, ShardId, Term};
use state::redis::args::is;
use std::collections::BTreeSet;
use wire::resp::Out;

/// UNDERPIN.RECOVER LIST | TAKE node[,node ...] copy [copy ...]
pub(super) fn recover(
    _: &mut Conn,
    _: &mut Resp,
    _: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    let (ask, shown) = match &args[1..] {
        [word] if is(word, "list") => (Ask::Copies, Shown::Copies),
        [word, lost, heirs @ ..] if is(word, "take") && !heirs.is_empty() => {
            let lost = match &lost[..] {
                b"-" => Some(Vec::new()),
                lost => numbers(lost).map(|nodes| nodes.into_iter().map(NodeId).collect()),
            };
            let lost =
                lost.ok_or("ERR give the lost nodes as numbers separated by commas, or -")?;
            let heirs = heirs.iter().map(|heir| parse(heir)).collect::<Option<_>>();
            let heirs = heirs.ok_or("ERR name each replica as UNDERPIN.RECOVER LIST shows it")?;
            (Ask::TakeOver(TakeOver { lost, heirs }), Shown::Count)
        }
        _ => return Err(SYNTAX),
    };
    Ok((Call::Channel(Box::new(channel::Call::Ask(ask))), Want::Channel(shown)))
}

fn numbers(text: &[u8]) -> Option<Vec<u64>> {
    let text = std::str::from_utf8(text).ok()?;
    text.split(',').map(|number| number.parse().ok()).collect()
}

fn parse(copy: &[u8]) -> Option<Heir> {
    let mut parts = copy.split(|byte| *byte == b':');
    let mut number = || match numbers(parts.next()?)?[..] {
        [number] => Some(number),
        _ => None,
    };
    let (shard, replica) = (ShardId(number()?), ReplicaId(number()?));
    let (term, last) = (Term(number()?), Index(number()?));
    let others = match parts.next()? {
        b"" => Vec::new(),
        others => numbers(others)?.into_iter().map(ReplicaId).collect(),
    };
    parts.next().is_none().then_some(Heir { shard, replica, term, last, others })
}

fn named(Heir { shard, replica, term, last, others }: &Heir) -> String {
    let others: Vec<String> = others.iter().map(|replica| replica.0.to_string()).collect();
    format!("{}:{}:{}:{}:{}", shard.0, replica.0, term.0, last.0, others.join(","))
}

/// Writes which nodes answered, and what is stranded.
pub(super) fn write(copies: &[Copy], out: &mut Out) {
    let nodes: BTreeSet<NodeId> = copies.iter().map(|copy| copy.node).collect();
    let stranded = stranded(copies);
    out.map(2);
    out.bulk(b"nodes");
    out.array(nodes.len());
    nodes.iter().for_each(|node| out.integer(node.0 as i64));
    out.bulk(b"shards");
    out.array(stranded.len());
    for Stranded { kind, heir, node, stamp, left, voters } in &stranded {
        out.map(7);
        out.bulk(b"shard");
        out.integer(heir.shard.0 as i64);
        out.bulk(b"kind");
        out.bulk(kind.name().as_bytes());
        out.bulk(b"node");
        out.integer(node.0 as i64);
        out.bulk(b"left");
        out.integer(*left as i64);
        out.bulk(b"of");
        out.integer(*voters as i64);
        out.bulk(b"until");
        out.integer(stamp.millis() as i64);
        out.bulk(b"copy");
        out.bulk(named(heir).as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_read_as_it_is_named() {
        for others in [vec![], vec![ReplicaId(5)], vec![ReplicaId(5), ReplicaId(6)]] {
            let (shard, replica) = (ShardId(65_540), ReplicaId(2));
            let heir = Heir { shard, replica, term: Term(3), last: Index(4), others };
            assert_eq!(parse(named(&heir).as_bytes()), Some(heir));
        }
        for wrong in ["", "1:2:3:4", "1:2:3:4:5:6", "1,2:2:3:4:", "1:2:3:x:", "1:2:3:4:5,"] {
            assert_eq!(parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
