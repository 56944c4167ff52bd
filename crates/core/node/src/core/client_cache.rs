//! Client-side caching: who keeps which keys, and is told when they change.
//!
//! Every node tells its own connections, once its replica of the shard has applied a change. A read may
//! be on its way to the leader and back meanwhile, so a key is noted before it is read, and what is told
//! of it comes after the answer to the newest read of it. So whoever keeps an old value is always told
//! later; at worst somebody is told who has the new value already, and reads it once more.
//!
//! The keys that a script does not declare are known only from its answer, when they may already have
//! changed. They are invalidated right after that answer.

use crate::core::effect::Effect;
use api::channel::Caching;
use api::{Answer, Push, Reply, Told};
use base::{ConnId, Key};
use state::keyspace::{row, undeclared};
use state::kv::{BUCKETS, Batch, Op, Outcome};
use state::{Change, Changes, Space};
use std::collections::BTreeMap;

/// Bytes of what is remembered. The first keys are told as changed for others beyond that.
const BYTES_MAX: usize = 128 << 20;
/// What it takes that one connection has read one key, beside the key.
const READ_BYTES: usize = 128;

/// Who keeps what.
#[derive(Debug, Default)]
pub(crate) struct Cached {
    conns: BTreeMap<ConnId, Cacher>,
    /// Each key, with who read it, by which request.
    keys: BTreeMap<Key, BTreeMap<ConnId, u64>>,
    bytes: usize,
}

#[derive(Debug)]
struct Cacher {
    wants: Caching,
    /// What was said about the next request alone.
    next: Option<bool>,
    /// Its newest request that reads something to keep, and does not block.
    read: u64,
    /// Its newest read that may block. Only that read's own keys wait for its answer.
    blocking_read: u64,
}

impl Cached {
    /// Whether anybody keeps anything.
    pub fn any(&self) -> bool {
        !self.conns.is_empty()
    }

    /// Whether this connection caches.
    pub fn has(&self, conn: ConnId) -> bool {
        self.conns.contains_key(&conn)
    }

    /// A connection begins to keep keys, or ends.
    pub fn set(&mut self, conn: ConnId, wants: Option<Caching>) {
        let (read, blocking_read) =
            self.conns.get(&conn).map_or((0, 0), |cacher| (cacher.read, cacher.blocking_read));
        match wants {
            Some(wants) => {
                self.conns.insert(conn, Cacher { wants, next: None, read, blocking_read });
            }
            None => drop(self.conns.remove(&conn)),
        }
        if self.conns.is_empty() {
            self.keys.clear();
            self.bytes = 0;
        }
    }

    /// Whether it keeps what its next request reads.
    pub fn next(&mut self, conn: ConnId, kept: bool) {
        if let Some(cacher) = self.conns.get_mut(&conn) {
            cacher.next = Some(kept);
        }
    }

    /// A connection is about to read what is in this batch.
    pub fn reads(&mut self, conn: ConnId, seq: u64, batch: &mut Batch, effects: &mut Vec<Effect>) {
        let Some(cacher) = self.conns.get_mut(&conn) else { return };
        let kept = cacher.next.take().unwrap_or(cacher.wants.all);
        let (prefixes, mut has_script) = (&cacher.wants.prefixes, false);
        for (_, op) in batch.ops.iter().filter(|(_, op)| kept && may_be_kept(op)) {
            let args = if let Op::Command(args) = op { &args[..] } else { &[] };
            let blocks = !args.is_empty() && state::redis::patience_ms(args).is_some();
            has_script |= !args.is_empty() && state::redis::is_script(args);
            *(if blocks { &mut cacher.blocking_read } else { &mut cacher.read }) = seq;
            let is_noted = |key: &[u8]| {
                prefixes.is_empty() || blocks && prefixes.iter().any(|it| key.starts_with(it))
            };
            for key in op.keys().filter(|key| is_noted(key)) {
                let readers = self.keys.entry(Key::copy_from_slice(key)).or_default();
                if readers.insert(conn, seq).is_none() {
                    self.bytes += READ_BYTES + key.len();
                }
            }
        }
        if has_script && prefixes.is_empty() {
            undeclared::ask(batch);
        }
        while self.bytes > BYTES_MAX
            && let Some(key) = self.keys.keys().next().cloned()
        {
            let conns = self.take_readers(&key);
            self.tell(conns, &key, effects);
        }
    }

