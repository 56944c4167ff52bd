//! UNDERPIN.RECOVER: lists the shards that have permanently lost most of their replicas, and
//! continues them from a surviving one.
//!
//! ```text
//! UNDERPIN.RECOVER LIST            -> nodes [1], shards [[shard 2, kind kv, node 1, left 1, of 3,
//!                                     until 1766480101042, copy 2:1:7:40:], ...]
//! UNDERPIN.RECOVER TAKE 2,3 2:1:7:40:
//!                                  -> 1: the shards recovered; nodes 2 and 3 are lost (- for none)
//! ```
//!
//! A replica is named by its shard, its ID, and the term and index of its last entry, so that its
//! node can check that it is the one that was listed. The other surviving replicas follow,
//! separated by commas.

use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::pubsub::ChannelFormat;
use api::Call;
use api::channel::{self, Ask};
use api::recover::{Survivor, TakeOver};
use base::{Bytes, Index, NodeId, ReplicaId, ShardId, Term};
use state::redis::args::is;

/// UNDERPIN.RECOVER LIST | TAKE node[,node ...] copy [copy ...]
pub fn recover(args: &[Bytes]) -> Plan {
    let (ask, shown) = match &args[1..] {
        [word] if is(word, "list") => (Ask::Leaderless, ChannelFormat::Survivors),
        [word, lost, heirs @ ..] if is(word, "take") && !heirs.is_empty() => {
            let lost = match &lost[..] {
                b"-" => Some(Vec::new()),
                lost => numbers(lost).map(|nodes| nodes.into_iter().map(NodeId).collect()),
            };
            let lost =
                lost.ok_or("ERR give the lost nodes as numbers separated by commas, or -")?;
            let heirs = heirs.iter().map(|heir| parse(heir)).collect::<Option<_>>();
            let heirs = heirs.ok_or("ERR name each replica as UNDERPIN.RECOVER LIST shows it")?;
            (Ask::TakeOver(TakeOver { lost, heirs }), ChannelFormat::Count)
        }
        _ => return Err(SYNTAX),
    };
    Ok((Call::Channel(Box::new(channel::Call::Ask(ask))), Format::Channel(shown)))
}

fn numbers(text: &[u8]) -> Option<Vec<u64>> {
    let text = std::str::from_utf8(text).ok()?;
    text.split(',').map(|number| number.parse().ok()).collect()
}

fn parse(copy: &[u8]) -> Option<Survivor> {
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
    parts.next().is_none().then_some(Survivor { shard, replica, term, last, others })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::reply::recover::named;

    #[test]
    fn a_copy_is_read_as_it_is_named() {
        for others in [vec![], vec![ReplicaId(5)], vec![ReplicaId(5), ReplicaId(6)]] {
            let (shard, replica) = (ShardId(65_540), ReplicaId(2));
            let heir = Survivor { shard, replica, term: Term(3), last: Index(4), others };
            assert_eq!(parse(named(&heir).as_bytes()), Some(heir));
        }
        for wrong in ["", "1:2:3:4", "1:2:3:4:5:6", "1,2:2:3:4:", "1:2:3:x:", "1:2:3:4:5,"] {
            assert_eq!(parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
