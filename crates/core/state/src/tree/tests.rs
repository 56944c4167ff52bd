//! A tree by itself. What its operations answer is compared with ZooKeeper's own answers elsewhere
//! (`examples/oracle`); here is what no client sees.

use super::acl::{Acl, Id};
use super::query::{Found, Notice, Query, Rewatch, WatchKind, Watches, What};
use super::row::Loader;
use super::*;
use crate::changes::{Change, Changes};
use base::codec::{Reader, Writer};
use base::{Random, Stamp};
use std::collections::BTreeMap;

const SECOND: u64 = 1_000_000_000;

/// A tree with its rows and its watches.
struct World {
    tree: Tree,
    now: u64,
    rows: BTreeMap<Bytes, Bytes>,
    watches: Watches<u64>,
    told: Vec<(u64, Notice)>,
}

impl World {
    fn new() -> World {
        let (tree, watches) = (Tree::default(), Watches::default());
        World { tree, now: 1_700_000_000 * SECOND, rows: BTreeMap::new(), watches, told: vec![] }
    }

    fn apply(&mut self, command: &Command) -> Result<Done, Error> {
        self.now += 1_000_000;
        let (mut changes, mut events) = (Changes::new(), Vec::new());
        let answer = self.tree.apply(Stamp(self.now), command, &mut changes, &mut events);
        assert_eq!(answer.zxid, self.tree.zxid());
        for change in changes {
            match change {
                Change::Put(place, row) => drop(self.rows.insert(place.key, row)),
                Change::Delete(place) => drop(self.rows.remove(&place.key)),
                Change::Reset(space) => panic!("{space:?} is emptied"),
            }
        }
        let may_read = |watcher, acls: &Acls| acl::check(acls, acl::READ, &by(watcher).ids).is_ok();
        events.iter().for_each(|event| self.watches.see(event, may_read, &mut self.told));
        answer.result
    }

    fn open(&mut self) -> u64 {
        match self.apply(&Command::Open { timeout_ms: 4000, password: [7; 16] }) {
            Ok(Done::Joined { session, .. }) => session,
            other => panic!("{other:?}"),
        }
    }

    fn create(&mut self, session: u64, path: &str, mode: i32) -> Result<Done, Error> {
        self.apply(&Command::One(by(session), create(path, mode)))
    }

    fn ask(&mut self, session: u64, query: &Query) -> Result<Found, Error> {
        self.tree.ask(&by(session), query, session, &mut self.watches, &mut self.told)
    }

    /// What `watcher` was told since this was last asked.
    fn messages(&mut self, watcher: u64) -> Vec<(What, String)> {
        let (its, others) = self.told.drain(..).partition(|(to, _)| *to == watcher);
        self.told = others;
        let its: Vec<(u64, Notice)> = its;
        its.into_iter().map(|(_, notice)| (notice.what, notice.path.to_string())).collect()
    }

    fn reload(&self) -> Tree {
        let mut loader = Loader::default();
        for (place, row) in &self.rows {
            loader.feed(place, row.clone()).expect("its own row");
        }
        loader.finish().expect("all of its rows")
    }
}

fn by(session: u64) -> By {
    let ids = [Id::new("ip", "127.0.0.1")].into();
    By { session, at: session, ids, exceeds: false }
}

fn create(path: &str, mode: i32) -> Op {
    let form = match mode {
        4 => Form::Container,
        5 | 6 => Form::Ttl,
        _ => Form::Plain,
    };
    let acls = vec![Acl { perms: acl::ALL, id: Id::new("world", "anyone") }];
    let ttl_ms = if form == Form::Ttl { 1000 } else { -1 };
    Op::Create { form, path: path.into(), data: None, acls, mode, ttl_ms }
}

fn set(path: &str, bytes: usize) -> Op {
    Op::SetData { path: path.into(), data: Some(vec![b'x'; bytes].into()), version: -1 }
}

fn delete(path: &str) -> Op {
    Op::Delete { path: path.into(), version: -1 }
}

#[test]
fn a_transaction_that_fails_leaves_nothing_behind() {
    let mut world = World::new();
    let session = world.open();
    world.create(session, "/a", 0).unwrap();
    world.ask(session, &Query::Exists { path: "/a/b".into(), watch: true }).unwrap_err();
    let before = world.tree.clone();
    let ops = vec![create("/a/b", 1), create("/a/n", 2), set("/a", 9), delete("/c"), set("/a", 5)];
    let done = world.apply(&Command::Multi(by(session), ops));
    let expected = vec![
        Err(None),
        Err(None),
        Err(None),
        Err(Some(Error::NoNode)),
        Err(Some(Error::Inconsistency)),
    ];
    assert_eq!(done, Ok(Done::Multi(expected)));
    assert_eq!(world.tree, Tree { zxid: before.zxid + 1, ..before });
    assert_eq!(world.messages(session), []);
    assert_eq!(world.reload(), world.tree);
}

