//! The file of a backup.
//!
//! ```text
//! file     "UNDERPIN BACKUP 4\n" | block …
//! block    length u32 | checksum u32 | body; the checksum covers the block's number, from 0, and the body
//! body     kind u8 | content                                          see `Part`
//!          255 | a piece of a long body; 254 | its last piece
//! ```
//!
//! So a byte that changed, a block that is missing or stands elsewhere, and a file that was cut short are
//! noticed, and nothing of such a file is taken for good. The last block says how much there is.
//!
//! The number in the first line is the format's. A newer version reads all older ones; an older one says
//! that it is too old. Format 5 is format 4 with a [`Cipher`], whose id of 16 bytes follows that line.

use super::cipher::Cipher;
use crate::archive::secret::Secret;
use base::Bytes;
use base::checksum::{crc32c, crc32c_append};
use base::codec::{DecodeError, Reader, Writer};
use client::tree::{Acl, Lifetime};
use kit::backup::BLOCK_KINDS;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};

const MAGIC: &str = "UNDERPIN BACKUP ";
const FORMAT: u8 = 4;
const ENCRYPTED_FORMAT: u8 = 5;
/// No block of any format is longer.
const BLOCK_BYTES_MAX: u32 = 160 << 20;
/// Longer bodies are written in pieces.
const PIECE_BYTES: usize = 16 << 20;
const PIECE: u8 = 255;
const LAST_PIECE: u8 = 254;
/// The kind of a block of keys that has slices.
const KEYS_WITH_SLICES: u8 = 8;
/// The kind of a block of users.
pub const USERS: u8 = 7;
/// The kind of the block of settings.
pub const SETTINGS: u8 = 9;
const WITH_BLOCKS: &str = "with-blocks";

/// What a block holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Where the backup is from. The first block.
    Head {
        /// The cluster.
        cluster: String,
        /// The version that wrote it.
        version: String,
        /// When it began, in milliseconds since the Unix epoch.
        unix_ms: u64,
    },
    /// A bucket that was made. It comes before its keys.
    Bucket(Bucket),
    /// Keys of a database or bucket.
    Keys {
        /// Its number.
        database: u32,
        /// Some of them.
        keys: Vec<Key>,
    },
    /// The source of a library of functions.
    Library(Bytes),
    /// A namespace of ids.
    Namespace(Namespace),
    /// Nodes of the tree, parents first.
    Nodes(Vec<Node>),
    /// Users, each as its line of ACL rules with the hashes of its passwords.
    Users(Vec<Bytes>),
    /// The cluster's settings that differ from the defaults.
    Settings(Settings),
    /// A block of a service, which only that service can decode.
    Service {
        /// One of [`BLOCK_KINDS`].
        kind: u8,
        /// What the service wrote.
        content: Bytes,
    },
    /// How much there was of everything. The last block.
    End(Totals),
}

/// A bucket that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// Its number, by which its keys are found here.
    pub number: u32,
    /// Its name.
    pub name: String,
    /// What it is, as `UNDERPIN.BUCKET LIST` says it.
    pub kind: String,
    /// Its settings, by the names that they have there.
    pub settings: Vec<(String, u64)>,
}

impl Bucket {
    /// Whether it holds the state of a service.
    pub fn is_system(&self) -> bool {
        self.name.starts_with('_')
    }

    /// Notes that the backup also has the blocks that its rows are positions in, if there are any.
    /// It is stored as a setting.
    pub fn mark_saved_with_blocks(&mut self) {
        self.settings.push((WITH_BLOCKS.to_owned(), 1));
    }

    /// Whether that was noted.
    pub fn is_saved_with_blocks(&self) -> bool {
        self.settings.iter().any(|(name, _)| name == WITH_BLOCKS)
    }
}

