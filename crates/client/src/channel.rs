//! Hearing what is published, on a connection of its own.

use crate::connection::{Connection, Lost, TIMEOUT, Unusable};
use crate::{Level, Options, Value};
use resp_client::Command;
use resp_client::error::{Attempt, Error, split};
use std::time::{Duration, Instant};

/// A subscription to one channel. What is published while there is no connection is not heard: who
/// waits for something looks whether it happened once this is open, and again after an error.
#[derive(Debug)]
pub struct Channel {
    connection: Connection,
    endpoint: String,
}

impl Channel {
    /// Subscribes at the first endpoint that takes it. Everything published from now on is heard.
    pub fn open(options: &Options, name: &str) -> Result<Channel, Error> {
        let mut tried = Vec::new();
        for endpoint in &options.endpoints {
            let deadline = Instant::now() + options.login_timeout();
            match Connection::open(endpoint, options, 0, Level::Strong, deadline) {
                Ok(connection) => {
                    let mut channel = Channel { connection, endpoint: endpoint.clone() };
                    match channel.subscribe(name, deadline) {
                        Ok(()) => return Ok(channel),
                        Err(Lost::AfterSent(message)) if message.starts_with("NOPERM") => {
                            return Err(Error::Denied { endpoint: endpoint.clone(), message });
                        }
                        Err(Lost::BeforeSent(reason) | Lost::AfterSent(reason)) => {
                            tried.push(Attempt { endpoint: endpoint.clone(), reason });
                        }
                    }
                }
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

    fn subscribe(&mut self, name: &str, deadline: Instant) -> Result<(), Lost> {
        let mut bytes = Vec::new();
        Command::read(["SUBSCRIBE", name]).encode(&[], &mut bytes);
        self.connection.send(&bytes, deadline)?;
        match self.connection.receive(deadline)? {
            Value::Error(text) => Err(Lost::AfterSent(text)),
            _ => Ok(()),
        }
    }

    /// The next message, or `None` if there was none for so long.
    pub fn next(&mut self, limit: Duration) -> Result<Option<Value>, Error> {
        match self.connection.receive(Instant::now() + limit) {
            // The kind, the channel, the message.
            Ok(Value::Array(mut items)) if items.len() == 3 => Ok(items.pop()),
            Ok(Value::Error(text)) => {
                let (code, message) = split(&text);
                Err(Error::Refused { code: code.into(), message: message.into() })
            }
            Ok(other) => Err(Error::Refused {
                code: "ERR".into(),
                message: format!("the server sent {other:?} where a message was expected"),
            }),
            Err(Lost::AfterSent(reason)) if reason == TIMEOUT => Ok(None),
            Err(Lost::BeforeSent(reason) | Lost::AfterSent(reason)) => Err(Error::NotDone {
                tried: vec![Attempt { endpoint: self.endpoint.clone(), reason }],
                timeout: false,
            }),
        }
    }
}
