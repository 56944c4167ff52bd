//! What other nodes say, who of them may, and links that break.

use super::{META, Node};
use crate::clients::Clients;
use crate::copies::{self, Copies};
use crate::core::Origin;
use crate::effect::Effect;
use crate::failover::Attempt;
use crate::peer::Message;
use crate::snapshot::ChunkMessage;
use crate::spans::is_given;
use api::Answer;
use base::{
    ClusterId, ConnId, Failure, Incarnation, Membership, NodeId, Refusal, ReplicaId, ShardId,
};
use protocols::liveness::{self};
use protocols::multicast;
use protocols::raft::{self};
use state::ShardKind;

impl Node {
    /// Whether a peer that proved to be this node of this cluster may speak. The error is shown to
    /// the operator of the refused node.
    pub fn admits(
        &self,
        cluster: ClusterId,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Result<(), String> {
        if cluster != self.identity.cluster {
            let ours = self.identity.cluster;
            return Err(format!("this is cluster {ours}, and you belong to {cluster}"));
        }
        if self.shards.get(&META).is_some_and(|meta| meta.loading.is_some()) {
            return Err("still starting; try again".into());
        }
        match self.map.nodes.get(&node) {
            Some(_) if self.roster.is_given_up(node, incarnation) => Err(format!(
                "an operator has declared {node} lost: run \"underpin node replace\" on it"
            )),
            Some(_) if self.map.is_pinned(node, incarnation) => Ok(()),
            Some(known) => Err(format!(
                "{node} is known with incarnation {}, not {incarnation}: its data directory was \
                 replaced or wiped; run \"underpin node replace\" on it to join with the new one",
                known.incarnation
            )),
            None if self.map.is_removed(node) => Err(format!(
                "{node} was removed from the cluster: its data directory can be deleted, and the machine \
                 join again with a new one by \"underpin node join\""
            )),
            None if self.identity.members.contains_key(&node) => Ok(()),
            None => Err(format!("{node} is not a member of this cluster")),
        }
    }

    pub(crate) fn message(&mut self, from: NodeId, message: Message) {
        self.core.work.messages += 1;
        match message {
            Message::Liveness(message) => {
                self.core.step_liveness(liveness::Input::Message { from, message });
            }
            Message::Raft { shard, kind, from: sender, to, message } => {
                self.raft_message(from, (shard, kind), sender, to, message);
            }
            Message::Batch(messages) => messages.into_iter().for_each(|it| self.message(from, it)),
            Message::Forward { shard, term, request } => {
                self.forwarded(from, shard, term, request);
            }
            Message::Answered(answer, at) => {
                let conn = self.aliased(answer.conn);
                self.answered(Answer { conn, ..answer }, at);
            }
            Message::Invalid { conn, seq, at, reason } => {
                let result = Err(Failure::Refused(Refusal::Invalid(self.reasons.intern(&reason))));
                self.answered(Answer { conn: self.aliased(conn), seq, more: false, result }, at);
            }
            Message::Part { conn, seq, last, data } => {
                self.part(from, (self.aliased(conn), seq), last, &data);
            }
            Message::Piece(piece) => self.take_piece(from, piece),
            Message::Chunk { shard, to, stream, number, data, .. } => {
                self.chunk(from, ChunkMessage { shard, to, stream, number, data });
            }
            Message::ChunkAck { shard, to, stream, next } => {
                self.acknowledged(shard, to, stream, next);
            }
            Message::Block(shard, message) => self.block_message(from, shard, message),
            Message::Multicast(message) => {
                self.step_multicast(multicast::Input::Message { from, message })
            }
            Message::DiskFull(full) => self.peer_room(from, full),
            Message::Directory { index, map } => self.learn_map(index, map),
            Message::Sessions(sessions) => self.hear_sessions(&sessions),
            Message::Ask { number, ask } => self.asked(from, number, &ask),
            Message::Heard { number, heard } => self.heard(from, number, heard),
            Message::Leads(leads) => self.hear_leads(from, leads),
            Message::Sizes(sizes) => self.hear_sizes(sizes),
            Message::Forget { conn, seq } => {
                let gone = |origin| matches!(origin, Origin::Peer(node, of, it) if node == from && of == conn && seq.is_none_or(|seq| seq == Attempt::seq_of(it)));
                self.core.traces.forget(gone);
                self.forget(gone);
            }
        }
    }

    fn raft_message(
        &mut self,
        node: NodeId,
        (id, kind): (ShardId, ShardKind),
        from: ReplicaId,
        to: ReplicaId,
        message: raft::Message,
    ) {
        if !self.shards.contains_key(&id) {
            let joined = to == ReplicaId(self.identity.incarnation.0) && !self.identity.founder;
            if joined && !is_given(id) || self.joins_span(id, to) && self.knows_map() {
                tracing::info!(node = %self.core.me, shard = %id, "hosting replica {to}");
                self.found_replica(id, kind, to, Membership::default());
            }
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        if shard.descriptor.replica != to {
            tracing::debug!(%node, shard = %id, "message for {to}, here is {}", shard.descriptor.replica);
            return;
        }
        shard.heard(from, node);
        shard.note_leader_commit(&message);
        if self.too_much(&message) {
            if id == super::TREE {
                self.rooms.tree_stuck_at = Some(self.shards[&id].raft.last_index());
            }
            return;
        }
        let shard = self.shards.get_mut(&id).expect("it is here");
        shard.drive(&mut self.core, |raft, context, effects| {
            raft.step(context, raft::Input::Message { from, message }, effects);
        });
        if self.core.traces.writes() {
            self.core.traces.stored(&shard.raft.status(), self.core.now.mono);
        }
    }

    /// Part of an answer that is larger than a frame.
    fn part(&mut self, from: NodeId, (conn, seq): (ConnId, u64), last: bool, data: &[u8]) {
        if !is_wanted(&self.clients, &self.copies, conn, seq) {
            return self.forget_unwanted_parts();
        }
        let Some(whole) = self.gathered.add((from, conn, seq), last, data) else { return };
        match Message::decode(whole) {
            Ok(message @ Message::Answered(..)) => self.message(from, message),
            Ok(_) => self.unreadable(from, "a message in parts that is not a reply".into()),
            Err(error) => self.unreadable(from, format!("parts of an answer: {error}")),
        }
    }

    pub(super) fn forget_unwanted_parts(&mut self) {
        let Node { gathered, clients, copies, .. } = self;
        gathered.retain(|_, conn, seq| is_wanted(clients, copies, conn, seq));
    }

    /// A peer of our version never sends this, so its links are not to be trusted further.
    pub(crate) fn unreadable(&mut self, from: NodeId, text: String) {
        self.core.effects.push(Effect::Unreadable { from, text });
    }

    pub(super) fn link_down(&mut self, node: NodeId) {
        self.roster.link_down(node);
        self.core.outbox.forget(node);
        self.rooms.link_down(node);
        self.unheard(node);
        self.gathered.retain(|from, _, _| from != node);
        self.forget_pieces(node);
        self.forget(|origin| matches!(origin, Origin::Peer(from, ..) if from == node));
        self.core.traces.forget(|it| matches!(it, Origin::Peer(from, ..) if from == node));
        let lost = self.clients.lost(node);
        self.fail_sent(lost);
        self.copies_lost(node);
        self.release_holds_of(node);
    }
}

/// Whether somebody here waits for the answer to a request.
fn is_wanted(clients: &Clients, copies: &Copies, conn: ConnId, seq: u64) -> bool {
    match conn {
        copies::CONN => copies.wants(seq),
        conn => clients.wants(conn, Attempt::seq_of(seq)),
    }
}
