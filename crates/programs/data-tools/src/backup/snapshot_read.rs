//! Reads one snapshot of all databases and sharded buckets, page by page.
//!
//! Nodes keep the snapshot as long as the client keeps renewing it. If a node loses its part,
//! everything must be read again from a later snapshot.

use super::file::{DUMP, Key, SLICE, SLICES_END, STRING, UNREADABLE};
use base::Bytes;
use client::{Client, Command, Error, Value};
use kit::cli::report::{Exit, Failed};
use kit::handle::db::log::LogId;
use state::keyspace::row;
use state::redis::rdb;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Nodes are told so often that somebody still reads; they forget after a minute.
const KEEP: Duration = Duration::from_secs(10);
/// They are told so often how far a shard is copied.
const DONE: Duration = Duration::from_secs(1);
/// Values that are asked for at once, of those that are too large for a page.
const VALUES: usize = 4;
/// Slices of one that is too large for that have about so many bytes.
const SLICE_BYTES: usize = 2 << 20;

/// A collection with fewer elements comes with the first request for its key.
const FIRST_ELEMENTS: usize = 1_000;

/// A shard, the node that keeps it, and its bucket.
pub type Shard = (i64, i64, u16);
/// What takes keys, in the order in which their shard stores them.
pub type Take<'a> = &'a mut dyn FnMut(Key) -> Result<(), Failed>;

/// See the [module](self).
pub struct SnapshotRead {
    name: String,
    /// Its shards. The bucket 0 stands for all databases.
    pub shards: Vec<Shard>,
    /// The ends of the logs that have paused for it.
    pub log_ends: BTreeMap<LogId, u64>,
    /// Whether the slices of a collection are joined in memory.
    pub joins_slices: bool,
    /// Whether no key is read again once it is [copied](SnapshotRead::copy). The nodes can then free
    /// the space of the keys that have changed since.
    pub is_read_once: bool,
    /// Whether a node has lost its part.
    pub is_lost: bool,
    /// Keys whose values a node gives out neither at once nor in slices.
    pub left_out: Vec<Bytes>,
    kept: Instant,
}

/// A page, and where the next one begins.
pub type Page = (Vec<Key>, Option<Bytes>);

impl SnapshotRead {
    /// All keys as they are now.
    pub fn open(client: &mut Client) -> Result<SnapshotRead, Failed> {
        SnapshotRead::open_with(client, false, None)
    }

    /// The same with the ends of all logs, and with a tree that stays paused for some time or until
    /// it is [resumed](SnapshotRead::resume_tree).
    pub fn open_with(
        client: &mut Client,
        logs: bool,
        tree: Option<Duration>,
    ) -> Result<SnapshotRead, Failed> {
        let plain = Command::read(["UNDERPIN.MOMENT", "OPEN"]);
        let mut command = if logs { plain.word("LOGS") } else { plain };
        if let Some(pause) = tree {
            command = command.word("TREE").word(pause.as_millis().to_string());
        }
        let answer = client.call(&command).map_err(Failed::call)?;
        let snapshot_read = || {
            let (name, rest) = answer.items()?.split_first()?;
            let shard = |of: &[Value; 3]| {
                Some((of[0].integer()?, of[1].integer()?, of[2].integer()?.try_into().ok()?))
            };
            let shards = rest.as_chunks::<3>().0.iter().map(shard).collect::<Option<_>>()?;
            let end = |of: &[Value; 2]| {
                Some((LogId::of_key(of[0].bytes()?)?, of[1].integer()?.try_into().ok()?))
            };
            let logs = rest.last().and_then(Value::items).unwrap_or_default();
            let log_ends = logs.as_chunks::<2>().0.iter().map(end).collect::<Option<_>>()?;
            Some(SnapshotRead {
                name: name.text()?.to_owned(),
                shards,
                log_ends,
                joins_slices: false,
                is_read_once: false,
                is_lost: false,
                left_out: Vec::new(),
                kept: Instant::now(),
            })
        };
        snapshot_read()
            .ok_or_else(|| Failed::new(Exit::Usage, "the cluster did not return a snapshot"))
    }

    /// Lets the tree go on. Returns whether it is known to have paused until now.
    pub fn resume_tree(&self, client: &mut Client) -> bool {
        let answer = client.call(&Command::read(["UNDERPIN.MOMENT", "RESUME", &self.name]));
        answer.is_ok_and(|answer| answer.integer() == Some(1))
    }

    fn nodes(&self) -> BTreeSet<i64> {
        self.shards.iter().map(|(_, node, _)| *node).collect()
    }

    fn of_node(&self, word: &str, node: i64) -> Command {
        Command::read(["UNDERPIN.MOMENT", word, &self.name, &node.to_string()])
    }

