//! The file that publishes a point.
//!
//! ```text
//! "UNDERPIN ARCHIVE 1\n" | is encrypted u8 | id u128 | one frame with the rest
//! ```
//!
//! A *checkpoint* lists all of its streams. Any other point lists the changes to the point before.
//! A later version may append fields to the frame. For anything that this version must not ignore,
//! it raises the number in the first line.

use super::catalog::{Change, Name};
use super::frames::{Framer, damaged};
use super::secret::Secret;
use super::show_time;
use crate::backup::file::{Bucket, Part, many, read_text, text};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use kit::cli::report::{Exit, Failed, say};
use std::collections::BTreeMap;

pub const FOLDER: &str = "points";
pub const FORMAT: u64 = 1;
const MAGIC: &str = "UNDERPIN ARCHIVE ";

/// By database or bucket and by shard, a version up to which a point has all changes.
pub type Cursors = BTreeMap<u32, BTreeMap<u64, u64>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// Points are numbered from 1, without gaps.
    pub number: u64,
    pub id: u128,
    /// The number of the last checkpoint, which may be its own.
    pub checkpoint: u64,
    /// The id of the point before, unless it is a checkpoint.
    pub parent: u128,
    /// It has all that was acknowledged before this time.
    pub began_ms: u64,
    /// Its time. It has nothing that began later.
    pub ended_ms: u64,
    pub cluster: String,
    /// The version of Underpin that wrote it.
    pub version: String,
    /// The size of the packs that were written for it, and that of all its streams.
    pub written_bytes: u64,
    pub stored_bytes: u64,
    pub buckets: Vec<Bucket>,
    pub cursors: Cursors,
    pub changes: Vec<(Name, Change)>,
    /// What was not read again for this point, each with the time that stands in for `began_ms`.
    pub older: Vec<(String, u64)>,
    /// What was read after the snapshot, and may have a write without those before it.
    pub newer: Vec<String>,
    /// The archiver's flags that have left something out, such as `without-files`.
    pub flags: Vec<String>,
    /// The archiver's interval, or 0 if it did not say.
    pub every_ms: u64,
    /// If this [ends the archive](super::seal), the cluster that has written it.
    pub sealed_by: Option<String>,
}

pub fn file_name(number: u64) -> String {
    format!("{FOLDER}/{number:012}")
}

/// The failure for a format that this version does not know.
pub fn too_new(name: &str, format: u64) -> Failed {
    let what = format!("{name} is of format {format}, and this version reads up to {FORMAT}");
    Failed::new(Exit::Usage, what).help("use a newer version")
}

impl Point {
    pub fn is_checkpoint(&self) -> bool {
        self.checkpoint == self.number
    }

    /// Names what it lacks, or has as of another time than its snapshot.
    pub fn warn(&self) {
        for flag in &self.flags {
            say(&format!("warning: the point was made with --{flag}"));
        }
        for what in &self.newer {
            say(&format!("warning: the point may have changes of {what} that came after the rest"));
        }
        for (what, time_ms) in &self.older {
            let time = show_time(*time_ms);
            say(&format!("warning: the point may lack the changes of {what} since {time}"));
        }
    }

    pub fn to_file(&self, secret: Option<&Secret>) -> Vec<u8> {
        let mut file = format!("{MAGIC}{FORMAT}\n").into_bytes();
        file.push(secret.is_some().into());
        file.extend(self.id.to_le_bytes());
        let framer = Framer::new(&file_name(self.number), self.id, secret.is_some(), secret);
        framer.write(&self.encode(), &mut file);
        file
    }

    pub fn of_file(number: u64, file: &Bytes, secret: Option<&Secret>) -> Result<Point, Failed> {
        let name = file_name(number);
        let line = file.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let format = str::from_utf8(line).ok().and_then(|it| it.strip_prefix(MAGIC)?.parse().ok());
        let header = file.get(line.len() + 1..).and_then(<[u8]>::first_chunk::<17>);
        let (is_encrypted, id) = match (format, header) {
            (Some(FORMAT), Some([flag @ 0..=1, id @ ..])) => (*flag == 1, u128::from_le_bytes(*id)),
            (Some(format), _) if format > FORMAT => return Err(too_new(&name, format)),
            _ => return Err(damaged(&name, "it does not begin like a point")),
        };
        let (framer, offset) = (Framer::new(&name, id, is_encrypted, secret), line.len() + 18);
        let body = framer.read(offset as u64, &mut file.slice(offset..))?;
        let point = Point::decode(body).map_err(|why| damaged(&name, &why.to_string()))?;
        Ok(Point { number, id, ..point })
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u128(self.parent);
        let numbers = [self.began_ms, self.ended_ms, self.written_bytes, self.stored_bytes];
        [self.checkpoint].iter().chain(&numbers).for_each(|number| out.varint(*number));
        text(&mut out, &self.cluster);
        text(&mut out, &self.version);
        out.varint(self.buckets.len() as u64);
        self.buckets.iter().for_each(|bucket| out.blob(&Part::Bucket(bucket.clone()).encode()));
        out.varint(self.cursors.len() as u64);
        for (database, versions) in &self.cursors {
            out.u32(*database);
            out.varint(versions.len() as u64);
            versions.iter().flat_map(|(shard, it)| [shard, it]).for_each(|it| out.varint(*it));
        }
        out.varint(self.changes.len() as u64);
        for (name, change) in &self.changes {
            name.encode(&mut out);
            change.encode(&mut out);
        }
        out.varint(self.older.len() as u64);
        for (what, time_ms) in &self.older {
            text(&mut out, what);
            out.varint(*time_ms);
        }
        for texts in [&self.newer, &self.flags] {
            out.varint(texts.len() as u64);
            texts.iter().for_each(|it| text(&mut out, it));
        }
        out.varint(self.every_ms);
        out.option(self.sealed_by.as_deref(), text);
        out.finish()
    }

    fn decode(body: Bytes) -> Result<Point, DecodeError> {
        let from = &mut Reader::new(body);
        let bucket = |from: &mut Reader| match Part::decode(from.blob()?)? {
            Part::Bucket(bucket) => Ok(bucket),
            _ => Err(DecodeError::Invalid("bucket")),
        };
        let version = |from: &mut Reader| Ok((from.varint()?, from.varint()?));
        let cursor =
            |from: &mut Reader| Ok((from.u32()?, BTreeMap::from_iter(many(from, version)?)));
        Ok(Point {
            parent: from.u128()?,
            checkpoint: from.varint()?,
            began_ms: from.varint()?,
            ended_ms: from.varint()?,
            written_bytes: from.varint()?,
            stored_bytes: from.varint()?,
            cluster: read_text(from)?,
            version: read_text(from)?,
            buckets: many(from, bucket)?,
            cursors: many(from, cursor)?.into_iter().collect(),
            changes: many(from, |from| Ok((Name::decode(from)?, Change::decode(from)?)))?,
            older: match from.left() {
                0 => Vec::new(),
                _ => many(from, |from| Ok((read_text(from)?, from.varint()?)))?,
            },
            newer: if from.left() == 0 { Vec::new() } else { many(from, read_text)? },
            flags: if from.left() == 0 { Vec::new() } else { many(from, read_text)? },
            every_ms: if from.left() == 0 { 0 } else { from.varint()? },
            sealed_by: if from.left() == 0 { None } else { from.option(read_text)? },
            ..Point::default()
        })
    }
}
