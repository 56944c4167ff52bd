//! Reads and writes the manifest, which lists the table files by level and run.
//!
//! The format is that of `lsm-tree`, which keeps its own reader and writer private. The file `current`
//! has the number and the checksum of the manifest, and the manifest is the file `v<number>`. One of
//! its sections lists the files, in little-endian numbers:
//!
//! ```text
//! levels (u8), and for each:  runs (u8), and for each:  files (u32), and for each:
//!     id (u64) | 0 | checksum (u128) | sequence number (u64)
//! ```
//!
//! The library does not check that a level's number of runs fits into its byte. Release 0.3.0 let the
//! first level grow beyond that on a full disk, so its true number is the stored one plus a multiple
//! of 256. The library deletes every file that a manifest omits, so the reader never guesses: exactly
//! one such number must consume the section and name only files that exist.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::{TablesError, io_error};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Cursor, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_128;

/// The most runs that a manifest can state for a level.
pub(super) const RUNS_MAX: usize = u8::MAX as usize;
/// The file that names the manifest.
pub(super) const CURRENT: &str = "current";
/// The folder of the table files, and the manifest's section that lists them.
pub(super) const TABLES: &str = "tables";
/// Says that the checksum beside it is XXH3.
const XXH3: u8 = 0;

/// A table file, as the manifest lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listed {
    pub id: u64,
    pub checksum: u128,
    /// It is added to the sequence number of each row in the file.
    pub sequence: u64,
}

/// The runs of a level, the newest first. The files of a run are sorted and do not overlap.
pub(super) type Level = Vec<Vec<Listed>>;

/// One version of the tables.
#[derive(Debug)]
pub(super) struct Manifest {
    number: u64,
    /// Never empty. The first level has the fresh runs.
    pub levels: Vec<Level>,
    /// The names and contents of all sections, as they were read.
    sections: Vec<(Vec<u8>, Bytes)>,
}

impl Manifest {
    /// Reads and verifies the manifest that `current` names.
    pub fn read(path: &Path) -> Result<Manifest, TablesError> {
        let (number, expected) = current(path)?;
        let file = path.join(format!("v{number}"));
        let content = read(&file, "the manifest that \"current\" names")?;
        let seen = xxh3_128(&content);
        if seen != expected {
            return Err(corrupt(
                &file,
                format!("checksum {expected:032x}"),
                format!("{seen:032x}"),
            ));
        }
        let sections = sections(&content).ok_or_else(|| corrupt(&file, "sections", "others"))?;
        let list = sections.iter().find(|(name, _)| name == TABLES.as_bytes());
        let mut readings = list.map(|(_, list)| readings(list.clone())).unwrap_or_default();
        let (stored, mut missing) = (stored_ids(path)?, None);
        readings.retain(|levels| {
            let lacking = levels.iter().flatten().flatten().find(|it| !stored.contains(&it.id));
            missing = missing.or(lacking.map(|it| it.id));
            lacking.is_none()
        });
        match (readings.len(), missing) {
            (1, _) => Ok(Manifest { number, levels: readings.remove(0), sections }),
            (0, Some(id)) => {
                Err(corrupt(&table_path(path, id), "a table that the manifest lists", "no file"))
            }
            (count, _) => Err(corrupt(&file, "one list of tables", format!("{count} that fit"))),
        }
    }

    /// Writes it under the next number, and makes that the current one, durably. After an error, only
    /// [`current`] tells which one is.
    pub fn publish(self, path: &Path) -> Result<(), lsm_tree::Error> {
        let mut writer = sfa::Writer::from_writer(Cursor::new(Vec::new()));
        let list = encode(&self.levels);
        for (name, content) in &self.sections {
            writer.start(name.clone())?;
            writer.write_all(if name == TABLES.as_bytes() { &list } else { content })?;
        }
        let (number, content) = (self.number + 1, writer.into_inner()?.into_inner());
        let mut file = fs::File::create(path.join(format!("v{number}")))?;
        file.write_all(&content)?;
        file.sync_all()?;
        lsm_tree::file::fsync_directory(path)?;
        let mut pointer = Writer::new();
        pointer.u64(number);
        pointer.u128(xxh3_128(&content));
        pointer.u8(XXH3);
        Ok(lsm_tree::file::rewrite_atomic(&path.join(CURRENT), &pointer.finish())?)
    }
}