/// A key with what it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The key.
    pub key: Bytes,
    /// What its value is: [`STRING`] as it stands, [`DUMP`] in the form of Redis' DUMP, [`VERSIONS`],
    /// or a [`SLICE`].
    pub kind: u8,
    /// When it ends, in milliseconds since the Unix epoch.
    pub ends_at_ms: Option<u64>,
    /// The value.
    pub value: Bytes,
}

/// A value that stands as it is.
pub const STRING: u8 = 0;
/// A value of any type, in the form of Redis' DUMP.
pub const DUMP: u8 = 1;
/// All versions that have not seen each other, as a bucket without a leader has them.
pub const VERSIONS: u8 = 2;
/// Some elements of a collection that is too large for one value, in the form of DUMP. The next
/// entry is of the same key. Only the first slice of a stream has its groups.
pub const SLICE: u8 = 3;
/// Follows the last slice, and has no value.
pub const SLICES_END: u8 = 4;
/// In an archive, a key that is gone since an earlier point.
pub const TOMBSTONE: u8 = 5;
/// In an archive, a key whose value the node would not give out.
pub const UNREADABLE: u8 = 6;

/// How many keys these entries complete.
pub fn count_keys(keys: &[Key]) -> u64 {
    keys.iter().filter(|key| key.kind != SLICE).count() as u64
}

/// A namespace of ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Namespace {
    /// Its name.
    pub name: String,
    /// How its ids are made.
    pub ids: Ids,
}

/// The values of the cluster's settings, by their names.
pub type Settings = std::collections::BTreeMap<String, String>;

/// How ids are made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ids {
    /// Numbers, from this one on.
    Ranges {
        /// The next one.
        next: u64,
        /// In the order of the log.
        strict: bool,
    },
    /// Of time, worker and sequence.
    Snowflake {
        /// The recipe as the cluster keeps it.
        recipe: Bytes,
        /// The cluster's epoch.
        epoch: u32,
    },
}

/// A node of the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Where.
    pub path: String,
    /// Its data, which may be none at all.
    pub data: Option<Bytes>,
    /// Who may do what.
    pub acls: Vec<Acl>,
    /// The number that its next numbered child gets.
    pub number: i32,
    /// What ends it. The backups of earlier versions have only persistent nodes.
    pub lifetime: Lifetime,
}

/// How much there is of everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Buckets that were made.
    pub buckets: u64,
    /// Keys.
    pub keys: u64,
    /// Namespaces of ids.
    pub namespaces: u64,
    /// Nodes of the tree.
    pub nodes: u64,
}

impl Totals {
    /// Counts a block's content.
    fn count(&mut self, part: &Part) {
        match part {
            Part::Bucket(_) => self.buckets += 1,
            Part::Keys { keys, .. } => self.keys += count_keys(keys),
            Part::Namespace(_) => self.namespaces += 1,
            Part::Nodes(nodes) => self.nodes += nodes.len() as u64,
            Part::Head { .. }
            | Part::Library(_)
            | Part::Users(_)
            | Part::Settings(_)
            | Part::Service { .. }
            | Part::End(_) => {}
        }
    }
}

/// Appends a text.
pub fn text(out: &mut Writer, text: &str) {
    out.blob(text.as_bytes());
}

/// Reads what `text` wrote.
pub fn read_text(from: &mut Reader) -> Result<String, DecodeError> {
    String::from_utf8(from.blob()?.to_vec()).map_err(|_| DecodeError::Invalid("text: not UTF-8"))
}