    /// Invalidates the keys that a script has read without declaring them.
    pub fn answered(&self, answer: &Answer, effects: &mut Vec<Effect>) {
        if let Some(cacher) = self.conns.get(&answer.conn)
            && let Ok(Reply::Kv(Outcome::Answers(answers))) = &answer.result
        {
            let (conn, position) =
                cacher.wants.tell.map_or((answer.conn, answer.seq), |other| (other, 0));
            for key in undeclared::reported(answers) {
                effects.push(Effect::Push(Push {
                    conn,
                    position,
                    told: Told::Changed(key.cloned()),
                }));
            }
        }
    }

    fn take_readers(&mut self, key: &Key) -> BTreeMap<ConnId, u64> {
        let conns = self.keys.remove(key).unwrap_or_default();
        self.bytes -= conns.len() * (READ_BYTES + key.len());
        conns
    }

    /// Tells those who keep what changed.
    pub fn changed(&mut self, changes: &Changes, effects: &mut Vec<Effect>) {
        for change in changes {
            let place = match change {
                Change::Put(place, _) | Change::Delete(place) => place,
                Change::Reset(space) if is_bucket(*space) => {
                    self.all_gone(effects);
                    continue;
                }
                Change::Reset(_) => continue,
            };
            if is_bucket(place.space)
                && let Ok((_, key)) = row::key_of_place(&place.key)
            {
                self.key_changed(&key, effects);
            }
        }
    }

    fn key_changed(&mut self, key: &Key, effects: &mut Vec<Effect>) {
        let mut conns = self.take_readers(key);
        for (conn, cacher) in &self.conns {
            if cacher.wants.prefixes.iter().any(|prefix| key.starts_with(prefix)) {
                let seq = conns.entry(*conn).or_default();
                *seq = cacher.read.max(*seq);
            }
        }
        self.tell(conns, key, effects);
    }

    fn tell(&self, conns: BTreeMap<ConnId, u64>, key: &Key, effects: &mut Vec<Effect>) {
        for (conn, seq) in conns {
            let Some(cacher) = self.conns.get(&conn) else { continue };
            let (conn, position) = cacher.wants.tell.map_or((conn, seq), |other| (other, 0));
            let told = Told::Changed(Some(key.clone()));
            effects.push(Effect::Push(Push { conn, position, told }));
        }
    }

    /// Nobody can rely on anything any more.
    pub fn all_gone(&mut self, effects: &mut Vec<Effect>) {
        self.keys.clear();
        self.bytes = 0;
        for (conn, cacher) in &self.conns {
            let read = cacher.read.max(cacher.blocking_read);
            let (conn, position) = cacher.wants.tell.map_or((*conn, read), |it| (it, 0));
            let told = Told::Changed(None);
            effects.push(Effect::Push(Push { conn, position, told }));
        }
    }
}

fn may_be_kept(op: &Op) -> bool {
    !op.writes() || matches!(op, Op::Command(args) if state::redis::may_be_kept(args))
}

