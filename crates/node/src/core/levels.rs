//! Apply levels: which version of the software every node of the cluster has at least.
//!
//! A feature that puts something new into a log or a message is used only once the cluster's apply
//! level has reached the feature's.

/// The apply level that this build supports: logs hold only what every node can apply.
pub(crate) const APPLY_LEVEL: u32 = 22;
/// The apply level from which on logs may hold commands about ids.
pub(crate) const IDS_LEVEL: u32 = 2;
/// The apply level from which on logs may hold rows that a leader computed, and keys other types than
/// strings.
pub(crate) const COMPUTED_LEVEL: u32 = 3;
/// The apply level from which on a tree's log may raise numbers of children, and hold changes that quotas
/// don't bind; and namespaces of ids may be asked for in two forms.
pub(crate) const TREE_LEVEL: u32 = 3;
/// The apply level from which on nodes may come and go.
pub(crate) const MEMBERS_LEVEL: u32 = 4;
/// The apply level from which on there may be buckets without a leader.
pub(crate) const LEADERLESS_LEVEL: u32 = 5;
/// The apply level from which on buckets may have shards of their own.
pub(crate) const SHARDS_LEVEL: u32 = 6;
/// The apply level from which on an entry of a log may come in parts.
pub(crate) const PARTS_LEVEL: u32 = 7;
/// The apply level from which on nodes tell each other what is traced.
pub(crate) const TRACES_LEVEL: u32 = 7;
/// The apply level from which on all shards can be seen as of one moment.
pub(crate) const SNAPSHOT_READS_LEVEL: u32 = 8;
/// The apply level from which on nodes may have zones.
pub(crate) const ZONES_LEVEL: u32 = 8;
/// The apply level from which on ranges of keys are watched and guarded on any shard.
pub(crate) const RANGES_LEVEL: u32 = 8;
/// From here on values of a moment can be read in slices.
pub(crate) const SLICES_LEVEL: u32 = 9;
/// The apply level from which on log entries carry receipts for forwarded writes.
pub(crate) const RECEIPTS_LEVEL: u32 = 10;
/// The apply level from which on any reason for a refusal passes between nodes.
pub(crate) const REASONS_LEVEL: u32 = 10;
/// The apply level from which on channels may travel over a multicast tree.
pub(crate) const MULTICAST_LEVEL: u32 = 11;
/// The apply level from which on the Raft messages of several shards may share a frame.
pub(crate) const RAFT_FRAMES_LEVEL: u32 = 11;
/// The apply level from which on nodes report how much of their machines they use.
pub(crate) const USAGE_LEVEL: u32 = 12;
/// The apply level from which on a write to a `log` shard may have a condition.
pub(crate) const LOG_CONDITIONS_LEVEL: u32 = 14;
/// The apply level from which on a node can time out a command that is blocked at another one.
pub(crate) const UNBLOCK_LEVEL: u32 = 15;
/// The apply level from which on nodes tell each other how many subscribers they have.
pub(crate) const SUBSCRIBERS_LEVEL: u32 = 15;
/// The apply level from which on logs and the tree can pause for a snapshot.
pub(crate) const CUTS_LEVEL: u32 = 18;
/// The apply level from which on shards are asked to read ranges backwards.
pub(crate) const REVERSE_LEVEL: u32 = 19;
/// The apply level from which on a request for locks says how many its transaction has already.
pub(crate) const HELD_LOCKS_LEVEL: u32 = 21;
/// The apply level from which on a deletion of logs may have a condition.
pub(crate) const DROP_CONDITIONS_LEVEL: u32 = 22;

/// The peer protocol's and the log's versions that this build speaks.
pub(crate) const PROTOCOL: (u32, u32) = (1, 1);