/// Reads a count, and then so many items.
pub fn many<T>(
    from: &mut Reader,
    read: impl Fn(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = from.varint()?;
    if count > from.left() as u64 {
        return Err(DecodeError::Invalid("more items than bytes"));
    }
    (0..count).map(|_| read(from)).collect()
}

impl Part {
    /// What the part holds whose encoding begins with this byte, if it is neither keys nor blocks.
    pub fn describe(kind: u8) -> &'static str {
        match kind {
            2 => "namespaces of ids",
            3 => "the tree",
            6 => "functions",
            USERS => "users",
            SETTINGS => "settings",
            _ => "other data",
        }
    }

    /// Archives store this form too.
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Part::Head { cluster, version, unix_ms } => {
                out.u8(0);
                text(&mut out, cluster);
                text(&mut out, version);
                out.u64(*unix_ms);
            }
            Part::Keys { database, keys } => {
                let has_slices = keys.iter().any(|key| matches!(key.kind, SLICE | SLICES_END));
                out.u8(if has_slices { KEYS_WITH_SLICES } else { 1 });
                out.u32(*database);
                out.varint(keys.len() as u64);
                for key in keys {
                    out.u8(key.kind);
                    out.blob(&key.key);
                    out.option(key.ends_at_ms, Writer::u64);
                    out.blob(&key.value);
                }
            }
            Part::Namespace(Namespace { name, ids }) => {
                out.u8(2);
                text(&mut out, name);
                match ids {
                    Ids::Ranges { next, strict } => {
                        out.u8(0);
                        out.u64(*next);
                        out.bool(*strict);
                    }
                    Ids::Snowflake { recipe, epoch } => {
                        out.u8(1);
                        out.blob(recipe);
                        out.u32(*epoch);
                    }
                }
            }
            Part::Nodes(nodes) => {
                out.u8(3);
                out.varint(nodes.len() as u64);
                nodes.iter().for_each(|node| node.encode(&mut out));
                // A block that ends here has only persistent nodes.
                if nodes.iter().any(|node| node.lifetime != Lifetime::Persistent) {
                    nodes.iter().for_each(|node| write_lifetime(&mut out, node.lifetime));
                }
            }
            Part::Library(source) => {
                out.u8(6);
                out.blob(source);
            }
            Part::Users(lines) => {
                out.u8(USERS);
                out.varint(lines.len() as u64);
                lines.iter().for_each(|line| out.blob(line));
            }
            Part::Settings(all) => {
                out.u8(SETTINGS);
                out.varint(all.len() as u64);
                all.iter()
                    .flat_map(|(name, value)| [name, value])
                    .for_each(|it| text(&mut out, it));
            }
            Part::Service { kind, content } => {
                out.u8(*kind);
                out.raw(content);
            }
            Part::End(totals) => {
                out.u8(4);
                let Totals { buckets, keys, namespaces, nodes } = totals;
                [keys, namespaces, nodes, buckets].iter().for_each(|n| out.u64(**n));
            }
            Part::Bucket(Bucket { number, name, kind, settings }) => {
                out.u8(5);
                out.u32(*number);
                text(&mut out, name);
                text(&mut out, kind);
                out.varint(settings.len() as u64);
                for (name, value) in settings {
                    text(&mut out, name);
                    out.u64(*value);
                }
            }
        }
        out.finish()
    }

    /// Reads what `encode` wrote.
    pub fn decode(body: Bytes) -> Result<Part, DecodeError> {
        let mut from = Reader::new(body);
        let part = match from.u8()? {
            0 => Part::Head {
                cluster: read_text(&mut from)?,
                version: read_text(&mut from)?,
                unix_ms: from.u64()?,
            },
            1 | KEYS_WITH_SLICES => {
                let database = from.u32()?;
                let keys = many(&mut from, |from| {
                    let (kind, key) = (from.u8()?, from.blob()?);
                    let (ends_at_ms, value) = (from.option(Reader::u64)?, from.blob()?);
                    Ok(Key { key, kind, ends_at_ms, value })
                })?;
                Part::Keys { database, keys }
            }
            2 => {
                let name = read_text(&mut from)?;
                let ids = match from.u8()? {
                    0 => Ids::Ranges { next: from.u64()?, strict: from.bool()? },
                    1 => Ids::Snowflake { recipe: from.blob()?, epoch: from.u32()? },
                    seen => return Err(DecodeError::unknown("kind of ids", seen)),
                };
                Part::Namespace(Namespace { name, ids })
            }
            3 => {
                let mut nodes = many(&mut from, Node::decode)?;
                if from.left() > 0 {
                    for node in &mut nodes {
                        node.lifetime = read_lifetime(&mut from)?;
                    }
                }
                Part::Nodes(nodes)
            }
            4 => {
                let (keys, namespaces, nodes) = (from.u64()?, from.u64()?, from.u64()?);
                // The first format knows of none.
                let buckets = if from.left() == 0 { 0 } else { from.u64()? };
                Part::End(Totals { buckets, keys, namespaces, nodes })
            }
            5 => Part::Bucket(Bucket {
                number: from.u32()?,
                name: read_text(&mut from)?,
                kind: read_text(&mut from)?,
                settings: many(&mut from, |from| Ok((read_text(from)?, from.u64()?)))?,
            }),
            6 => Part::Library(from.blob()?),
            USERS => Part::Users(many(&mut from, Reader::blob)?),
            SETTINGS => {
                let all = many(&mut from, |from| Ok((read_text(from)?, read_text(from)?)))?;
                Part::Settings(all.into_iter().collect())
            }
            kind if BLOCK_KINDS.contains(&kind) => Part::Service { kind, content: from.rest() },
            seen => return Err(DecodeError::unknown("block", seen)),
        };
        from.end()?;
        Ok(part)
    }
}

