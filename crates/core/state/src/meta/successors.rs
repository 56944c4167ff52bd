//! The ids of the replicas of the databases that follow each other in one data directory.
//!
//! The first one is the node's number or its directory's incarnation. A successor counts up the highest
//! 16 bits, so the others still say whose it is.

use base::ReplicaId;

const COUNT_SHIFT: u32 = 48;

/// The replica that takes the place of this one.
pub fn successor(replica: ReplicaId) -> ReplicaId {
    ReplicaId(replica.0.wrapping_add(1 << COUNT_SHIFT))
}

/// Whether `later` is among the successors of `earlier`. The count may have wrapped around.
pub fn succeeds(later: ReplicaId, earlier: ReplicaId) -> bool {
    let distance = later.0.wrapping_sub(earlier.0).cast_signed();
    distance > 0 && distance.trailing_zeros() >= COUNT_SHIFT
}
