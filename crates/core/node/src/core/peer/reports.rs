//! What a node tells the others about its machine and about the shards that it leads.

use algorithms::placement::load::{FULL_SHARE, Usage};
use base::codec::{DecodeError, Reader, Writer};
use base::{ReplicaId, ShardId, Term};

/// The sender leads a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub shard: ShardId,
    pub term: Term,
    /// All replicas of the shard. A replica that is not among them is no longer needed.
    pub members: Vec<ReplicaId>,
    /// Those of them that vote.
    pub voters: Vec<ReplicaId>,
}

/// The size and request rate of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub shard: ShardId,
    pub bytes: u64,
    /// Requests a second.
    pub load: u64,
}

pub(crate) fn encode_leads(leads: &[Leadership], out: &mut Writer) {
    out.u32(leads.len() as u32);
    for lead in leads {
        out.u64(lead.shard.0);
        out.u64(lead.term.0);
        for replicas in [&lead.members, &lead.voters] {
            out.u32(replicas.len() as u32);
            replicas.iter().for_each(|replica| out.u64(replica.0));
        }
    }
}

pub(crate) fn decode_leads(r: &mut Reader) -> Result<Vec<Leadership>, DecodeError> {
    let count = r.count(24)?;
    let replicas = |r: &mut Reader| {
        let count = r.count(8)?;
        (0..count).map(|_| Ok(ReplicaId(r.u64()?))).collect::<Result<_, DecodeError>>()
    };
    let lead = |_| {
        let (shard, term) = (ShardId(r.u64()?), Term(r.u64()?));
        Ok(Leadership { shard, term, members: replicas(r)?, voters: replicas(r)? })
    };
    (0..count).map(lead).collect()
}

pub(crate) fn encode_sizes(sizes: &[Size], out: &mut Writer) {
    out.u32(sizes.len() as u32);
    for size in sizes {
        out.u64(size.shard.0);
        out.varint(size.bytes);
        out.varint(size.load);
    }
}

pub(crate) fn decode_sizes(r: &mut Reader) -> Result<Vec<Size>, DecodeError> {
    let count = r.count(10)?;
    let size = |_| Ok(Size { shard: ShardId(r.u64()?), bytes: r.varint()?, load: r.varint()? });
    (0..count).map(size).collect()
}

/// How much of its machine the sender uses, and the share of the leaders' load that it asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeLoad {
    pub usage: Usage,
    pub lead_share: u64,
}

impl NodeLoad {
    pub(super) fn encode(&self, out: &mut Writer) {
        let Usage { cpu_percent, memory_percent, disk_bytes, disk_free_bytes } = self.usage;
        for number in [cpu_percent, memory_percent, disk_bytes, disk_free_bytes, self.lead_share] {
            out.varint(number);
        }
    }

    pub(super) fn decode(r: &mut Reader) -> Result<NodeLoad, DecodeError> {
        let usage = Usage {
            cpu_percent: r.varint()?,
            memory_percent: r.varint()?,
            disk_bytes: r.varint()?,
            disk_free_bytes: r.varint()?,
        };
        match r.varint()? {
            lead_share @ 1..=FULL_SHARE => Ok(NodeLoad { usage, lead_share }),
            _ => Err(DecodeError::Invalid("share of the leaders' load")),
        }
    }
}
