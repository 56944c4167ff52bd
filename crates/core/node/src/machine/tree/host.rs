//! What a node does for the connections that read its replica of a tree.
//!
//! A connection's calls are carried out in their order. Writes go to the shard's leader, several at a
//! time, and a read waits for the writes before it; a write waits for the reads before it. The leader's
//! answer is held back until this replica has applied what it is about: then whoever was told of a
//! change finds it here, and what a watch tells of it went out before.
//!
//! ```text
//! call 7: setData -> Propose                 the leader applies it under stamp 40 and answers
//! call 8: getData waits                      committed: held back, this replica has applied 38
//!                                            applied 39, 40: watches tell, 7 is answered, 8 is read
//! ```
//!
//! What a watch tells goes only to those who may read the node, as whom they have proven to be by then.
//!
//! A session's time runs at the leader ([`Expiry`]). Other nodes tell it from time to time whom they
//! have heard of; that takes from a session's time as long as a message is on its way.

use crate::core::TreeAction;
use api::tree::{Call, Facts, Reply};
use base::time::{MILLISECOND, SECOND};
use base::{ConnId, Failure, Mono, NotDone, Stamp, Term};
use state::tree::acl::{self, Acls, Id};
use state::tree::expiry::Expiry;
use state::tree::query::{Notice, Watches};
use state::tree::{Answer, Command, Done, Error, Event, Tree};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// How often a node tells the leader of whom it has heard: often enough for the shortest sessions.
const TELL_NS: u64 = 500 * MILLISECOND;
/// How often nodes that nobody needs any more are deleted, as in ZooKeeper.
const REAP_NS: u64 = 60 * SECOND;
/// As many at a time.
const REAPED_MAX: usize = 1000;
/// What the leader adds to a session's time, since it may hear of it that much later: a node tells of
/// it after half a second, and goes on answering for a second after it has lost the leader.
const GRACE_MS: u32 = 2000;
/// An end of a session that came to nothing is logged again after this.
const AGAIN_MS: u32 = 2000;

/// The connections of a node to its replica of a tree.
#[derive(Clone, Debug, Default)]
pub struct Host {
    conns: BTreeMap<ConnId, Line>,
    /// Which connection has a session.
    joined: BTreeMap<u64, ConnId>,
    watches: Watches<ConnId>,
    /// The stamp up to which this replica has applied the log.
    applied: Stamp,
    /// Replies about what lies beyond that.
    early: BTreeMap<(Stamp, ConnId, u64), Reply>,
    /// Sessions that the leader has not been told of yet.
    heard: BTreeSet<u64>,
    tell_at: Option<Mono>,
    leads: Option<Leads>,
}

/// What only the leader's node keeps.
#[derive(Clone, Debug)]
struct Leads {
    expiry: Expiry,
    reap_at: Mono,
}

/// One connection's calls.
#[derive(Clone, Debug, Default)]
struct Line {
    session: u64,
    at: u64,
    /// Who it has proven to be, as it last said.
    ids: Arc<[Id]>,
    /// Those that wait for others before them.
    queue: VecDeque<(u64, Call)>,
    /// The last that was taken from there.
    taken: u64,
    /// Those that the leader has.
    away: BTreeSet<u64>,
    /// The newest zxid that its client has seen. It is never told less.
    seen: u64,
    /// It has asked for the end of its session, and hears of it.
    leaves: bool,
    /// The last call that went to a leader, and the term of that.
    went: (u64, Term),
}

impl Line {
    /// The last call up to which all are carried out.
    fn done(&self) -> u64 {
        self.away.first().map_or(self.taken, |first| first - 1)
    }
}

impl Host {
    /// Somebody connects.
    pub fn open(&mut self, conn: ConnId) {
        self.conns.insert(conn, Line::default());
    }

    /// Whether this connection is served here.
    pub fn serves(&self, conn: ConnId) -> bool {
        self.conns.contains_key(&conn)
    }

    /// A connection's next call. Nothing comes of it if one before it has failed.
    pub fn request(
        &mut self,
        now: Mono,
        tree: &Tree,
        (conn, seq): (ConnId, u64),
        call: Call,
        out: &mut Vec<TreeAction>,
    ) {
        let Some(line) = self.conns.get_mut(&conn) else { return };
        line.queue.push_back((seq, call));
        let session = line.session;
        self.hear(now, tree, session);
        self.advance(conn, tree, out);
    }

    /// The connection is gone; its session is not.
    pub fn close(&mut self, conn: ConnId) {
        if let Some(line) = self.conns.remove(&conn)
            && self.joined.get(&line.session) == Some(&conn)
        {
            self.joined.remove(&line.session);
        }
        self.watches.forget(conn);
    }

    /// Whether a call may go to who leads in `term`, and notes that it does. It may not while the
    /// leader of another term has one before it: that one may be lost, and this one must not be done
    /// without it.
    pub fn goes(&mut self, conn: ConnId, seq: u64, term: Term) -> bool {
        let Some(line) = self.conns.get_mut(&conn) else { return false };
        let (last, of) = line.went;
        if of != term && line.away.first().is_some_and(|first| *first < seq && *first <= last) {
            return false;
        }
        line.went = (seq, term);
        true
    }

