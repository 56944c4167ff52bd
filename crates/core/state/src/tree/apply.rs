//! Carrying a command out.
//!
//! What an operation asks for is checked in ZooKeeper's order, since that decides which of several
//! mistakes its client is told. Nodes are kept as they were before: a transaction that fails takes
//! everything back, and the rows and indexes of the others are brought up to date at the end.

use super::acl::{self, Acl};
use super::path::{self, Key};
use super::quota::{self, Amounts};
use super::{
    Answer, By, Command, Done, Error, Event, Form, Life, Node, Op, Owner, Session, Subject, Tree,
    is_special, row,
};
use crate::changes::Changes;
use base::{Bytes, Stamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The longest time to live, in milliseconds: ZooKeeper keeps it in five bytes.
const TTL_MS_MAX: i64 = (1 << 40) - 1;

/// One command under way.
struct Work<'a> {
    tree: &'a mut Tree,
    stamp: Stamp,
    /// What it touched, as it was.
    before: BTreeMap<Key, Option<Box<Node>>>,
    events: &'a mut Vec<Event>,
}

impl Tree {
    /// Applies `command` under its entry's stamp: pushes the rows that change and, in their order,
    /// the events, and says what to answer.
    pub fn apply(
        &mut self,
        stamp: Stamp,
        command: &Command,
        changes: &mut Changes,
        events: &mut Vec<Event>,
    ) -> Answer {
        self.zxid += u64::from(!matches!(command, Command::Join { .. }));
        if let Command::RaiseZxid(least) = command {
            self.zxid = self.zxid.max(*least);
        }
        let zxid = self.zxid;
        let mut work = Work { tree: self, stamp, before: BTreeMap::new(), events };
        let result = match command {
            Command::One(by, op) => work.one(by, op),
            // Its connection ends, which a result for each operation would not say.
            Command::Multi(by, _) if work.alive(by) == Err(Error::SessionMoved) => {
                Err(Error::SessionMoved)
            }
            Command::Multi(by, ops) => Ok(Done::Multi(work.multi(by, ops))),
            Command::Open { timeout_ms, password } => {
                let (timeout_ms, password, at) = (*timeout_ms, *password, stamp.0);
                let session = Session { timeout_ms, password, at, nodes: BTreeSet::new() };
                changes.push(row::session(at, Some(&session)));
                work.tree.sessions.insert(at, session);
                work.events.push(Event::Joined { session: at, at });
                Ok(Done::Joined { session: at, at })
            }
            Command::Join { session, password, timeout_ms } => {
                work.join(*session, password, *timeout_ms, changes)
            }
            Command::Close { session, at } => {
                work.close(*session, *at, changes);
                Ok(Done::Nothing)
            }
            Command::Reap { paths } => {
                work.reap(paths);
                Ok(Done::Nothing)
            }
            Command::RaiseZxid(_) => Ok(Done::Nothing),
            Command::Skip => Err(Error::Marshalling),
        };
        work.finish(changes);
        changes.push(row::zxid(zxid));
        Answer { zxid, result }
    }

    /// Nodes that end by themselves and whose time has come at `now`, at most `most` of them; the
    /// leader logs a [`Command::Reap`] of them.
    pub fn due(&self, now: Stamp, most: usize) -> Vec<String> {
        let due = self.mortal.iter().filter(|key| self.nodes[key].is_due(now.millis()));
        due.take(most).map(Key::path).collect()
    }
}

impl Node {
    fn is_due(&self, now_ms: u64) -> bool {
        let life = self.life();
        life.children == 0
            && match life.owner {
                Owner::Children => life.created != 0,
                Owner::Time(ttl_ms) => now_ms.saturating_sub(life.mtime_ms) > ttl_ms,
                Owner::Nobody | Owner::Session(_) => false,
            }
    }
}

