//! What nodes are asked on the worst day: which copies of shards are left, and that some go on without the
//! rest; and what follows from the answers.

use base::codec::{DecodeError, Reader, Writer};
use base::{Index, Membership, NodeId, ReplicaId, ShardId, Stamp, Term};
use state::ShardKind;
use std::collections::{BTreeMap, BTreeSet};

/// A copy of a shard that a node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    /// The shard.
    pub shard: ShardId,
    /// What it is for.
    pub kind: ShardKind,
    /// The node.
    pub node: NodeId,
    /// The replica.
    pub replica: ReplicaId,
    /// Whether it leads, with a quorum behind it.
    pub leads: bool,
    /// The term of the last entry in its log. Of two copies the one with the higher term has more, and of
    /// two with the same term the one with the higher index.
    pub term: Term,
    /// That entry's index; 0 if the copy has nothing.
    pub last: Index,
    /// When it was written, as the shard counts time.
    pub stamp: Stamp,
    /// The shard's members, as far as this copy knows.
    pub membership: Membership,
}

impl Copy {
    /// The shortest takes so many bytes.
    pub const BYTES_MIN: usize = 66;

    /// Whether the node has it, or is only to have it.
    pub fn is_there(&self) -> bool {
        !self.membership.voters.is_empty()
    }

    /// Appends it to `out`, as nodes send it to each other.
    pub fn encode(&self, out: &mut Writer) {
        out.u64(self.shard.0);
        out.u8(kind_byte(self.kind));
        out.u64(self.node.0);
        out.u64(self.replica.0);
        out.bool(self.leads);
        out.u64(self.term.0);
        out.u64(self.last.0);
        out.u64(self.stamp.0);
        self.membership.encode(out);
    }

    /// Reads what `encode` wrote.
    pub fn decode(r: &mut Reader) -> Result<Copy, DecodeError> {
        Ok(Copy {
            shard: ShardId(r.u64()?),
            kind: kind_of(r.u8()?)?,
            node: NodeId(r.u64()?),
            replica: ReplicaId(r.u64()?),
            leads: r.bool()?,
            term: Term(r.u64()?),
            last: Index(r.u64()?),
            stamp: Stamp(r.u64()?),
            membership: Membership::decode(r)?,
        })
    }
}

/// A shard that can elect no leader with the copies that are left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranded {
    /// What it is for.
    pub kind: ShardKind,
    /// The copy that has most.
    pub heir: Survivor,
    /// Its node.
    pub node: NodeId,
    /// Up to when it has everything, as the shard counts time; 0 if nothing is left.
    pub stamp: Stamp,
    /// How many voters are left.
    pub left: usize,
    /// And of how many.
    pub voters: usize,
}

/// Which shards are stranded, given what all nodes that are left have.
pub fn stranded(copies: &[Copy]) -> Vec<Stranded> {
    let mut shards: BTreeMap<ShardId, Vec<&Copy>> = BTreeMap::new();
    copies.iter().for_each(|copy| shards.entry(copy.shard).or_default().push(copy));
    shards.values().filter_map(|copies| strands(copies)).collect()
}

fn strands(copies: &[&Copy]) -> Option<Stranded> {
    let there: BTreeSet<ReplicaId> =
        copies.iter().filter(|copy| copy.is_there()).map(|copy| copy.replica).collect();
    // Of those that only are to have one, any will do.
    let newest = copies.iter().max_by_key(|copy| (copy.is_there(), copy.term, copy.last))?;
    let members = &newest.membership;
    let left = |voter: &ReplicaId| there.contains(voter);
    if copies.iter().any(|copy| copy.leads) || newest.is_there() && has_majority(members, left) {
        return None;
    }
    let others = there.into_iter().filter(|replica| *replica != newest.replica);
    let heir = Survivor {
        shard: newest.shard,
        replica: newest.replica,
        term: newest.term,
        last: newest.last,
        others: others.filter(|replica| members.node_of(*replica).is_some()).collect(),
    };
    let left = |voter: &&ReplicaId| **voter == heir.replica || heir.others.contains(voter);
    Some(Stranded {
        kind: newest.kind,
        node: newest.node,
        stamp: newest.stamp,
        left: members.voters.keys().filter(left).count(),
        voters: members.voters.len(),
        heir,
    })
}

/// Whether those who are left can elect a leader.
pub fn has_majority(members: &Membership, left: impl Fn(&ReplicaId) -> bool) -> bool {
    let sets = [&members.voters, &members.outgoing].into_iter().filter(|set| !set.is_empty());
    sets.into_iter().all(|set| 2 * set.keys().filter(|voter| left(voter)).count() > set.len())
}

/// An operator's word that copies are lost for good, and that shards go on without them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakeOver {
    /// Nodes that are lost with their disks.
    pub lost: Vec<NodeId>,
    /// Copies that become their shard's only voter.
    pub heirs: Vec<Survivor>,
}

/// A copy that a shard goes on with, as it was when somebody chose it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The shard.
    pub shard: ShardId,
    /// The replica.
    pub replica: ReplicaId,
    /// The term of its last entry.
    pub term: Term,
    /// That entry's index.
    pub last: Index,
    /// Copies that are left besides: they learn from it.
    pub others: Vec<ReplicaId>,
}

impl TakeOver {
    /// Appends it to `out`, as nodes send it to each other.
    pub fn encode(&self, out: &mut Writer) {
        out.u32(self.lost.len() as u32);
        self.lost.iter().for_each(|node| out.u64(node.0));
        out.u32(self.heirs.len() as u32);
        for Survivor { shard, replica, term, last, others } in &self.heirs {
            [shard.0, replica.0, term.0, last.0].into_iter().for_each(|word| out.u64(word));
            out.u32(others.len() as u32);
            others.iter().for_each(|replica| out.u64(replica.0));
        }
    }

    /// Reads what `encode` wrote.
    pub fn decode(r: &mut Reader) -> Result<TakeOver, DecodeError> {
        let count = r.count(8)?;
        let lost = (0..count).map(|_| Ok(NodeId(r.u64()?))).collect::<Result<_, DecodeError>>()?;
        let count = r.count(36)?;
        let heir = |_| {
            let (shard, replica) = (ShardId(r.u64()?), ReplicaId(r.u64()?));
            let (term, last) = (Term(r.u64()?), Index(r.u64()?));
            let count = r.count(8)?;
            let others = (0..count).map(|_| Ok(ReplicaId(r.u64()?)));
            Ok(Survivor { shard, replica, term, last, others: others.collect::<Result<_, _>>()? })
        };
        Ok(TakeOver { lost, heirs: (0..count).map(heir).collect::<Result<_, DecodeError>>()? })
    }
}

/// A shard's kind, as logs and messages between nodes have it.
pub fn kind_byte(kind: ShardKind) -> u8 {
    match kind {
        ShardKind::Kv => 0,
        ShardKind::Meta => 1,
        ShardKind::Tree => 2,
        ShardKind::Log => 3,
    }
}

/// The inverse of [`kind_byte`].
pub fn kind_of(byte: u8) -> Result<ShardKind, DecodeError> {
    match byte {
        0 => Ok(ShardKind::Kv),
        1 => Ok(ShardKind::Meta),
        2 => Ok(ShardKind::Tree),
        3 => Ok(ShardKind::Log),
        seen => Err(DecodeError::unknown("kind of a shard", seen)),
    }
}
