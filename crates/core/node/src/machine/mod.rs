//! The state machines' side of a replica.
//!
//! What a committed command does to rows is in the `state` crate. This folder has what each kind of
//! shard does besides, in memory and on one node: it serves connections, keeps waiting requests, or
//! writes files. Nothing here knows about Raft.
//!
//! [`Driver`] is the seam for a new kind of shard. The replica calls it at fixed points, and each
//! kind handles the events that concern it.

pub mod kv;
pub mod log;
mod proposal;
pub mod tree;

pub(crate) use proposal::{Attempts, Proposal, WaitState};

use crate::core::{Core, Followup, Origin};
use base::{Mono, Stamp};
use state::meta::Delta;
use state::{Change, Machine, Reply, ShardKind};
use storage::segments::Owner;

/// What a driver sees of its replica.
pub(crate) struct Context<'a> {
    pub core: &'a mut Core,
    pub state: &'a Machine,
    /// The shard and the replica.
    pub owner: Owner,
    pub leads: bool,
}

/// The part of a replica that depends on the kind of its shard.
#[derive(Debug)]
pub(crate) enum Driver {
    /// With what has changed in the map since the node last took it, if that is known.
    Meta(Option<Delta>),
    Kv,
    Tree(Box<tree::Host>),
    Log(log::Polls),
}

impl Driver {
    pub fn new(kind: ShardKind) -> Driver {
        match kind {
            ShardKind::Meta => Driver::Meta(None),
            ShardKind::Kv => Driver::Kv,
            ShardKind::Tree => Driver::Tree(Box::default()),
            ShardKind::Log => Driver::Log(log::Polls::default()),
        }
    }

    /// A command has changed these rows.
    pub fn rows_changed(&mut self, changes: &[Change]) {
        match self {
            Driver::Meta(delta) => *delta = delta.take().and_then(|delta| delta.with(changes)),
            Driver::Kv | Driver::Tree(_) | Driver::Log(_) => {}
        }
    }

    /// What has changed in the cluster's map since this was last asked, if that is known.
    pub fn take_delta(&mut self) -> Option<Delta> {
        match self {
            Driver::Meta(delta) => delta.replace(Delta::default()),
            Driver::Kv | Driver::Tree(_) | Driver::Log(_) => None,
        }
    }

    /// A command was applied. Returns its reply, unless the driver delivers that itself.
    pub fn command_applied(
        &mut self,
        cx: &mut Context,
        origin: Option<Origin>,
        stamp: Stamp,
        mut reply: Reply,
    ) -> Option<Reply> {
        match self {
            Driver::Meta(_) | Driver::Kv => Some(reply),
            Driver::Tree(host) => tree::command_applied(host, cx, origin, stamp, reply),
            Driver::Log(_) => {
                log::write_files(cx, &mut reply);
                Some(reply)
            }
        }
    }

    /// A whole entry was applied, with or without commands.
    pub fn entry_applied(&mut self, cx: &mut Context, stamp: Stamp) {
        match self {
            Driver::Meta(_) => cx.core.followups.push(Followup::Map),
            Driver::Tree(host) => tree::entry_applied(host, cx, stamp),
            Driver::Kv | Driver::Log(_) => {}
        }
    }

    /// The replica has become the leader, or has ceased to be.
    pub fn leadership_changed(&mut self, cx: &mut Context) {
        match self {
            Driver::Tree(host) => tree::leadership_changed(host, cx),
            Driver::Meta(_) | Driver::Kv | Driver::Log(_) => {}
        }
    }

    /// A snapshot has replaced the rows, which are now those of `stamp`.
    pub fn rows_replaced(&mut self, cx: &mut Context, stamp: Stamp) {
        match self {
            Driver::Tree(host) => host.replaced(stamp, &mut cx.core.tree_actions),
            Driver::Meta(delta) => *delta = None,
            Driver::Kv | Driver::Log(_) => {}
        }
    }

    /// The state machine's memory has been rebuilt from the rows of `stamp`.
    pub fn loaded(&mut self, cx: &mut Context, stamp: Stamp) {
        self.rows_replaced(cx, stamp);
        self.leadership_changed(cx);
        match self {
            Driver::Log(_) => log::remove_unused_segments(cx),
            Driver::Meta(_) | Driver::Kv | Driver::Tree(_) => {}
        }
    }

    /// Answers a query about a log, or lets it wait.
    pub fn query(&mut self, cx: &mut Context, query: log::LogQuery) {
        match self {
            Driver::Log(polls) => polls.query(cx, query),
            Driver::Meta(_) | Driver::Kv | Driver::Tree(_) => log::query_existence(cx, query),
        }
    }

    /// The replica has applied what it could in this turn.
    pub fn end_turn(&mut self, cx: &mut Context) {
        match self {
            Driver::Log(polls) => polls.answer_due(cx),
            Driver::Meta(_) | Driver::Kv | Driver::Tree(_) => {}
        }
    }

    /// The replica is removed from this node.
    pub fn abandon(&mut self, core: &mut Core) {
        match self {
            Driver::Log(polls) => polls.abandon(core),
            Driver::Meta(_) | Driver::Kv | Driver::Tree(_) => {}
        }
    }

    /// When the replica needs a turn, even if nothing happens to it.
    pub fn deadline(&self) -> Option<Mono> {
        match self {
            Driver::Log(polls) => polls.deadline(),
            Driver::Meta(_) | Driver::Kv | Driver::Tree(_) => None,
        }
    }
}