    /// Says that somebody still reads, if it is time.
    fn keep(&mut self, client: &mut Client) -> Result<(), Failed> {
        if self.kept.elapsed() < KEEP {
            return Ok(());
        }
        self.kept = Instant::now();
        for node in self.nodes() {
            let there = client.call(&self.of_node("KEEP", node)).map_err(Failed::call)?;
            let count = self.shards.iter().filter(|(_, of, _)| *of == node).count();
            if there.integer() != Some(count as i64) {
                return Err(self.lost());
            }
        }
        Ok(())
    }

    fn lost(&mut self) -> Failed {
        self.is_lost = true;
        Failed::new(
            Exit::Unavailable,
            "a node was lost while its keys were read, or its disk is full",
        )
        .help("start the backup again; a backup to a file retries automatically")
    }

    /// Nobody reads any more.
    pub fn end(&self, client: &mut Client) {
        for node in self.nodes() {
            // It would forget by itself.
            drop(client.call(&self.of_node("END", node)));
        }
    }

    fn ask(&self, word: &str, (shard, node, _): Shard, bucket: u16, what: &[u8]) -> Command {
        let numbers = [node, shard, bucket.into()].map(|number| number.to_string());
        let command = Command::read(["UNDERPIN.MOMENT", word, &self.name]);
        numbers.into_iter().fold(command, Command::word).word(Bytes::copy_from_slice(what))
    }

    fn understand(&mut self, answer: Result<Value, Error>) -> Result<Page, Failed> {
        page(&answer.map_err(Failed::call)?).ok_or_else(|| self.lost())
    }

    /// The keys of a shard from one on. Large collections come without their values.
    pub fn page_at(
        &mut self,
        client: &mut Client,
        (shard, bucket): (Shard, u16),
        key: &[u8],
    ) -> Result<Page, Failed> {
        self.page(client, (shard, bucket), &place(bucket, key))
    }

    /// The same for several shards of a bucket at once, few of which may have such keys.
    pub fn pages_at(
        &mut self,
        client: &mut Client,
        shards: &[Shard],
        key: &[u8],
    ) -> Result<Vec<Page>, Failed> {
        self.keep(client)?;
        let ask = |shard: &Shard| self.ask("PAGE", *shard, shard.2, &place(shard.2, key));
        let answers = client.pipeline(&Vec::from_iter(shards.iter().map(ask)));
        answers.into_iter().map(|answer| self.understand(answer)).collect()
    }

    /// The keys of a shard from the place at which a page has ended, or from the beginning if that is empty.
    pub fn page(
        &mut self,
        client: &mut Client,
        (shard, bucket): (Shard, u16),
        from: &[u8],
    ) -> Result<Page, Failed> {
        self.keep(client)?;
        let answer = client.call(&self.ask("PAGE", shard, bucket, from));
        self.understand(answer)
    }

    /// Reads all keys that a shard has of a bucket.
    pub fn copy(
        &mut self,
        client: &mut Client,
        of: (Shard, u16),
        take: Take,
    ) -> Result<(), Failed> {
        // No value of DUMP is empty.
        let is_bare = |key: &Key| key.kind != STRING && key.value.is_empty();
        let (mut from, mut told) = (Some(Bytes::new()), Instant::now());
        while let Some(place) = from {
            if told.elapsed() >= DONE && !place.is_empty() {
                told = Instant::now();
                self.give_up(client, of, &place);
            }
            let found;
            (found, from) = self.page(client, of, &place)?;
            let bare = found.iter().filter(|key| is_bare(key));
            let asks = Vec::from_iter(bare.map(|key| self.ask("VALUE", of.0, of.1, &key.key)));
            let (mut asks, mut answers) = (asks.chunks(VALUES), Vec::new().into_iter());
            for key in found {
                if !is_bare(&key) {
                    take(key)?;
                    continue;
                }
                if answers.len() == 0 {
                    self.keep(client)?;
                    answers = client.pipeline(asks.next().expect("each has one")).into_iter();
                }
                match self.understand(answers.next().expect("each has one"))?.0.pop() {
                    Some(whole) => take(whole)?,
                    None => self.in_slices(client, of, &key.key, take)?,
                }
            }
        }
        self.give_up(client, of, &[]);
        Ok(())
    }

    /// Tells a node that the keys before a place are copied, or all if that is empty.
    fn give_up(&self, client: &mut Client, (shard, bucket): (Shard, u16), until: &[u8]) {
        if self.is_read_once {
            // It only saves space.
            drop(client.call(&self.ask("DONE", shard, bucket, until)));
        }
    }

