//! What follows outside the node's core when the cluster version rises.

use crate::metrics::Metrics;
use base::ClusterVersion;
use std::path::Path;
use std::sync::Mutex;
use storage::directory::{self, DirectoryError};
use storage::disk::RealDisk;

/// The cluster version as other threads see it.
pub(crate) fn published(metrics: &Metrics) -> ClusterVersion {
    ClusterVersion::of_level(u32::try_from(metrics.cluster_version.get()).unwrap_or(0))
}

/// Whether this process or an earlier one has seen the cluster at the previous release's version or
/// above. Until then, [`published`] only assumes that.
pub(crate) fn is_known(metrics: &Metrics, data: &Path) -> bool {
    metrics.cluster_version.get() > 0
        || directory::has_reached(&mut RealDisk::new(data), ClusterVersion::PREVIOUS)
            .is_ok_and(|has_reached| has_reached)
}

/// Tells the other threads of a new version, and closes the data directory to earlier releases.
pub(crate) fn publish(version: ClusterVersion, metrics: &Metrics, data: &Path) {
    if metrics.cluster_version.get() >= version.level().into() {
        return;
    }
    metrics.cluster_version.set(version.level().into());
    let mut disk = RealDisk::new(data);
    tokio::task::spawn_blocking(move || {
        // The data of an older release rises by two versions in quick succession.
        static RAISING: Mutex<()> = Mutex::new(());
        let _raising = RAISING.lock();
        match directory::raise_format(&mut disk, version) {
            // A test may run a node without a real directory.
            Ok(()) | Err(DirectoryError::NotFormatted { .. }) => {}
            Err(error) => tracing::warn!(%error, "the directory's format rises at the next start"),
        }
    });
}
