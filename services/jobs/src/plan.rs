//! What a job's tasks do: its program, and how its input is divided. The submitter stores the plan
//! as an object in the job's temporary folder.

use crate::engine::{Control, LineReader, Lines, Partitioner, Program, Side};
use crate::formats;
use crate::job::TASKS_MAX;
use files_client::{Client, Object, Reader, Url};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};

/// The plan's name in the temporary folder.
pub const PLAN_NAME: &str = "plan.json";
/// The version of the plan and of the files between tasks.
pub const FORMAT: u32 = 1;
/// That of a plan with `hadoop_lines`.
pub const FORMAT_WITH_HADOOP_LINES: u32 = 2;
/// What opening an object counts as, so that a task does not get too many small ones.
const OBJECT_COST_BYTES: u64 = 256 << 10;
/// At how many places, and how much, the input is sampled for the bounds of a sort's parts.
const SAMPLES: u64 = 64;
const SAMPLE_BYTES: u64 = 32 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub format: u32,
    pub program: Program,
    /// What each map task reads.
    pub splits: Vec<Vec<Piece>>,
    /// With none, the output of each map task is a part.
    pub reducers: u32,
    /// For a sort: the least line of each part but the first.
    pub bounds: Vec<Vec<u8>>,
    pub files: Vec<ShippedFile>,
    pub variables: Vec<(String, String)>,
    /// After how many seconds without input, output or report an attempt fails.
    pub silence_s: u64,
    /// Whether objects are read as lines also if they seem to have another format.
    #[serde(default)]
    pub binary: bool,
    /// Whether the lines of objects end as they do in Hadoop.
    #[serde(default)]
    pub hadoop_lines: bool,
}

/// The lines of an object that begin from `start` on and before `end`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    pub url: Url,
    pub etag: String,
    pub size: u64,
    pub start: u64,
    pub end: u64,
    pub side: Side,
}

/// A file that each task finds in its working directory. It is stored as `files/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedFile {
    pub name: String,
    pub digest: String,
    pub executable: bool,
}

impl Plan {
    pub fn partitioner(&self) -> Partitioner<'_> {
        match self.bounds.is_empty() {
            true => Partitioner::Hash(self.reducers),
            false => Partitioner::Ranges(&self.bounds),
        }
    }
}

impl Piece {
    /// A whole object of `bucket`.
    pub fn whole(bucket: &Url, object: Object, side: Side) -> Piece {
        let Object { key, size, etag, .. } = object;
        Piece { url: bucket.with_key(key), etag, size, start: 0, end: size, side }
    }

    pub fn bytes(&self) -> u64 {
        self.end - self.start
    }

    /// A compressed object is recognised by its name, as in Hadoop, and is never split.
    pub fn is_compressed(&self) -> bool {
        [".gz", ".zst", ".zstd"].iter().any(|suffix| self.url.key.ends_with(suffix))
    }

    /// Its lines. `control` is told how many stored bytes have been read. Unless `binary` is set,
    /// an object's first piece fails if the object has a format that is not lines.
    pub fn open<'a>(
        &self,
        client: &Client,
        control: &'a Control,
        binary: bool,
    ) -> io::Result<LineReader<Box<dyn Read + Send + 'a>>> {
        let (range, etag) = (self.start.saturating_sub(1)..self.size, Some(self.etag.clone()));
        let stored = Reader::new(client, self.url.clone(), range, etag).expected_end(self.end);
        let stored = Counted(stored, control);
        let is_packed = self.is_compressed() && self.size > 0;
        let mut text: Box<dyn Read + Send> = match self.url.key.ends_with(".gz") {
            _ if !is_packed => Box::new(stored),
            true => Box::new(flate2::read::MultiGzDecoder::new(stored)),
            false => Box::new(zstd::Decoder::new(stored)?),
        };
        if self.start == 0 && !binary {
            text = Box::new(formats::ensure_lines(&self.url, text)?);
        }
        LineReader::of_split(text, self.start, if is_packed { u64::MAX } else { self.end })
    }
}