#[test]
fn a_transaction_makes_another_kind_of_node_of_one() {
    let mut world = World::new();
    let session = world.open();
    for (from, to) in [(4, 1), (1, 5), (5, 0), (0, 4), (4, 5), (5, 1)] {
        world.apply(&Command::One(by(session), create("/a", from))).unwrap();
        let ops = vec![delete("/a"), create("/a", to)];
        let done = world.apply(&Command::Multi(by(session), ops));
        assert!(matches!(done, Ok(Done::Multi(all)) if all.iter().all(Result::is_ok)));
        assert_eq!(world.reload(), world.tree, "mode {from} became {to}");
        world.apply(&Command::One(by(session), delete("/a"))).unwrap();
    }
}

#[test]
fn a_session_that_has_moved_changes_nothing_from_where_it_was() {
    let mut world = World::new();
    let session = world.open();
    let password = world.tree.session(session).unwrap().password;
    world.apply(&Command::Join { session, password, timeout_ms: 9 }).unwrap();
    let late = [
        Command::One(by(session), create("/a", 0)),
        Command::Multi(by(session), vec![create("/a", 0), create("/b", 0)]),
    ];
    for command in late {
        assert_eq!(world.apply(&command), Err(Error::SessionMoved));
    }
    // Nor does its end that was decided on before it came back.
    world.apply(&Command::Close { session, at: session }).unwrap();
    assert!(world.tree.session(session).is_some());
    assert_eq!(world.reload(), world.tree);
}

#[test]
fn a_session_takes_its_nodes_with_it() {
    let mut world = World::new();
    let (one, other) = (world.open(), world.open());
    world.create(one, "/one", 1).unwrap();
    world.create(other, "/other", 1).unwrap();
    for path in ["/one", "/other"] {
        world.ask(other, &Query::Data { path: path.into(), watch: true }).unwrap();
    }
    world.apply(&Command::Close { session: one, at: one }).unwrap();
    assert_eq!(world.messages(other), [(What::Deleted, "/one".into())]);
    assert_eq!(world.create(one, "/late", 0), Err(Error::SessionExpired));
    assert_eq!(world.tree.ephemerals(), [(other, "/other".into())]);
    // A second end of it, as a late timer may log it, changes nothing.
    world.apply(&Command::Close { session: one, at: one }).unwrap();
    assert_eq!(world.reload(), world.tree);
}

#[test]
fn containers_and_nodes_with_a_time_to_live_end_by_themselves() {
    let mut world = World::new();
    let session = world.open();
    world.create(session, "/locks", 4).unwrap();
    world.create(session, "/brief", 5).unwrap();
    let due = |world: &World| world.tree.due(Stamp(world.now), 10);
    assert_eq!(due(&world), Vec::<String>::new(), "a container that never had a child stays");
    world.create(session, "/locks/one", 0).unwrap();
    world.apply(&Command::One(by(session), delete("/locks/one"))).unwrap();
    assert_eq!(due(&world), ["/locks"]);
    world.now += 2 * SECOND;
    assert_eq!(due(&world), ["/brief", "/locks"]);
    // Meanwhile one is in use again.
    world.create(session, "/locks/two", 0).unwrap();
    let paths = vec!["/brief".into(), "/locks".into(), "/gone".into()];
    world.apply(&Command::Reap { paths }).unwrap();
    let exists = |world: &mut World, path: &str| {
        world.ask(session, &Query::Exists { path: path.into(), watch: false }).is_ok()
    };
    assert!(!exists(&mut world, "/brief"));
    assert!(exists(&mut world, "/locks"));
}

