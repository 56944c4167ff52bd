//! Coordination: what connects the tree's host (`machine/tree`), which serves a connection from the replica here, with the
//! shard of the tree, the other nodes and the clients' connections.
//!
//! ```text
//! gateway: Call ─▶ Host ─▶ Answer, Push
//!                   │ ▲
//!    Propose, Sync  ▼ │ committed            applied, with its events
//!            the shard's leader, here or elsewhere ─▶ the replica here
//! ```
//!
//! In a large cluster not every node has a replica. Such a node asks for one when its first client
//! comes, and that client waits until the replica has caught up.

use super::Context;
use crate::core::TreeAction;
use crate::core::effect::Effect;
use crate::core::peer::Message;
use crate::core::shard_ids::TREE;
use crate::machine::Driver;
use crate::replica::{Replica, Store};
use api::tree::{Call, Facts, Reply, Told};
use api::{Consistency, Push, Request};
use base::time::MILLISECOND;
use base::{ConnId, Failure, Mono, NodeId, NotDone, Stamp};
use state::Command;
use state::tree;
use std::time::Duration;

/// How long this node may be without a leader of the tree before it sends its clients away: whoever is
/// connected can rely on its session.
const PATIENCE: Duration = Duration::from_secs(1);

/// The longest command that the log takes: as long as a value of the store may be, and what is around
/// it.
const COMMAND_BYTES_MAX: usize = 4608 << 10;

/// Serves the tree's clients, as long as this node is in touch with the tree's leader.
#[derive(Debug)]
pub(crate) struct TreeClients {
    /// When it last was.
    led_at: Mono,
    /// When that was last looked at.
    watched_at: Mono,
    /// The calls that wait for this node to get a replica, in their order.
    waiting: Vec<(ConnId, u64, Call)>,
}

impl TreeClients {
    pub fn new(now: Mono) -> TreeClients {
        TreeClients { led_at: now, watched_at: now, waiting: Vec::new() }
    }

