//! Messages from other nodes, which nodes may send them, and links that come and go.

use super::Node;
use crate::control::{full_replicas, hosting, reports};
use crate::core::peer::{Message, Piece};
use crate::core::receipts::Attempt;
use crate::core::shard_ids::META;
use crate::core::{Caller, Origin};
use crate::replica::snapshot::ChunkMessage;
use crate::router::{Clients, execute};
use crate::tasks::Pending;
use crate::tasks::index::peers;
use algorithms::{liveness, multicast};
use api::Answer;
use base::{ClusterId, ConnId, Failure, Incarnation, NodeId, Refusal};

impl Node {
    /// Whether a peer that proved to be this node of this cluster may speak. The error is shown to
    /// the operator of the refused node.
    pub fn admits(
        &self,
        cluster: ClusterId,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Result<(), String> {
        if cluster != self.core.identity.cluster {
            let ours = self.core.identity.cluster;
            return Err(format!("this is cluster {ours}, and you belong to {cluster}"));
        }
        if self.store.replicas.get(&META).is_some_and(|meta| meta.data.loading.is_some()) {
            return Err("still starting; try again".into());
        }
        match self.cluster.map.nodes.get(&node) {
            Some(_) if self.core.roster.is_given_up(node, incarnation) => Err(format!(
                "an operator has declared {node} lost: run \"underpin node replace\" on it"
            )),
            Some(_) if self.cluster.map.is_pinned(node, incarnation) => Ok(()),
            Some(known) => Err(format!(
                "{node} is known with incarnation {}, not {incarnation}: its data directory was \
                 replaced or wiped; run \"underpin node replace\" on it to join with the new one",
                known.incarnation
            )),
            None if self.cluster.map.is_removed(node) => Err(format!(
                "{node} was removed from the cluster: its data directory can be deleted, and the machine \
                 join again with a new one by \"underpin node join\""
            )),
            None if self.core.identity.members.contains_key(&node) => Ok(()),
            None => Err(format!("{node} is not a member of this cluster")),
        }
    }

    /// Whether a node's data directory is one that was replaced, or given up: it never comes back.
    pub fn is_over(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.cluster.map.dead.contains(&(node, incarnation))
            || self.core.roster.is_given_up(node, incarnation)
    }

    pub(super) fn message(&mut self, from: NodeId, message: Message) {
        self.core.work.messages += 1;
        match message {
            Message::Liveness(message) => {
                self.core.step_liveness(liveness::Input::Message { from, message });
            }
            Message::Raft { shard, kind, from: sender, to, message } => {
                if !self.store.replicas.contains_key(&shard) {
                    self.with_control(|_, cx| hosting::join_if_wanted(cx, shard, kind, to));
                }
                self.store.raft_message(&mut self.core, shard, (sender, from), to, message);
            }
            Message::Batch(messages) => messages.into_iter().for_each(|it| self.message(from, it)),
            Message::Forward { shard, term, request } => {
                self.with_router(|_, cx| execute::forwarded(cx, from, shard, term, request));
            }
            Message::Answered(answer, at) => {
                let conn = self.core.aliased(answer.conn);
                self.answered(Answer { conn, ..answer }, at);
            }
            Message::Invalid { conn, seq, at, reason } => {
                let refusal = Refusal::from_reason(self.reasons.intern(&reason));
                let result = Err(Failure::Refused(refusal));
                self.answered(
                    Answer { conn: self.core.aliased(conn), seq, more: false, result },
                    at,
                );
            }
            Message::Part { conn, seq, last, data } => {
                self.answer_fragment(from, (self.core.aliased(conn), seq), last, &data);
            }
            Message::Piece(piece) => self.request_fragment(from, piece),
            Message::Chunk { shard, to, stream, number, data, .. } => {
                self.store.chunk(
                    &mut self.core,
                    from,
                    ChunkMessage { shard, to, stream, number, data },
                );
            }
            Message::ChunkAck { shard, to, stream, next } => {
                self.store.chunks_acknowledged(&mut self.core, (shard, to), stream, next);
            }
            Message::Block(shard, message) => {
                self.store.block_message(&mut self.core, from, shard, message)
            }
            Message::Multicast(message) => {
                let input = multicast::Input::Message { from, message };
                self.with_tasks(|tasks, cx| tasks.pubsub.step_multicast(cx, input));
            }
            Message::DiskFull(full) => {
                self.store.disk_space.set_peer(from, full);
                self.store.review_disks(&mut self.core, &self.cluster.map);
            }
            Message::Disk(state) => self.core.throttle.set_peer(from, state),
            Message::NoRoom { shard, replica } => {
                self.with_control(|_, cx| full_replicas::remove(cx, from, shard, replica));
            }
            Message::Successor(replica) => {
                self.with_control(|_, cx| full_replicas::host_successor(cx, replica));
            }
            Message::ViewAbandoned(name) => self.store.scans.abandon_view(&self.core, name),
            Message::Directory { index, map } => self.learn_map(index, *map),
            Message::Sessions(sessions) => {
                self.with_tasks(|tasks, cx| tasks.tree.hear_sessions(cx, &sessions))
            }
            Message::Ask { number, ask } => {
                self.with_tasks(|tasks, cx| tasks.pubsub.asked(cx, from, number, &ask))
            }
            Message::Heard { number, heard } => {
                self.with_tasks(|tasks, cx| tasks.pubsub.heard(cx, from, number, heard))
            }
            Message::Leads(leads) => {
                self.cluster.hear_leads(from, leads, &self.store.replicas);
                self.fail_outlived();
                self.router.parked.stir();
                self.control.hosting.needs_check = true;
            }
            Message::Sizes(sizes) => {
                self.cluster.sizes.extend(sizes.into_iter().map(|size| (size.shard, size)))
            }
            Message::Shards(message) => {
                if self.with_tasks(|_, cx| peers::message(cx, from, message)) {
                    self.entries_changed();
                }
            }
            Message::Load(load) => drop(self.cluster.loads.insert(from, load)),
            Message::AskSubscribers => self.with_tasks(|tasks, _| tasks.pubsub.announce_all(from)),
            Message::Subscribers { reset, counts } => {
                if reset {
                    self.core.subscribers.forget(from);
                }
                self.core.subscribers.update(from, &counts);
            }
            Message::Unblock { conn, seq } => self.store.time_out(&self.core, |origin| {
                matches!(origin, Origin::Peer(node, of, it) if (node, of, Attempt::seq_of(it)) == (from, conn, seq))
            }),
            Message::Forget { conn, seq } => {
                let gone = |origin| matches!(origin, Origin::Peer(node, of, it) if node == from && of == conn && seq.is_none_or(|seq| seq == Attempt::seq_of(it)));
                self.core.traces.forget(gone);
                self.store.forget_waiters(gone);
            }
        }
    }

    fn answer_fragment(
        &mut self,
        from: NodeId,
        (conn, seq): (ConnId, u64),
        last: bool,
        data: &[u8],
    ) {
        if !is_awaited(&self.router.clients, &self.pending, conn, seq) {
            return self.forget_unwanted_fragments();
        }
        let Some(whole) = self.fragments.add_answer((from, conn, seq), last, data) else { return };
        match Message::decode(whole) {
            Ok(message @ Message::Answered(..)) => self.message(from, message),
            Ok(_) => self.core.unreadable(from, "a message in parts that is not a reply".into()),
            Err(error) => self.core.unreadable(from, format!("parts of an answer: {error}")),
        }
    }

    fn request_fragment(&mut self, from: NodeId, piece: Piece) {
        let whole = match self.fragments.add_request(from, piece) {
            Ok(Some(whole)) => whole,
            Ok(None) => return,
            Err(text) => return self.core.unreadable(from, text),
        };
        match Message::decode(whole) {
            Ok(message @ Message::Forward { .. }) => self.message(from, message),
            Ok(_) => self.core.unreadable(from, "a message in pieces that is not a request".into()),
            Err(error) => self.core.unreadable(from, format!("pieces of a request: {error}")),
        }
    }

    pub(super) fn forget_unwanted_fragments(&mut self) {
        let Node { fragments, router, pending, .. } = self;
        fragments.retain_answers(|conn, seq| is_awaited(&router.clients, pending, conn, seq));
    }

    /// Tells a peer what it may have missed.
    pub(super) fn link_up(&mut self, node: NodeId) {
        self.core.roster.link_up(node);
        self.core.subscribers.set_reachable(node, true);
        if self.core.subscribers.has_any(node) {
            // It may have restarted, and a node without subscribers announces nothing.
            self.core.send(node, &Message::AskSubscribers);
        }
        self.router.parked.stir();
        self.store.link_up(&mut self.core, node);
        self.core.repeat_disk_state(node);
        self.tell_map(node);
        self.with_tasks(|tasks, cx| {
            tasks.pubsub.tell_events(cx, node);
            tasks.pubsub.step_multicast(cx, multicast::Input::Reconnected(node));
            let sizes = tasks.split_points.sizes(&cx.store.replicas);
            reports::link_up(cx, node, sizes);
            peers::link_up(cx, node);
        });
    }

    pub(super) fn link_down(&mut self, node: NodeId) {
        self.core.roster.link_down(node);
        self.core.outbox.forget(node);
        self.store.disk_space.set_peer(node, false);
        self.core.throttle.peers.remove(&node);
        self.with_tasks(|tasks, cx| tasks.pubsub.link_down(cx, node));
        self.fragments.link_down(node);
        let is_theirs = |origin| matches!(origin, Origin::Peer(from, ..) if from == node);
        self.store.forget_waiters(is_theirs);
        self.core.traces.forget(is_theirs);
        let lost = self.router.clients.lost(node);
        self.fail_sent(lost);
        self.with_tasks(|tasks, cx| {
            tasks.leaderless.link_down(cx, node);
            tasks.recovery.link_down(cx, node);
        });
    }
}

/// Whether a caller on this node waits for the answer to a request.
fn is_awaited(clients: &Clients, pending: &Pending, conn: ConnId, seq: u64) -> bool {
    match Caller::of(conn) {
        Caller::NodeRequest => pending.awaits_node(seq),
        _ => clients.wants(conn, Attempt::seq_of(seq)),
    }
}
