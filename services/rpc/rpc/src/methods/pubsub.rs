//! Publish and subscribe.

use crate::call::Call;
use crate::error::{Error, Result, check};
use crate::gateway::Connection;
use crate::limits::PAGE_BYTES;
use crate::proto::{Message, PublishRequest, PublishResponse, SubscribeRequest, SubscribeResponse};
use crate::reply;
use futures_util::{Stream, stream};
use kit::resources::Interrupt;
use kit::resources::memory::Charge;
use prost::Message as _;
use resp_client::{Command, Value};
use std::collections::VecDeque;
use tokio::sync::mpsc;
use tonic::Code;

/// A subscriber that falls further behind than this is disconnected, as in Redis.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

pub async fn publish(call: &Call, request: PublishRequest) -> Result<PublishResponse> {
    // With a request id the message goes through the log, which does not count receivers.
    let counted = request.request_id.is_none();
    let command = Command::write(["PUBLISH"]).word(request.channel).word(request.payload);
    let receivers = call.write("", request.request_id, command).await?;
    Ok(PublishResponse { receivers: receivers.integer().filter(|_| counted) })
}

pub async fn subscribe(
    call: &Call,
    request: SubscribeRequest,
) -> Result<impl Stream<Item = Result<SubscribeResponse>> + use<>> {
    let SubscribeRequest { channels, patterns } = request;
    let mut unconfirmed = channels.len() + patterns.len();
    if unconfirmed == 0 {
        return Err(Error::invalid("a subscription needs at least one channel or pattern"));
    }
    let commands: Vec<Command> = [("SUBSCRIBE", channels), ("PSUBSCRIBE", patterns)]
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(verb, names)| names.into_iter().fold(Command::read([verb]), Command::word))
        .collect();
    let mut connection = call.dedicated_connection().await?;
    connection.send(&commands)?;
    let mut backlog = Backlog::default();
    while unconfirmed > 0 {
        match message(&check(connection.receive().await?)?)? {
            Some(message) => backlog.push(message).await?,
            None => unconfirmed -= 1,
        }
    }

    let (sender, mut receiver) = mpsc::channel(1);
    sender.try_send(Ok(SubscribeResponse::default())).expect("the channel is new");
    tokio::spawn(async move {
        if let Err(error) = forward(connection, backlog, &sender).await {
            // The client may be gone.
            let _ = sender.send(Err(error)).await;
        }
    });
    Ok(stream::poll_fn(move |context| receiver.poll_recv(context)))
}

/// Passes messages on until the client goes. It reads from the gateway even while the client does
/// not, so that the backlog is here, where it is counted.
async fn forward(
    mut connection: Connection,
    mut backlog: Backlog,
    sender: &mpsc::Sender<Result<SubscribeResponse>>,
) -> Result<()> {
    loop {
        tokio::select! {
            () = sender.closed() => return Ok(()),
            why = backlog.charge.interrupted() => return Err(ended(why)),
            Ok(room) = sender.reserve(), if !backlog.messages.is_empty() => {
                room.send(Ok(backlog.batch()));
            }
            push = connection.receive() => {
                if let Some(message) = message(&check(push?)?)? {
                    backlog.push(message).await?;
                }
            }
        }
    }
}

/// Reads what the gateway pushes. Returns `None` for the confirmation of a subscription.
fn message(push: &Value) -> Result<Option<Message>> {
    let (pattern, channel, payload) = match reply::items(push)? {
        [kind, channel, payload] if kind.text() == Some("message") => (None, channel, payload),
        [_pmessage, pattern, channel, payload] => (Some(pattern), channel, payload),
        _ => return Ok(None),
    };
    let pattern = pattern.map(reply::text).unwrap_or_default();
    Ok(Some(Message { channel: reply::text(channel), payload: reply::bytes(payload)?, pattern }))
}

#[derive(Default)]
struct Backlog {
    messages: VecDeque<Message>,
    /// On the request that has subscribed.
    charge: Charge,
}

impl Backlog {
    async fn push(&mut self, message: Message) -> Result<()> {
        self.charge.grow_async(size(&message)).await.map_err(ended)?;
        self.messages.push_back(message);
        if self.charge.bytes() > BACKLOG_BYTES_MAX {
            let text = format!(
                "the subscriber is more than {BACKLOG_BYTES_MAX} bytes behind and has lost \
                 messages; subscribe again and read faster"
            );
            return Err(Error::not_done(Code::ResourceExhausted, text));
        }
        Ok(())
    }

    /// Takes the oldest messages: at least one, and as many as fit into a page.
    fn batch(&mut self) -> SubscribeResponse {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while let Some(next) = self.messages.front().map(size)
            && (messages.is_empty() || bytes + next <= PAGE_BYTES)
        {
            bytes += next;
            messages.extend(self.messages.pop_front());
        }
        self.charge.shrink(bytes);
        SubscribeResponse { messages }
    }
}

fn ended(why: Interrupt) -> Error {
    Error::unavailable(format!("the subscription has ended and has lost messages: {why}"))
}

fn size(message: &Message) -> usize {
    size_of::<Message>() + message.encoded_len()
}
