//! ZooKeeper's clients: their bytes to what a node is asked, and its replies to their bytes.
//!
//! [`ZooKeeper`] holds all of a node's connections. Follow one `setData`:
//!
//! 1. [`ZooKeeper::receive`] finds the frame's end; [`request::read`] makes an operation of it. What is
//!    not a whole frame yet is left to whoever reads the socket.
//! 2. The connection takes a *slot* at the end of its queue, and the command goes out with the slot's
//!    number. The node carries a connection's calls out in the order of these numbers.
//! 3. [`ZooKeeper::answer`] puts the reply into that slot. Slots are written out from the front.
//! 4. What a watch tells comes by [`ZooKeeper::push`], and says after which slot it happened: so it is
//!    read before the answer of whatever shows the change.
//!
//! A connection is nothing without its session, which outlives it. Where a node can't say what became
//! of a request, the connection ends: clients take that for a lost connection, which it is, and come
//! back to their session, here or elsewhere.

mod access;
mod conn;
mod observer;
mod quota;
mod reply;
mod request;
mod sasl;
mod words;

use crate::guard::{Guard, Policy};
use crate::sampler::Sampler;
use crate::settings::{ClusterSettings, Follower};
use access::Identity;
use api::tree::{self, Clients, Told, Traffic};
use api::{Answer, FromConn, Gateway, Push, Reply, Told as Pushed};
use base::{Bytes, ConnId, Failure, Random, Time, Wall};
use bytes::BytesMut;
use conn::Conn;
pub use observer::Observer;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::visitor::{Introduce, Visitor};
pub use words::WORDS;

/// Bytes of ids that a connection may prove to have. Each change it asks for is logged with all of them.
const IDS_BYTES_MAX: usize = 8 << 10;
/// Requests of one connection that may wait for their answers.
const SLOTS_MAX: usize = 1000;
/// Output that nobody takes, beyond which a connection's input waits.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// What can be set about ZooKeeper's protocol on a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// Sessions may be silent for 2 to 20 times this. Default: 2 s.
    pub tick_ms: u32,
    /// Users and the audit log. Default: neither.
    pub policy: Policy,
    /// The password that the configuration gives the user `default`. Default: none.
    pub password: Option<Bytes>,
    /// Whether clients are `default` without that password. Default: no.
    pub is_open_to_anyone: bool,
    /// Who proves to be this may do everything: `super:` and the hash of `super:password`, as
    /// [`digest`] makes it. Default: nobody.
    pub super_digest: Option<String>,
    /// Passwords by name, for clients that say who they are by SASL (DIGEST-MD5). Default: none, and
    /// no SASL.
    pub passwords: BTreeMap<String, String>,
    /// Whether reads see everything that was acknowledged to anybody before, for a word with the leader
    /// each time. Default: no, they see what this node has, as ZooKeeper's.
    pub linearizable: bool,
    /// The four letter words that are answered; `*` stands for all. Default: `srvr` and `isro`, which
    /// clients ask for.
    pub words: Vec<String>,
    /// Whether clients and paths are named to whoever asks by HTTP. Default: no.
    pub names: bool,
    /// Requests that are longer are not read, and their connection ends (`jute.maxbuffer`). Default:
    /// 1 MiB. At most 4 MiB, as any value.
    pub frame_bytes_max: usize,
    /// Whether hard quotas are enforced (`enforceQuota`). Default: no, they are counted only.
    pub quotas_bind: bool,
    /// The cluster's settings, which replace some of these options. Default: none.
    pub settings: Option<Arc<dyn ClusterSettings>>,
    /// What is said of the version.
    pub version: String,
    /// Where clients connect.
    pub port: u16,
    /// The cluster, which the four letter word `clid` names.
    pub cluster: base::ClusterId,
    /// One request in so many is traced though nobody asked for it. Default: 0, none.
    pub traced_one_in: u64,
    /// Who is told about each request. Default: nobody.
    pub observer: Option<Arc<dyn Observer>>,
    /// For the passwords of sessions, and ids of traces.
    pub seed: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            tick_ms: 2000,
            policy: Policy::default(),
            password: None,
            is_open_to_anyone: false,
            super_digest: None,
            passwords: BTreeMap::new(),
            linearizable: false,
            words: ["srvr", "isro"].map(str::to_string).into(),
            names: false,
            frame_bytes_max: 1 << 20,
            quotas_bind: false,
            settings: None,
            // Clients compare the beginning with what they can do.
            version: "3.8.0-underpin, built on 2026-12-17 00:00 UTC".into(),
            port: 2181,
            cluster: base::ClusterId(0),
            traced_one_in: 0,
            observer: None,
            seed: 0,
        }
    }
}