    /// Looks for keys in one shard. A collection with many elements comes without its value.
    pub fn look_up(
        &mut self,
        client: &mut Client,
        (shard, bucket): (Shard, u16),
        keys: &[Bytes],
    ) -> Result<Vec<Option<Key>>, Failed> {
        self.keep(client)?;
        let ask = |key: &Bytes| {
            self.ask("VALUE", shard, bucket, key).word("0").word(FIRST_ELEMENTS.to_string())
        };
        let (asks, mut all) = (Vec::from_iter(keys.iter().map(ask)), Vec::new());
        for answer in client.pipeline(&asks) {
            all.push(match self.understand(answer)?.0.pop() {
                Some(key) => {
                    Some(match rdb::Value::restore(key.value.clone()).map_err(|_| odd())? {
                        rdb::Value::String(value) => Key { kind: STRING, value, ..key },
                        value if value.elements() < FIRST_ELEMENTS => key,
                        _ => Key { value: Bytes::new(), ..key },
                    })
                }
                None => None,
            });
        }
        Ok(all)
    }

    /// Reads a collection that exists.
    pub fn collection(
        &mut self,
        client: &mut Client,
        of: (Shard, u16),
        key: &Bytes,
        take: Take,
    ) -> Result<(), Failed> {
        self.keep(client)?;
        let answer = client.call(&self.ask("VALUE", of.0, of.1, key));
        match self.understand(answer)?.0.pop() {
            Some(whole) => take(whole),
            None => self.in_slices(client, of, key, take),
        }
    }

    /// Notes that a key cannot be read, and returns the entry that says so.
    pub fn leave_out(&mut self, key: &Bytes) -> Key {
        self.left_out.push(key.clone());
        Key { key: key.clone(), kind: UNREADABLE, ends_at_ms: None, value: Bytes::new() }
    }

    /// Reads a value that is more than a node gives out at once.
    fn in_slices(
        &mut self,
        client: &mut Client,
        (shard, bucket): (Shard, u16),
        key: &Bytes,
        take: Take,
    ) -> Result<(), Failed> {
        let (mut whole, mut from, mut count): (Option<rdb::Value>, usize, usize) = (None, 0, 1);
        loop {
            self.keep(client)?;
            let ask = self.ask("VALUE", shard, bucket, key);
            let answer = client.call(&ask.word(from.to_string()).word(count.to_string()));
            let Some(slice) = self.understand(answer)?.0.pop() else {
                match (from, std::mem::replace(&mut count, 1)) {
                    (0, 1) => return take(self.leave_out(key)),
                    (_, 1) => return Err(odd()),
                    _ => continue,
                }
            };
            if slice.value.is_empty() {
                break match whole {
                    Some(whole) => take(Key { value: whole.dump(), ..slice })?,
                    None => take(Key { kind: SLICES_END, ..slice })?,
                };
            }
            count = (count * SLICE_BYTES / slice.value.len()).clamp(1, 4 * count);
            let more = rdb::Value::restore(slice.value.clone()).ok().filter(|it| it.elements() > 0);
            let more = more.ok_or_else(odd)?;
            from += more.elements();
            match whole.take() {
                Some(start) => whole = Some(start.join(more).ok_or_else(odd)?),
                None if self.joins_slices => whole = Some(more),
                None => take(Key { kind: SLICE, ..slice })?,
            }
        }
        Ok(())
    }
}

/// Where a shard stores a key. Pages are in this order.
pub fn place(bucket: u16, key: &[u8]) -> Bytes {
    row::place(state::kv::Bucket(bucket), key).key
}

fn odd() -> Failed {
    Failed::new(Exit::Usage, "a slice of a value can't be understood")
}

fn page(answer: &Value) -> Option<Page> {
    let [next, keys] = answer.items()? else { return None };
    Some((self::keys(keys)?, next.bytes().map(Bytes::copy_from_slice)))
}

/// Keys as pages have them.
pub fn keys(answer: &Value) -> Option<Vec<Key>> {
    let bytes = |value: &Value| value.bytes().map(Bytes::copy_from_slice);
    let key = |parts: &[Value; 4]| {
        Some(Key {
            key: bytes(&parts[0])?,
            kind: if parts[1].integer()? == 0 { STRING } else { DUMP },
            ends_at_ms: parts[2].integer().and_then(|end| end.try_into().ok()),
            value: bytes(&parts[3]).unwrap_or_default(),
        })
    };
    answer.items()?.as_chunks::<4>().0.iter().map(key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_tells_keys_and_where_to_go_on() {
        let text = |text: &'static str| Value::Bulk(text.into());
        let keys = [
            [text("a"), Value::Integer(0), Value::Null, text("1")],
            [text("list"), Value::Integer(1), Value::Integer(99), Value::Null],
        ];
        let (keys, next) =
            page(&Value::Array(vec![text("b"), Value::Array(keys.concat())])).unwrap();
        assert_eq!((&next.unwrap()[..], &keys[0].value[..]), (&b"b"[..], &b"1"[..]));
        assert_eq!((keys[1].kind, keys[1].ends_at_ms, keys[1].value.len()), (DUMP, Some(99), 0));
        assert_eq!(page(&Value::Integer(0)), None, "a node was lost");
    }
}