fn is_bucket(space: Space) -> bool {
    (1..=u32::from(BUCKETS)).contains(&space.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::RowKey;
    use state::kv::Bucket;

    const A: ConnId = ConnId(1);
    const B: ConnId = ConnId(2);

    fn key(key: &'static str) -> Key {
        Key::from_static(key.as_bytes())
    }

    fn place(of: &'static str) -> RowKey {
        row::place(Bucket(0), &key(of))
    }

    /// Who is told what, after which request.
    fn told(cached: &mut Cached, change: Change) -> Vec<(ConnId, u64, Option<Key>)> {
        let mut effects = Vec::new();
        cached.changed(&vec![change], &mut effects);
        let told = effects.into_iter().map(|effect| match effect {
            Effect::Push(Push { conn, position, told: Told::Changed(key) }) => {
                (conn, position, key)
            }
            other => panic!("{other:?}"),
        });
        told.collect()
    }

    fn get(of: &'static str) -> Batch {
        Batch::one(Bucket(0), Op::Get(key(of)))
    }

    #[test]
    fn who_read_a_key_is_told_once_and_after_the_answer() {
        let mut cached = Cached::default();
        cached.set(A, Some(Caching { all: true, ..Caching::default() }));
        cached.reads(A, 7, &mut get("k"), &mut Vec::new());
        cached.reads(B, 9, &mut get("k"), &mut Vec::new());
        assert_eq!(told(&mut cached, Change::Delete(place("other"))), []);
        assert_eq!(told(&mut cached, Change::Delete(place("k"))), [(A, 7, Some(key("k")))]);
        assert_eq!(told(&mut cached, Change::Delete(place("k"))), []);
        assert_eq!(told(&mut cached, Change::Reset(row::space(Bucket(3)))), [(A, 7, None)]);
        cached.set(A, None);
        assert!(!cached.any());
    }

    #[test]
    fn neither_a_script_nor_a_prefix_lets_an_old_value_come_last() {
        let mut cached = Cached::default();
        cached.set(A, Some(Caching { all: true, ..Caching::default() }));
        cached.set(B, Some(Caching { all: true, prefixes: vec![key("k")], tell: None }));
        let script = Op::Command(["EVAL", "return 1", "1", "k"].map(key).into());
        cached.reads(A, 7, &mut Batch::one(Bucket(0), script), &mut Vec::new());
        cached.reads(B, 9, &mut get("k"), &mut Vec::new());
        let expected = [(A, 7, Some(key("k"))), (B, 9, Some(key("k")))];
        assert_eq!(told(&mut cached, Change::Delete(place("k"))), expected);
    }

    #[test]
    fn connections_that_have_left_are_not_remembered_for_ever() {
        let mut cached = Cached::default();
        cached.set(A, Some(Caching::default()));
        let mut long = Batch::one(Bucket(0), Op::Get(vec![0; 16 << 10].into()));
        for conn in (2..10_000).map(ConnId) {
            cached.set(conn, Some(Caching { all: true, ..Caching::default() }));
            cached.reads(conn, 1, &mut long, &mut Vec::new());
            cached.set(conn, None);
        }
        assert!(cached.keys.values().all(|readers| readers.len() < 8_200));
    }

    #[test]
    fn what_is_said_of_the_next_request_holds_for_one() {
        let mut cached = Cached::default();
        cached.set(A, Some(Caching::default()));
        cached.next(A, true);
        cached.reads(A, 1, &mut get("a"), &mut Vec::new());
        cached.reads(A, 2, &mut get("b"), &mut Vec::new());
        assert_eq!(told(&mut cached, Change::Delete(place("a"))).len(), 1);
        assert_eq!(told(&mut cached, Change::Delete(place("b"))), []);
    }

    #[test]
    fn by_prefix_all_changes_are_told_perhaps_to_another_connection() {
        let mut cached = Cached::default();
        let prefixes = vec![key("a")];
        cached.set(A, Some(Caching { all: true, prefixes, tell: Some(B) }));
        for _ in 0..2 {
            let changed = told(&mut cached, Change::Delete(place("ab")));
            assert_eq!(changed, [(B, 0, Some(key("ab")))]);
        }
        assert_eq!(told(&mut cached, Change::Delete(place("b"))), []);
    }
}
