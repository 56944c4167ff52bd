//! Encodes the reply to UNDERPIN.RECOVER LIST.

use api::recover::{Copy, Stranded, Survivor, stranded};
use base::NodeId;
use std::collections::BTreeSet;
use wire::resp::Out;

/// Writes which nodes answered, and what is stranded.
pub fn write(copies: &[Copy], out: &mut Out) {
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

pub fn named(Survivor { shard, replica, term, last, others }: &Survivor) -> String {
    let others: Vec<String> = others.iter().map(|replica| replica.0.to_string()).collect();
    format!("{}:{}:{}:{}:{}", shard.0, replica.0, term.0, last.0, others.join(","))
}
