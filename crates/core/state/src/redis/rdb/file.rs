//! Redis' files (`dump.rdb`), and what a primary sends to a replica that begins.
//!
//! ```text
//! REDIS0010                or VALKEY080
//! fa name value            about the file; "lua": a script that was known by its SHA1
//! f5 source                a library of functions
//! fe 0  fb keys ends       the database that follows, and how much is in it
//! fc end-in-ms u64         of the next key: when it ends; f8, f9: how often it is used
//! type key value
//! ff  CRC-64               of everything before it; 0: nobody counted
//! ```

use super::foreign::{skip_array, skip_key_metadata, skip_module};
use super::slices::Slices;
use super::source::Source;
use super::{Broken, Dialect, Read, VERSION, Value, crc64_on, sealed, unsealed, write_length};
use base::Bytes;

const ABOUT: u8 = 0xfa;
const DATABASE: u8 = 0xfe;
const ENDS_MS: u8 = 0xfc;
const FUNCTIONS: u8 = 0xf5;
const END: u8 = 0xff;

/// What stands in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// Something about it.
    About(Bytes, Bytes),
    /// The source of a library of functions.
    Functions(Bytes),
    /// A key.
    Key(Key),
    /// More of the last key's value.
    More(Value),
    /// A key of a type that Underpin lacks. Its value was skipped.
    Foreign(Foreign),
}

/// A key that was skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Foreign {
    /// The database that it is in.
    pub database: u64,
    /// The key.
    pub name: Bytes,
    /// Its type, as TYPE answers it in Redis: `array`, or the name of a module's type.
    pub kind: String,
}

/// A key of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Key {
    /// The database that it is in.
    pub database: u64,
    /// The key.
    pub name: Bytes,
    /// When it ends, in milliseconds since the Unix epoch.
    pub ends_at_ms: Option<u64>,
    /// Its value, or the first slice of it.
    pub value: Value,
}

/// Reads a file from its front.
#[derive(Debug)]
pub struct File<S> {
    source: Summed<S>,
    dialect: Dialect,
    database: u64,
    slices: Option<Slices>,
    slice_bytes: usize,
}

/// Counts what is taken.
#[derive(Debug)]
struct Summed<S> {
    of: S,
    sum: u64,
    bytes: u64,
}

impl<S: Source> Source for Summed<S> {
    fn take(&mut self, count: usize) -> Read<Bytes> {
        let bytes = self.of.take(count)?;
        self.sum = crc64_on(self.sum, &bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes)
    }

    fn left(&self) -> usize {
        self.of.left()
    }

    fn unpacked_bytes_max(&self) -> usize {
        self.of.unpacked_bytes_max()
    }
}

impl<S: Source> File<S> {
    /// Reads the first bytes. Values come in slices of about `slice_bytes`.
    pub fn open(source: S, slice_bytes: usize) -> Read<File<S>> {
        let mut source = Summed { of: source, sum: 0, bytes: 0 };
        let head = source.take(9)?;
        let (dialect, digits) = match head.strip_prefix(b"VALKEY") {
            Some(digits) => (Dialect::Valkey, Some(digits)),
            None => (Dialect::Redis, head.strip_prefix(b"REDIS")),
        };
        match digits.and_then(|it| std::str::from_utf8(it).ok()?.parse::<u16>().ok()) {
            Some(5..) => Ok(File { source, dialect, database: 0, slices: None, slice_bytes }),
            Some(_) => Err(Broken("its version is below 5")),
            None => Err(Broken("it does not begin with REDIS and a version")),
        }
    }

    /// Bytes that were read.
    pub fn position(&self) -> u64 {
        self.source.bytes
    }

    /// Whether the last key's value goes on.
    pub fn goes_on(&self) -> bool {
        self.slices.is_some()
    }

    /// What the bytes come from.
    pub fn source(&mut self) -> &mut S {
        &mut self.source.of
    }

