//! Asks what became of a half message.
//!
//! A RocketMQ producer is asked on its telemetry stream, and answers later with `EndTransaction`.
//! Any producer of the topic will do, on any node. A message with a URL is asked about like a
//! two-phase message of the coordinator, whose client and allowed hosts are used for that.

use crate::broker::Broker;
use crate::error::Result;
use crate::message;
use crate::proto::telemetry_command::Command;
use crate::proto::{Code, RecoverOrphanedTransactionCommand, Resource, Status, TelemetryCommand};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use handle::locked;
use kit::Caller;
use kit::resources::tasks::supervise;
use prost::Message;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use topics::held::{Checker, Decision, Waiting};
use topics::permissions::WRITE;
use topics::{Record, Topic};

/// The first byte of a check that one node passes to another.
const FORMAT: u8 = 1;
/// How long a check waits for room in a producer's stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const TOPICS_PER_PRODUCER: usize = 10_000;

/// A client's user and the id that it gave itself.
pub type ClientId = (Bytes, String);

/// The clients that have a telemetry stream to this node.
#[derive(Default)]
pub struct Producers(Mutex<BTreeMap<ClientId, Producer>>);

struct Producer {
    caller: Caller,
    stream: mpsc::Sender<Bytes>,
    /// The topics that it sends to, each as the client names it.
    topics: BTreeMap<String, Resource>,
}

impl Producers {
    pub fn connect(&self, client: &ClientId, caller: &Caller, stream: mpsc::Sender<Bytes>) {
        let mut all = locked(&self.0);
        let topics = all.remove(client).map(|old| old.topics).unwrap_or_default();
        all.insert(client.clone(), Producer { caller: caller.clone(), stream, topics });
    }

    pub fn disconnect(&self, client: &ClientId, stream: &mpsc::Sender<Bytes>) {
        let mut all = locked(&self.0);
        if all.get(client).is_some_and(|producer| producer.stream.same_channel(stream)) {
            all.remove(client);
        }
    }

    pub fn add_topic(&self, client: &ClientId, name: &str, resource: &Resource) {
        if let Some(producer) = locked(&self.0).get_mut(client)
            && producer.topics.len() < TOPICS_PER_PRODUCER
            && Topic::check_name(name).is_ok()
        {
            producer.topics.insert(name.to_owned(), resource.clone());
        }
    }
}

/// Starts this node's part in releasing and checking held messages.
pub fn start(broker: &Arc<Broker>) {
    let (peers, this) = (broker.context.peers(), broker.clone());
    peers.serve(move |_, request: Bytes| {
        let broker = this.clone();
        async move {
            let check = request.strip_prefix(&[FORMAT]).and_then(|it| Message::decode(it).ok());
            let Some(check) = check else { return Bytes::new() };
            vec![broker.ask_here(check).await.into()].into()
        }
    });
    let this = broker.clone();
    let options = broker.options.clone();
    let policy = kit::Live::new(move || options.get().checks);
    let timers = move || this.held.clone().run(peers.clone(), this.clone(), policy.clone());
    broker.db().spawn(supervise("topics-timers", timers));
}

impl Checker for Broker {
    fn ask<'a>(
        &'a self,
        topic: &'a Topic,
        half: &'a Waiting,
        record: Record,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let has_arrived = match half.check_url.is_empty() {
                true => self.ask_producer(topic, half, &record).await,
                false => self.ask_url(topic, half, &record).await,
            };
            self.counters.checked.add(has_arrived.into());
            has_arrived
        })
    }

    fn parked(&self, topic: &Topic, half: &Waiting) {
        self.counters.parked.add(1);
        let (topic, id) = (&topic.name, format!("{:032x}", half.id));
        tracing::warn!(
            topic,
            id,
            "no producer has decided a half message; see underpin message held"
        );
    }
}

impl Broker {
    /// Refuses a URL that the coordinator may not call.
    pub async fn allow_url(&self, url: &str) -> Result<()> {
        let answer = self.call_out(json!({"url": url})).await;
        match answer["outcome"].as_str() {
            Some("allowed") => Ok(()),
            Some("refused") => Err(Code::Forbidden.because(answer["why"].as_str().unwrap_or(""))),
            _ => {
                Err(Code::HaNotAvailable.because("the check_url could not be examined; try again"))
            }
        }
    }

    async fn ask_url(&self, topic: &Topic, half: &Waiting, record: &Record) -> bool {
        let gid = record.header(message::ID).map(|id| String::from_utf8_lossy(id));
        let answer = self.call_out(json!({"url": half.check_url, "gid": gid})).await;
        let decision = match answer["outcome"].as_str() {
            Some("success") => Decision::Commit,
            Some("failure") => Decision::Rollback,
            other => return other == Some("undecided"),
        };
        // If the answer cannot be stored, the check does not count.
        self.held.decide(topic, half.id, decision).await.is_ok()
    }

    async fn call_out(&self, request: Value) -> Value {
        let peers = self.context.peers().named("check-back");
        let answer = peers.call(peers.node(), request.to_string(), CALL_TIMEOUT).await;
        answer.ok().and_then(|answer| serde_json::from_slice(&answer).ok()).unwrap_or_default()
    }

    async fn ask_producer(&self, topic: &Topic, half: &Waiting, record: &Record) -> bool {
        let mut message = message::from_record(topic, half.partition, record);
        message.topic = Some(Resource { name: topic.name.clone(), ..Resource::default() });
        let (message, transaction_id) = (Some(message), format!("{:032x}", half.id));
        let check = RecoverOrphanedTransactionCommand { message, transaction_id };
        let request = Bytes::from([&[FORMAT], &check.encode_to_vec()[..]].concat());
        let peers = self.context.peers();
        let mut nodes: Vec<u64> =
            peers.nodes().await.iter().filter(|it| it.alive).map(|it| it.id).collect();
        // A producer that never answers must not get all the checks.
        let first = self.db().random() as usize % nodes.len().max(1);
        nodes.rotate_left(first);
        for node in nodes {
            if peers.call(node, request.clone(), CALL_TIMEOUT).await.is_ok_and(|it| it[..] == [1]) {
                return true;
            }
        }
        false
    }

    /// Passes a check to one of this node's producers.
    async fn ask_here(&self, mut check: RecoverOrphanedTransactionCommand) -> bool {
        let Some(topic) = check.message.as_mut().and_then(|it| it.topic.as_mut()) else {
            return false;
        };
        let stream = {
            let (all, name) = (locked(&self.producers.0), topic.name.clone());
            let is_fit = |it: &&Producer| {
                it.topics.contains_key(&name) && self.rules.may(&it.caller, &WRITE, &name)
            };
            let fit: Vec<&Producer> = all.values().filter(is_fit).collect();
            let Some(chosen) = fit.get(self.db().random() as usize % fit.len().max(1)) else {
                return false;
            };
            topic.clone_from(&chosen.topics[&name]);
            chosen.stream.clone()
        };
        let command = Some(Command::RecoverOrphanedTransactionCommand(check));
        let command = TelemetryCommand { status: Status::ok(), command }.encode_to_vec();
        matches!(self.db().within(STREAM_TIMEOUT, stream.send(command.into())).await, Some(Ok(())))
    }
}
