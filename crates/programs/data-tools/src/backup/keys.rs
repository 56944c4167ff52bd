//! Keys of all databases and buckets with shards, as of one moment.

use super::buckets::selected;
use super::file::{Bucket, DUMP, Key, STRING, UNREADABLE, VERSIONS, count_keys};
use super::snapshot_read::{Shard, SnapshotRead};
use super::{Writing, once, written};
use crate::redis::ordered::{Complaints, Ordered};
use crate::redis::pieces::of_whole;
use base::Bytes;
use client::{Client, Command, Error, Options, Value};
use cmdline::progress::Progress;
use kit::cli::report::{Exit, Failed, print, say};
use state::redis::rdb;
use std::io;

/// Databases that there are.
pub const DATABASES: u8 = state::kv::BUCKETS as u8;
/// A node may be lost under a copy, which then starts over; not for ever.
pub(super) const RESTARTS_MAX: usize = 10;
/// Keys of one block have about so many bytes.
const BLOCK_BYTES: usize = 1 << 20;

/// Payloads up to so many bytes are given back as they are.
const WHOLE_BYTES_MAX: usize = 1 << 20;

/// Where keys are written to.
pub trait Sink {
    /// A place to go back to.
    type Place: Copy + Default;

    /// Where one is.
    fn place(&self) -> Self::Place;

    /// Forgets what was written after `place`; false if it is out of reach.
    fn go_back(&mut self, place: Self::Place) -> io::Result<bool>;

    /// Some more of a database or bucket.
    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()>;
}

/// What became of a copy.
#[must_use]
pub struct Saved {
    /// The keys that could not be read.
    pub left_out: Vec<Bytes>,
    /// About services' data that is newer than the rest.
    pub ahead: Vec<Failed>,
}

impl Saved {
    /// All but these keys were copied.
    pub fn except(left_out: Vec<Bytes>) -> Saved {
        Saved { left_out, ahead: Vec::new() }
    }

    /// An error if keys are missing, or if it is not one cut.
    pub fn whole(mut self) -> Result<(), Failed> {
        let last = self.left_out.is_empty().then(|| self.ahead.pop()).flatten();
        self.ahead.iter().for_each(print);
        if self.left_out.is_empty() {
            let note = "the backup was written, and can be restored as it is";
            return last.map_or(Ok(()), |failed| Err(failed.line("note", note)));
        }
        let failed =
            Failed::new(Exit::No, "everything was written except some values of more than 64 MiB");
        let failed = self
            .left_out
            .iter()
            .fold(failed, |failed, key| failed.line("key", key.escape_ascii().to_string()));
        Err(failed.help("for a stream, acknowledge its pending entries"))
    }
}

/// Copies the keys of all databases as of one snapshot, with whole values.
pub fn save<S: Sink>(
    options: &Options,
    output: &mut S,
    progress: &mut Progress,
) -> Result<Saved, Failed> {
    let mut client = Client::new(options.clone());
    let (place, mut restarts) = (output.place(), 0);
    loop {
        let mut snapshot = SnapshotRead::open(&mut client)?;
        snapshot.joins_slices = true;
        let copied = copy(&mut snapshot, &mut client, &[], output, progress);
        snapshot.end(&mut client);
        if !snapshot.is_lost || !restart(output, place, &mut restarts)? {
            return copied.map(|()| Saved::except(snapshot.left_out));
        }
    }
}

/// Prepares another try after a snapshot was lost, if there can be one.
pub fn restart<S: Sink>(
    output: &mut S,
    place: S::Place,
    count: &mut usize,
) -> Result<bool, Failed> {
    *count += 1;
    let is_possible = *count <= RESTARTS_MAX && output.go_back(place).map_err(written)?;
    if is_possible {
        say("a node was lost: reading the keys again");
    }
    Ok(is_possible)
}

