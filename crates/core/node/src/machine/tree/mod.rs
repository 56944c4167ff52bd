//! The driver of the coordination tree: it tells the [`Host`] what the replica has applied.

mod host;
#[cfg(test)]
mod tests;

pub(crate) use host::Host;

use super::Context;
use crate::core::Origin;
use api::tree::Reply;
use base::Stamp;
use state::Machine;

/// A client of this node is answered by the host, which keeps replies and watch events in order.
pub(super) fn command_applied(
    host: &mut Host,
    cx: &mut Context,
    origin: Option<Origin>,
    stamp: Stamp,
    reply: state::Reply,
) -> Option<state::Reply> {
    let Machine::Tree(tree) = cx.state else { return Some(reply) };
    let state::Reply::Tree(answer, events) = reply else { return Some(reply) };
    match origin {
        Some(Origin::Client(conn, seq)) => {
            host.committed(tree, (conn, seq), Ok((stamp, Some(answer))), &mut cx.core.tree_actions);
        }
        Some(origin) => {
            let reply = Reply::Logged { at: stamp.0, answer: Some(answer) };
            cx.core.reply(origin, Ok(api::Reply::Tree(Box::new(reply))));
        }
        None => {}
    }
    host.applied(cx.core.now.mono, tree, (stamp, &events), &mut cx.core.tree_actions);
    None
}

pub(super) fn entry_applied(host: &mut Host, cx: &mut Context, stamp: Stamp) {
    if let Machine::Tree(tree) = cx.state {
        host.applied(cx.core.now.mono, tree, (stamp, &[]), &mut cx.core.tree_actions);
    }
}

pub(super) fn leadership_changed(host: &mut Host, cx: &mut Context) {
    match cx.state {
        Machine::Tree(tree) if cx.leads => host.lead(cx.core.now.mono, tree),
        _ => host.follow(),
    }
}