#[test]
fn watches_are_told_once_or_each_time() {
    let mut world = World::new();
    let (once, lasting, all) = (world.open(), world.open(), world.open());
    world.create(once, "/a", 0).unwrap();
    world.ask(once, &Query::Data { path: "/a".into(), watch: true }).unwrap();
    let children = Query::Children { path: "/a".into(), watch: true, with_stat: false };
    world.ask(once, &children).unwrap();
    world.ask(lasting, &Query::Watch { path: "/a".into(), recursive: false }).unwrap();
    world.ask(all, &Query::Watch { path: "/".into(), recursive: true }).unwrap();
    assert_eq!(world.watches.list().len(), 3);

    let commands = [set("/a", 1), create("/a/b", 0), set("/a", 2), delete("/a/b"), delete("/a")];
    for op in commands {
        world.apply(&Command::One(by(once), op)).unwrap();
    }
    use What::*;
    let told = |told: &[(What, &str)]| -> Vec<(What, String)> {
        told.iter().map(|(what, path)| (*what, path.to_string())).collect()
    };
    assert_eq!(world.messages(once), told(&[(Changed, "/a"), (Children, "/a")]));
    let each = [(Changed, "/a"), (Children, "/a"), (Changed, "/a"), (Children, "/a")];
    assert_eq!(world.messages(lasting), told(&[&each[..], &[(Deleted, "/a")]].concat()));
    let below = [(Changed, "/a"), (Created, "/a/b"), (Changed, "/a"), (Deleted, "/a/b")];
    assert_eq!(world.messages(all), told(&[&below[..], &[(Deleted, "/a")]].concat()));

    world.watches.forget(all);
    world.watches.forget(lasting);
    assert!(world.watches.is_empty());
    let gone = Query::HasWatch { path: "/a".into(), kind: WatchKind::Any };
    assert_eq!(world.ask(once, &gone), Err(Error::NoWatcher));
}

/// ZooKeeper's CVE-2024-23944, and `exists` since ZOOKEEPER-2590.
#[test]
fn who_may_not_read_a_node_is_told_nothing_of_it() {
    let mut world = World::new();
    let (one, nosy) = (world.open(), world.open());
    world.create(one, "/open", 0).unwrap();
    let hidden = |path: &str| {
        let Op::Create { form, data, mode, ttl_ms, .. } = create(path, 0) else { unreachable!() };
        let acls = vec![Acl { perms: acl::ALL, id: Id::new("digest", "ann:hash") }];
        Op::Create { form, path: path.into(), data, acls, mode, ttl_ms }
    };
    let exists = |path: &str| Query::Exists { path: path.into(), watch: true };
    world.ask(nosy, &Query::Watch { path: "/".into(), recursive: true }).unwrap();
    assert_eq!(world.ask(one, &exists("/open/secret")), Err(Error::NoNode));
    let children = Query::Children { path: "/open".into(), watch: true, with_stat: false };
    world.ask(one, &children).unwrap();
    world.apply(&Command::One(by(one), hidden("/open/secret"))).unwrap();
    assert_eq!(world.messages(nosy), []);
    // The parent is for everybody, and so is that it has other children.
    assert_eq!(world.messages(one), [(What::Children, "/open".into())]);
    assert_eq!(world.ask(one, &exists("/open/secret")), Err(Error::NoAuth));

    // Who comes back and says that it has watched is told no more than others.
    let back = Rewatch { missing: vec!["/open/secret".into()], ..Rewatch::default() };
    world.ask(one, &Query::Rewatch(Box::new(back))).unwrap();
    world.apply(&Command::One(by(one), delete("/open/secret"))).unwrap();
    assert_eq!((world.messages(one), world.messages(nosy)), (vec![], vec![]));
}