impl Node {
    fn encode(&self, out: &mut Writer) {
        text(out, &self.path);
        out.option(self.data.as_ref(), |out, data| out.blob(data));
        out.varint(self.acls.len() as u64);
        for acl in &self.acls {
            out.u32(acl.perms as u32);
            text(out, &acl.scheme);
            text(out, &acl.id);
        }
        out.u32(self.number as u32);
    }

    fn decode(from: &mut Reader) -> Result<Node, DecodeError> {
        let (path, data) = (read_text(from)?, from.option(Reader::blob)?);
        let acls = many(from, |from| {
            let perms = from.u32()? as i32;
            Ok(Acl { perms, scheme: read_text(from)?, id: read_text(from)? })
        })?;
        Ok(Node { path, data, acls, number: from.u32()? as i32, lifetime: Lifetime::Persistent })
    }
}

fn write_lifetime(out: &mut Writer, lifetime: Lifetime) {
    match lifetime {
        Lifetime::Persistent => out.u8(0),
        Lifetime::Container => out.u8(1),
        Lifetime::Ttl(ttl_ms) => {
            out.u8(2);
            out.zigzag(ttl_ms);
        }
        Lifetime::Ephemeral => unreachable!("a backup leaves ephemeral nodes out"),
    }
}

fn read_lifetime(from: &mut Reader) -> Result<Lifetime, DecodeError> {
    match from.u8()? {
        0 => Ok(Lifetime::Persistent),
        1 => Ok(Lifetime::Container),
        2 => Ok(Lifetime::Ttl(from.zigzag()?)),
        seen => Err(DecodeError::unknown("lifetime of a node", seen)),
    }
}

/// Writes a backup.
pub struct Output {
    /// A file can be gone back in; a pipe can't.
    file: BufWriter<File>,
    seekable: bool,
    cipher: Option<Cipher>,
    at: Place,
}

/// A place to go back to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Place {
    bytes: u64,
    blocks: u64,
    totals: Totals,
}

impl Output {
    /// Begins a backup, which is encrypted if there is a secret.
    pub fn begin(
        file: File,
        seekable: bool,
        secret: Option<&Secret>,
        head: &Part,
    ) -> io::Result<Output> {
        let id = uuid::Uuid::new_v4().as_u128();
        let mut output = Output {
            file: BufWriter::with_capacity(1 << 20, file),
            seekable,
            cipher: secret.map(|secret| Cipher::new(secret, id)),
            at: Place::default(),
        };
        let start = match secret {
            None => format!("{MAGIC}{FORMAT}\n").into_bytes(),
            Some(_) => {
                [format!("{MAGIC}{ENCRYPTED_FORMAT}\n").as_bytes(), &id.to_le_bytes()].concat()
            }
        };
        output.file.write_all(&start)?;
        output.at.bytes = start.len() as u64;
        output.put(head)?;
        Ok(output)
    }

