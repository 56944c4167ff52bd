//! PUBLISH and SPUBLISH within a transaction or a script; see [`crate::keyspace::channel`].

use super::{Call, CommandResult};
use crate::keyspace::Answer;

/// PUBLISH channel message, SPUBLISH channel message
///
/// The message is sent after the commit. The answer counts those who subscribe now.
pub(super) fn publish(on: &mut Call) -> CommandResult {
    let (sharded, channel, text) = (on.name == "spublish", &on.args[1], on.args[2].clone());
    on.executor.publish(sharded, channel, text);
    Ok(Answer::Integer(on.executor.subscribers(sharded, channel) as i64))
}
