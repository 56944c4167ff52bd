//! An operator who moves shards from node to node, and who looks whether walks over their bucket still find
//! every key that it has left there.

use super::{Histories, Outcome, Work, command};
use base::time::SECOND;
use base::{Bytes, Random};
use std::collections::BTreeSet;
use wire::resp::Value;

/// Keys that it leaves, at most.
const KEYS: u64 = 40;
/// Nodes that a world may have; one that it has not is refused.
const NODES: u64 = 5;

/// The client.
#[derive(Default)]
pub struct Mover {
    asked: Asked,
    /// Keys whose writes were acknowledged.
    left: BTreeSet<Bytes>,
    /// Shards with their nodes, if they were just listed.
    shards: Vec<(i64, Vec<i64>)>,
    moves_at: u64,
    lost: Option<String>,
    wrong: Option<String>,
}

#[derive(Default)]
enum Asked {
    #[default]
    Nothing,
    Set(Bytes),
    Keys,
    Shards,
}

impl Mover {
    /// Some shard is merged into the one before it, or one of its replicas goes to a node that has none.
    fn move_one(&mut self, random: &mut Random) -> Option<Vec<Bytes>> {
        let (shard, mut nodes) = random.pick(&std::mem::take(&mut self.shards))?.clone();
        if random.chance(1, 2) {
            return Some(command(&["UNDERPIN.SHARD", "MERGE", &shard.to_string()]));
        }
        let free: Vec<i64> = (1..=NODES as i64).filter(|node| !nodes.contains(node)).collect();
        let leaves = random.below(nodes.len() as u64) as usize;
        nodes[leaves] = *random.pick(&free)?;
        let mut words = command(&["UNDERPIN.SHARD", "MOVE", &shard.to_string()]);
        words.extend(nodes.iter().map(|node| Bytes::from(node.to_string())));
        Some(words)
    }
}

impl Work for Mover {
    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        if peace {
            return None;
        }
        if let Some(words) = self.move_one(random) {
            return Some(words);
        }
        let key = format!("{}:left", random.below(KEYS));
        let (asked, words) = if self.moves_at <= now {
            self.moves_at = now + random.below(2 * SECOND);
            (Asked::Shards, command(&["UNDERPIN.SHARD", "LIST"]))
        } else if random.chance(1, 3) {
            (Asked::Keys, command(&["KEYS", "*:left"]))
        } else {
            (Asked::Set(key.clone().into()), command(&["SET", &key, "here"]))
        };
        self.asked = asked;
        Some(words)
    }

    fn outcome(&mut self, _: u64, outcome: Outcome) {
        match (std::mem::take(&mut self.asked), outcome) {
            (Asked::Set(key), Outcome::Reply(Value::Simple(_))) => drop(self.left.insert(key)),
            (Asked::Shards, Outcome::Reply(Value::Array(shards))) => {
                self.shards = shards.iter().filter_map(placed).collect();
            }
            (Asked::Keys, Outcome::Reply(Value::Array(keys))) => {
                let times = |key: &Bytes| keys.iter().filter(|it| it.bytes() == Some(key)).count();
                let told = |key| format!("a walk over shards found {key:?} {} times", times(key));
                self.lost = self.left.iter().find(|key| times(key) == 0).map(told);
                self.wrong = self.left.iter().find(|key| times(key) > 1).map(told);
            }
            _ => {}
        }
    }

    fn finished(&self) -> bool {
        true
    }

    fn lost(&mut self) -> Option<String> {
        self.lost.take()
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, _: &mut Histories) {}
}

/// A shard's number and nodes, as UNDERPIN.SHARD LIST tells them.
fn placed(shard: &Value) -> Option<(i64, Vec<i64>)> {
    let Value::Array(pairs) = shard else { return None };
    let field = |name| pairs.chunks(2).find(|pair| pair[0].text() == Some(name))?.get(1);
    let Value::Array(nodes) = field("nodes")? else { return None };
    Some((field("shard")?.integer()?, nodes.iter().filter_map(Value::integer).collect()))
}