/// All connections of ZooKeeper's clients to a node.
pub struct ZooKeeper {
    conns: BTreeMap<ConnId, Conn>,
    touched: Vec<ConnId>,
    shared: Shared,
}

/// What all connections share.
struct Shared {
    options: Options,
    guard: Guard,
    settings: Follower,
    /// When the bytes at hand came.
    wall: Wall,
    random: Random,
    sampler: Sampler,
    traffic: Traffic,
}

impl ZooKeeper {
    /// No connections yet.
    pub fn new(options: Options) -> ZooKeeper {
        let random = Random::new(options.seed);
        let sampler = Sampler::new(options.traced_one_in, !options.seed);
        let guard = Guard::new(options.policy.clone(), options.password.clone())
            .waiving_password(options.is_open_to_anyone);
        let (settings, traffic) = (Follower::new(options.settings.clone()), Traffic::default());
        let shared = Shared { guard, settings, wall: Wall(0), random, sampler, options, traffic };
        ZooKeeper { conns: BTreeMap::new(), touched: Vec::new(), shared }
    }

    fn clients(&self) -> Clients {
        let Shared { options, traffic, .. } = &self.shared;
        Clients {
            version: options.version.clone(),
            port: options.port,
            tick_ms: options.tick_ms,
            shown: options.names,
            traffic: traffic.clone(),
            conns: self.conns.values().map(Conn::client).collect(),
        }
    }

    /// The answer to a four letter word. Such a connection has no way to log in but a certificate.
    fn answer_word(&mut self, id: ConnId, word: &str, mut facts: tree::Facts) -> String {
        self.look_up();
        let Some(Conn { who, .. }) = self.conns.get_mut(&id) else { return String::new() };
        who.take_certificate(&self.shared);
        let is_admitted = who.is_admitted(&self.shared.guard);
        if words::lists_paths(word) {
            who.hide_paths(&self.shared.guard, &mut facts);
        }
        let word = match word {
            _ if is_admitted => word,
            // Health checks use it, so it answers, but without the list of clients.
            "stat" => "srvr",
            _ if words::needs_login(word) => {
                return format!("{word} is not executed because it needs a login.\n");
            }
            _ => word,
        };
        match word {
            "crst" => self.conns.values_mut().for_each(Conn::reset_counters),
            "srst" => self.shared.traffic = Traffic::default(),
            _ => {}
        }
        facts.clients = self.clients();
        words::answer(word, &facts)
    }

    /// Takes over what has changed about the cluster's settings.
    fn take_settings(&mut self) {
        let Shared { settings, options, sampler, .. } = &mut self.shared;
        let Some(values) = settings.news() else { return };
        options.tick_ms = values.tick_ms;
        options.linearizable = values.linearizable;
        options.quotas_bind = values.quotas_bind;
        options.frame_bytes_max = values.frame_bytes_max;
        options.policy.audit_skips_key_writes = values.audit_skips_key_writes;
        sampler.set_rate(values.traced_one_in);
    }

    /// Takes over what has changed about the users: connections of deleted and locked ones end.
    fn look_up(&mut self) {
        if self.shared.settings.is_starting() {
            self.take_settings();
        }
        if !self.shared.guard.look_up() {
            return;
        }
        for (id, conn) in &mut self.conns {
            if conn.who.is_gone(&self.shared.guard) {
                conn.end();
                self.touched.push(*id);
            }
        }
    }

    /// Works on a connection, if it is there.
    fn with<T>(&mut self, id: ConnId, work: impl FnOnce(&mut Conn, &mut Shared) -> T) -> Option<T> {
        self.look_up();
        let conn = self.conns.get_mut(&id)?;
        let result = work(conn, &mut self.shared);
        if (conn.has_output() || conn.closing()) && self.touched.last() != Some(&id) {
            self.touched.push(id);
        }
        Some(result)
    }
}

impl Introduce for ZooKeeper {
    fn introduce(&mut self, _: Time, conn: ConnId, visitor: Visitor) {
        self.with(conn, |conn, _| conn.introduce(visitor));
    }
}

impl Gateway for ZooKeeper {
    fn open(&mut self, now: Time, conn: ConnId, address: String) {
        self.conns.insert(conn, Conn::new(conn, now.mono, address));
    }

    fn tend(&mut self, now: Time) {
        self.look_up();
        for (id, conn) in
            self.conns.iter_mut().filter(|(_, conn)| conn.is_handshake_overdue(now.mono))
        {
            conn.end();
            self.touched.push(*id);
        }
    }

    fn review_rights(&mut self, _now: Time, _out: &mut Vec<FromConn>) {
        self.take_settings();
        self.look_up();
    }