impl Work<'_> {
    fn multi(&mut self, by: &By, ops: &[Op]) -> Vec<Result<Done, Option<Error>>> {
        let mut done = Vec::with_capacity(ops.len());
        let events = self.events.len();
        for op in ops {
            match self.one(by, op) {
                Ok(result) => done.push(Ok(result)),
                Err(error) => {
                    self.take_back(events);
                    done.fill(Err(None));
                    done.push(Err(Some(error)));
                    done.resize(ops.len(), Err(Some(Error::Inconsistency)));
                    break;
                }
            }
        }
        done
    }

    fn one(&mut self, by: &By, op: &Op) -> Result<Done, Error> {
        match op {
            Op::Create { form, path, data, acls, mode, ttl_ms } => {
                let wanted = Wanted::read(*form, *mode, *ttl_ms, by.session)?;
                self.create(by, path, data.as_ref(), acls, wanted)
            }
            Op::Delete { path, version } => self.delete(by, path, *version),
            Op::SetData { path, data, version } => self.set_data(by, path, data.as_ref(), *version),
            Op::SetAcl { path, acls, version } => self.set_acl(by, path, acls, *version),
            Op::Check { path, version } => {
                let node = self.asked(by, path, acl::READ)?;
                next_version(node.life().version, *version)?;
                Ok(Done::Nothing)
            }
            Op::Number { path, next } => self.number(by, path, *next),
        }
    }

    fn create(
        &mut self,
        by: &By,
        path: &str,
        data: Option<&Bytes>,
        acls: &[Acl],
        wanted: Wanted,
    ) -> Result<Done, Error> {
        self.alive(by)?;
        let above = parent_path(path)?;
        let mut acls = acl::settle(acls, &by.ids)?;
        let parent = self.tree.node(above)?;
        acl::check(&parent.acls, acl::CREATE, &by.ids)?;
        let path = match wanted.numbered {
            true => format!("{path}{:010}", parent.life().created),
            false => path.to_string(),
        };
        if !path::is_valid(&path) {
            return Err(Error::BadArguments);
        }
        let key = Key::of(&path).expect("a path that can be has a slash");
        if self.tree.nodes.contains_key(&key) {
            return Err(Error::NodeExists);
        }
        if let Owner::Session(_) = parent.life().owner {
            return Err(Error::NoChildrenForEphemerals);
        }
        if parent.acls == acls {
            acls = parent.acls.clone();
        }
        check_quota_data(&path, data)?;
        let more = Amounts { count: 1, bytes: bytes_of(data) };
        self.check_quota(by, &path, more)?;

        let (zxid, now_ms) = (self.tree.zxid, self.stamp.millis());
        let parent = self.edit(&key.parent());
        let above = parent.acls.clone();
        let parent = parent.life_mut();
        parent.created = parent.created.wrapping_add(1);
        parent.children += 1;
        parent.pzxid = zxid;
        let life = Life::begun(wanted.owner, zxid, now_ms);
        let data = data.map(|data| Arc::from(&data[..]));
        let subject = Subject { path: path.clone(), acls: acls.clone(), above };
        let node = Box::new(Node::new(data, acls, zxid, now_ms, life));
        let stat = wanted.with_stat.then(|| node.stat());
        self.before.entry(key.clone()).or_insert(None);
        self.tree.nodes.insert(key, node);
        if let Some((limited, false)) = quota::subject(&path) {
            let there = self.tree.count(limited);
            self.set_count(limited, there);
        }
        self.count(&path, more);
        self.events.push(Event::Created(subject));
        Ok(Done::Created(path, stat))
    }

    fn delete(&mut self, by: &By, path: &str, version: i32) -> Result<Done, Error> {
        self.alive(by)?;
        if is_special(path) {
            return Err(Error::BadArguments);
        }
        let parent = self.tree.node(parent_path(path)?)?;
        acl::check(&parent.acls, acl::DELETE, &by.ids)?;
        let node = self.tree.node(path)?;
        next_version(node.life().version, version)?;
        if node.life().children > 0 {
            return Err(Error::NotEmpty);
        }
        self.remove(&Key::of(path).expect("there is a node"));
        Ok(Done::Nothing)
    }

    fn remove(&mut self, key: &Key) {
        let zxid = self.tree.zxid;
        let parent = self.edit(&key.parent());
        let above = parent.acls.clone();
        let parent = parent.life_mut();
        parent.children -= 1;
        parent.pzxid = zxid;
        let node = self.tree.nodes.remove(key).expect("whoever removes a node has seen it");
        let (path, bytes) = (key.path(), i64::from(node.stat().data_length));
        let acls = node.acls.clone();
        self.before.entry(key.clone()).or_insert(Some(node));
        self.count(&path, Amounts { count: -1, bytes: -bytes });
        self.events.push(Event::Deleted(Subject { path, acls, above }));
    }

    fn set_data(
        &mut self,
        by: &By,
        path: &str,
        data: Option<&Bytes>,
        version: i32,
    ) -> Result<Done, Error> {
        let node = self.asked(by, path, acl::WRITE)?;
        let (now, then) = (node.life().version, i64::from(node.stat().data_length));
        check_quota_data(path, data)?;
        let more = Amounts { count: 0, bytes: bytes_of(data) - then };
        self.check_quota(by, path, more)?;
        let version = next_version(now, version)?;
        let (zxid, now_ms) = (self.tree.zxid, self.stamp.millis());
        let node = self.edit(&Key::of(path).expect("there is a node"));
        node.data = data.map(|data| Arc::from(&data[..]));
        let life = node.life_mut();
        (life.version, life.mzxid, life.mtime_ms) = (version, zxid, now_ms);
        let (stat, acls) = (node.stat(), node.acls.clone());
        self.count(path, more);
        // Nobody is told of the parent.
        let above = acls.clone();
        self.events.push(Event::Changed(Subject { path: path.into(), acls, above }));
        Ok(Done::Set(stat))
    }

    fn number(&mut self, by: &By, path: &str, next: i32) -> Result<Done, Error> {
        let node = self.asked(by, path, acl::CREATE)?;
        if next > node.life().created {
            let node = self.edit(&Key::of(path).expect("there is a node"));
            node.life_mut().created = next;
        }
        Ok(Done::Nothing)
    }

    fn set_acl(&mut self, by: &By, path: &str, acls: &[Acl], version: i32) -> Result<Done, Error> {
        self.alive(by)?;
        if !path::is_valid(path) {
            return Err(Error::BadArguments);
        }
        let acls = acl::settle(acls, &by.ids)?;
        let aversion = next_version(self.asked(by, path, acl::ADMIN)?.life().aversion, version)?;
        let node = self.edit(&Key::of(path).expect("there is a node"));
        node.acls = acls;
        node.life_mut().aversion = aversion;
        Ok(Done::Set(node.stat()))
    }

    /// The node at `path`, if whoever asks may do that with it.
    fn asked(&self, by: &By, path: &str, perms: u32) -> Result<&Node, Error> {
        self.alive(by)?;
        if !path::is_valid(path) {
            return Err(Error::BadArguments);
        }
        let node = self.tree.node(path)?;
        acl::check(&node.acls, perms, &by.ids)?;
        Ok(node)
    }

    fn alive(&self, by: &By) -> Result<(), Error> {
        match self.tree.sessions.get(&by.session) {
            None => Err(Error::SessionExpired),
            Some(session) if session.at != by.at => Err(Error::SessionMoved),
            Some(_) => Ok(()),
        }
    }

    fn join(
        &mut self,
        id: u64,
        password: &[u8; 16],
        timeout_ms: u32,
        changes: &mut Changes,
    ) -> Result<Done, Error> {
        let session = self.tree.sessions.get_mut(&id);
        let session = session.filter(|session| session.password == *password);
        let session = session.ok_or(Error::SessionExpired)?;
        (session.at, session.timeout_ms) = (self.stamp.0, timeout_ms);
        changes.push(row::session(id, Some(session)));
        self.events.push(Event::Joined { session: id, at: session.at });
        Ok(Done::Joined { session: id, at: session.at })
    }

    fn close(&mut self, id: u64, at: u64, changes: &mut Changes) {
        if self.tree.sessions.get(&id).is_none_or(|session| session.at != at) {
            return;
        }
        let session = self.tree.sessions.remove(&id).expect("it was just there");
        session.nodes.iter().for_each(|key| self.remove(key));
        self.events.push(Event::Ended(id));
        changes.push(row::session(id, None));
    }

    fn reap(&mut self, paths: &[String]) {
        for key in paths.iter().filter_map(|path| Key::of(path)) {
            if self.tree.nodes.get(&key).is_some_and(|node| node.is_due(self.stamp.millis())) {
                self.remove(&key);
            }
        }
    }

    fn check_quota(&self, by: &By, path: &str, more: Amounts) -> Result<(), Error> {
        let fits = |limited: &str| self.tree.allows(limited, more);
        let passes = by.exceeds || self.tree.with_quota(path).is_none_or(fits);
        if passes { Ok(()) } else { Err(Error::QuotaExceeded) }
    }

    /// There is so much more at `path`.
    fn count(&mut self, path: &str, more: Amounts) {
        if let Some(limited) = self.tree.with_quota(path)
            && let Some(now) = self.tree.counted(limited, more)
        {
            self.set_count(limited, now);
        }
    }

    fn set_count(&mut self, path: &str, now: Amounts) {
        let key = Key::of(&quota::stats_path(path)).expect("it has a slash");
        self.edit(&key).data = Some(now.text().into_bytes().into());
    }

    /// A node that is there, to be changed.
    fn edit(&mut self, key: &Key) -> &mut Node {
        let node = self.tree.nodes.get_mut(key).expect("whoever changes a node has seen it");
        self.before.entry(key.clone()).or_insert_with(|| Some(node.clone()));
        node
    }

    /// Nothing was done after all.
    fn take_back(&mut self, events: usize) {
        for (key, node) in std::mem::take(&mut self.before) {
            match node {
                Some(node) => drop(self.tree.nodes.insert(key, node)),
                None => drop(self.tree.nodes.remove(&key)),
            }
        }
        self.events.truncate(events);
    }

    /// Brings rows and indexes up to date.
    fn finish(self, changes: &mut Changes) {
        let Tree { nodes, sessions, mortal, bytes, .. } = self.tree;
        for (key, before) in self.before {
            let (before, after) = (before.as_deref(), nodes.get(&key).map(Box::as_ref));
            *bytes = *bytes + super::bytes_of(&key, after) - super::bytes_of(&key, before);
            let owner = |node: Option<&Node>| node.map_or(Owner::Nobody, |node| node.life().owner);
            let (was, is) = (owner(before), owner(after));
            if was != is {
                match was {
                    Owner::Session(session) => {
                        if let Some(session) = sessions.get_mut(&session) {
                            session.nodes.remove(&key);
                        }
                    }
                    Owner::Children | Owner::Time(_) => drop(mortal.remove(&key)),
                    Owner::Nobody => {}
                }
                match is {
                    Owner::Session(session) => {
                        let session = sessions.get_mut(&session);
                        session.expect("it has just made the node").nodes.insert(key.clone());
                    }
                    Owner::Children | Owner::Time(_) => drop(mortal.insert(key.clone())),
                    Owner::Nobody => {}
                }
            }
            row::node(&key, before, after, changes);
        }
    }
}