    /// A connection asks for something of the tree.
    pub fn request(&mut self, cx: &mut Context, conn: ConnId, seq: u64, call: Call) {
        if let Call::Facts = call {
            // Whoever looks after the node asks most when it serves nobody.
            let facts = Reply::Facts(Box::new(self.facts(cx)));
            return self.answer(cx, conn, seq, Ok(facts));
        }
        let can_get_replica =
            !cx.store.replicas.contains_key(&TREE) && cx.view().leader_of(TREE).is_some();
        if can_get_replica || !self.waiting.is_empty() {
            if self.waiting.is_empty() {
                cx.request_replica(TREE);
            }
            return self.waiting.push((conn, seq, call));
        }
        let now = cx.core.now.mono;
        let lost = self.has_lost_leader(cx);
        let replica = cx.store.replicas.get_mut(&TREE).filter(|replica| serves(replica) && !lost);
        let Some(replica) = replica else {
            return self.answer(cx, conn, seq, Err(Failure::NotDone(NotDone::NoQuorum)));
        };
        let known = replica.with_host(cx.core, |host, tree, out| {
            if let Call::Join { .. } = call {
                host.open(conn);
            }
            let known = host.serves(conn);
            host.request(now, tree, (conn, seq), call, out);
            known
        });
        if known != Some(true) {
            // It was sent away, and has not heard of that yet.
            return self.answer(cx, conn, seq, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.run_actions(cx);
    }

    /// Serves the calls that have waited for a replica, or asks for it again.
    pub fn resume(&mut self, cx: &mut Context) {
        self.waiting.retain(|(conn, seq, _)| cx.router.clients.wants(*conn, *seq));
        let is_ready = |replica: &Replica| serves(replica) && replica.is_caught_up();
        if cx.store.replicas.get(&TREE).is_some_and(is_ready) {
            for (conn, seq, call) in std::mem::take(&mut self.waiting) {
                self.request(cx, conn, seq, call);
            }
        } else if !self.waiting.is_empty() {
            cx.request_replica(TREE);
        }
    }

    /// How things are here, whether or not anybody is served.
    fn facts(&mut self, cx: &mut Context) -> Facts {
        let serving = !self.has_lost_leader(cx);
        let replica = cx.store.replicas.get_mut(&TREE).filter(|replica| serves(replica));
        let facts = replica
            .and_then(|replica| replica.with_host(cx.core, |host, tree, _| host.facts(tree)));
        Facts {
            serving: serving && facts.is_some(),
            uptime_ms: cx.core.now.mono.since(cx.core.boot.started) / MILLISECOND,
            ..facts.unwrap_or_default()
        }
    }

    /// Carries out the actions that the host has asked for.
    pub fn run_actions(&mut self, cx: &mut Context) {
        while !cx.core.tree_actions.is_empty() {
            for action in std::mem::take(&mut cx.core.tree_actions) {
                self.run(cx, action);
            }
        }
    }

    fn run(&mut self, cx: &mut Context, action: TreeAction) {
        let push = |conn, position, told| {
            Effect::Push(Push { conn, position, told: api::Told::Tree(told) })
        };
        match action {
            TreeAction::Propose { conn, seq, command } => {
                let command = within_limit(command);
                self.send_on(cx, conn, seq, Call::Command(command));
            }
            TreeAction::Sync { conn, seq } => self.send_on(cx, conn, seq, Call::Sync),
            TreeAction::Log(command) => {
                let replica = cx.store.replicas.get_mut(&TREE).expect("its host is there");
                replica.propose(Command::Tree(Box::new(command)));
            }
            TreeAction::Heard(sessions) => {
                let leader = cx.store.replicas.get(&TREE).and_then(|replica| replica.member.leader);
                if let Some(leader) = leader.filter(|leader| *leader != cx.core.me) {
                    cx.core.send(leader, &Message::Sessions(sessions));
                }
            }
            TreeAction::Answer { conn, seq, result } => self.answer(cx, conn, seq, result),
            TreeAction::Push { conn, after, notice } => {
                cx.core.effects.push(push(conn, after, Told::Event(notice)));
            }
            TreeAction::End { conn } => cx.core.effects.push(push(conn, 0, Told::Over)),
        }
    }

    fn answer(&mut self, cx: &mut Context, conn: ConnId, seq: u64, result: Result<Reply, Failure>) {
        let result = result.map(|reply| api::Reply::Tree(Box::new(reply)));
        cx.router.answer_client(cx.core, (conn, seq), result, Stamp(0));
    }

    /// A call goes to the shard's leader.
    fn send_on(&mut self, cx: &mut Context, conn: ConnId, seq: u64, call: Call) {
        // Whoever is not waited for any more was told that it failed.
        let Some(deadline) = cx.router.clients.deadline(conn, seq) else { return };
        let (consistency, call) = (Consistency::Strong, api::Call::Tree(Box::new(call)));
        let (router, mut cx) = cx.routing();
        router.send_to(&mut cx, TREE, Request { conn, seq, deadline, consistency, call });
    }

    /// Whether a result is for the host: the leader's answer, or a failure to get one.
    pub fn is_for_host(
        &self,
        cx: &Context,
        conn: ConnId,
        result: &Result<api::Reply, Failure>,
    ) -> bool {
        match result {
            Ok(api::Reply::Tree(reply)) => matches!(**reply, Reply::Logged { .. }),
            Ok(_) => false,
            Err(_) => {
                let host = cx.store.replicas.get(&TREE).and_then(|replica| replica.host());
                host.is_some_and(|host| host.serves(conn))
            }
        }
    }

    /// Tells the host what became of a call.
    pub fn leader_answered(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        seq: u64,
        result: Result<api::Reply, Failure>,
    ) {
        let result = result.and_then(|reply| match reply {
            api::Reply::Tree(reply) => match *reply {
                Reply::Logged { at, answer } => Ok((Stamp(at), answer)),
                _ => Err(Failure::Unknown),
            },
            _ => Err(Failure::Unknown),
        });
        if let Some(replica) = cx.store.replicas.get_mut(&TREE) {
            replica.with_host(cx.core, |host, tree, out| {
                host.committed(tree, (conn, seq), result, out);
            });
        }
        self.run_actions(cx);
    }

    /// A connection is gone.
    pub fn close(&mut self, cx: &mut Context, conn: ConnId) {
        if let Some(replica) = cx.store.replicas.get_mut(&TREE) {
            replica.with_host(cx.core, |host, _, _| host.close(conn));
        }
    }

    /// Another node has heard of these sessions.
    pub fn hear_sessions(&mut self, cx: &mut Context, sessions: &[u64]) {
        let now = cx.core.now.mono;
        if let Some(replica) = cx.store.replicas.get_mut(&TREE).filter(|replica| replica.leads()) {
            replica.with_host(cx.core, |host, tree, _| host.heard(now, tree, sessions));
        }
    }

    /// Does what is due.
    pub fn tick(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        if deadline(cx.store).is_none_or(|deadline| deadline > now) {
            return;
        }
        let replica = cx.store.replicas.get_mut(&TREE).expect("it has a deadline");
        let stamp = replica.member.raft.shard_time(cx.core);
        replica.with_host(cx.core, |host, tree, out| host.tick(now, tree, stamp, out));
        self.run_actions(cx);
    }

    /// Checks that this node is in touch with the tree's leader. Otherwise it cannot know which
    /// sessions have expired, and disconnects its clients.
    pub fn check_leader(&mut self, cx: &mut Context) {
        let now = cx.core.now;
        let stood_still = now.mono > self.watched_at + PATIENCE;
        self.watched_at = now.mono;
        let Some(replica) = cx.store.replicas.get_mut(&TREE) else { return };
        if stood_still && replica.leads() {
            // What was said meanwhile waits to be heard.
            replica.with_driver(cx.core, Driver::leadership_changed);
        }
        let live = |node: NodeId| cx.core.liveness.supported_by(node, now.mono).is_some();
        // Its clients would hear of no change, and their sessions would go on holding what they hold.
        let stuck = replica.member.is_stuck();
        let in_touch = match replica.member.leader {
            Some(leader) if leader == cx.core.me => {
                replica.member.raft.holds_lease(cx.core.context())
            }
            leader => leader.is_some_and(live) && !stuck,
        };
        if in_touch {
            self.led_at = now.mono;
        } else if self.has_lost_leader(cx) {
            let replica = cx.store.replicas.get_mut(&TREE).expect("just seen");
            replica.with_host(cx.core, |host, _, out| host.part(out));
            self.run_actions(cx);
        }
    }

    fn has_lost_leader(&self, cx: &Context) -> bool {
        cx.core.now.mono > self.led_at + PATIENCE
    }
}

/// When the host next has something to do.
pub(crate) fn deadline(store: &Store) -> Option<Mono> {
    store.replicas.get(&TREE).filter(|replica| serves(replica))?.host()?.deadline()
}

/// Whether clients can be served from this replica.
fn serves(replica: &Replica) -> bool {
    replica.data.loading.is_none() && replica.data.installing.is_none()
}

/// A command that is too large only takes its place in the order.
fn within_limit(command: tree::Command) -> tree::Command {
    if command.bytes() > COMMAND_BYTES_MAX { tree::Command::Skip } else { command }
}
