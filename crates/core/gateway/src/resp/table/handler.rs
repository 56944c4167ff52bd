//! How each command is run. The table only names the handlers, so that it depends on none of them;
//! `dispatch` maps each name to its function.

use base::Bytes;
use state::redis::{self, Plan};

/// A command.
pub type Spec = state::keyspace::spec::Spec<Run>;

/// How a command is run.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// An operation of the key-value service; may be part of a transaction.
    Op(fn(&redis::Context, &[Bytes]) -> Plan),
    /// A command that the shard's leader runs; may be part of a transaction.
    Data,
    /// Another call of the node; can't be part of a transaction.
    Call(CallCommand),
    /// Answered by the connection; in a transaction, when that is executed.
    Local(LocalCommand),
    /// Changes how the connection goes on; never queued in a transaction.
    Flow(FlowCommand),
}

/// The commands that the gateway answers by itself.
#[derive(Clone, Copy, Debug)]
pub enum LocalCommand {
    AclCat,
    AclDryrun,
    AclGenpass,
    AclGetuser,
    AclList,
    AclLog,
    AclTree,
    AclUsers,
    AclWhoami,
    Accept,
    AcceptSwitch,
    Bgsave,
    DebugError,
    Doctor,
    EmptyList,
    Failover,
    Lastsave,
    Lolwut,
    Cluster,
    ClusterAccept,
    Sentinel,
    NoModules,
    Replicaof,
    Rewrite,
    Role,
    Shutdown,
    Quorum,
    ClientGetname,
    ClientId,
    ClientInfo,
    ClientKill,
    ClientList,
    ClientNoEvict,
    ClientReply,
    ClientSetinfo,
    ClientSetname,
    CommandAll,
    CommandCount,
    CommandDocs,
    CommandGetkeys,
    CommandInfo,
    CommandList,
    Help,
    ConfigGet,
    ConfigResetstat,
    ConfigRewrite,
    Auth,
    Echo,
    Hello,
    Ping,
    Select,
    Time,
    Consistency,
    LatencyDoctor,
    LatencyGraph,
    LatencyHistogram,
    LatencyHistory,
    LatencyLatest,
    LatencyReset,
    Pause,
    Unpause,
    SlowlogGet,
    SlowlogLen,
    SlowlogReset,
    TraceOff,
    TraceStart,
    TrackingGetredir,
    TrackingInfo,
    Unwatch,
}

/// The commands that become one call to the node.
#[derive(Clone, Copy, Debug)]
pub enum CallCommand {
    Swapdb,
    Bucket,
    ConfigSet,
    Token,
    IdsCreate,
    IdsEpoch,
    IdsExplain,
    IdsInfo,
    IdsNames,
    IdsNext,
    IdsRange,
    IdsSkip,
    IdsSupply,
    MembersNode,
    MembersReplace,
    PubsubCounts,
    PubsubNames,
    PubsubPatterns,
    Subscribe,
    Unsubscribe,
    Recover,
    Dbsize,
    Keys,
    LockScan,
    Randomkey,
    Scan,
    Session,
    Range,
    Shard,
    SnapshotAllBuckets,
    SnapshotOneBucket,
    Info,
    Status,
    StatusMemory,
    Transfer,
    Wait,
    Waitaof,
    TraceGet,
    Tracking,
    TrackingCaching,
    WatchKeys,
}

/// The commands that change how the connection continues.
#[derive(Clone, Copy, Debug)]
pub enum FlowCommand {
    DebugSleep,
    Discard,
    Exec,
    Fenced,
    Guard,
    Monitor,
    Multi,
    Once,
    Quit,
    Reset,
    Unblock,
    Watch,
}