    /// The leader's word on a call: the stamp at which it was carried out, and for a command what it
    /// answers.
    pub fn committed(
        &mut self,
        tree: &Tree,
        (conn, seq): (ConnId, u64),
        result: Result<(Stamp, Option<Answer>), Failure>,
        out: &mut Vec<TreeAction>,
    ) {
        match result {
            Ok((at, answer)) => {
                let reply = answer.map_or(Reply::At(0), Reply::Did);
                self.early.insert((at, conn, seq), reply);
                self.release(tree, out);
            }
            // It was not done, and those after it may be all the same. Without a session there is
            // nothing to be told.
            Err(Failure::NotDone(NotDone::Busy { .. } | NotDone::DiskFull))
                if self.conns.get(&conn).is_some_and(|line| line.session != 0) =>
            {
                let answer = Answer { zxid: tree.zxid(), result: Err(Error::Timeout) };
                self.early.insert((self.applied, conn, seq), Reply::Did(answer));
                self.release(tree, out);
            }
            // Nobody can say what became of it, so nothing after it can be answered either.
            Err(failure) => {
                self.close(conn);
                out.push(TreeAction::Answer { conn, seq, result: Err(failure) });
            }
        }
    }

    /// This replica has applied everything up to this stamp, and these events come of the last of it.
    pub fn applied(
        &mut self,
        now: Mono,
        tree: &Tree,
        (stamp, events): (Stamp, &[Event]),
        out: &mut Vec<TreeAction>,
    ) {
        self.applied = stamp;
        let mut told = Vec::new();
        for event in events {
            let conns = &self.conns;
            let may_read = |conn, acls: &Acls| {
                let line = conns.get(&conn);
                line.is_some_and(|line| acl::check(acls, acl::READ, &line.ids).is_ok())
            };
            self.watches.see(event, may_read, &mut told);
            match event {
                Event::Joined { session, at } => {
                    self.hear(now, tree, *session);
                    self.lose(*session, *at, out);
                }
                Event::Ended(session) => self.lose(*session, 0, out),
                _ => {}
            }
        }
        self.tell(told, out);
        self.release(tree, out);
    }

    /// This replica was read back from its rows, or replaced by a snapshot, up to this stamp. What
    /// happened in between nobody has seen here, so whoever is connected must come again and say what
    /// it has seen.
    pub fn replaced(&mut self, stamp: Stamp, out: &mut Vec<TreeAction>) {
        self.part(out);
        self.applied = stamp;
    }

    /// Ends all connections: this node can't say any more how things are.
    pub fn part(&mut self, out: &mut Vec<TreeAction>) {
        let all = std::mem::take(self);
        out.extend(all.conns.into_keys().map(|conn| TreeAction::End { conn }));
        (self.applied, self.leads) = (all.applied, all.leads);
    }

    /// This node leads the tree's shard from now on, and every session has its full time again.
    pub fn lead(&mut self, now: Mono, tree: &Tree) {
        let sessions = tree.sessions();
        let sessions = sessions.map(|(id, session)| (id, session.timeout_ms + GRACE_MS));
        let expiry = Expiry::begin(sessions, now);
        self.leads = Some(Leads { expiry, reap_at: Mono(now.0 + REAP_NS) });
        self.heard.clear();
    }

    /// Another node leads it.
    pub fn follow(&mut self) {
        self.leads = None;
    }

    /// Another node has heard of these sessions.
    pub fn heard(&mut self, now: Mono, tree: &Tree, sessions: &[u64]) {
        sessions.iter().for_each(|session| self.hear(now, tree, *session));
    }

    /// When to call [`Host::tick`].
    pub fn deadline(&self) -> Option<Mono> {
        match &self.leads {
            Some(leads) => {
                Some(leads.expiry.deadline().map_or(leads.reap_at, |at| at.min(leads.reap_at)))
            }
            None => self.tell_at,
        }
    }

    /// Does what is due; `stamp` is the shard's time.
    pub fn tick(&mut self, now: Mono, tree: &Tree, stamp: Stamp, out: &mut Vec<TreeAction>) {
        let Some(leads) = &mut self.leads else {
            if self.tell_at.is_some_and(|at| at <= now) {
                self.tell_at = None;
                out.push(TreeAction::Heard(std::mem::take(&mut self.heard).into_iter().collect()));
            }
            return;
        };
        for id in leads.expiry.due(now) {
            if let Some(session) = tree.session(id) {
                out.push(TreeAction::Log(Command::Close { session: id, at: session.at }));
                leads.expiry.hear(id, AGAIN_MS, now);
            }
        }
        if leads.reap_at <= now {
            leads.reap_at = Mono(now.0 + REAP_NS);
            let paths = tree.due(stamp, REAPED_MAX);
            if !paths.is_empty() {
                out.push(TreeAction::Log(Command::Reap { paths }));
            }
        }
    }