/// The number and the checksum of the manifest that the next start would open.
pub(super) fn current(path: &Path) -> Result<(u64, u128), TablesError> {
    let file = path.join(CURRENT);
    let pointer = read(&file, "the tables of this directory")?;
    let mut reader = Reader::new(pointer.clone());
    let fields = reader.u64().and_then(|number| Ok((number, reader.u128()?)));
    fields.map_err(|_| corrupt(&file, "24 bytes", format!("{} bytes", pointer.len())))
}

/// The ids of all table files on the disk, listed or not.
pub(super) fn stored_ids(path: &Path) -> Result<BTreeSet<u64>, TablesError> {
    let folder = path.join(TABLES);
    let files = fs::read_dir(&folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let files = files.map_err(|error| io_error(format!("listing {}", folder.display()), &error))?;
    Ok(files.iter().filter_map(|file| file.file_name().to_str()?.parse().ok()).collect())
}

/// Where the table file with this id lies.
pub(super) fn table_path(path: &Path, id: u64) -> PathBuf {
    path.join(TABLES).join(id.to_string())
}

fn read(file: &Path, expected: &str) -> Result<Bytes, TablesError> {
    fs::read(file).map(Bytes::from).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => corrupt(file, expected, "no file"),
        _ => io_error(format!("reading {}", file.display()), &error),
    })
}

fn corrupt(file: &Path, expected: impl Into<String>, seen: impl Into<String>) -> TablesError {
    let (path, expected, seen) = (file.display().to_string(), expected.into(), seen.into());
    TablesError::Corrupt { path, offset: None, expected, seen }
}

fn sections(content: &Bytes) -> Option<Vec<(Vec<u8>, Bytes)>> {
    let archive = sfa::Reader::from_reader(&mut Cursor::new(content)).ok()?;
    let section = |entry: &sfa::TocEntry| {
        let bytes = content.get(entry.pos() as usize..)?.get(..entry.len() as usize)?;
        Some((entry.name().to_vec(), content.slice_ref(bytes)))
    };
    archive.toc().iter().map(section).collect()
}

/// The levels, for each number of fresh runs with which the list ends where its section does.
fn readings(list: Bytes) -> Vec<Vec<Level>> {
    let (mut reader, mut readings) = (Reader::new(list), Vec::new());
    let (Ok(levels @ 1..), Ok(stored)) = (reader.u8(), reader.u8()) else { return readings };
    let (mut fresh, mut more) = (Level::new(), usize::from(stored));
    while let Ok(runs) = decode_runs(&mut reader, more) {
        fresh.extend(runs);
        if let Ok(lower) = decode_lower(reader.clone(), levels - 1) {
            readings.push([vec![fresh.clone()], lower].concat());
        }
        more = RUNS_MAX + 1;
    }
    readings
}

fn decode_lower(mut reader: Reader, levels: u8) -> Result<Vec<Level>, DecodeError> {
    let level = |_| {
        let runs = reader.u8()?;
        decode_runs(&mut reader, runs.into())
    };
    let lower = (0..levels).map(level).collect::<Result<_, _>>()?;
    reader.end().map(|()| lower)
}

fn decode_runs(reader: &mut Reader, runs: usize) -> Result<Level, DecodeError> {
    let run = |_| match reader.u32()? {
        0 => Err(DecodeError::Invalid("empty run")),
        files => (0..files).map(|_| decode_file(reader)).collect(),
    };
    (0..runs).map(run).collect()
}

fn decode_file(reader: &mut Reader) -> Result<Listed, DecodeError> {
    match (reader.u64()?, reader.u8()?) {
        (id, XXH3) => Ok(Listed { id, checksum: reader.u128()?, sequence: reader.u64()? }),
        (_, seen) => Err(DecodeError::unknown("kind of checksum", seen)),
    }
}

fn encode(levels: &[Level]) -> Bytes {
    let mut out = Writer::new();
    out.u8(levels.len().try_into().expect("their number was read from a byte"));
    for level in levels {
        out.u8(level.len().try_into().expect("a level's runs are folded until they fit a byte"));
        for run in level {
            out.u32(run.len().try_into().expect("a run has few files"));
            for file in run {
                out.u64(file.id);
                out.u8(XXH3);
                out.u128(file.checksum);
                out.u64(file.sequence);
            }
        }
    }
    out.finish()
}
