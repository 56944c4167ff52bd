//! Reads one snapshot of all databases and sharded buckets, page by page.
//!
//! Nodes keep the snapshot as long as the client keeps renewing it. If a node loses its part,
//! everything must be read again from a later snapshot.

use super::file::{DUMP, Key, STRING};
use base::Bytes;
use client::{Client, Command, Error, ErrorReason, Value};
use kit::cli::report::{Exit, Failed};
use state::redis::rdb;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Nodes are told so often that somebody still reads; they forget after a minute.
const KEEP: Duration = Duration::from_secs(10);
/// Values that are asked for at once, of those that are too large for a page.
const VALUES: usize = 4;
/// Slices of one that is too large for that have about so many bytes.
const SLICE_BYTES: usize = 2 << 20;

/// See the [module](self).
pub struct SnapshotRead {
    name: String,
    /// Shards, each with the node that keeps it and its bucket; 0 stands for all databases.
    pub shards: Vec<(i64, i64, u16)>,
    /// Keys whose values a node gives out neither at once nor in slices.
    pub left_out: Vec<Bytes>,
    kept: Instant,
}

/// A page, and where the next one begins.
pub type Page = (Vec<Key>, Option<Bytes>);

impl SnapshotRead {
    /// Everything as it is now.
    pub fn open(client: &mut Client) -> Result<SnapshotRead, Failed> {
        let answer = client.call(&Command::read(["UNDERPIN.MOMENT", "OPEN"]));
        let answer = answer.map_err(|error| match error.reason() {
            Some(ErrorReason::UnknownCommand) => {
                Failed::new(Exit::Usage, "the cluster is of an earlier version")
                    .help("back it up with that version's `underpin backup`")
            }
            _ => Failed::call(error),
        })?;
        let snapshot_read = || {
            let (name, rest) = answer.items()?.split_first()?;
            let shard = |of: &[Value]| {
                Some((of[0].integer()?, of[1].integer()?, of[2].integer()?.try_into().ok()?))
            };
            let shards = rest.chunks_exact(3).map(shard).collect::<Option<_>>()?;
            Some(SnapshotRead {
                name: name.text()?.to_owned(),
                shards,
                left_out: Vec::new(),
                kept: Instant::now(),
            })
        };
        snapshot_read()
            .ok_or_else(|| Failed::new(Exit::Usage, "the cluster did not return a snapshot"))
    }

    fn nodes(&self) -> BTreeSet<i64> {
        self.shards.iter().map(|(_, node, _)| *node).collect()
    }

    fn of_node(&self, word: &str, node: i64) -> Command {
        Command::read(["UNDERPIN.MOMENT", word, &self.name, &node.to_string()])
    }