    /// One more block.
    pub fn put(&mut self, part: &Part) -> io::Result<()> {
        let body = part.encode();
        self.at.totals.count(part);
        if body.len() <= PIECE_BYTES {
            return self.put_block(&body);
        }
        let mut pieces = body.chunks(PIECE_BYTES).peekable();
        while let Some(piece) = pieces.next() {
            let kind = if pieces.peek().is_some() { PIECE } else { LAST_PIECE };
            self.put_block(&[&[kind], piece].concat())?;
        }
        Ok(())
    }

    fn put_block(&mut self, body: &[u8]) -> io::Result<()> {
        let sealed = self.cipher.as_mut().map(|cipher| cipher.seal(self.at.blocks, body));
        let body = sealed.as_deref().unwrap_or(body);
        self.file.write_all(&(body.len() as u32).to_le_bytes())?;
        self.file.write_all(&checksum(self.at.blocks, body).to_le_bytes())?;
        self.file.write_all(body)?;
        self.at.blocks += 1;
        self.at.bytes += 8 + body.len() as u64;
        Ok(())
    }

    /// Where one is.
    pub fn place(&self) -> Place {
        self.at
    }

    /// Bytes so far.
    pub fn bytes(&self) -> u64 {
        self.at.bytes
    }

    /// Forgets what was written after `place`; false if it is out of reach.
    pub fn go_back(&mut self, place: Place) -> io::Result<bool> {
        if self.seekable {
            self.file.flush()?;
            self.file.get_ref().set_len(place.bytes)?;
            self.file.seek(SeekFrom::Start(place.bytes))?;
            self.at = place;
        }
        Ok(self.seekable)
    }

    /// The end: from now on the backup is whole.
    pub fn finish(mut self) -> io::Result<Totals> {
        let totals = self.at.totals;
        self.put(&Part::End(totals))?;
        self.file.flush()?;
        if self.seekable {
            self.file.get_ref().sync_all()?;
        }
        Ok(totals)
    }
}

fn checksum(number: u64, body: &[u8]) -> u32 {
    crc32c_append(crc32c(&number.to_le_bytes()), body)
}

/// Reads a backup.
pub struct Input<R> {
    from: BufReader<R>,
    /// The id of an encrypted file.
    id: Option<u128>,
    cipher: Option<Cipher>,
    /// That of the [verbatim](Secret::verbatim) key, until the first block has decided.
    verbatim: Option<Cipher>,
    blocks: u64,
    bytes: u64,
    /// Where the last part began.
    last_place: String,
    totals: Totals,
    ended: bool,
}

impl<R: Read> Input<R> {
    /// Begins to read; the error says what the file is if it is no backup.
    pub fn open(from: R) -> Result<Input<R>, String> {
        let mut from = BufReader::with_capacity(1 << 20, from);
        let mut line = [0; MAGIC.len() + 2];
        let read = from.read_exact(&mut line);
        let number = line.strip_prefix(MAGIC.as_bytes()).filter(|_| read.is_ok());
        let id = match number {
            Some([b'1'..=b'4', b'\n']) => None,
            Some(b"5\n") => {
                let mut id = [0; 16];
                from.read_exact(&mut id).map_err(|_| "was cut short in its first bytes")?;
                Some(u128::from_le_bytes(id))
            }
            Some(number) => {
                let number = String::from_utf8_lossy(number).trim().to_owned();
                return Err(format!(
                    "is of format {number}, and this version reads up to {ENCRYPTED_FORMAT}: restore it with a newer one"
                ));
            }
            None => return Err("is not an Underpin backup".into()),
        };
        let bytes = line.len() as u64 + id.map_or(0, |_| 16);
        Ok(Input {
            from,
            id,
            cipher: None,
            verbatim: None,
            blocks: 0,
            bytes,
            last_place: String::new(),
            totals: Totals::default(),
            ended: false,
        })
    }

