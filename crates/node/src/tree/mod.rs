//! Coordination: what connects [`Host`], which serves a connection from the replica here, with the
//! shard of the tree, the other nodes and the clients' connections.
//!
//! ```text
//! gateway: Call ─▶ Host ─▶ Answer, Push
//!                   │ ▲
//!    Propose, Sync  ▼ │ committed            applied, with its events
//!            the shard's leader, here or elsewhere ─▶ the replica here
//! ```

mod host;
#[cfg(test)]
mod tests;

use crate::control::TREE_LEVEL;
use crate::core::{Core, Origin};
use crate::effect::Effect;
use crate::node::{Node, TREE};
use crate::peer::Message;
use crate::shard::Shard;
use api::tree::{Call, Facts, Reply, Told};
use api::{Answer, Consistency, Push, Request};
use base::time::MILLISECOND;
use base::{ConnId, Failure, Mono, NodeId, NotDone, Refusal, Stamp};
pub(crate) use host::{Effect as Wanted, Host};
use state::tree::{self, Event, Op, Tree};
use state::{Command, Machine};
use std::time::Duration;

/// How long this node may be without a leader of the tree before it sends its clients away: whoever is
/// connected can rely on its session.
const PATIENCE: Duration = Duration::from_secs(1);

/// The longest command that the log takes: as long as a value of the store may be, and what is around
/// it.
const COMMAND_BYTES_MAX: usize = 4608 << 10;

/// How a node keeps in touch with who leads the tree.
#[derive(Debug)]
pub(crate) struct Touch {
    /// When it last was.
    led_at: Mono,
    /// When that was last looked at.
    watched_at: Mono,
}

impl Touch {
    pub fn new(now: Mono) -> Touch {
        Touch { led_at: now, watched_at: now }
    }
}

impl Shard {
    /// Whether clients can be served from the tree here.
    fn serves(&self) -> bool {
        self.loading.is_none() && self.installing.is_none()
    }

    /// Has the host look at the tree.
    pub fn with_host<T>(
        &mut self,
        core: &mut Core,
        work: impl FnOnce(&mut Host, &Tree, &mut Vec<Wanted>) -> T,
    ) -> Option<T> {
        let Machine::Tree(tree) = &self.machine else { return None };
        Some(work(self.host.as_mut()?, tree, &mut core.wanted))
    }

    /// A command of the tree's log was applied here, and is answered.
    pub fn tree_applied(
        &mut self,
        core: &mut Core,
        origin: Option<Origin>,
        (stamp, answer): (Stamp, state::tree::Answer),
        events: &[Event],
    ) {
        let now = core.now.mono;
        match origin {
            Some(Origin::Client(conn, seq)) => {
                self.with_host(core, |host, tree, out| {
                    host.committed(tree, (conn, seq), Ok((stamp, Some(answer))), out);
                });
            }
            Some(origin) => {
                let reply = Reply::Logged { at: stamp.0, answer: Some(answer) };
                core.reply(origin, Ok(api::Reply::Tree(Box::new(reply))));
            }
            None => {}
        }
        self.with_host(core, |host, tree, out| host.applied(now, tree, (stamp, events), out));
    }

    /// Whether this replica leads has changed, or it has its tree again.
    pub fn tree_led(&mut self, core: &mut Core) {
        let (leads, now) = (self.leads(), core.now.mono);
        self.with_host(core, |host, tree, _| match leads {
            true => host.lead(now, tree),
            false => host.follow(),
        });
    }
}

