//! What must happen although no client asks for it. All of it is safe on several nodes at once.

use crate::broker::Broker;
use crate::wire::Code;
use std::sync::Arc;
use std::time::Duration;

/// How often open transactions are checked for their timeouts.
const WHILE_OPEN: Duration = Duration::from_secs(1);
/// How often a node with clients looks for open transactions.
const WHILE_USED: Duration = Duration::from_secs(3);
/// How often a node looks for work that a dead node has left.
const IDLE: Duration = Duration::from_secs(60);
/// How often a node checks whether a broker that was down is back.
const OUTAGE_CHECK: Duration = Duration::from_secs(1);

/// Notes when outages end. Requests alone would miss that a broker was back between two. Listing
/// the nodes sends messages, so an idle node only looks for new outages when it sweeps its groups.
pub async fn outages(broker: Arc<Broker>) {
    loop {
        broker.db.sleep(OUTAGE_CHECK).await;
        if !broker.outages.is_empty() {
            broker.outages.observe(&broker.context.nodes().await, broker.db.now());
        }
    }
}

/// Ends the transactions whose time is over. While any is open, each node that has served a client
/// checks each second. A node without clients only looks once a minute.
pub async fn transactions(broker: Arc<Broker>) {
    loop {
        if broker.metrics.requests.get() == 0 {
            broker.db.within(IDLE, broker.first_client.notified()).await;
        }
        loop {
            let result = broker.transactions.sweep().await;
            if let Err(Code(code)) = result {
                tracing::debug!(code, "could not sweep Kafka's transactions");
            }
            broker.db.sleep(if result == Ok(true) { WHILE_OPEN } else { WHILE_USED }).await;
            if result != Ok(true) {
                break;
            }
        }
    }
}

/// Loads the groups that have members, so that those expire even if none of them finds the new
/// coordinator, and deletes the groups that have long been unused.
pub async fn groups(broker: Arc<Broker>) {
    loop {
        broker.db.sleep(IDLE).await;
        if let Err(Code(code)) = sweep_groups(&broker).await {
            tracing::debug!(code, "could not sweep Kafka's groups");
        }
    }
}

async fn sweep_groups(broker: &Broker) -> Result<(), Code> {
    let nodes = broker.context.nodes().await;
    if crate::brokers::coordinator(&nodes, "").is_none() {
        return Ok(());
    }
    broker.outages.observe(&nodes, broker.db.now());
    for (name, group) in broker.topics.groups().list().await? {
        let is_kafkas = matches!(group.kind.as_str(), "classic" | "consumer");
        if !is_kafkas || !broker.groups.coordinates(&name).await {
            continue;
        }
        let since_ms =
            broker.topics.now_ms().await?.saturating_sub(broker.options.get().offsets_retention_ms);
        if group.members > 0 {
            broker.groups.step(&name, |_| Ok(())).await?;
        } else if group.changed_ms < since_ms {
            broker.topics.groups().expire(&name, since_ms).await?;
        }
    }
    Ok(())
}