    /// Takes the secret, which must be given exactly if the backup is encrypted. Otherwise a forged
    /// file could pass for an encrypted one. Call it before the first block is read.
    pub fn unlock(&mut self, secret: Option<&Secret>) -> Result<(), &'static str> {
        self.cipher = match (self.id, secret) {
            (Some(id), Some(secret)) => Some(Cipher::new(secret, id)),
            (None, None) => None,
            (Some(_), None) => return Err("is encrypted; name its key with --key-file"),
            (None, Some(_)) => return Err("is not encrypted; leave --key-file out"),
        };
        let verbatim = secret.and_then(Secret::verbatim).zip(self.id);
        self.verbatim = verbatim.map(|(secret, id)| Cipher::new(&secret, id));
        Ok(())
    }

    /// Bytes so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next block, checked; `None` after the last.
    pub fn next(&mut self) -> Result<Option<Part>, String> {
        if self.ended {
            return Ok(None);
        }
        self.last_place = self.place();
        let body = self.body()?;
        let part = Part::decode(body.into()).map_err(|why| self.malformed(&why))?;
        self.totals.count(&part);
        if let Part::End(totals) = part {
            self.ended = true;
            if totals != self.totals {
                return Err(format!("has {:?}, expected {totals:?}", self.totals));
            }
        }
        Ok(Some(part))
    }

    /// The error for the last part, if it cannot be decoded.
    pub fn malformed(&self, why: &DecodeError) -> String {
        format!("can't be understood {}: {why}", self.last_place)
    }

    fn place(&self) -> String {
        format!("at byte {} (block {})", self.bytes, self.blocks)
    }

    fn body(&mut self) -> Result<Vec<u8>, String> {
        let mut body = Vec::new();
        loop {
            let block = self.block()?;
            let Some((kind @ (&PIECE | &LAST_PIECE), piece)) = block.split_first() else {
                return Ok(block);
            };
            body.extend(piece);
            if *kind == LAST_PIECE {
                return Ok(body);
            }
        }
    }

    fn block(&mut self) -> Result<Vec<u8>, String> {
        let at = self.place();
        let cut = |error: io::Error| match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("was cut short {at}"),
            _ => format!("can't be read {at}: {error}"),
        };
        let mut head = [0; 8];
        self.from.read_exact(&mut head).map_err(cut)?;
        let [length, expected] = [&head[..4], &head[4..]]
            .map(|bytes| u32::from_le_bytes(bytes.try_into().expect("four bytes")));
        if length > BLOCK_BYTES_MAX {
            return Err(format!("is damaged {at}: a block of {length} bytes"));
        }
        let mut body = vec![0; length as usize];
        self.from.read_exact(&mut body).map_err(cut)?;
        let seen = checksum(self.blocks, &body);
        if seen != expected {
            return Err(format!("is damaged {at}: checksum {seen:08x}, expected {expected:08x}"));
        }
        if let Some(cipher) = self.verbatim.take().filter(|it| it.open(0, body.clone()).is_some()) {
            self.cipher = Some(cipher);
        }
        if let Some(cipher) = &self.cipher {
            body = cipher.open(self.blocks, body).ok_or_else(|| match self.blocks {
                0 => "was encrypted with another key than that of --key-file".to_owned(),
                _ => format!("has been tampered with {at}"),
            })?;
        }
        self.blocks += 1;
        self.bytes += 8 + u64::from(length);
        Ok(body)
    }
}

#[cfg(test)]
mod tests;