impl Node {
    /// A connection asks for something of the tree.
    pub(crate) fn ask_tree(&mut self, conn: ConnId, seq: u64, call: Call) {
        if let Call::Facts = call {
            // Whoever looks after the node asks most when it serves nobody.
            let facts = Reply::Facts(Box::new(self.tree_facts()));
            return self.answer_tree(conn, seq, Ok(facts));
        }
        let now = self.core.now.mono;
        let lost = self.tree_lost();
        let shard = self.shards.get_mut(&TREE).filter(|shard| shard.serves() && !lost);
        let Some(shard) = shard else {
            return self.answer_tree(conn, seq, Err(Failure::NotDone(NotDone::NoQuorum)));
        };
        let known = shard.with_host(&mut self.core, |host, tree, out| {
            if let Call::Join { .. } = call {
                host.open(conn);
            }
            let known = host.serves(conn);
            host.request(now, tree, (conn, seq), call, out);
            known
        });
        if known != Some(true) {
            // It was sent away, and has not heard of that yet.
            return self.answer_tree(conn, seq, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.serve_tree();
    }

    /// How things are here, whether or not anybody is served.
    fn tree_facts(&mut self) -> Facts {
        let serving = !self.tree_lost();
        let shard = self.shards.get_mut(&TREE).filter(|shard| shard.serves());
        let facts = shard
            .and_then(|shard| shard.with_host(&mut self.core, |host, tree, _| host.facts(tree)));
        Facts {
            serving: serving && facts.is_some(),
            uptime_ms: self.core.now.mono.since(self.boot.started) / MILLISECOND,
            ..facts.unwrap_or_default()
        }
    }

    /// The command as all nodes can carry it out.
    fn for_all(&self, mut command: tree::Command) -> tree::Command {
        if command.bytes() > COMMAND_BYTES_MAX {
            return tree::Command::Skip;
        }
        if self.map.apply_level < TREE_LEVEL {
            match &mut command {
                tree::Command::One(_, Op::Number { .. }) => return tree::Command::Skip,
                tree::Command::One(by, _) | tree::Command::Multi(by, _) => by.exceeds = false,
                _ => {}
            }
        }
        command
    }

    /// Carries out what the host wants.
    pub(crate) fn serve_tree(&mut self) {
        while !self.core.wanted.is_empty() {
            for wanted in std::mem::take(&mut self.core.wanted) {
                self.grant(wanted);
            }
        }
    }

    fn grant(&mut self, wanted: Wanted) {
        let push = |conn, position, told| {
            Effect::Push(Push { conn, position, told: api::Told::Tree(told) })
        };
        match wanted {
            Wanted::Propose { conn, seq, command } => {
                let command = self.for_all(command);
                self.send_on(conn, seq, Call::Command(command));
            }
            Wanted::Sync { conn, seq } => self.send_on(conn, seq, Call::Sync),
            Wanted::Log(command) => {
                let shard = self.shards.get_mut(&TREE).expect("its host is there");
                shard.propose(Origin::Own, Command::Tree(Box::new(command)));
            }
            Wanted::Heard(sessions) => {
                let leader = self.shards.get(&TREE).and_then(|shard| shard.leader);
                if let Some(leader) = leader.filter(|leader| *leader != self.core.me) {
                    self.core.send(leader, &Message::Sessions(sessions));
                }
            }
            Wanted::Answer { conn, seq, result } => self.answer_tree(conn, seq, result),
            Wanted::Push { conn, after, notice } => {
                self.core.effects.push(push(conn, after, Told::Event(notice)));
            }
            Wanted::End { conn } => self.core.effects.push(push(conn, 0, Told::Over)),
        }
    }

    fn answer_tree(&mut self, conn: ConnId, seq: u64, result: Result<Reply, Failure>) {
        if self.clients.answered(conn, seq, false, base::Stamp(0)) {
            let result = result.map(|reply| api::Reply::Tree(Box::new(reply)));
            self.core.answer(Answer { conn, seq, more: false, result });
        }
    }

    /// A call goes to the shard's leader.
    fn send_on(&mut self, conn: ConnId, seq: u64, call: Call) {
        // Whoever is not waited for any more was told that it failed.
        let Some(deadline) = self.clients.deadline(conn, seq) else { return };
        let (consistency, call) = (Consistency::Strong, api::Call::Tree(Box::new(call)));
        self.send_to(TREE, Request { conn, seq, deadline, consistency, call });
    }

    /// Whether a connection's call may go where the shard is led now.
    pub(crate) fn tree_goes(&mut self, conn: ConnId, seq: u64) -> bool {
        let shard = self.shards.get_mut(&TREE).expect("the caller found it");
        let term = shard.raft.term();
        shard.host.as_mut().is_some_and(|host| host.goes(conn, seq, term))
    }

    /// Whether what became of a request is for the host to hear: the leader's word, or that there is
    /// none.
    pub(crate) fn is_word(&self, conn: ConnId, result: &Result<api::Reply, Failure>) -> bool {
        match result {
            Ok(api::Reply::Tree(reply)) => matches!(**reply, Reply::Logged { .. }),
            Ok(_) => false,
            Err(_) => {
                let host = self.shards.get(&TREE).and_then(|shard| shard.host.as_ref());
                host.is_some_and(|host| host.serves(conn))
            }
        }
    }

    /// The host hears what became of a call.
    pub(crate) fn word(&mut self, conn: ConnId, seq: u64, result: Result<api::Reply, Failure>) {
        let result = result.and_then(|reply| match reply {
            api::Reply::Tree(reply) => match *reply {
                Reply::Logged { at, answer } => Ok((Stamp(at), answer)),
                _ => Err(Failure::Unknown),
            },
            _ => Err(Failure::Unknown),
        });
        if let Some(shard) = self.shards.get_mut(&TREE) {
            shard.with_host(&mut self.core, |host, tree, out| {
                host.committed(tree, (conn, seq), result, out);
            });
        }
        self.serve_tree();
    }

    /// At the leader: what goes into the log, and until when it is applied.
    pub(crate) fn lead_tree(&mut self, origin: Origin, call: Call) {
        let shard = self.shards.get_mut(&TREE).expect("the caller found it");
        match call {
            Call::Command(command) => shard.propose(origin, Command::Tree(Box::new(command))),
            Call::Sync => shard.wait(crate::shard::Waiter::Sync(origin), Consistency::Strong),
            _ => {
                let refusal = Refusal::Invalid("the tree is read where its client is connected");
                self.core.reply(origin, Err(Failure::Refused(refusal)));
            }
        }
    }

    /// A connection is gone.
    pub(crate) fn leave_tree(&mut self, conn: ConnId) {
        if let Some(host) = self.shards.get_mut(&TREE).and_then(|shard| shard.host.as_mut()) {
            host.close(conn);
        }
    }

    /// Another node has heard of these sessions.
    pub(crate) fn hear_sessions(&mut self, sessions: &[u64]) {
        let now = self.core.now.mono;
        if let Some(shard) = self.shards.get_mut(&TREE).filter(|shard| shard.leads()) {
            shard.with_host(&mut self.core, |host, tree, _| host.heard(now, tree, sessions));
        }
    }

    /// When [`Node::tend_tree`] has something to do.
    pub(crate) fn tree_deadline(&self) -> Option<Mono> {
        self.shards.get(&TREE).filter(|shard| shard.serves())?.host.as_ref()?.deadline()
    }

    /// Does what is due.
    pub(crate) fn tend_tree(&mut self) {
        let now = self.core.now.mono;
        if self.tree_deadline().is_none_or(|deadline| deadline > now) {
            return;
        }
        let shard = self.shards.get_mut(&TREE).expect("it has a deadline");
        let stamp = shard.raft.shard_time(&self.core);
        shard.with_host(&mut self.core, |host, tree, out| host.tick(now, tree, stamp, out));
        self.serve_tree();
    }

    /// Sees whether this node is in touch with who leads the tree. Without that it can't know whose
    /// session has ended.
    pub(crate) fn watch_tree(&mut self) {
        let now = self.core.now;
        let stood_still = now.mono > self.touch.watched_at + PATIENCE;
        self.touch.watched_at = now.mono;
        let Some(shard) = self.shards.get_mut(&TREE) else { return };
        if stood_still && shard.leads() {
            // What was said meanwhile waits to be heard.
            shard.tree_led(&mut self.core);
        }
        let live = |node: NodeId| self.core.liveness.supported_by(node, now.mono).is_some();
        // Its clients would hear of no change, and their sessions would go on holding what they hold.
        let stuck =
            self.core.disk_full() && self.rooms.tree_stuck_at == Some(shard.raft.last_index());
        let in_touch = match shard.leader {
            Some(leader) if leader == self.core.me => shard.raft.holds_lease(self.core.context()),
            leader => leader.is_some_and(live) && !stuck,
        };
        if in_touch {
            self.touch.led_at = now.mono;
        } else if self.tree_lost() {
            let shard = self.shards.get_mut(&TREE).expect("just seen");
            shard.with_host(&mut self.core, |host, _, out| host.part(out));
            self.serve_tree();
        }
    }

    fn tree_lost(&self) -> bool {
        self.core.now.mono > self.touch.led_at + PATIENCE
    }
}
