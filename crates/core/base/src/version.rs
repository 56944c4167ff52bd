//! The cluster version: the one gate for everything new that a release stores or sends.
//!
//! Nodes run beside those of the previous release, and can go back to it until the upgrade is
//! finalized. So code that writes something which that release cannot read, into a log, a row, a
//! local file or a message, first checks that the cluster version has reached its own release. The
//! version lies in the `meta` shard, and never goes back.

use std::fmt;

/// The release whose formats the cluster may use. Its number is the *apply level* in `meta`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ClusterVersion {
    /// Also what a node assumes until it has read the cluster's map.
    #[default]
    V0_4 = 24,
    /// This release.
    V0_5 = 25,
}

impl ClusterVersion {
    /// The oldest release that may be a peer of this one.
    pub const PREVIOUS: ClusterVersion = ClusterVersion::V0_4;
    /// This release.
    pub const LATEST: ClusterVersion = ClusterVersion::V0_5;

    /// The version of a cluster at this apply level. Lower levels count as the previous release,
    /// since older data rises to its level at once.
    pub fn of_level(level: u32) -> ClusterVersion {
        if level >= Self::LATEST.level() { Self::LATEST } else { Self::PREVIOUS }
    }

    /// Its apply level.
    pub const fn level(self) -> u32 {
        self as u32
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ClusterVersion::V0_4 => "0.4",
            ClusterVersion::V0_5 => "0.5",
        })
    }
}
