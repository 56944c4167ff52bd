//! The operations that gRPC and HTTP have in common.

use crate::check_back::Producers;
use crate::error::Result;
use crate::filter::Subscription;
use crate::message;
use crate::proto::{Code, Message, MessageType, SendResultEntry, Status, SystemProperties};
use crate::renewals::Renewals;
use crate::settings::{HOUR_MS, Options};
use handle::db::Database;
use kit::metrics::{Counter, Histogram};
use kit::{Action, Caller, Context, Live};
use std::sync::Arc;
use std::time::Duration;
use topics::held::{Decision, Held, Outcome};
use topics::permissions::{GROUP, READ};
use topics::queue::{Delivery, Queue, Queues, Receipt, Request, Settlement};
use topics::{Topic, Topics};

/// The most messages or receipts in one request.
pub const BATCH_MAX: usize = 1_024;
const INVISIBLE_MS_MAX: u64 = 12 * HOUR_MS;

/// What all requests on one node share.
pub struct Broker {
    pub context: Context,
    /// The context that checks the permissions of topics.
    pub rules: Context,
    pub options: Live<Options>,
    pub topics: Topics,
    pub held: Held,
    pub queues: Queues,
    pub producers: Producers,
    pub renewals: Renewals,
    pub counters: Counters,
}

pub struct Counters {
    sent: Counter,
    delivered: Counter,
    redelivered: Counter,
    pub checked: Counter,
    pub parked: Counter,
    pub calls: Counter,
    pub failed_calls: Counter,
    pub send_time: Histogram,
}

/// What a consumer asks for.
pub struct Demand {
    pub count: usize,
    pub invisible_ms: u64,
    pub wait_ms: u64,
    pub subscription: Subscription,
    /// The id of a RocketMQ client.
    pub consumer: Option<String>,
}

impl Broker {
    pub fn new(context: &Context) -> Arc<Broker> {
        let counter = |event| {
            let help = "What happened to messages of RocketMQ and HTTP clients on this node.";
            context.metrics().counter("underpin_rocketmq_messages_total", help, &[("event", event)])
        };
        let topics = Topics::new(context.database());
        Arc::new(Broker {
            context: context.clone(),
            rules: topics::permissions::context(context),
            options: context.settings().live(Options::of),
            held: Held::new(&topics),
            queues: Queues::new(&topics),
            topics,
            producers: Producers::default(),
            renewals: Renewals::default(),
            counters: Counters {
                sent: counter("sent"),
                delivered: counter("delivered"),
                redelivered: counter("redelivered"),
                checked: counter("checked"),
                parked: counter("parked"),
                calls: context.metrics().counter(
                    "underpin_rocketmq_calls_total",
                    "Calls of RocketMQ clients.",
                    &[],
                ),
                failed_calls: context.metrics().counter(
                    "underpin_rocketmq_errors_total",
                    "Calls of RocketMQ clients that were answered with an error.",
                    &[],
                ),
                send_time: context.metrics().histogram(
                    "underpin_rocketmq_send_seconds",
                    "Time from a SendMessage call to its answer.",
                    &[],
                ),
            },
        })
    }

    pub fn db(&self) -> &Database {
        self.context.database()
    }

    /// A topic, if the caller may take this action on it.
    pub async fn topic(&self, caller: &Caller, action: &Action, name: &str) -> Result<Arc<Topic>> {
        Topic::check_name(name).map_err(|why| Code::IllegalTopic.because(why.to_string()))?;
        self.rules.authorize(caller, action, name)?;
        Ok(self.topics.catalog().cached(name).await?)
    }

    /// A group's queue, if the caller may consume from it.
    pub async fn queue(
        &self,
        caller: &Caller,
        topic: &str,
        group: &str,
    ) -> Result<(Arc<Topic>, Queue)> {
        let topic = self.topic(caller, &READ, topic).await?;
        let queue = self.queues.queue(&topic, group)?;
        self.rules.authorize(caller, &GROUP, group)?;
        Ok((topic, queue))
    }

    /// Stores a message. `id` and `check_url` matter only if it is held.
    pub async fn send(
        &self,
        topic: &Arc<Topic>,
        message: &Message,
        id: u128,
        check_url: &str,
    ) -> Result<SendResultEntry> {
        let system = message.system_properties.clone().unwrap_or_default();
        let (kind, now_ms) = (message::type_of(topic), self.topics.now_ms().await?);
        if let Some(conflict) = conflict_with_type(&system, kind) {
            let (name, kind) = (&topic.name, kind.as_str_name());
            let why = format!("the topic {name:?} has the type {kind}, and {conflict}");
            return Err(Code::MessagePropertyConflictWithType.because(why));
        }
        let record = message::to_record(message, &system, now_ms)?;
        let any = || (id % u128::from(topic.partitions)) as u32;
        let index = record.key.as_ref().map_or_else(any, |key| topic.partition_of(key));
        let partition = self.topics.partition(topic, index)?;
        let (status, message_id) = (Status::ok(), system.message_id);
        let mut entry = SendResultEntry { status, message_id, ..SendResultEntry::default() };
        if let Some(due_ms) = system.delivery_timestamp.map(message::millis) {
            let (delay_ms, limit) =
                (due_ms.saturating_sub(now_ms), self.options.get().delay_ms_max);
            if delay_ms > limit {
                let why =
                    format!("the delay is {delay_ms} ms, and rocketmq.delay_max_ms is {limit}");
                return Err(Code::IllegalDeliveryTime.because(why));
            }
            self.held.delay(&partition, id, &record, due_ms).await?;
            entry.recall_handle = format!("{id:032x}-{}", entry.message_id);
        } else if kind == MessageType::Transaction {
            let wait_ms = system.orphaned_transaction_recovery_duration.map(message::duration_ms);
            let wait_ms = wait_ms.filter(|ms| *ms > 0).unwrap_or(self.options.get().check_after_ms);
            if wait_ms > HOUR_MS {
                let why = format!("the first check is in {wait_ms} ms, and the limit is {HOUR_MS}");
                return Err(Code::BadRequest.because(why));
            }
            explain(self.held.prepare(&partition, id, &record, wait_ms, check_url).await?)?;
            entry.transaction_id = format!("{id:032x}");
        } else {
            entry.offset = partition.produce(&[record]).await?.offset.cast_signed();
        }
        self.counters.sent.add(1);
        Ok(entry)
    }

