//! Keeps a push consumer's messages invisible while it works on them.
//!
//! Push consumers do not renew by themselves. The node that handed out a message renews it for as
//! long as the consumer keeps calling. If either dies, the message comes again soon.

use crate::broker::Broker;
use crate::check_back::ClientId;
use handle::locked;
use kit::resources::tasks::supervise;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use topics::queue::{Delivery, Queue, Receipt, Settlement};

pub const INVISIBLE_MS: u64 = 30_000;
const INTERVAL: Duration = Duration::from_secs(10);
/// Clients send a heartbeat every ten seconds.
const SILENCE_MAX: Duration = Duration::from_secs(35);
/// A listener that hangs loses its message after this time, as in RocketMQ.
const HOLD_MAX: Duration = Duration::from_secs(3 * 3_600);

/// The seconds between a push consumer's attempts, as in RocketMQ. The last one repeats.
pub const BACKOFF_S: [u64; 18] =
    [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600, 7_200];

#[derive(Default)]
pub struct Renewals(Mutex<BTreeMap<ClientId, Consumer>>);

#[derive(Default)]
struct Consumer {
    seen: Duration,
    /// A receipt's random token makes it unique among topics.
    leases: BTreeMap<Receipt, Lease>,
}

struct Lease {
    receive: Arc<Receive>,
    attempt: u32,
}

/// One call that has handed out messages.
struct Receive {
    queue: Queue,
    attempt_id: String,
    at: Duration,
}

impl Renewals {
    pub fn touch(&self, client: &ClientId, now: Duration) {
        locked(&self.0).get_mut(client).into_iter().for_each(|consumer| consumer.seen = now);
    }

    /// Stops renewing a message. Returns how long it should wait if its consumer has failed.
    pub fn release(&self, client: &ClientId, handle: &str) -> Option<u64> {
        let lease = locked(&self.0).get_mut(client)?.leases.remove(&Receipt::parse(handle)?)?;
        Some(BACKOFF_S[(lease.attempt as usize - 1).min(BACKOFF_S.len() - 1)] * 1_000)
    }

    pub fn release_all(&self, client: &ClientId) {
        locked(&self.0).get_mut(client).into_iter().for_each(|consumer| consumer.leases.clear());
    }

    /// Stops renewing what an earlier call with this attempt id has handed out. A client repeats
    /// the id only if it got no answer.
    pub fn release_lost(&self, client: &ClientId, attempt_id: &str) -> Vec<Receipt> {
        let mut all = locked(&self.0);
        let Some(consumer) = all.get_mut(client).filter(|_| !attempt_id.is_empty()) else {
            return Vec::new();
        };
        let lost = consumer.leases.extract_if(.., |_, it| it.receive.attempt_id == attempt_id);
        lost.map(|(receipt, _)| receipt).collect()
    }

    /// The leases that are old enough to need a renewal, or `None` if the consumer is gone.
    fn due(&self, client: &ClientId, now: Duration) -> Option<Vec<(Queue, Vec<Receipt>)>> {
        let mut all = locked(&self.0);
        let consumer = all.get_mut(client)?;
        consumer.leases.retain(|_, lease| now < lease.receive.at + HOLD_MAX);
        if consumer.leases.is_empty() || now > consumer.seen + SILENCE_MAX {
            all.remove(client);
            return None;
        }
        let mut by_call = BTreeMap::new();
        for (receipt, Lease { receive, .. }) in &consumer.leases {
            if now >= receive.at + INTERVAL / 2 {
                let new = || (receive.queue.clone(), Vec::new());
                by_call.entry(Arc::as_ptr(receive)).or_insert_with(new).1.push(*receipt);
            }
        }
        Some(by_call.into_values().collect())
    }
}

pub fn start(
    broker: &Arc<Broker>,
    client: &ClientId,
    queue: Queue,
    attempt_id: &str,
    of: &[Delivery],
) {
    let (mut all, at) = (locked(&broker.renewals.0), broker.db().now());
    let consumer = all.entry(client.clone()).or_insert_with(|| {
        let (this, client) = (broker.clone(), client.clone());
        broker
            .db()
            .spawn(supervise("rocketmq-renewals", move || renew(this.clone(), client.clone())));
        Consumer::default()
    });
    consumer.seen = at;
    let receive = Arc::new(Receive { queue, attempt_id: attempt_id.to_owned(), at });
    let lease =
        |it: &Delivery| (it.receipt, Lease { receive: receive.clone(), attempt: it.attempt });
    consumer.leases.extend(of.iter().map(lease));
}

async fn renew(broker: Arc<Broker>, client: ClientId) {
    loop {
        broker.db().sleep(INTERVAL).await;
        let Some(due) = broker.renewals.due(&client, broker.db().now()) else { return };
        let (broker, client) = (&broker, &client);
        let renew = |(queue, receipts): (Queue, Vec<Receipt>)| async move {
            // After a failure, the next round tries again.
            let valid = queue.settle(&receipts, Settlement::Renew(INVISIBLE_MS)).await;
            for (receipt, _) in receipts.iter().zip(valid.unwrap_or_default()).filter(|it| !it.1) {
                broker.renewals.release(client, &receipt.to_string());
            }
        };
        futures_util::future::join_all(due.into_iter().map(renew)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Demand;
    use crate::filter::Subscription;
    use topics::{Config, Record};

    #[tokio::test(start_paused = true)]
    async fn a_message_stays_invisible_only_while_its_consumer_calls() {
        let broker = Broker::new(&kit::testing::context(&crate::SERVICE, kit::testing::database()));
        let topic = broker.topics.catalog().create("t", 1, Config::default()).await.unwrap();
        broker.topics.partition(&topic, 0).unwrap().produce(&[Record::default()]).await.unwrap();
        let (queue, client) = (broker.queues.queue(&topic, "g").unwrap(), ClientId::default());
        let subscription = Subscription::tags("*").unwrap();
        let demand = Demand {
            count: 1,
            invisible_ms: INVISIBLE_MS,
            wait_ms: 10_000,
            subscription,
            consumer: None,
        };
        let receive = async || broker.receive(&queue, &demand).await.unwrap();

        start(&broker, &client, queue.clone(), "", &receive().await);
        for _ in 0..12 {
            broker.renewals.touch(&client, broker.db().now());
            assert_eq!(receive().await, []);
        }
        broker.db().sleep(Duration::from_secs(60)).await;
        assert_eq!(receive().await[0].attempt, 2);
    }
}
