//! What nodes ask and tell each other about shards that not all of them know.

use base::codec::{DecodeError, Reader, Writer};
use base::{NodeId, ShardId};
use state::meta::Entry;

/// See the [module](self).
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ShardsMessage {
    /// The receiver is to announce those of these shards that it leads.
    WhoLeads(Vec<ShardId>),
    /// The sender's link has come up, so its answers to `WhoLeads` may have been lost.
    AskAgain,
    /// The sender needs the entries of these shards.
    Find(Vec<ShardId>),
    /// The answer, as of a version of the index.
    Found { version: u64, entries: Vec<Entry>, dropped: Vec<ShardId> },
    /// In how many shards each draining node may still vote.
    Left(Vec<(NodeId, u64)>),
    /// A client of the sender needs a local replica of the databases or of the tree.
    WantReplica(ShardId),
}

impl ShardsMessage {
    pub(super) fn encode(&self, out: &mut Writer) {
        match self {
            ShardsMessage::WhoLeads(shards) => {
                out.u8(0);
                encode_shards(shards, out);
            }
            ShardsMessage::Find(shards) => {
                out.u8(1);
                encode_shards(shards, out);
            }
            ShardsMessage::Found { version, entries, dropped } => {
                out.u8(2);
                out.u64(*version);
                Entry::encode_all(entries, out);
                encode_shards(dropped, out);
            }
            ShardsMessage::Left(nodes) => {
                out.u8(3);
                out.u32(nodes.len() as u32);
                nodes.iter().flat_map(|(node, left)| [node.0, *left]).for_each(|it| out.u64(it));
            }
            ShardsMessage::WantReplica(shard) => {
                out.u8(4);
                out.u64(shard.0);
            }
            ShardsMessage::AskAgain => out.u8(5),
        }
    }

    pub(super) fn decode(r: &mut Reader) -> Result<ShardsMessage, DecodeError> {
        Ok(match r.u8()? {
            0 => ShardsMessage::WhoLeads(decode_shards(r)?),
            1 => ShardsMessage::Find(decode_shards(r)?),
            2 => ShardsMessage::Found {
                version: r.u64()?,
                entries: Entry::decode_all(r)?,
                dropped: decode_shards(r)?,
            },
            3 => {
                let nodes = (0..r.count(16)?).map(|_| Ok((NodeId(r.u64()?), r.u64()?)));
                ShardsMessage::Left(nodes.collect::<Result<_, DecodeError>>()?)
            }
            4 => ShardsMessage::WantReplica(ShardId(r.u64()?)),
            5 => ShardsMessage::AskAgain,
            seen => return Err(DecodeError::unknown("message about shards", seen)),
        })
    }
}

fn encode_shards(shards: &[ShardId], out: &mut Writer) {
    out.u32(shards.len() as u32);
    shards.iter().for_each(|shard| out.u64(shard.0));
}

fn decode_shards(r: &mut Reader) -> Result<Vec<ShardId>, DecodeError> {
    (0..r.count(8)?).map(|_| r.u64().map(ShardId)).collect()
}