/// What `create` is to make.
#[derive(Clone, Copy)]
struct Wanted {
    owner: Owner,
    numbered: bool,
    with_stat: bool,
}

impl Wanted {
    fn read(form: Form, mode: i32, ttl_ms: i64, session: u64) -> Result<Wanted, Error> {
        let mode_has_ttl = matches!(mode, 5 | 6);
        let fits = if mode_has_ttl { (1..=TTL_MS_MAX).contains(&ttl_ms) } else { ttl_ms < 0 };
        if !(0..=6).contains(&mode) || !fits || (form == Form::Ttl) != mode_has_ttl {
            return Err(Error::BadArguments);
        }
        let owner = match (form, mode) {
            (Form::Container, _) => Owner::Children,
            (Form::Ttl, _) => Owner::Time(ttl_ms as u64),
            (_, 1 | 3) => Owner::Session(session),
            _ => Owner::Nobody,
        };
        let (numbered, with_stat) = (matches!(mode, 2 | 3 | 6), form != Form::Plain);
        Ok(Wanted { owner, numbered, with_stat })
    }
}

/// The parent's path, as far as a path has one.
fn parent_path(path: &str) -> Result<&str, Error> {
    let slash = path.rfind('/').filter(|_| !path.contains('\0'));
    slash.map(|slash| &path[..slash]).ok_or(Error::BadArguments)
}

fn bytes_of(data: Option<&Bytes>) -> i64 {
    data.map_or(0, |data| data.len() as i64)
}

/// Quotas are read with every change below them: what can't be read is not let in.
fn check_quota_data(path: &str, data: Option<&Bytes>) -> Result<(), Error> {
    let Some((subject, _)) = quota::subject(path) else { return Ok(()) };
    let data = data.map_or(&[][..], |data| data);
    if subject.is_empty() || !quota::is_valid(data) { Err(Error::BadArguments) } else { Ok(()) }
}

/// The version after `now`, if `wanted` is that or −1, which stands for any and so is left out.
fn next_version(now: i32, wanted: i32) -> Result<i32, Error> {
    match now.wrapping_add(1) {
        _ if wanted != -1 && wanted != now => Err(Error::BadVersion),
        -1 => Ok(0),
        next => Ok(next),
    }
}