    /// The next part; `None` at the end, if the file is whole.
    pub fn next_part(&mut self) -> Read<Option<Part>> {
        if let Some(slices) = self.slices.take() {
            return self.slice(slices).map(|value| Some(Part::More(value)));
        }
        let (source, of_redis) = (&mut self.source, self.dialect == Dialect::Redis);
        let mut ends_at_ms = None;
        loop {
            match source.byte()? {
                END => return self.end(),
                DATABASE => self.database = source.length()?,
                ENDS_MS => ends_at_ms = Some(source.little(8)?),
                0xfd => ends_at_ms = Some(source.little(4)? * 1000),
                ABOUT => return Ok(Some(Part::About(source.string()?, source.string()?))),
                FUNCTIONS => return Ok(Some(Part::Functions(source.string()?))),
                0xf6 => return Err(Broken("functions from a pre-release version of Redis")),
                // How many keys a database and a slot have, and how often a key is used.
                0xfb => drop((source.length()?, source.length()?)),
                0xf4 => drop((source.length()?, source.length()?, source.length()?)),
                0xf8 => drop(source.length()?),
                0xf9 => drop(source.byte()?),
                0xf7 => drop(skip_module(source)?),
                0xf3 if of_redis => skip_key_metadata(source)?,
                0xf3 => return Err(Broken("it was written during a migration of slots")),
                6 => return Err(Broken("a module's value in a format that cannot be skipped")),
                7 => {
                    let (database, name) = (self.database, source.string()?);
                    let kind = skip_module(source)?;
                    return Ok(Some(Part::Foreign(Foreign { database, name, kind })));
                }
                28 if of_redis => {
                    let (database, name, kind) = (self.database, source.string()?, "array".into());
                    skip_array(source)?;
                    return Ok(Some(Part::Foreign(Foreign { database, name, kind })));
                }
                kind => {
                    let (database, name) = (self.database, source.string()?);
                    let value = self.slice(Slices::of(kind, self.dialect))?;
                    return Ok(Some(Part::Key(Key { database, name, ends_at_ms, value })));
                }
            }
        }
    }

    fn slice(&mut self, mut slices: Slices) -> Read<Value> {
        let value = slices.next(&mut self.source, self.slice_bytes)?;
        self.slices = (!slices.is_over()).then_some(slices);
        Ok(value)
    }

    fn end(&mut self) -> Read<Option<Part>> {
        let seen = self.source.sum;
        match self.source.little(8)? {
            told if told == seen || told == 0 => Ok(None),
            _ => Err(Broken("its checksum is wrong: the data is damaged")),
        }
    }
}

/// Writes a file, part by part; whoever takes the bytes puts them one after the other.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writer {
    sum: u64,
}

impl Writer {
    /// The beginning.
    pub fn begin(&mut self) -> Vec<u8> {
        let mut out = format!("REDIS{VERSION:04}").into_bytes();
        out.push(ABOUT);
        for text in ["redis-ver", "7.4.0"] {
            write_length(text.len() as u64, &mut out);
            out.extend(text.as_bytes());
        }
        self.summed(out)
    }

    /// A library of functions.
    pub fn functions(&mut self, source: &[u8]) -> Vec<u8> {
        let mut out = vec![FUNCTIONS];
        write_length(source.len() as u64, &mut out);
        out.extend(source);
        self.summed(out)
    }

    /// Keys of this database follow.
    pub fn database(&mut self, number: u64) -> Vec<u8> {
        let mut out = vec![DATABASE];
        write_length(number, &mut out);
        self.summed(out)
    }

    /// A key with a value as DUMP gives it.
    pub fn key(&mut self, name: &[u8], ends_at_ms: Option<u64>, dumped: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(name.len() + dumped.len() + 16);
        if let Some(end) = ends_at_ms {
            out.push(ENDS_MS);
            out.extend(end.to_le_bytes());
        }
        let (kind, rest) = dumped.split_first().expect("a payload has a type");
        out.push(*kind);
        write_length(name.len() as u64, &mut out);
        out.extend(name);
        out.extend(&rest[..rest.len() - 10]);
        self.summed(out)
    }

    /// The end.
    pub fn end(&mut self) -> Vec<u8> {
        let mut out = self.summed(vec![END]);
        out.extend(self.sum.to_le_bytes());
        out
    }

    fn summed(&mut self, out: Vec<u8>) -> Vec<u8> {
        self.sum = crc64_on(self.sum, &out);
        out
    }
}

/// The payload of FUNCTION DUMP.
pub fn dump_functions(sources: &[Bytes]) -> Bytes {
    let mut out = Vec::new();
    for source in sources {
        out.push(FUNCTIONS);
        write_length(source.len() as u64, &mut out);
        out.extend(source);
    }
    sealed(out, VERSION)
}

/// The sources in such a payload. `Err(None)`: its version or its checksum is wrong.
pub fn restore_functions(payload: Bytes) -> Result<Vec<Bytes>, Option<Broken>> {
    let (mut body, mut found) = (unsealed(payload)?.0, Vec::new());
    while !body.is_empty() {
        match body.byte().map_err(Some)? {
            FUNCTIONS => found.push(body.string().map_err(Some)?),
            _ => return Err(Some(Broken("something other than functions"))),
        }
    }
    Ok(found)
}
