//! Reading the tree, and the watches that reads leave behind.
//!
//! A watch belongs to a connection ([`Watches`]' `W`) and lies on the node that this is connected to;
//! it is never replicated. Whoever applies commands hands their events to [`Watches::see`] in order,
//! and sends what comes of it before anything that shows the change.

use super::acl::{self, Acl, Acls};
use super::path::{self, Key};
use super::{By, Error, Event, Node, Owner, Session, Stat, Tree};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What somebody wants to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// Whether there is such a node.
    Exists {
        /// Where.
        path: String,
        /// Tell when it comes, changes or goes.
        watch: bool,
    },
    /// Its data.
    Data {
        /// Where.
        path: String,
        /// Tell when it changes or goes.
        watch: bool,
    },
    /// Its access list.
    Acls {
        /// Where.
        path: String,
    },
    /// What ends it.
    Owner {
        /// Where.
        path: String,
    },
    /// The names of its children.
    Children {
        /// Where.
        path: String,
        /// Tell when one comes or goes, or the node goes.
        watch: bool,
        /// And its stat.
        with_stat: bool,
    },
    /// How many nodes are below it.
    Below {
        /// Where.
        path: String,
    },
    /// The session's own nodes below a path.
    Ephemerals {
        /// What their paths begin with.
        prefix: String,
    },
    /// Each of these; only data and children can be asked for.
    Multi(Vec<Query>),
    /// Whether there is such a watch.
    HasWatch {
        /// Where.
        path: String,
        /// Which.
        kind: WatchKind,
    },
    /// Removes a watch.
    Unwatch {
        /// Where.
        path: String,
        /// Which.
        kind: WatchKind,
    },
    /// Adds a watch that stays.
    Watch {
        /// Where.
        path: String,
        /// On all nodes below it too.
        recursive: bool,
    },
    /// Somebody comes back with the watches it had.
    Rewatch(Box<Rewatch>),
}

/// Watches of a connection that is no more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rewatch {
    /// What was seen last: what changed after it is told at once.
    pub since: u64,
    /// Paths whose data was read.
    pub data: Vec<String>,
    /// Paths at which there was no node.
    pub missing: Vec<String>,
    /// Paths whose children were read.
    pub children: Vec<String>,
    /// Paths with watches that stay.
    pub lasting: Vec<String>,
    /// And with those on all below them.
    pub recursive: Vec<String>,
}

/// Which watches are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WatchKind {
    /// Those that reading children left.
    Children,
    /// Those that reading data left.
    Data,
    /// All of them.
    Any,
}

/// What somebody is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// A node is there.
    Stat(Stat),
    /// Its data.
    Data(Option<Arc<[u8]>>, Stat),
    /// Its access list, without the hashes of passwords if that is not for everybody.
    Acls(Vec<Acl>, Stat),
    /// What ends it.
    Owner(Owner),
    /// Names of children, in order.
    Names(Vec<String>, Option<Stat>),
    /// So many nodes.
    Count(u32),
    /// Paths of nodes, in order.
    Paths(Vec<String>),
    /// Of each query.
    Multi(Vec<Result<Found, Error>>),
    /// Done, with nothing to say.
    Nothing,
}

