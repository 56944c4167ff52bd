//! The stream on which a client gets its settings, and a producer its checks.

use super::{Call, Responses};
use crate::message::{BODY_BYTES_MAX, duration, type_of};
use crate::proto::retry_policy::Strategy;
use crate::proto::settings::PubSub;
use crate::proto::telemetry_command::Command;
use crate::proto::{
    CustomizedBackoff, ExponentialBackoff, Language, MessageType, Metric, RetryPolicy, Settings,
    Status, TelemetryCommand,
};
use crate::renewals::BACKOFF_S;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use prost::Message;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;
use topics::permissions::READ;

/// How many commands wait for a client that reads slowly. Each may hold a body of 4 MiB.
const QUEUED_MAX: usize = 4;
/// The largest command from a client. Its settings name its topics and their filters.
const COMMAND_BYTES_MAX: usize = 256 << 10;
/// Node's client loses settings that come before it has all its routes, and then never starts. So
/// it gets them again after each of these pauses.
const RESEND_MS: [u64; 7] = [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000];

pub fn open(call: Call, input: Streaming<Bytes>) -> Responses {
    let (output, mut commands) = mpsc::channel(QUEUED_MAX);
    let broker = call.broker.clone();
    broker.producers.connect(&call.client, &call.caller, output.clone());
    broker.db().spawn(async move {
        tokio::select! {
            _ = converse(&call, input, &output) => {}
            () = output.closed() => {}
            () = call.broker.context.until_shut_out(&call.caller) => {}
        }
        call.broker.producers.disconnect(&call.client, &output);
    });
    stream::poll_fn(move |context| commands.poll_recv(context)).boxed()
}

/// Ends with `None` when either side of the stream does.
async fn converse(
    call: &Call,
    mut input: Streaming<Bytes>,
    output: &mpsc::Sender<Bytes>,
) -> Option<()> {
    let (mut reply, mut pauses) = (Bytes::new(), RESEND_MS.iter());
    let mut resends = false;
    loop {
        let next = match pauses.clone().next().filter(|_| resends) {
            Some(ms) => call.broker.db().within(Duration::from_millis(*ms), input.message()).await,
            None => Some(input.message().await),
        };
        match next {
            None => drop(pauses.next()),
            Some(received) => {
                let bytes = received.ok()?.filter(|bytes| bytes.len() <= COMMAND_BYTES_MAX)?;
                let command = TelemetryCommand::decode(bytes).ok()?.command;
                let Some(Command::Settings(settings)) = command else { continue };
                resends = is_node(&settings);
                let command = Some(Command::Settings(answer(call, settings).await?));
                reply = TelemetryCommand { status: Status::ok(), command }.encode_to_vec().into();
            }
        }
        output.send(reply.clone()).await.ok()?;
    }
}

/// The client's settings with the server's values filled in.
async fn answer(call: &Call, mut settings: Settings) -> Option<Settings> {
    let (broker, is_node) = (&call.broker, is_node(&settings));
    let exponential = |initial_ms, max_ms| {
        let (initial, max) = (Some(duration(initial_ms)), Some(duration(max_ms)));
        Strategy::ExponentialBackoff(ExponentialBackoff { initial, max, multiplier: 2.0 })
    };
    let (max_attempts, strategy) = match settings.pub_sub.as_mut()? {
        PubSub::Publishing(publishing) => {
            for topic in &publishing.topics {
                broker.producers.add_topic(&call.client, &call.name(Some(topic)), topic);
            }
            publishing.max_body_size = BODY_BYTES_MAX as i32;
            publishing.validate_message_type = true;
            (3, exponential(10, 1_000))
        }
        PubSub::Subscription(subscription) => {
            let mut has_fifo = false;
            for entry in &subscription.subscriptions {
                match broker.topic(&call.caller, &READ, &call.name(entry.topic.as_ref())).await {
                    Ok(topic) => has_fifo |= type_of(&topic) == MessageType::Fifo,
                    // The client hears of its own mistakes when it asks for the topic's route.
                    Err(status) if status.code < 50_000 => {}
                    Err(_) => return None,
                }
            }
            subscription.fifo = Some(has_fifo);
            subscription.receive_batch_size = Some(32);
            subscription.long_polling_timeout = Some(duration(20_000));
            // Node's client knows only the first strategy, and Python's only the second.
            let next = BACKOFF_S.map(|seconds| duration(seconds * 1_000)).into();
            let strategy = match is_node {
                true => exponential(1_000, 7_200_000),
                false => Strategy::CustomizedBackoff(CustomizedBackoff { next }),
            };
            (broker.options.get().attempts.cast_signed(), strategy)
        }
    };
    let backoff_policy = Some(RetryPolicy { max_attempts, strategy: Some(strategy) });
    Some(Settings { backoff_policy, metric: Some(Metric::default()), ..settings })
}

fn is_node(settings: &Settings) -> bool {
    settings.user_agent.as_ref().is_some_and(|agent| agent.language() == Language::NodeJs)
}