    /// Says that somebody still reads, if it is time; false if some of it is lost.
    fn keep(&mut self, client: &mut Client) -> Result<bool, Failed> {
        if self.kept.elapsed() < KEEP {
            return Ok(true);
        }
        self.kept = Instant::now();
        for node in self.nodes() {
            let there = client.call(&self.of_node("KEEP", node)).map_err(Failed::call)?;
            let count = self.shards.iter().filter(|(_, of, _)| *of == node).count();
            if there.integer() != Some(count as i64) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Nobody reads any more.
    pub fn end(self, client: &mut Client) {
        for node in self.nodes() {
            // It would forget by itself.
            drop(client.call(&self.of_node("END", node)));
        }
    }

    /// The keys of a bucket that a shard has from a place on; `None` if some of the moment is lost.
    pub fn page(
        &mut self,
        client: &mut Client,
        (shard, node, _): (i64, i64, u16),
        bucket: u16,
        from: &[u8],
    ) -> Result<Option<Page>, Failed> {
        if !self.keep(client)? {
            return Ok(None);
        }
        let name = self.name.clone();
        let ask = |word: &str, what: &[u8]| {
            let words = ["UNDERPIN.MOMENT", word, &name];
            let numbers =
                [node, shard, bucket.into()].map(|number| Bytes::from(number.to_string()));
            let words = words.map(|word| Bytes::copy_from_slice(word.as_bytes())).into_iter();
            Command::read(words.chain(numbers).chain([Bytes::copy_from_slice(what)]))
        };
        let answer = client.call(&ask("PAGE", from)).map_err(Failed::call)?;
        let Some((mut found, next)) = page(&answer) else { return Ok(None) };
        // No value of DUMP is empty.
        let is_bare = |key: &mut Key| key.kind != STRING && key.value.is_empty();
        let bare: Vec<Key> = found.extract_if(.., is_bare).collect();
        for keys in bare.chunks(VALUES) {
            let commands: Vec<Command> = keys.iter().map(|key| ask("VALUE", &key.key)).collect();
            for (asked, answer) in keys.iter().zip(client.pipeline(&commands)) {
                let key = match Told::of(answer)? {
                    Told::TooLarge => self.in_slices(client, &ask("VALUE", &asked.key))?,
                    told => told,
                };
                match key {
                    Told::Key(key) => found.push(key),
                    Told::TooLarge => self.left_out.push(asked.key.clone()),
                    Told::Lost => return Ok(None),
                }
            }
        }
        Ok(Some((found, next)))
    }

    /// A value that is more than a node gives out at once.
    fn in_slices(&mut self, client: &mut Client, ask: &Command) -> Result<Told, Failed> {
        let (mut whole, mut count): (Option<rdb::Value>, usize) = (None, 1);
        let odd = || Failed::new(Exit::Usage, "a slice of a value can't be understood");
        while self.keep(client)? {
            let from = whole.as_ref().map_or(0, rdb::Value::elements);
            let answer = client.call(&ask.clone().word(from.to_string()).word(count.to_string()));
            if matches!(answer, Err(Error::Refused { .. })) {
                return Ok(Told::TooLarge); // Some node is of an earlier version.
            }
            match Told::of(answer)? {
                Told::TooLarge if count > 1 => count = 1,
                Told::Key(key) if key.value.is_empty() => {
                    return Ok(Told::Key(Key { value: whole.ok_or_else(odd)?.dump(), ..key }));
                }
                Told::Key(Key { value, .. }) => {
                    count = (count * SLICE_BYTES / value.len()).clamp(1, 4 * count);
                    let more = rdb::Value::restore(value).ok().filter(|it| it.elements() > 0);
                    let more = more.ok_or_else(odd)?;
                    whole = Some(match whole {
                        Some(whole) => whole.join(more).ok_or_else(odd)?,
                        None => more,
                    });
                }
                told => return Ok(told),
            }
        }
        Ok(Told::Lost)
    }
}

/// What a node says of one key.
enum Told {
    Key(Key),
    TooLarge,
    /// It has the moment no more.
    Lost,
}

impl Told {
    fn of(answer: Result<Value, Error>) -> Result<Told, Failed> {
        Ok(match page(&answer.map_err(Failed::call)?) {
            Some((mut keys, _)) => keys.pop().map_or(Told::TooLarge, Told::Key),
            None => Told::Lost,
        })
    }
}

fn page(answer: &Value) -> Option<Page> {
    let [next, keys] = answer.items()? else { return None };
    Some((self::keys(keys)?, next.bytes().map(Bytes::copy_from_slice)))
}

/// Keys as pages have them.
pub fn keys(answer: &Value) -> Option<Vec<Key>> {
    let bytes = |value: &Value| value.bytes().map(Bytes::copy_from_slice);
    let key = |parts: &[Value]| {
        Some(Key {
            key: bytes(&parts[0])?,
            kind: if parts[1].integer()? == 0 { STRING } else { DUMP },
            ends_at_ms: parts[2].integer().and_then(|end| end.try_into().ok()),
            value: bytes(&parts[3]).unwrap_or_default(),
        })
    };
    answer.items()?.chunks_exact(4).map(key).collect()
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
