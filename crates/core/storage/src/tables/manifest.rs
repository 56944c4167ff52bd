//! Encodes and decodes the manifest, which lists the table files by run.
//!
//! The format is that of `lsm-tree`, which wrote the manifests up to release 0.3.0, so one reader opens
//! those of every release. It is an archive of named sections. One of them lists the files, in
//! little-endian numbers:
//!
//! ```text
//! levels (u8), and for each:  runs (u8), and for each:  files (u32), and for each:
//!     id (u64) | 0 | checksum (u128) | sequence number (u64)
//! ```
//!
//! The format has seven levels, with one run in each below the first. So the six oldest runs get a
//! level each, and all others are in the first. We add a section with the files' summaries.
//!
//! The library does not check that a level's number of runs fits into its byte. Release 0.3.0 let the
//! first level grow beyond that on a full disk, so its true number is the stored one plus a multiple
//! of 256. Files that a manifest omits are deleted, so the reader never guesses: exactly one such
//! number must consume the section and name only files that exist.

use super::file::Listed;
use super::summary::Summary;
use super::version::Version;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Write};

const LEVELS: usize = 7;
/// The most runs that a manifest can list.
pub(super) const RUNS_MAX: usize = u8::MAX as usize + LEVELS - 1;
/// Says that the checksum beside it is XXH3.
pub(super) const XXH3: u8 = 0;
const FILES: &str = "tables";
const SUMMARIES: &str = "underpin_summaries";

/// The sections that never change. The library's blob files are not used.
const CONSTANT_SECTIONS: [(&str, &[u8]); 7] = [
    ("format_version", &[3]),
    ("crate_version", b"3.1.10"),
    ("tree_type", &[0]),
    ("level_count", &[LEVELS as u8]),
    ("filter_hash_type", &[XXH3]),
    ("blob_files", &[0; 4]),
    ("blob_gc_stats", &[0; 4]),
];

type Runs = Vec<Vec<Listed>>;

/// What a manifest says.
#[derive(Debug, Default)]
pub(super) struct Manifest {
    /// The newest first.
    pub runs: Runs,
    /// By the ids of their files. An earlier release writes none.
    pub summaries: BTreeMap<u64, Summary>,
}

/// Why a manifest cannot be used.
#[derive(Debug)]
pub(super) enum Unreadable {
    /// The file with this id is listed, and does not exist.
    Missing(u64),
    /// The list of files is unreadable or ambiguous. The text says what was found.
    Malformed(String),
}

impl Manifest {
    /// `stored` has the ids of the files that exist.
    pub fn decode(content: &Bytes, stored: &BTreeSet<u64>) -> Result<Manifest, Unreadable> {
        let malformed = |seen: &dyn ToString| Unreadable::Malformed(seen.to_string());
        let archive = sfa::Reader::from_reader(&mut Cursor::new(content));
        let archive = archive.map_err(|error| malformed(&error))?;
        let section = |name: &str| {
            let entry = archive.toc().section(name.as_bytes())?;
            let bytes = content.get(entry.pos() as usize..)?.get(..entry.len() as usize)?;
            Some(Reader::new(content.slice_ref(bytes)))
        };
        let (mut readings, mut missing) = (section(FILES).map(readings).unwrap_or_default(), None);
        readings.retain(|runs| {
            let lacking = runs.iter().flatten().find(|file| !stored.contains(&file.id));
            missing = missing.or(lacking.map(|file| file.id));
            lacking.is_none()
        });
        let runs = match (readings.len(), missing) {
            (1, _) => readings.remove(0),
            (0, Some(id)) => return Err(Unreadable::Missing(id)),
            (count, _) => return Err(malformed(&format!("{count} that fit"))),
        };
        let summaries = section(SUMMARIES).map(decode_summaries).transpose();
        let summaries = summaries.map_err(|error| malformed(&error))?.unwrap_or_default();
        Ok(Manifest { runs, summaries })
    }

    pub fn encode(version: &Version) -> Bytes {
        let (files, summaries) = (encode_files(version), encode_summaries(version));
        let sections =
            CONSTANT_SECTIONS.into_iter().chain([(FILES, &*files), (SUMMARIES, &*summaries)]);
        let write = || -> Result<_, sfa::Error> {
            let mut archive = sfa::Writer::from_writer(Cursor::new(Vec::new()));
            for (name, content) in sections {
                archive.start(name)?;
                archive.write_all(content)?;
            }
            archive.into_inner()
        };
        write().expect("memory takes every write").into_inner().into()
    }
}

/// Every possible reading of the list: one for each number of first-level runs with which the list
/// ends exactly at the end of its section.
fn readings(mut reader: Reader) -> Vec<Runs> {
    let mut readings = Vec::new();
    let (Ok(levels @ 1..), Ok(stored)) = (reader.u8(), reader.u8()) else { return readings };
    let (mut first, mut more) = (Runs::new(), usize::from(stored));
    while let Ok(runs) = decode_runs(&mut reader, more) {
        first.extend(runs);
        if let Ok(lower) = decode_lower(reader.clone(), levels - 1) {
            readings.push([first.clone(), lower].concat());
        }
        more = usize::from(u8::MAX) + 1;
    }
    readings
}

fn decode_lower(mut reader: Reader, levels: u8) -> Result<Runs, DecodeError> {
    let mut runs = Runs::new();
    for _ in 0..levels {
        let count = reader.u8()?;
        runs.extend(decode_runs(&mut reader, count.into())?);
    }
    reader.end().map(|()| runs)
}

fn decode_runs(reader: &mut Reader, runs: usize) -> Result<Runs, DecodeError> {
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

fn decode_summaries(mut reader: Reader) -> Result<BTreeMap<u64, Summary>, DecodeError> {
    let mut summaries = BTreeMap::new();
    while reader.left() > 0 {
        summaries.insert(reader.varint()?, Summary::decode(&mut reader)?);
    }
    Ok(summaries)
}

fn encode_files(version: &Version) -> Bytes {
    let (first, lower) = version.runs.split_at(version.runs.len().saturating_sub(LEVELS - 1));
    let empty = std::iter::repeat_n(&lower[..0], LEVELS - 1 - lower.len());
    let mut out = Writer::new();
    out.u8(LEVELS as u8);
    for level in [first].into_iter().chain(empty).chain(lower.chunks(1)) {
        out.u8(level.len().try_into().expect("no flush adds more runs than a manifest can list"));
        for run in level {
            out.u32(run.files.len().try_into().expect("a run has few files"));
            for file in &run.files {
                out.u64(file.listed.id);
                out.u8(XXH3);
                out.u128(file.listed.checksum);
                out.u64(file.listed.sequence);
            }
        }
    }
    out.finish()
}

fn encode_summaries(version: &Version) -> Bytes {
    let mut out = Writer::new();
    for file in version.files().filter(|file| !file.summary.is_guess) {
        out.varint(file.id());
        file.summary.encode(&mut out);
    }
    out.finish()
}
