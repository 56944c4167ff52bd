//! PUBLISH and SPUBLISH within a transaction or a script; see [`crate::keyspace::channel`].

use super::{Call, CommandResult};
use crate::keyspace::Answer;

/// PUBLISH channel message, SPUBLISH channel message
///
/// Who hears it is not known before it takes effect, so the answer is 0.
pub(super) fn publish(on: &mut Call) -> CommandResult {
    let (sharded, channel, text) = (on.name == "spublish", &on.args[1], on.args[2].clone());
    on.executor.publish(sharded, channel, text);
    Ok(Answer::Integer(0))
}
