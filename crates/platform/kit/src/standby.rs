//! A cluster that serves no clients: a standby, or a primary that one has replaced.
//!
//! A service needs no code for that. The node closes its listeners, refuses its HTTP routes, and fails
//! the requests of its [database](crate::Context::database), as on a node that is cut off. So nothing in
//! it acts on time or on other systems. Only what a backup or a restore needs goes on, through
//! [`Context::for_maintenance`](crate::Context::for_maintenance).

use handle::db::Bucket;
use std::sync::Arc;
use tokio::sync::watch;

/// The bucket in which archivers, restores and standbys keep their state. No backup has it.
pub const BUCKET: Bucket = Bucket::system("_archive");
/// The route that reads and changes the [`State`].
pub const PATH: &str = "/v1/standby";
/// The key of a standby's progress, as JSON.
pub const PROGRESS: &str = "standby";
/// What clients are told.
pub const REFUSAL: &str = "this cluster is a standby or has been replaced by one; use the primary";

/// Whether a cluster serves clients, and why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It serves them.
    #[default]
    Open,
    /// It follows an archive.
    Standby,
    /// It has stopped following, and stores what is left.
    Promoting,
    /// Its data is complete, and its services raise their counters.
    Opening,
    /// It was the primary.
    Fenced,
}

impl State {
    /// Its stored name.
    pub fn name(self) -> &'static str {
        match self {
            State::Open => "open",
            State::Standby => "standby",
            State::Promoting => "promoting",
            State::Opening => "opening",
            State::Fenced => "fenced",
        }
    }

    /// The inverse of [`State::name`].
    pub fn parse(name: &str) -> Option<State> {
        let all = [State::Open, State::Standby, State::Promoting, State::Opening, State::Fenced];
        all.into_iter().find(|state| state.name() == name)
    }

    /// Whether the services' requests fail.
    pub fn stops_services(self) -> bool {
        !matches!(self, State::Open | State::Opening)
    }
}

/// The state as one node knows it. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Gate(Arc<watch::Sender<State>>);

impl Gate {
    /// The state now.
    pub fn state(&self) -> State {
        *self.0.borrow()
    }

    /// Whether clients are refused.
    pub fn is_closed(&self) -> bool {
        self.state() != State::Open
    }

    /// Whether a [follower](crate::backup::Follower) may write.
    pub fn is_filling(&self) -> bool {
        matches!(self.state(), State::Standby | State::Promoting)
    }

    /// Returns when clients are refused.
    pub async fn until_closed(&self) {
        drop(self.0.subscribe().wait_for(|state| *state != State::Open).await);
    }

    /// Returns when they are served.
    pub async fn until_open(&self) {
        drop(self.0.subscribe().wait_for(|state| *state == State::Open).await);
    }

    /// Only the node calls this.
    pub fn set(&self, state: State) {
        self.0.send_if_modified(|known| std::mem::replace(known, state) != state);
    }
}