impl Tree {
    /// Answers `by`, who is connected as `watcher`. What a [`Query::Rewatch`] finds to have changed
    /// is pushed onto `out`.
    pub fn ask<W: Copy + Ord>(
        &self,
        by: &By,
        query: &Query,
        watcher: W,
        watches: &mut Watches<W>,
        out: &mut Vec<(W, Notice)>,
    ) -> Result<Found, Error> {
        match query {
            Query::Exists { path, watch } => {
                if path.contains('\0') {
                    return Err(Error::BadArguments);
                }
                let node = self.node(path);
                if let Ok(node) = node {
                    acl::check(&node.acls, acl::READ, &by.ids)?;
                }
                if *watch {
                    watches.data.add(path, watcher, ONCE);
                }
                Ok(Found::Stat(node?.stat()))
            }
            Query::Data { path, watch } => {
                let node = self.readable(by, path)?;
                if *watch {
                    watches.data.add(path, watcher, ONCE);
                }
                Ok(Found::Data(node.data.clone(), node.stat()))
            }
            Query::Acls { path } => {
                let node = self.node(path)?;
                acl::check(&node.acls, acl::READ | acl::ADMIN, &by.ids)?;
                let acls = match acl::check(&node.acls, acl::ADMIN, &by.ids) {
                    Ok(()) => node.acls.to_vec(),
                    Err(_) => acl::masked(&node.acls),
                };
                Ok(Found::Acls(acls, node.stat()))
            }
            Query::Owner { path } => Ok(Found::Owner(self.readable(by, path)?.life().owner)),
            Query::Children { path, watch, with_stat } => {
                let node = self.readable(by, path)?;
                if *watch {
                    watches.children.add(path, watcher, ONCE);
                }
                let names = self.children(path).map(|(key, _)| key.name().to_string()).collect();
                Ok(Found::Names(names, with_stat.then(|| node.stat())))
            }
            Query::Below { path } => {
                self.readable(by, path)?;
                let mut count = 0;
                self.visit(path, &mut |_| count += 1);
                Ok(Found::Count(count - 1))
            }
            Query::Ephemerals { prefix } => {
                let session = self.sessions.get(&by.session).ok_or(Error::SessionExpired)?;
                let prefix = if prefix.trim() == "/" { "" } else { prefix.trim_start() };
                let paths = session.nodes.iter().map(Key::path);
                Ok(Found::Paths(paths.filter(|path| path.starts_with(prefix)).collect()))
            }
            Query::Multi(queries) => {
                let ask = |query| self.ask(by, query, watcher, watches, out);
                Ok(Found::Multi(queries.iter().map(ask).collect()))
            }
            Query::HasWatch { path, kind } => {
                watched(watches.tables(*kind).any(|table| table.modes(path, watcher) != 0))
            }
            Query::Unwatch { path, kind } => {
                let all = *kind == WatchKind::Any;
                let tables = watches.tables(*kind);
                let had = tables.map(|table| table.remove(path, watcher, all));
                watched(had.filter(|had| *had).count() > 0)
            }
            Query::Watch { path, recursive } => {
                watches.stay(path, watcher, *recursive);
                Ok(Found::Nothing)
            }
            Query::Rewatch(rewatch) => {
                self.rewatch(by, rewatch, watcher, watches, out);
                Ok(Found::Nothing)
            }
        }
    }

    fn readable(&self, by: &By, path: &str) -> Result<&Node, Error> {
        let node = self.node(path)?;
        acl::check(&node.acls, acl::READ, &by.ids)?;
        Ok(node)
    }

    fn children(&self, path: &str) -> impl Iterator<Item = (&Key, &Node)> {
        let children = Key::of(path).map(|key| self.nodes.range(key.children()));
        children.into_iter().flatten().map(|(key, node)| (key, &**node))
    }

    /// The node at `path`, if there is one, and all below it: by where they lie, since paths may be as
    /// deep as they like.
    pub(super) fn visit(&self, path: &str, see: &mut impl FnMut(&Node)) {
        let Ok(node) = self.node(path) else { return };
        see(node);
        let key = Key::of(path).expect("there is a node");
        let below = [key.children(), key.grandchildren()];
        below.into_iter().flat_map(|range| self.nodes.range(range)).for_each(|(_, node)| see(node));
    }

    fn rewatch<W: Copy + Ord>(
        &self,
        by: &By,
        rewatch: &Rewatch,
        watcher: W,
        watches: &mut Watches<W>,
        out: &mut Vec<(W, Notice)>,
    ) {
        // Of what is gone nobody knows any more who might have read it.
        let mut tell = |what, path: &str, node: Option<&Node>| {
            if node.is_none_or(|node| acl::check(&node.acls, acl::READ, &by.ids).is_ok()) {
                out.push((watcher, Notice { what, path: path.into() }));
            }
        };
        for path in &rewatch.data {
            match self.node(path) {
                Err(_) => tell(What::Deleted, path, None),
                Ok(node) if node.life().mzxid > rewatch.since => {
                    tell(What::Changed, path, Some(node))
                }
                Ok(_) => watches.data.add(path, watcher, ONCE),
            }
        }
        for path in &rewatch.missing {
            match self.node(path) {
                Ok(node) => tell(What::Created, path, Some(node)),
                Err(_) => watches.data.add(path, watcher, ONCE),
            }
        }
        for path in &rewatch.children {
            match self.node(path) {
                Err(_) => tell(What::Deleted, path, None),
                Ok(node) if node.life().pzxid > rewatch.since => {
                    tell(What::Children, path, Some(node))
                }
                Ok(_) => watches.children.add(path, watcher, ONCE),
            }
        }
        rewatch.lasting.iter().for_each(|path| watches.stay(path, watcher, false));
        rewatch.recursive.iter().for_each(|path| watches.stay(path, watcher, true));
    }

