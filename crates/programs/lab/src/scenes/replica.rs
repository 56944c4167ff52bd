//! Underpin's Raft and liveness cores on five nodes with instant disks, for the scenes that need
//! consensus. A node's number in the scene is also its node and replica id.

use super::text;
use crate::net::{Net, deadline_ms};
use crate::trace::{Check, Ms, Node, State, Tone};
use algorithms::liveness::{self, Liveness};
use algorithms::raft::{self, Body, Context, Effect, Input, ProposeError, Raft, Restored, Role};
use base::{Entry, EntryKind, Index, LogStart, Membership, NodeId, ReplicaId, ShardId, Term, Time};
use std::collections::BTreeMap;

pub const SERVERS: usize = 5;

/// A message between replicas.
pub enum Peer {
    Raft(raft::Message),
    Liveness(liveness::Message),
}

#[derive(Default)]
pub struct Group {
    replicas: Vec<Replica>,
    /// The first leader of each term and the first entry committed at each index, for the checks.
    leaders: BTreeMap<Term, Node>,
    committed: BTreeMap<Index, Entry>,
    two_leaders: Option<String>,
    lost_entry: Option<String>,
    /// The commands that the current node has applied since they were last taken.
    applied: Vec<String>,
}

struct Replica {
    raft: Raft,
    liveness: Liveness,
    disk: Restored,
}

impl Group {
    pub fn start<E: From<Peer>>(&mut self, net: &mut Net<E>) {
        let ids = (0..SERVERS as u64).map(|id| (ReplicaId(id), NodeId(id)));
        let log_start = LogStart { membership: Membership::of_voters(ids), ..LogStart::default() };
        let disk = Restored { log_start, ..Restored::default() };
        for node in 0..SERVERS {
            net.me = node;
            self.replicas.push(Replica::boot(disk.clone(), true, net));
            self.meet(net);
        }
    }

    pub fn restart<E: From<Peer>>(&mut self, net: &mut Net<E>) {
        let replica = &mut self.replicas[net.me];
        *replica = Replica::boot(replica.disk.clone(), false, net);
        net.note("It reads its term, its vote and its log from disk.");
        self.meet(net);
    }

    pub fn receive<E: From<Peer>>(&mut self, from: Node, message: Peer, net: &mut Net<E>) {
        let from = from as u64;
        match message {
            Peer::Raft(message) => {
                self.step(Input::Message { from: ReplicaId(from), message }, net)
            }
            Peer::Liveness(message) => {
                self.step_liveness(liveness::Input::Message { from: NodeId(from), message }, net);
            }
        }
    }

    pub fn deadline<E>(&self, net: &Net<E>) -> Option<Ms> {
        let replica = self.replicas.get(net.me)?;
        let raft = replica.raft.deadline(Context { now: net.time(), liveness: &replica.liveness });
        deadline_ms(raft.into_iter().chain(replica.liveness.deadline()).min())
    }

    pub fn tick<E: From<Peer>>(&mut self, net: &mut Net<E>) {
        self.step_liveness(liveness::Input::Tick, net);
        self.step(Input::Tick, net);
    }

    pub fn propose<E: From<Peer>>(
        &mut self,
        command: &str,
        net: &mut Net<E>,
    ) -> Result<Index, ProposeError> {
        let Replica { raft, liveness, .. } = &mut self.replicas[net.me];
        let context = Context { now: net.time(), liveness };
        let (index, _) = raft.propose(context, command.to_owned().into(), 1)?;
        let mut effects = Vec::new();
        raft.flush(context, &mut effects);
        self.carry_out(effects, net);
        Ok(index)
    }

    pub fn take_applied(&mut self) -> Vec<String> {
        std::mem::take(&mut self.applied)
    }

    /// The leader of the latest term that had one.
    pub fn last_leader(&self) -> Option<Node> {
        self.leaders.values().next_back().copied()
    }

