//! What the gateway learns from the process that hosts it, since a state machine cannot measure it.

use state::kv::Bucket;
use std::time::Duration;

/// The host of the gateway. None of these methods waits.
pub trait Surroundings: std::fmt::Debug + Send + Sync {
    /// The nodes of the cluster. `None` means that they are being asked, which takes a moment.
    fn nodes(&self) -> Option<Vec<Member>>;

    /// Whether clients of this cluster find their nodes through `SENTINEL` or `CLUSTER`.
    fn has_discovering_clients(&self) -> bool;

    /// Notes that a client asks for the replicas. Returns false until the other nodes know that.
    fn add_replica_client(&self, client: u64) -> bool;

    /// Whether a client has lately asked any node for the replicas.
    fn is_replica_client(&self, client: u64) -> bool;

    /// A recent count of the keys, for a request that has waited so long. `None` means that a count
    /// has just begun.
    fn key_counts(&self, waited: Duration) -> Option<Vec<KeyCount>>;

    /// The other nodes' parts of the caches. `None` means that they are being asked.
    fn other_cache_parts(&self) -> Option<Vec<CachePart>> {
        Some(Vec::new())
    }

    /// The lines of `CLIENT LIST` of the other nodes. `None` means that they are being asked.
    fn other_clients(&self) -> Option<String> {
        Some(String::new())
    }

    /// What the process has used since it started.
    fn usage(&self) -> ProcessUsage;

    /// Is told how many errors were sent to clients since the last call.
    fn count_errors(&self, _errors: u64) {}
}

/// A node, as Redis clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its number.
    pub id: u64,
    /// Whether clients should be sent there: it is alive, and neither stopping nor being drained.
    pub takes_clients: bool,
    /// Its Redis port.
    pub resp: Addresses,
    /// Its port that is only a Sentinel.
    pub sentinel: Addresses,
}

/// The advertised hosts and ports of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// Without TLS.
    pub plain: Option<(String, u16)>,
    /// With TLS.
    pub tls: Option<(String, u16)>,
}

/// What one node knows of a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CachePart {
    /// The database or bucket.
    pub bucket: Bucket,
    /// About how many bytes it has in the shards that the node leads.
    pub used_bytes: u64,
    /// Keys that the node has evicted from it since it started.
    pub evicted_keys: u64,
}

/// A line of `INFO keyspace`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyCount {
    /// The database or bucket.
    pub bucket: Bucket,
    /// How many keys it has.
    pub keys: u64,
    /// About how many of them have a TTL.
    pub expiring: u64,
    /// About what is left of those TTLs on average.
    pub ttl_ms_mean: u64,
}

/// What a process has used since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessUsage {
    /// Processor time in user mode and in the kernel, if the system reports it.
    pub cpu: Option<(Duration, Duration)>,
    /// Bytes that the node has received from clients.
    pub received_bytes: u64,
    /// Bytes that it has sent to them.
    pub sent_bytes: u64,
    /// Redis clients that it has turned away at the limit on connections.
    pub rejected_connections: u64,
}