    /// The paths of all nodes, parents before children.
    pub fn paths(&self) -> impl Iterator<Item = String> {
        self.nodes.keys().map(Key::path)
    }

    /// Nodes that are some session's, by session.
    pub fn ephemerals(&self) -> Vec<(u64, String)> {
        let of = |(id, session): (&u64, &Session)| {
            session.nodes.iter().map(|key| (*id, key.path())).collect::<Vec<_>>()
        };
        self.sessions.iter().flat_map(of).collect()
    }

    /// Bytes of all paths and data.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

fn watched(there: bool) -> Result<Found, Error> {
    if there { Ok(Found::Nothing) } else { Err(Error::NoWatcher) }
}

/// What a watch tells; the numbers are ZooKeeper's (`Watcher.Event.EventType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i32)]
pub enum What {
    /// There is such a node now.
    Created = 1,
    /// There is none any more.
    Deleted = 2,
    /// Its data was set.
    Changed = 3,
    /// A child came or went.
    Children = 4,
}

/// What somebody is told of a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Notice {
    /// What happened.
    pub what: What,
    /// Where.
    pub path: Arc<str>,
}

/// Told once, then gone.
const ONCE: u8 = 1;
/// Told each time.
const LASTING: u8 = 2;
/// Told each time, also of what lies below.
const RECURSIVE: u8 = 4;

/// The watches of all connections of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watches<W> {
    data: Table<W>,
    children: Table<W>,
}

/// Who watches which path, in both directions.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Table<W> {
    paths: BTreeMap<Arc<str>, BTreeMap<W, u8>>,
    watchers: BTreeMap<W, BTreeSet<Arc<str>>>,
    recursive: usize,
}

impl<W> Default for Watches<W> {
    fn default() -> Watches<W> {
        Watches { data: Table::default(), children: Table::default() }
    }
}

impl<W> Default for Table<W> {
    fn default() -> Table<W> {
        Table { paths: BTreeMap::new(), watchers: BTreeMap::new(), recursive: 0 }
    }
}

impl<W: Copy + Ord> Watches<W> {
    /// Something happened: who waits for it is pushed onto `out`, once for each path. A path is told
    /// only to whoever `may_read` a node with such a list; a watch that is told once is over all the
    /// same, as it is in ZooKeeper since its CVE-2024-23944.
    pub fn see(
        &mut self,
        event: &Event,
        may_read: impl Fn(W, &Acls) -> bool,
        out: &mut Vec<(W, Notice)>,
    ) {
        let (subject, what) = match event {
            Event::Created(subject) => (subject, What::Created),
            Event::Deleted(subject) => (subject, What::Deleted),
            Event::Changed(subject) => (subject, What::Changed),
            Event::Joined { .. } | Event::Ended(_) => return,
        };
        let path = &subject.path[..];
        let mut told = Vec::new();
        self.data.tell(path, what, &mut told);
        if what == What::Deleted {
            self.children.tell(path, what, &mut told);
        }
        told.retain(|(watcher, _)| may_read(*watcher, &subject.acls));
        out.append(&mut told);
        if what != What::Changed {
            let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            let parent = if parent.is_empty() { "/" } else { parent };
            self.children.tell(parent, What::Children, &mut told);
            told.retain(|(watcher, _)| may_read(*watcher, &subject.above));
            out.append(&mut told);
        }
    }

    /// The connection is gone.
    pub fn forget(&mut self, watcher: W) {
        self.data.forget(watcher);
        self.children.forget(watcher);
    }

    /// Who watches which path, in any way.
    pub fn list(&self) -> Vec<(W, String)> {
        let mut all: Vec<(W, String)> = Vec::new();
        for table in [&self.data, &self.children] {
            for (watcher, paths) in &table.watchers {
                all.extend(paths.iter().map(|path| (*watcher, path.to_string())));
            }
        }
        all.sort();
        all.dedup();
        all
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.data.paths.is_empty() && self.children.paths.is_empty()
    }