    pub fn leader_known_to(&self, node: Node) -> Option<Node> {
        self.replicas[node].raft.leader().map(|leader| leader.0 as Node)
    }

    pub fn is_committed(&self, command: &str) -> bool {
        self.committed.values().any(|entry| entry.data == command)
    }

    /// The last command that a node knows to be committed.
    pub fn value(&self, node: Node) -> Option<String> {
        let raft = &self.replicas[node].raft;
        let entries = raft.entries(Index(0), raft.commit(), usize::MAX);
        entries.iter().rfind(|it| it.kind == EntryKind::Command).map(|entry| text(&entry.data))
    }

    pub fn has_caught_up(&self, node: Node) -> bool {
        self.committed.keys().next_back() == Some(&self.replicas[node].raft.commit())
    }

    pub fn role(&self, node: Node) -> (&'static str, Tone) {
        match self.replicas[node].raft.role() {
            Role::Follower => ("follower", Tone::Plain),
            Role::PreCandidate => ("pre-candidate", Tone::Control),
            Role::Candidate => ("candidate", Tone::Control),
            Role::Leader => ("leader", Tone::Accent),
        }
    }

    pub fn state(&self, node: Node) -> State {
        let (raft, (role, tone)) = (&self.replicas[node].raft, self.role(node));
        let cell = |entry: &Entry| {
            let is_command = entry.kind == EntryKind::Command;
            let label = if is_command { text(&entry.data) } else { format!("t{}", entry.term) };
            (label, if entry.index <= raft.commit() { Tone::Good } else { Tone::Warn })
        };
        let log = raft.entries(Index(0), raft.last_index(), usize::MAX);
        State::new(role, tone).field("term", raft.term()).cells(log.iter().map(cell))
    }

    pub fn checks(&self) -> Vec<Check> {
        vec![
            Check::invariant("A term has at most one leader", self.two_leaders.clone()),
            Check::invariant("A committed entry is never lost or changed", self.lost_entry.clone()),
        ]
    }

    fn meet<E: From<Peer>>(&mut self, net: &mut Net<E>) {
        self.step_liveness(liveness::Input::Peers((0..SERVERS as u64).map(NodeId).collect()), net);
    }

    fn step_liveness<E: From<Peer>>(&mut self, input: liveness::Input, net: &mut Net<E>) {
        let mut effects = Vec::new();
        self.replicas[net.me].liveness.step(net.time(), input, &mut effects);
        for liveness::Effect::Send { to, message } in effects {
            net.send(to.0 as Node, "heartbeat", Tone::Background, Peer::Liveness(message).into());
        }
    }

    fn step<E: From<Peer>>(&mut self, input: Input, net: &mut Net<E>) {
        let Replica { raft, liveness, .. } = &mut self.replicas[net.me];
        let mut effects = Vec::new();
        raft.step(Context { now: net.time(), liveness }, input, &mut effects);
        self.carry_out(effects, net);
    }

    fn carry_out<E: From<Peer>>(&mut self, effects: Vec<Effect>, net: &mut Net<E>) {
        let (me, mut written) = (net.name(net.me), None);
        for effect in effects {
            match effect {
                Effect::Persist { ticket, hard_state, entries, .. } => {
                    let disk = &mut self.replicas[net.me].disk;
                    disk.hard_state = hard_state.unwrap_or(disk.hard_state);
                    if let Some(first) = entries.first() {
                        disk.entries.retain(|entry| entry.index < first.index);
                    }
                    disk.entries.extend(entries);
                    written = Some(ticket);
                }
                Effect::Send { to, message } => {
                    let (label, tone) = describe(&message.body);
                    net.send(to.0 as Node, label, tone, Peer::Raft(message).into());
                }
                Effect::Commit { index } => self.commit(index, net),
                Effect::Truncated { from } => net.tell(format!(
                    "{me} discards its uncommitted entries from {from} on, because the leader's \
                     log differs."
                )),
                Effect::Role { role, term, leader } => self.change_role(role, term, leader, net),
                _ => {}
            }
        }
        if let Some(ticket) = written {
            self.step(Input::Persisted { ticket }, net);
        }
    }