/// Each shard of a snapshot with each of its databases, or with its bucket if that is one of these.
pub fn shards(snapshot: &SnapshotRead, buckets: &[Bucket]) -> Vec<(Shard, u16)> {
    let of_shard = |shard: &Shard| {
        let numbers = match shard.2 {
            0 => 0..DATABASES.into(),
            made if buckets.iter().any(|bucket| bucket.number == u32::from(made)) => made..made + 1,
            _ => 0..0,
        };
        std::iter::repeat(*shard).zip(numbers)
    };
    snapshot.shards.iter().flat_map(of_shard).collect()
}

/// Copies what a snapshot has of the databases and of these buckets.
pub fn copy(
    snapshot: &mut SnapshotRead,
    client: &mut Client,
    buckets: &[Bucket],
    output: &mut impl Sink,
    progress: &mut Progress,
) -> Result<(), Failed> {
    let mut count = 0;
    snapshot.is_read_once = true;
    for (shard, bucket) in shards(snapshot, buckets) {
        let mut block = Block::default();
        let mut write = |keys: Vec<Key>| {
            count += count_keys(&keys);
            progress.add(count_keys(&keys), 0);
            output.keys(bucket.into(), keys).map_err(written)
        };
        let mut take = |key: Key| match key.kind {
            UNREADABLE => Ok(()),
            _ => block.push(key).map_or(Ok(()), &mut write),
        };
        if let Err(failed) = snapshot.copy(client, (shard, bucket), &mut take) {
            progress.take_back(count);
            return Err(failed);
        }
        block.take().map_or(Ok(()), write)?;
    }
    Ok(())
}

/// Collects keys until they fill a block.
#[derive(Default)]
pub struct Block {
    keys: Vec<Key>,
    bytes: usize,
}

impl Block {
    /// Returns the keys if this one has filled the block.
    pub fn push(&mut self, key: Key) -> Option<Vec<Key>> {
        self.bytes += key.key.len() + key.value.len();
        self.keys.push(key);
        if self.bytes >= BLOCK_BYTES { self.take() } else { None }
    }

    /// Returns the keys, if there are any.
    pub fn take(&mut self) -> Option<Vec<Key>> {
        Some(std::mem::take(self).keys).filter(|keys| !keys.is_empty())
    }
}