    fn stay(&mut self, path: &str, watcher: W, recursive: bool) {
        let mode = if recursive { RECURSIVE } else { LASTING };
        self.data.add(path, watcher, mode);
        self.children.add(path, watcher, mode);
    }

    fn tables(&mut self, kind: WatchKind) -> impl Iterator<Item = &mut Table<W>> {
        let data = (kind != WatchKind::Children).then_some(&mut self.data);
        let children = (kind != WatchKind::Data).then_some(&mut self.children);
        data.into_iter().chain(children)
    }
}

impl<W: Copy + Ord> Table<W> {
    fn add(&mut self, path: &str, watcher: W, mode: u8) {
        if path.len() > path::BYTES_MAX {
            return; // Nothing will ever happen there.
        }
        let path = match self.paths.get_key_value(path) {
            Some((path, _)) => path.clone(),
            None => Arc::from(path),
        };
        let modes = self.paths.entry(path.clone()).or_default().entry(watcher).or_default();
        self.recursive += usize::from(mode & !*modes & RECURSIVE != 0);
        *modes |= mode;
        self.watchers.entry(watcher).or_default().insert(path);
    }

    /// 0 if there is no watch.
    fn modes(&self, path: &str, watcher: W) -> u8 {
        let modes = self.paths.get(path).and_then(|watchers| watchers.get(&watcher));
        modes.copied().unwrap_or_default()
    }

    /// Whether there were any. One that is told once goes before those that stay, unless `all` go.
    fn remove(&mut self, path: &str, watcher: W, all: bool) -> bool {
        let modes = self.modes(path, watcher);
        let once = modes & ONCE != 0 && !all;
        self.drop_modes(path, watcher, if once { ONCE } else { modes });
        modes != 0
    }

    fn drop_modes(&mut self, path: &str, watcher: W, modes: u8) {
        let Some(watchers) = self.paths.get_mut(path) else { return };
        let Some(known) = watchers.get_mut(&watcher) else { return };
        self.recursive -= usize::from(*known & modes & RECURSIVE != 0);
        *known &= !modes;
        if *known != 0 {
            return;
        }
        watchers.remove(&watcher);
        if watchers.is_empty() {
            self.paths.remove(path);
        }
        if let Some(paths) = self.watchers.get_mut(&watcher) {
            paths.remove(path);
            if paths.is_empty() {
                self.watchers.remove(&watcher);
            }
        }
    }

    /// Tells all who watch `path`, and those who watch everything below one of its parents, but for
    /// whoever is told already.
    fn tell(&mut self, path: &str, what: What, out: &mut Vec<(W, Notice)>) {
        let mut told: BTreeSet<W> = out.iter().map(|(watcher, _)| *watcher).collect();
        let mut tell = |watcher: W, path: &Arc<str>| {
            if told.insert(watcher) {
                out.push((watcher, Notice { what, path: path.clone() }));
            }
        };
        let mut once = Vec::new();
        if let Some((path, watchers)) = self.paths.get_key_value(path) {
            for (watcher, modes) in watchers {
                // Who watches all below hears of the child itself.
                if what != What::Children || *modes != RECURSIVE {
                    tell(*watcher, path);
                }
                if modes & ONCE != 0 {
                    once.push(*watcher);
                }
            }
        }
        if self.recursive > 0 && what != What::Children {
            let it: Arc<str> = path.into();
            for above in std::iter::once("/").chain(path::above(path)) {
                let watchers = self.paths.get(above).into_iter().flatten();
                let recursive = watchers.filter(|(_, modes)| **modes & RECURSIVE != 0);
                recursive.for_each(|(watcher, _)| tell(*watcher, &it));
            }
        }
        once.into_iter().for_each(|watcher| self.drop_modes(path, watcher, ONCE));
    }

    fn forget(&mut self, watcher: W) {
        for path in self.watchers.remove(&watcher).into_iter().flatten() {
            if let Some(watchers) = self.paths.get_mut(&path) {
                let modes = watchers.remove(&watcher).unwrap_or_default();
                self.recursive -= usize::from(modes & RECURSIVE != 0);
                if watchers.is_empty() {
                    self.paths.remove(&path);
                }
            }
        }
    }
}