#[test]
fn the_next_number_can_be_raised_and_never_lowered() {
    let mut world = World::new();
    let session = world.open();
    world.create(session, "/q", 0).unwrap();
    let number = |next| Command::One(by(session), Op::Number { path: "/q".into(), next });
    let mut next = |next| {
        world.apply(&number(next)).unwrap();
        match world.create(session, "/q/e-", 2) {
            Ok(Done::Created(path, _)) => path,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(next(9), "/q/e-0000000009");
    assert_eq!(next(3), "/q/e-0000000010");
    assert_eq!(next(-1), "/q/e-0000000011");
    assert_eq!(world.reload(), world.tree);
    let nowhere = Op::Number { path: "/nowhere".into(), next: 1 };
    assert_eq!(world.apply(&Command::One(by(session), nowhere)), Err(Error::NoNode));
}

#[test]
fn a_deep_path_is_counted_like_any_other() {
    const DEPTH: usize = 5_000;
    let mut world = World::new();
    let session = world.open();
    let mut path = String::new();
    for _ in 0..DEPTH {
        path += "/a";
        world.create(session, &path, 0).unwrap();
    }
    let below = Query::Below { path: "/a".into() };
    assert_eq!(world.ask(session, &below), Ok(Found::Count(DEPTH as u32 - 1)));
}

/// Random commands: rows are the tree, a command is its bytes, counts are what there is.
#[test]
fn rows_are_the_tree_after_whatever_happens() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let mut world = World::new();
        let mut sessions = vec![world.open()];
        let paths = ["/a", "/a/b", "/a/b/c", "/a/d", "/e", "/e/f", "/zookeeper/quota/a"];
        let stats = "/zookeeper/quota/a/zookeeper_stats";
        for _ in 0..400 {
            let path = paths[random.below(7) as usize];
            let mut op = || match random.below(10) {
                0..4 => create(path, random.below(7) as i32),
                4..6 => set(path, random.below(600) as usize),
                6 => create("/zookeeper/quota/a/zookeeper_limits", 0),
                7 if random.chance(1, 2) => Op::Number { path: path.into(), next: 7 },
                7 => create(stats, 0),
                _ => delete(path),
            };
            let ops = vec![op(), op(), op()];
            let session = sessions[random.below(sessions.len() as u64) as usize];
            let exceeds = random.chance(1, 2);
            let by = |session| By { exceeds, ..by(session) };
            let command = match random.below(12) {
                0 => Command::Open { timeout_ms: 1, password: [0; 16] },
                1 => Command::Close { session, at: session },
                2 => Command::Reap { paths: world.tree.due(Stamp(world.now), 9) },
                3..5 => Command::Multi(by(session), ops),
                _ => Command::One(by(session), ops[0].clone()),
            };
            let mut bytes = Writer::new();
            command.encode(&mut bytes);
            let mut bytes = Reader::new(bytes.finish());
            assert_eq!(Command::decode(&mut bytes).as_ref(), Ok(&command));
            assert_eq!(bytes.end(), Ok(()));
            if let Ok(Done::Joined { session, .. }) = world.apply(&command) {
                sessions.push(session);
            }
        }
        assert_eq!(world.reload(), world.tree, "seed {seed}");
    }
}

#[test]
fn a_quota_counts_and_refuses() {
    let mut world = World::new();
    let session = world.open();
    for path in ["/app", "/app/old", "/zookeeper/quota/app"] {
        world.create(session, path, 0).unwrap();
    }
    let quota = |name: &str, text: &str| {
        let Op::Create { form, acls, mode, ttl_ms, .. } = create("/", 0) else { unreachable!() };
        let path = format!("/zookeeper/quota/app/{name}");
        let data = Some(Bytes::copy_from_slice(text.as_bytes()));
        Command::One(by(session), Op::Create { form, path, data, acls, mode, ttl_ms })
    };
    let limits = "count=-1,bytes=-1=;byteHardLimit=10;countHardLimit=4";
    assert_eq!(world.apply(&quota("zookeeper_limits", "many")), Err(Error::BadArguments));
    world.apply(&quota("zookeeper_limits", limits)).unwrap();
    world.apply(&quota("zookeeper_stats", "count=0,bytes=0")).unwrap();
    world.create(session, "/app/new", 0).unwrap();
    world.create(session, "/app/new/one", 0).unwrap();
    assert_eq!(world.create(session, "/app/new/two", 0), Err(Error::QuotaExceeded));
    world.create(session, "/apple", 0).unwrap();
    let mut one = |op: Op| world.apply(&Command::One(by(session), op));
    one(set("/app/new", 10)).unwrap();
    assert_eq!(one(set("/app", 1)), Err(Error::QuotaExceeded));
    // Unless they are only counted.
    let free = By { exceeds: true, ..by(session) };
    world.apply(&Command::One(free.clone(), set("/app", 1))).unwrap();
    world.apply(&Command::One(free, set("/app", 0))).unwrap();
    let mut one = |op: Op| world.apply(&Command::One(by(session), op));
    one(set("/app/new", 9)).unwrap();
    one(delete("/app/old")).unwrap();
    let stats = Query::Data { path: "/zookeeper/quota/app/zookeeper_stats".into(), watch: false };
    let Ok(Found::Data(Some(data), _)) = world.ask(session, &stats) else { panic!("no stats") };
    assert_eq!(std::str::from_utf8(&data), Ok("count=3,bytes=9"));
    // What is counted is a node like others, and anybody may write nonsense there.
    let most = format!("count={},bytes={}", i64::MAX, i64::MIN);
    let path = "/zookeeper/quota/app/zookeeper_stats".to_owned();
    let nonsense = Op::SetData { path, data: Some(most.into()), version: -1 };
    world.apply(&Command::One(by(session), nonsense)).unwrap();
    let free = By { exceeds: true, ..by(session) };
    world.apply(&Command::One(free.clone(), create("/app/more", 0))).unwrap();
    world.apply(&Command::One(free, delete("/app/new/one"))).unwrap();
    assert_eq!(world.reload(), world.tree);
}
