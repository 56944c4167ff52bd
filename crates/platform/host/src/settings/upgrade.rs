//! Before an upgrade is finalized, the nodes keep `notify-keyspace-events` only in memory and tell it
//! to each other, as the previous release does. Afterwards it is stored, so that it lasts.

use super::declared::EVENTS;
use kit::cluster_settings::{self, Change};
use kit::{ClusterVersion, Context};
use runtime::Cluster;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Stores such a value, if the node has one and the settings have not given it any (`has_events`).
/// The next call tries again after a failure.
pub async fn store_events(context: &Context, node: &Cluster, has_events: &AtomicBool) {
    if context.cluster_version() < ClusterVersion::V0_5 || has_events.load(SeqCst) {
        return;
    }
    let events = node.with_node(|node| *node.keyspace_events_mut()).await;
    // A stored value may have reached the node meanwhile, and may have been replaced since.
    let Some(events) = events.filter(|it| it.any() && !has_events.load(SeqCst)) else {
        return;
    };
    let change = Change::of(context.settings(), EVENTS, &events.letters().into());
    let stored =
        cluster_settings::change(context, None, &[change.expect("the letters are valid")]).await;
    if let Err(error) = stored {
        tracing::debug!(%error, "notify-keyspace-events was not stored");
    }
}