/// Tells an attempt's [`Control`] of its progress, and fails once the attempt is stopped.
pub struct Counted<'a, R>(pub R, pub &'a Control);

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.check()?;
        self.0.read(buffer).inspect(|count| self.1.advance(*count as u64))
    }
}

/// Divides whole objects among map tasks, in their order. Splits are larger than `split_bytes` if
/// there would be too many otherwise.
pub fn split(objects: &[Piece], split_bytes: u64) -> Vec<Vec<Piece>> {
    let divisible = objects.iter().filter(|object| !object.is_compressed()).map(Piece::bytes);
    let split_bytes = split_bytes.max(divisible.sum::<u64>() / u64::from(TASKS_MAX - 1));
    let (mut splits, mut current, mut cost) = (Vec::new(), Vec::new(), 0);
    for object in objects {
        let step = if object.is_compressed() { object.size.max(1) } else { split_bytes };
        for start in (0..object.size).step_by(step as usize) {
            let piece = Piece { start, end: object.size.min(start + step), ..object.clone() };
            cost += piece.bytes() + OBJECT_COST_BYTES;
            current.push(piece);
            if cost >= split_bytes {
                splits.push(std::mem::take(&mut current));
                cost = 0;
            }
        }
        if splits.len() >= TASKS_MAX as usize {
            return split(objects, split_bytes * 2);
        }
    }
    splits.extend((!current.is_empty()).then_some(current));
    splits
}

/// Bounds that divide the lines into `parts` ranges of about the same size.
pub fn sample_bounds(client: &Client, objects: &[Piece], parts: u32) -> io::Result<Vec<Vec<u8>>> {
    let total: u64 = objects.iter().map(Piece::bytes).sum();
    let (step, control) = ((total / SAMPLES).max(SAMPLE_BYTES), Control::default());
    let (mut lines, mut offset) = (Vec::new(), 0);
    for object in objects {
        while offset < object.size {
            let start = if object.is_compressed() { 0 } else { offset };
            let sample = Piece { start, end: start + SAMPLE_BYTES, ..object.clone() };
            let mut sample = sample.open(client, &control, true)?;
            while sample.offset() < start + SAMPLE_BYTES && sample.advance()? {
                lines.push(sample.line().iter().take(100).copied().collect::<Vec<u8>>());
            }
            offset += step;
        }
        offset -= object.size;
    }
    lines.sort_unstable();
    let bound = |part| lines.get(lines.len() * part / parts as usize).cloned().unwrap_or_default();
    Ok((1..parts as usize).map(bound).collect())
}

/// The SHA-256 of some bytes, in base 64.
pub fn digest(bytes: &[u8]) -> String {
    base::base64::encode(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(key: &str, size: u64) -> Piece {
        Piece::whole(
            &Url::default(),
            Object { key: key.into(), size, ..Object::default() },
            Side::Left,
        )
    }

    #[test]
    fn large_objects_are_split_and_small_ones_share_a_task() {
        const MIB: u64 = 1 << 20;
        let objects =
            [object("a", 9 * MIB), object("b", 1), object("c", 0), object("d.gz", 9 * MIB)];
        let ends = |split: Vec<Piece>| split.iter().map(|piece| piece.end).collect::<Vec<_>>();
        let splits: Vec<_> = split(&objects, 4 * MIB).into_iter().map(ends).collect();
        assert_eq!(splits, [vec![4 * MIB], vec![8 * MIB], vec![9 * MIB, 1, 9 * MIB]]);
        let many = split(&[object("a", 10_000 * MIB)], MIB);
        assert!(many.len() <= TASKS_MAX as usize);
        assert_eq!(many.iter().flatten().map(Piece::bytes).sum::<u64>(), 10_000 * MIB);
    }
}