    /// How things are here.
    pub fn facts(&self, tree: &Tree) -> Facts {
        Facts {
            mode: if self.leads.is_some() { "leader" } else { "follower" },
            zxid: tree.zxid(),
            nodes: tree.node_count(),
            bytes: tree.bytes(),
            sessions: tree.sessions().count(),
            ephemerals: tree.ephemerals(),
            watches: self.watches.list(),
            ..Facts::default()
        }
    }

    fn hear(&mut self, now: Mono, tree: &Tree, session: u64) {
        let Some(timeout_ms) = tree.session(session).map(|session| session.timeout_ms) else {
            return;
        };
        match &mut self.leads {
            Some(leads) => leads.expiry.hear(session, timeout_ms + GRACE_MS, now),
            None => {
                self.heard.insert(session);
                self.tell_at.get_or_insert(Mono(now.0 + TELL_NS));
            }
        }
    }

    /// Carries out what a connection's calls before it allow.
    fn advance(&mut self, conn: ConnId, tree: &Tree, out: &mut Vec<TreeAction>) {
        loop {
            let Some(line) = self.conns.get_mut(&conn) else { return };
            let Some((_, call)) = line.queue.front() else { return };
            let goes_away = matches!(call, Call::Join { .. } | Call::Command(_) | Call::Sync);
            if !goes_away && !line.away.is_empty() {
                return;
            }
            let (seq, call) = line.queue.pop_front().expect("it was just there");
            line.taken = seq;
            if goes_away {
                line.away.insert(seq);
                line.leaves |= matches!(call, Call::Command(Command::Close { .. }));
                out.push(match call {
                    Call::Join { command, seen } => {
                        line.seen = seen;
                        TreeAction::Propose { conn, seq, command }
                    }
                    Call::Command(command) => TreeAction::Propose { conn, seq, command },
                    _ => TreeAction::Sync { conn, seq },
                });
                continue;
            }
            line.seen = tree.zxid();
            let reply = match call {
                Call::Proven(by) => {
                    line.ids = by.ids;
                    Reply::At(tree.zxid())
                }
                Call::Query(by, query) => {
                    line.ids = by.ids.clone();
                    let mut told = Vec::new();
                    let found = tree.ask(&by, &query, conn, &mut self.watches, &mut told);
                    // They come before this reply.
                    let told = told.into_iter().map(|(conn, notice)| TreeAction::Push {
                        conn,
                        after: seq - 1,
                        notice,
                    });
                    out.extend(told);
                    Reply::Found(tree.zxid(), found)
                }
                _ => Reply::At(tree.zxid()),
            };
            out.push(TreeAction::Answer { conn, seq, result: Ok(reply) });
        }
    }

    /// Gives out the replies about what this replica has applied by now.
    fn release(&mut self, tree: &Tree, out: &mut Vec<TreeAction>) {
        while let Some(entry) = self.early.first_entry()
            && entry.key().0 <= self.applied
        {
            let ((_, conn, seq), mut reply) = entry.remove_entry();
            let Some(line) = self.conns.get_mut(&conn) else { continue };
            line.away.remove(&seq);
            match &mut reply {
                Reply::At(zxid) => (*zxid, line.seen) = (tree.zxid(), tree.zxid()),
                Reply::Did(Answer { result: Ok(Done::Joined { .. }), .. })
                    if tree.zxid() < line.seen =>
                {
                    out.push(TreeAction::Answer { conn, seq, result: Err(SEEN_MORE) });
                    self.close(conn);
                    continue;
                }
                Reply::Did(Answer { result: Ok(Done::Joined { session, at }), .. }) => {
                    (line.session, line.at) = (*session, *at);
                    self.joined.insert(*session, conn);
                }
                Reply::Did(Answer { result: Err(Error::SessionMoved), .. }) => {
                    out.push(TreeAction::End { conn });
                    self.close(conn);
                    continue;
                }
                Reply::Did(answer) => {
                    answer.zxid = answer.zxid.max(line.seen);
                    line.seen = answer.zxid;
                }
                _ => {}
            }
            out.push(TreeAction::Answer { conn, seq, result: Ok(reply) });
            self.advance(conn, tree, out);
        }
    }

    /// The connection that has this session does not have it any more, unless it is `at`.
    fn lose(&mut self, session: u64, at: u64, out: &mut Vec<TreeAction>) {
        if at == 0
            && let Some(leads) = &mut self.leads
        {
            leads.expiry.forget(session);
        }
        let Some(conn) = self.joined.get(&session).copied() else { return };
        let line = &self.conns[&conn];
        if at == 0 && line.leaves {
            // It hears that its session is over, and nothing after that.
            return self.watches.forget(conn);
        }
        if line.at == at {
            return;
        }
        self.close(conn);
        out.push(TreeAction::End { conn });
    }

    fn tell(&mut self, told: Vec<(ConnId, Notice)>, out: &mut Vec<TreeAction>) {
        for (conn, notice) in told {
            let after = self.conns.get(&conn).map_or(0, Line::done);
            out.push(TreeAction::Push { conn, after, notice });
        }
    }
}

/// A client that has seen more than there is must go where that is.
const SEEN_MORE: Failure = Failure::NotDone(NotDone::LeaderChanged);
