//! What a task can do: send requests to shards or to particular nodes, and answer its client.
//!
//! A *subrequest* goes to a shard's leader on a connection of its own. It is routed and retried like
//! a client's request, and it always ends, if only with a failure. Its answer arrives in a later
//! step, never during the call that sends it.

use super::Purpose;
use super::leaderless::NodePurpose;
use crate::cluster::{Cluster, StartIndex, View};
use crate::core::peer::{Forwarded, Message, ShardsMessage};
use crate::core::shard_ids::{META, local_shard};
use crate::core::{Caller, Core, Origin};
use crate::replica::Store;
use crate::router::{self, Router};
use api::{Call, Consistency, Reply, Request};
use base::time::MILLISECOND;
use base::{Bytes, ConnId, Failure, Index, KeyRange, Mono, NodeId, ShardId, Term};
use state::kv::Bucket;
use state::meta;
use state::two_phase::{Step, TransactionId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a small request that is repeated anyway may take.
pub(super) const SHORT: Duration = Duration::from_secs(2);

/// The requests of all tasks that have not been answered.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    last_id: u64,
    subrequests: BTreeMap<ConnId, Purpose>,
    last_node_request: u64,
    node_requests: BTreeMap<u64, NodeRequest>,
    /// Committed transactions, each with its coordinator and the participants that have yet to apply it.
    committed: BTreeMap<TransactionId, (ShardId, BTreeSet<ShardId>)>,
}

/// A request to the local shard of one node.
#[derive(Debug)]
pub(super) struct NodeRequest {
    pub to: NodeId,
    pub until: Mono,
    pub purpose: NodePurpose,
}

impl Pending {
    pub fn awaits_node(&self, seq: u64) -> bool {
        self.node_requests.contains_key(&seq)
    }
}

/// See the [module](self).
pub(crate) struct Context<'a> {
    pub core: &'a mut Core,
    pub store: &'a mut Store,
    pub cluster: &'a mut Cluster,
    pub router: &'a mut Router,
    pub pending: &'a mut Pending,
}

