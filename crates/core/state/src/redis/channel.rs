//! PUBLISH and SPUBLISH within a transaction or a script; see [`crate::keyspace::channel`].

use super::{Call, CommandError, CommandResult};
use crate::keyspace::Answer;
use crate::keyspace::channel::is_event_channel;

/// PUBLISH channel message, SPUBLISH channel message
///
/// The message is sent after the commit. The answer counts those who subscribe now.
pub(super) fn publish(on: &mut Call) -> CommandResult {
    let (sharded, channel, text) = (on.name == "spublish", &on.args[1], on.args[2].clone());
    if !sharded {
        check_channel(channel)?;
    }
    on.executor.publish(sharded, channel, text);
    Ok(Answer::Integer(on.executor.subscribers(sharded, channel) as i64))
}

/// Refuses a channel on which clients may not publish.
pub fn check_channel(channel: &[u8]) -> Result<(), CommandError> {
    let why = "' is a channel of Sentinel's events, on which only the server publishes; choose \
               another name";
    match is_event_channel(channel) {
        true => Err(CommandError::quoting("ERR '", channel, why)),
        false => Ok(()),
    }
}
