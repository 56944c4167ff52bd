//! Subscribes to a channel, on a dedicated connection.

use crate::connection::{Connection, Lost, Unusable};
use crate::{Level, Options, Value};
use resp_client::Command;
use resp_client::error::{Attempt, Error, ErrorCode};
use std::time::{Duration, Instant};

/// A subscription to one channel. Messages that are published while it is not connected are lost.
/// So if you wait for an event, check whether it has already happened after opening the channel,
/// and again after an error.
#[derive(Debug)]
pub struct Channel {
    connection: Connection,
    endpoint: String,
}

impl Channel {
    /// Subscribes at the first endpoint that accepts. Every message that is published from now on
    /// is received.
    pub fn open(options: &Options, name: &str) -> Result<Channel, Error> {
        let mut tried = Vec::new();
        for endpoint in &options.endpoints {
            match subscribe(endpoint, options, name) {
                Ok(connection) => return Ok(Channel { connection, endpoint: endpoint.clone() }),
                Err(Unusable::Denied(message)) => {
                    return Err(Error::Denied { endpoint: endpoint.clone(), message });
                }
                Err(Unusable::Unreachable(reason)) => {
                    tried.push(Attempt { endpoint: endpoint.clone(), reason });
                }
            }
        }
        Err(Error::NotDone { tried, timeout: false })
    }

    /// The next message, or `None` if none arrives within `limit`.
    pub fn next(&mut self, limit: Duration) -> Result<Option<Value>, Error> {
        match self.connection.receive(Instant::now() + limit) {
            // The kind, the channel, the message.
            Ok(Value::Array(mut items)) if items.len() == 3 => Ok(items.pop()),
            Ok(Value::Error(text)) => Err(Error::refused(&text)),
            Ok(other) => Err(Error::Refused {
                code: "ERR".into(),
                message: format!("the server sent {other:?} where a message was expected"),
            }),
            Err(Lost::TimedOut) => Ok(None),
            Err(lost) => Err(Error::NotDone {
                tried: vec![Attempt {
                    endpoint: self.endpoint.clone(),
                    reason: lost.into_reason(),
                }],
                timeout: false,
            }),
        }
    }
}

/// A new connection that has subscribed to the channel.
fn subscribe(endpoint: &str, options: &Options, name: &str) -> Result<Connection, Unusable> {
    let deadline = Instant::now() + options.login_timeout();
    let mut connection = Connection::open(endpoint, options, 0, Level::Strong, deadline)?;
    match connection.ask(&Command::read(["SUBSCRIBE", name]), deadline)? {
        Value::Error(text) if ErrorCode::of(&text) == ErrorCode::NoPerm => {
            Err(Unusable::Denied(text))
        }
        Value::Error(text) => Err(Unusable::Unreachable(text)),
        _ => Ok(connection),
    }
}