    fn commit<E>(&mut self, index: Index, net: &mut Net<E>) {
        let (raft, me) = (&mut self.replicas[net.me].raft, net.name(net.me));
        for entry in raft.entries(raft.applied_index(), index, usize::MAX) {
            if *self.committed.entry(entry.index).or_insert(entry.clone()) != entry {
                self.lost_entry = Some(format!("{me} committed another entry {}", entry.index));
            }
            self.applied.extend((entry.kind == EntryKind::Command).then(|| text(&entry.data)));
        }
        raft.applied(index);
        net.note(match raft.role() {
            Role::Leader => format!("A majority has stored entry {index}, so {me} commits it."),
            _ => format!("{me} learns that the log is committed up to entry {index}."),
        });
    }

    fn change_role<E>(&mut self, role: Role, term: Term, of: Option<ReplicaId>, net: &mut Net<E>) {
        let me = net.name(net.me);
        match (role, of.map(|leader| net.name(leader.0 as Node))) {
            (Role::PreCandidate, _) => net.note(format!(
                "{me} has no leader, and asks whether the others would vote for it (a pre-vote)."
            )),
            (Role::Candidate, _) => {
                net.tell(format!("{me} wins its pre-vote and asks for votes in term {term}."));
            }
            (Role::Leader, _) => {
                net.tell(format!("{me} has a majority of the votes and leads term {term}."));
                if *self.leaders.entry(term).or_insert(net.me) != net.me {
                    self.two_leaders = Some(format!("{me} is the second leader of term {term}"));
                }
                let raft = &self.replicas[net.me].raft;
                if self.committed.values().any(|it| raft.term_at(it.index) != Some(it.term)) {
                    self.lost_entry = Some(format!("{me} leads without a committed entry"));
                }
            }
            (Role::Follower, Some(leader)) => {
                net.note(format!("{me} follows {leader} in term {term}."));
            }
            (Role::Follower, None) => net.note(format!("{me} waits for a leader in term {term}.")),
        }
    }
}

impl Replica {
    fn boot<E>(disk: Restored, fresh: bool, net: &mut Net<E>) -> Replica {
        let (id, seed, now): (u64, u64, Time) = (net.me as u64, net.random.u64(), net.time());
        let (options, stored) = (raft::Options::default(), disk.clone());
        Replica {
            raft: Raft::new(options, ShardId(1), ReplicaId(id), NodeId(id), seed, stored, now),
            liveness: Liveness::new(Default::default(), NodeId(id), seed, fresh, now.mono),
            disk,
        }
    }
}

fn describe(body: &Body) -> (String, Tone) {
    let (label, tone) = match body {
        Body::Append { entries, .. } if entries.len() == 1 => {
            return (format!("append {}", entries[0].index), Tone::Accent);
        }
        Body::Append { entries, .. } if entries.len() > 1 => {
            let (first, last) = (entries[0].index, entries[entries.len() - 1].index);
            return (format!("append {first}-{last}"), Tone::Accent);
        }
        Body::Append { .. } => ("commit index", Tone::Background),
        Body::Appended { .. } => ("ack", Tone::Good),
        Body::PreVote { .. } => ("pre-vote?", Tone::Control),
        Body::Vote { .. } => ("vote?", Tone::Control),
        Body::PreVoted { granted: true, .. } | Body::Voted { granted: true } => ("yes", Tone::Good),
        Body::PreVoted { .. } | Body::Voted { .. } => ("no", Tone::Warn),
        Body::Rejected { .. } => ("log differs", Tone::Warn),
        Body::Newer => ("newer term", Tone::Warn),
        _ => ("lease", Tone::Background),
    };
    (label.to_owned(), tone)
}
