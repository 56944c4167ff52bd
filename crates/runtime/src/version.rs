//! What follows outside the node's core when the cluster version rises.

use crate::metrics::Metrics;
use base::ClusterVersion;
use std::path::Path;
use storage::directory::{self, DirectoryError};
use storage::disk::RealDisk;

/// The cluster version as other threads see it.
pub(crate) fn published(metrics: &Metrics) -> ClusterVersion {
    ClusterVersion::of_level(u32::try_from(metrics.cluster_version.get()).unwrap_or(0))
}

/// Tells the other threads of a new version, and closes the data directory to earlier releases.
pub(crate) fn publish(version: ClusterVersion, metrics: &Metrics, data: &Path) {
    if version <= published(metrics) {
        return;
    }
    metrics.cluster_version.set(version.level().into());
    let mut disk = RealDisk::new(data);
    tokio::task::spawn_blocking(move || match directory::finalize(&mut disk) {
        // A test may run a node without a real directory.
        Ok(()) | Err(DirectoryError::NotFormatted { .. }) => {}
        Err(error) => tracing::warn!(%error, "the directory's format is raised at the next start"),
    });
}