    fn receive(&mut self, now: Time, conn: ConnId, bytes: &[u8], out: &mut Vec<FromConn>) -> usize {
        self.shared.wall = now.wall;
        let receive = |conn: &mut Conn, shared: &mut _| conn.receive(shared, now.mono, bytes, out);
        self.with(conn, receive).unwrap_or(bytes.len())
    }

    fn answer(&mut self, now: Time, answer: Answer, _out: &mut Vec<FromConn>) {
        let Answer { conn: id, seq, result, .. } = answer;
        if let Ok(Reply::Watch(_)) = result {
            self.with(id, |conn, shared| conn.wake(shared, now.mono, seq));
            return;
        }
        let result = result.and_then(|reply| match reply {
            Reply::Tree(reply) => Ok(*reply),
            // Nothing that this can't make sense of is worth a node: the connection ends.
            _ => Err(Failure::Unknown),
        });
        let word = self.conns.get(&id).and_then(|conn| conn.word(seq));
        match (word, result) {
            (Some(word), Ok(tree::Reply::Facts(facts))) => {
                let text = self.answer_word(id, word, *facts).into_bytes();
                self.with(id, |conn, shared| conn.write_word(shared, now.mono, seq, text));
            }
            (_, result) => {
                self.with(id, |conn, shared| {
                    let before = conn.output().len();
                    conn.answer(shared, now.mono, seq, result);
                    let bytes = conn.output().len().saturating_sub(before);
                    conn.usage.count_output(now.wall, bytes);
                });
            }
        }
    }

    fn push(&mut self, _now: Time, push: Push) {
        self.with(push.conn, |conn, shared| match &push.told {
            Pushed::Tree(Told::Event(notice)) if !conn.who.may_see(&shared.guard, &notice.path) => {
            }
            Pushed::Tree(Told::Event(notice)) => conn.push(push.position, notice),
            Pushed::Tree(Told::Over) => conn.end(),
            told @ (Pushed::Channel(_) | Pushed::Changed(_)) => {
                panic!("{told:?} is for a client of Redis")
            }
        });
    }

    fn output(&mut self, conn: ConnId) -> Option<&mut BytesMut> {
        self.conns.get_mut(&conn).map(Conn::output)
    }

    fn touched(&mut self) -> Vec<ConnId> {
        std::mem::take(&mut self.touched)
    }

    fn closing(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(Conn::closing)
    }

    fn close(&mut self, conn: ConnId, out: &mut Vec<FromConn>) {
        if self.conns.remove(&conn).is_some() {
            if let Some(book) = &self.shared.options.policy.book {
                book.forget(conn);
            }
            self.shared.options.policy.throttle.iter().for_each(|it| it.forget(conn));
            out.push(FromConn::Close(conn));
        }
    }

    fn unanswered(&self, now: Time) -> Vec<api::Unanswered> {
        self.conns.values().filter_map(|conn| conn.unanswered(&self.shared, now.mono)).collect()
    }

    fn kill(&mut self, conn: ConnId) {
        self.with(conn, |conn, _| conn.end());
    }

    fn connections(&self) -> usize {
        self.conns.len()
    }

    fn complete(&self, reply: &mut Reply) {
        if let Reply::Tree(reply) = reply
            && let tree::Reply::Facts(facts) = &mut **reply
        {
            // HTTP's admin commands take no login.
            let (anybody, guard) = (Identity::at(String::new()), &self.shared.guard);
            let ephemerals = facts.ephemerals.iter().map(|(_, path)| path);
            let mut paths = ephemerals.chain(facts.watches.iter().map(|(_, path)| path));
            let sees_all = anybody.is_admitted(guard) && paths.all(|it| anybody.may_see(guard, it));
            facts.clients = self.clients();
            facts.clients.shown &= sees_all;
        }
    }
}

/// The id of `user:password`: the user, and the hash of both.
pub fn digest(proof: &[u8]) -> String {
    let user = proof.split(|byte| *byte == b':').next().unwrap_or_default();
    let hash = sha1_smol::Sha1::from(proof).digest().bytes();
    let hash = base::base64::encode(&hash);
    format!("{}:{hash}", String::from_utf8_lossy(user))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Mono;

    #[test]
    fn who_connects_and_never_asks_for_a_session_is_closed() {
        let at = |ms: u64| Time { mono: Mono(1 + ms * 1_000_000), wall: Wall(1) };
        let (mut zookeeper, conn) = (ZooKeeper::new(Options::default()), ConnId(1));
        zookeeper.open(at(0), conn, "127.0.0.1:50001".into());
        zookeeper.receive(at(5_000), conn, b"\0\0", &mut Vec::new());
        zookeeper.tend(at(10_000));
        assert!(!zookeeper.closing(conn));
        zookeeper.tend(at(10_001));
        assert!(zookeeper.closing(conn));
        assert_eq!(zookeeper.touched(), [conn]);
    }
}