    pub async fn decide(&self, topic: &Topic, id: &str, decision: Decision) -> Result<()> {
        explain(self.held.decide(topic, parse_id(id)?, decision).await?)
    }

    pub async fn receive(&self, queue: &Queue, demand: &Demand) -> Result<Vec<Delivery>> {
        if demand.count == 0 {
            return Err(Code::BadRequest.because("the number of messages must be at least 1"));
        }
        let request = Request {
            count: demand.count.min(BATCH_MAX),
            invisible_ms: invisibility(demand.invisible_ms, 1)?,
            wait: Duration::from_millis(demand.wait_ms),
            attempts_max: self.options.get().attempts,
            filter: &|record| demand.subscription.filter.accepts(record),
        };
        queue.use_filter(&demand.subscription.canonical, demand.consumer.as_deref()).await?;
        let deliveries = queue.receive(request).await?;
        for delivery in &deliveries {
            let Counters { delivered, redelivered, .. } = &self.counters;
            if delivery.attempt == 1 { delivered } else { redelivered }.add(1);
        }
        Ok(deliveries)
    }

    /// Settles deliveries, and returns a result for each.
    pub async fn settle(
        &self,
        queue: &Queue,
        handles: &[&str],
        how: Settlement,
    ) -> Result<Vec<Result<()>>> {
        if handles.len() > BATCH_MAX {
            let why = format!("there are {} receipts, and the limit is {BATCH_MAX}", handles.len());
            return Err(Code::BadRequest.because(why));
        }
        if let Settlement::Hide(ms) = how {
            invisibility(ms, 0)?;
        }
        let parsed: Vec<Option<Receipt>> = handles.iter().map(|it| Receipt::parse(it)).collect();
        let receipts: Vec<Receipt> = parsed.iter().flatten().copied().collect();
        let mut valid = queue.settle(&receipts, how).await?.into_iter();
        let why = "the receipt is not valid; the message may have been delivered again";
        let result = |receipt: Option<Receipt>| match receipt.and_then(|_| valid.next()) {
            Some(true) => Ok(()),
            _ => Err(Code::InvalidReceiptHandle.because(why)),
        };
        Ok(parsed.into_iter().map(result).collect())
    }
}

pub fn parse_id(text: &str) -> Result<u128> {
    let id = u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32);
    id.ok_or_else(|| Code::InvalidTransactionId.because("expected an id of 32 hexadecimal digits"))
}

pub fn explain(outcome: Outcome) -> Result<()> {
    Err(match outcome {
        Outcome::Done => return Ok(()),
        Outcome::Decided(Decision::Commit) => {
            Code::PreconditionFailed.because("the message has already been committed or delivered")
        }
        Outcome::Decided(Decision::Rollback) => {
            Code::PreconditionFailed.because("the message has already been rolled back or recalled")
        }
        Outcome::NotFound => {
            Code::NotFound.because("there is no such message, or it was decided long ago")
        }
    })
}

fn invisibility(ms: u64, min: u64) -> Result<u64> {
    let why = || format!("the invisibility is {ms} ms, expected {min} to {INVISIBLE_MS_MAX}");
    let valid = Some(ms).filter(|ms| (min..=INVISIBLE_MS_MAX).contains(ms));
    valid.ok_or_else(|| Code::IllegalInvisibleTime.because(why()))
}

/// Why a topic of this type does not take a message.
fn conflict_with_type(system: &SystemProperties, kind: MessageType) -> Option<String> {
    let (is_fifo, is_delay) = (kind == MessageType::Fifo, kind == MessageType::Delay);
    let has_group = !system.message_group().is_empty();
    let (property, is_needed) = if system.message_type() != kind {
        return Some(format!("the message has the type {}", system.message_type().as_str_name()));
    } else if has_group != is_fifo {
        ("message group (`--key` on the command line)", is_fifo)
    } else if system.delivery_timestamp.is_some() != is_delay {
        ("delivery time (`--delay-ms` on the command line)", is_delay)
    } else {
        return None;
    };
    Some(format!("its messages must {}have a {property}", if is_needed { "" } else { "not " }))
}