/// Whether some database has a key.
pub fn any(options: &Options) -> Result<bool, Failed> {
    for bucket in 0..DATABASES {
        let mut client = Client::new(Options { bucket, ..options.clone() });
        if client.call(&Command::read(["RANDOMKEY"])).map_err(Failed::call)? != Value::Null {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The client of a database or bucket.
pub(crate) fn client_of(writing: &mut Writing, database: u32) -> Result<&mut Client, Failed> {
    if writing.client.as_ref().is_none_or(|(open, _)| *open != database) {
        let options = match u8::try_from(database).ok().filter(|database| *database < DATABASES) {
            Some(bucket) => Options { bucket, ..writing.options.clone() },
            None => match writing.buckets.get(&database) {
                Some(bucket) => selected(&writing.options, bucket),
                None => {
                    let what = format!(
                        "the backup has keys of the database {database}, which does not exist"
                    );
                    return Err(Failed::new(Exit::Usage, what));
                }
            },
        };
        writing.client = Some((database, Client::new(options)));
    }
    Ok(&mut writing.client.as_mut().expect("just made").1)
}

/// Stores those of these strings that the cluster does not have.
pub(super) fn load_if_absent(
    writing: &mut Writing,
    database: u32,
    keys: Vec<Key>,
) -> Result<(), Failed> {
    let client = client_of(writing, database)?;
    let set = |key| client.call(&store(key)?.word("NX")).map(drop).map_err(Failed::call);
    keys.into_iter().try_for_each(set)
}

/// Stores keys where they were.
pub(crate) fn load(writing: &mut Writing, database: u32, keys: Vec<Key>) -> Result<(), Failed> {
    let (large, keys): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(is_large);
    for key in large {
        match u8::try_from(database) {
            Ok(bucket) => load_large(&mut Ordered::new(writing.options.clone()), bucket, key)?,
            Err(_) => load_pieces(client_of(writing, database)?, key)?,
        }
    }
    let writes = keys.chunks(1).map(|one| Ok((store(one[0].clone())?, one)));
    for result in once::send(writing, database, writes.collect::<Result<_, Failed>>()?)? {
        result.map_err(Failed::call)?;
    }
    Ok(())
}

/// Whether a key's value is too large for one command.
pub(super) fn is_large(key: &Key) -> bool {
    key.kind == DUMP && key.value.len() > WHOLE_BYTES_MAX
}

/// Decodes a value of the kind [`DUMP`].
pub(super) fn value_of(Key { key, value, .. }: &Key) -> Result<rdb::Value, Failed> {
    rdb::Value::restore(value.clone()).map_err(|_| {
        let what = format!("the value of `{}` can't be understood", String::from_utf8_lossy(key));
        Failed::new(Exit::Usage, what).help("a newer version wrote it: restore it with that one")
    })
}

/// The commands that make a large key.
fn making(key: Key) -> Result<Vec<Vec<Bytes>>, Failed> {
    let value = value_of(&key)?;
    let Key { key, ends_at_ms, .. } = key;
    let delete = vec!["DEL".into(), key.clone()];
    let end = ends_at_ms.map(|end| vec!["PEXPIREAT".into(), key.clone(), end.to_string().into()]);
    Ok([delete].into_iter().chain(of_whole(&key, value)).chain(end).collect())
}

/// The same in a bucket that was made, where requests have no numbers: if one may be lost, all go again.
fn load_pieces(client: &mut Client, key: Key) -> Result<(), Failed> {
    let commands = making(key)?;
    let mut again = 0;
    loop {
        let each = |words: &Vec<Bytes>| client.call(&Command::write(words.clone())).map(drop);
        match commands.iter().try_for_each(each) {
            Err(Error::Unknown { .. }) if again < RESTARTS_MAX => again += 1,
            result => return result.map_err(Failed::call),
        }
    }
}

/// Makes a key whose value is too large for one command.
fn load_large(ordered: &mut Ordered, bucket: u8, key: Key) -> Result<(), Failed> {
    let shown = String::from_utf8_lossy(&key.key).into_owned();
    let mut complaints = Complaints::default();
    for words in making(key)? {
        ordered.put(bucket, words, &mut complaints)?;
    }
    ordered.flush(&mut complaints)?;
    match complaints.first.first() {
        Some(why) => Err(Failed::new(Exit::Usage, format!("`{shown}` can't be stored: {why}"))),
        None => Ok(()),
    }
}

/// A key that has ended since the backup ends at once.
pub(super) fn store(key: Key) -> Result<Command, Failed> {
    let end = key.ends_at_ms.map(|end| end.to_string());
    match key.kind {
        STRING => {
            let command = Command::repeatable([Bytes::from_static(b"SET"), key.key, key.value]);
            Ok(end.into_iter().fold(command, |command, end| command.word("PXAT").word(end)))
        }
        DUMP => {
            let end = end.unwrap_or_else(|| "0".into()).into();
            let words = [Bytes::from_static(b"RESTORE"), key.key, end, key.value];
            Ok(Command::repeatable(words).word("REPLACE").word("ABSTTL"))
        }
        VERSIONS => {
            Ok(Command::repeatable([Bytes::from_static(b"UNDERPIN.RENEW"), key.key, key.value]))
        }
        kind => Err(Failed::new(Exit::Usage, format!("the backup has a key of kind {kind}"))
            .help("a newer version wrote it: restore it with that one")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_stored_by_its_command() {
        let key = |kind, ends_at_ms| Key { key: "k".into(), kind, ends_at_ms, value: "v".into() };
        let words = |key| {
            let command = store(key).unwrap();
            let words =
                command.words().iter().map(|word| String::from_utf8_lossy(word).into_owned());
            words.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(words(key(STRING, None)), "SET k v");
        assert_eq!(words(key(STRING, Some(9))), "SET k v PXAT 9");
        assert_eq!(words(key(DUMP, None)), "RESTORE k 0 v REPLACE ABSTTL");
        assert_eq!(words(key(VERSIONS, None)), "UNDERPIN.RENEW k v");
        assert!(store(key(9, None)).is_err());
    }
}