impl Context<'_> {
    pub fn view(&self) -> View<'_> {
        self.cluster.view(self.core, self.store)
    }

    /// The router, and what it works with.
    pub fn routing(&mut self) -> (&mut Router, router::Context<'_>) {
        (self.router, router::Context { core: self.core, store: self.store, cluster: self.cluster })
    }

    /// A number that no other job or subrequest of this process has.
    pub fn next_id(&mut self) -> u64 {
        self.pending.last_id += 1;
        self.pending.last_id
    }

    /// A name that no other transaction has.
    pub fn new_name(&mut self) -> TransactionId {
        TransactionId(self.core.boot.life, self.next_id())
    }

    // ---- clients

    /// Whether the client still waits for an answer.
    pub fn is_awaited(&self, origin: Origin) -> bool {
        matches!(origin, Origin::Client(conn, seq) if self.router.clients.wants(conn, seq))
    }

    /// Answers a request that spans shards, and lets its connection go on.
    pub fn finish(&mut self, origin: Origin, result: Result<Reply, Failure>) {
        if let Origin::Client(conn, _) = origin {
            self.router.streams.set_busy(conn, false);
        }
        self.core.reply(origin, result);
    }

    // ---- subrequests

    /// Sends a subrequest, and returns its connection.
    pub fn send(&mut self, shard: ShardId, until: Mono, call: Call, purpose: Purpose) -> ConnId {
        let conn = Caller::Subrequest(self.next_id()).conn();
        if let Purpose::Transaction(_, phase) = &purpose
            && self.core.traces.any()
        {
            let here = (self.core.me, self.core.now);
            self.core.traces.branch(phase.origin, Origin::Client(conn, 1), phase.step(), here);
        }
        self.pending.subrequests.insert(conn, purpose);
        let request =
            Request { conn, seq: 1, deadline: until, consistency: Consistency::Strong, call };
        let (router, mut cx) = self.routing();
        router.send_subrequest(&mut cx, shard, request);
        conn
    }

    pub fn send_and_forget(&mut self, shard: ShardId, until: Mono, call: Call) {
        self.send(shard, until, call, Purpose::Nothing);
    }

    /// Sends a step of a transaction.
    pub fn send_step(&mut self, shard: ShardId, until: Mono, step: Step, purpose: Purpose) {
        self.send(shard, until, Call::step(shard, step), purpose);
    }

    /// Sends a command to the `meta` shard. Whoever needs it done repeats it until the map shows it.
    pub fn tell_meta(&mut self, command: meta::Command) {
        self.send_and_forget(META, self.core.now.mono + SHORT, Call::Members(Box::new(command)));
    }

    /// Gives up on a subrequest. Its answer will not be delivered.
    pub fn cancel(&mut self, conn: ConnId) {
        let (router, mut cx) = self.routing();
        router.cancel(&mut cx, conn, None);
        self.end_subrequest(conn);
    }

    /// Forgets a subrequest, and returns its shard and purpose.
    pub fn end_subrequest(&mut self, conn: ConnId) -> Option<(ShardId, Purpose)> {
        self.router.end_subrequest(conn).zip(self.pending.subrequests.remove(&conn))
    }

    /// A shard has said that some of these keys have moved.
    pub fn learn_moved<'k>(&mut self, keys: impl Iterator<Item = (Bucket, &'k Bytes)>) {
        if self.router.routes.learn_moved(self.cluster.view(self.core, self.store), keys) {
            self.router.clients.keys_moved();
        }
    }

    /// The same for one position.
    pub fn learn_moved_at(&mut self, bucket: Bucket, position: &[u8]) {
        if self.router.routes.learn_moved_at(&self.cluster.map, bucket, position) {
            self.router.clients.keys_moved();
        }
    }

    /// Returns whether the entries of all these positions are known, and looks up those that are not.
    pub fn knows_range(&mut self, bucket: Bucket, range: &KeyRange) -> bool {
        self.cluster.hold_range(bucket, range, self.core.now.mono)
    }

    /// Asks the leader of the databases or of the tree for a replica, unless this node has one.
    pub fn request_replica(&mut self, shard: ShardId) {
        if !self.store.replicas.contains_key(&shard)
            && let Some((leader, _)) = self.view().leader_of(shard)
        {
            self.core.send(leader, &Message::Shards(ShardsMessage::WantReplica(shard)));
        }
    }

    // ---- the second phase of a commit

    /// Tells the participants of a committed transaction to apply what they have prepared. When all
    /// have, the coordinator deletes the commit record.
    pub fn finish_commit(
        &mut self,
        name: TransactionId,
        coordinator: ShardId,
        participants: BTreeSet<ShardId>,
    ) {
        self.pending.committed.insert(name, (coordinator, participants.clone()));
        let until = self.core.now.mono + SHORT;
        for shard in participants {
            match self.cluster.was_dropped(shard) {
                true => self.settled(name, shard, true),
                false => {
                    let step = Step::Resolve { name, committed: true };
                    self.send_step(shard, until, step, Purpose::Settle(name));
                }
            }
        }
    }

    /// A participant has applied a committed transaction, or could not be reached.
    pub fn settled(&mut self, name: TransactionId, shard: ShardId, is_done: bool) {
        let Some((coordinator, left)) = self.pending.committed.get_mut(&name) else { return };
        let coordinator = *coordinator;
        left.remove(&shard);
        if !is_done {
            self.pending.committed.remove(&name); // Its leader will ask for the outcome.
        } else if left.is_empty() {
            self.pending.committed.remove(&name);
            let until = self.core.now.mono + SHORT;
            self.send_step(coordinator, until, Step::Forget { name }, Purpose::Nothing);
        }
    }

    // ---- the age of the map

    /// Whether the map is at least as new as the cluster's was when this process began.
    pub fn knows_map(&mut self) -> bool {
        self.start_index().is_some_and(|index| self.cluster.map_at >= index)
    }

    /// See [`StartIndex`]. It is higher than that of any earlier start. The first call asks for it.
    pub fn start_index(&mut self) -> Option<Index> {
        match self.cluster.start_index {
            StartIndex::Known(index) => return Some(index),
            StartIndex::Asked => {}
            StartIndex::Unknown => {
                self.cluster.start_index = StartIndex::Asked;
                let until = self.core.now.mono + SHORT;
                self.send(META, until, Call::Mark { shard: META }, Purpose::StartIndex);
            }
        }
        None
    }

    // ---- requests to particular nodes

    /// A number that no other such request or job of this process has.
    pub fn next_node_request_id(&mut self) -> u64 {
        self.pending.last_node_request += 1;
        self.pending.last_node_request
    }

    /// Sends a request to a node's local shard.
    pub(super) fn send_to_node(
        &mut self,
        to: NodeId,
        until: Mono,
        call: Call,
        purpose: NodePurpose,
    ) {
        self.send_to_node_in(0, to, until, call, purpose);
    }

    /// The same for a Paxos bucket, whose members are those of `epoch`.
    pub(super) fn send_to_node_in(
        &mut self,
        epoch: u64,
        to: NodeId,
        until: Mono,
        call: Call,
        purpose: NodePurpose,
    ) {
        let (conn, seq) = (Caller::NodeRequest.conn(), self.next_node_request_id());
        self.pending.node_requests.insert(seq, NodeRequest { to, until, purpose });
        if to == self.core.me {
            let origin = Origin::Client(conn, seq);
            return router::local::execute(&mut self.routing().1, origin, until, epoch, call);
        }
        let wait_ms = until.since(self.core.now.mono) / MILLISECOND;
        let (conn, consistency) = (self.core.aliased(conn), Consistency::Strong);
        let request = Forwarded { conn, seq, wait_ms, consistency, call, trace: None };
        self.core
            .send(to, &Message::Forward { shard: local_shard(to), term: Term(epoch), request });
    }

    pub(super) fn end_node_request(&mut self, seq: u64) -> Option<NodeRequest> {
        self.pending.node_requests.remove(&seq)
    }

    pub(super) fn find_node_requests(&self, matches: impl Fn(&NodeRequest) -> bool) -> Vec<u64> {
        self.pending
            .node_requests
            .iter()
            .filter(|(_, it)| matches(it))
            .map(|(seq, _)| *seq)
            .collect()
    }
}
