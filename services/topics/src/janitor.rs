//! Work on topics that no client asks for. The live node with the lowest number does it. All of it
//! is safe on several nodes at once, so it needs no election.

use crate::{Result, Topics};
use kit::Context;
use std::time::Duration;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(30);
/// By this time after a topic's deletion, no node is still creating its logs.
const DELETION_SETTLES_MS: u64 = 120_000;

pub async fn run(context: Context, topics: Topics) {
    loop {
        context.database().sleep(PAUSE).await;
        let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
        if first == Some(context.node())
            && let Err(error) = tidy(&topics).await
        {
            tracing::debug!(%error, "could not tidy the topics");
        }
    }
}

/// Finishes the creations, changes and deletions that were interrupted.
pub async fn tidy(topics: &Topics) -> Result<()> {
    let (catalog, groups) = (topics.catalog(), topics.groups());
    let settled_ms = topics.now_ms().await?.saturating_sub(DELETION_SETTLES_MS);
    let deleted = catalog.deleted_before(settled_ms).await?;
    if !deleted.is_empty() {
        for (name, _) in groups.list().await? {
            groups.forget_topics(&name, &deleted).await?;
        }
    }
    for id in deleted {
        catalog.purge(id).await?;
    }
    for topic in catalog.list().await?.iter().filter(|topic| topic.pending) {
        catalog.provision(&topic.name).await?;
    }
    Ok(())
}
