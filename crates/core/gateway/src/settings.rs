//! The cluster's settings, as far as the gateways obey and change them.
//!
//! The host keeps them. A gateway takes over their values when it is told to review its clients'
//! rights, and before each request until the host has read them for the first time.

use crate::resp::Discovery;
use base::ConnId;
use state::keyspace::events::Events;
use std::sync::Arc;
use std::time::Duration;

/// The host's side of the settings. None of these methods waits.
pub trait ClusterSettings: std::fmt::Debug + Send + Sync {
    /// How far the node has come with its first reading.
    fn progress(&self) -> Progress;

    /// A number that changes with the values. It is never 0.
    fn generation(&self) -> u64;

    /// The values now.
    fn values(&self) -> Values;

    /// Whether a parameter of `CONFIG SET` is a setting of the cluster or of the node's file.
    fn has_parameter(&self, name: &str) -> bool;

    /// Stores such parameters for a connection. `None` means that it is under way, so ask again.
    fn store(&self, conn: ConnId, parameters: &[Parameter]) -> Option<Outcome>;

    /// Forgets the outcome that a closed connection has not fetched.
    fn forget(&self, conn: ConnId);
}

/// How far a node has come with its first reading of the stored settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It is about to have them, so clients wait.
    Reading,
    /// It reaches no majority, and serves with the values that it had when it last ran.
    CutOff,
    /// It no longer makes clients wait.
    Done,
}

/// The values of the settings that the gateways obey. Their options describe them.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each is an option of a gateway or of their policy")]
pub struct Values {
    pub value_bytes_max: usize,
    pub timeout: Duration,
    pub discovery: Discovery,
    /// `None` until somebody has set them.
    pub keyspace_events: Option<Events>,
    pub traced_one_in: u64,
    pub audit_skips_key_writes: bool,
    pub tick_ms: u32,
    pub linearizable: bool,
    pub quotas_bind: bool,
    pub frame_bytes_max: usize,
}

/// A parameter of `CONFIG SET` with its new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: String,
}

/// What has become of parameters that were to be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// They are stored, and in force.
    Stored,
    /// They are valid, but the cluster stores no settings before its upgrade is finalized.
    NotFinalized,
    /// They were refused, or their fate is unknown.
    Failed {
        /// The parameter that is to blame, or the first one.
        name: String,
        /// The reason.
        why: String,
    },
}

/// What one gateway knows of the settings.
#[derive(Debug)]
pub(crate) struct Follower {
    source: Option<Arc<dyn ClusterSettings>>,
    generation: u64,
    progress: Progress,
}

impl Follower {
    pub fn new(source: Option<Arc<dyn ClusterSettings>>) -> Follower {
        let progress = if source.is_some() { Progress::Reading } else { Progress::Done };
        Follower { source, generation: 0, progress }
    }

    /// Whether the first reading was still missing at the last look.
    #[inline]
    pub fn is_starting(&self) -> bool {
        self.progress != Progress::Done
    }

    /// Whether requests must wait for that reading.
    #[inline]
    pub fn holds_requests(&self) -> bool {
        self.progress == Progress::Reading
    }

    /// Looks at the settings, and returns their values if they have changed.
    pub fn news(&mut self) -> Option<Values> {
        let source = self.source.as_ref()?;
        // In this order, the values are at least as new as the progress says.
        self.progress = source.progress();
        let generation = source.generation();
        (std::mem::replace(&mut self.generation, generation) != generation).then(|| source.values())
    }
}
