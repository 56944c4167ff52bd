//! An external sort by partition and line.
//!
//! Lines collect in memory. At the limit they are sorted and spilled as a *run*: a file without a
//! name that holds the partitions one after the other. Whenever there are [`FAN_IN`] runs of one
//! level, they are merged into one of the next.

use super::buffer::Buffer;
use super::merge::{FAN_IN, FILE_BUFFER_BYTES, Merge};
use super::{Environment, LineReader, Order, Source, write_line};
use std::fs::File;
use std::io::{self, BufWriter, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Chooses the reducer of a key.
#[derive(Clone, Copy, Debug)]
pub enum Partitioner<'a> {
    /// The key's CRC-32 modulo this number of partitions.
    Hash(u32),
    /// How many of these ascending bounds are not greater than the key.
    Ranges(&'a [Vec<u8>]),
}

/// Sorts lines within the memory limit.
#[derive(Debug)]
pub struct Sorter<'a> {
    order: Order,
    partitioner: Partitioner<'a>,
    environment: &'a Environment<'a>,
    buffer: Buffer,
    runs: Vec<Run>,
}

/// The result of a [`Sorter`].
#[derive(Debug)]
pub struct Sorted<'a>(Sorter<'a>);

#[derive(Debug)]
struct Run {
    file: File,
    /// Where each partition begins, and where the last one ends.
    offsets: Vec<u64>,
    level: u32,
}

impl Partitioner<'_> {
    fn partitions(self) -> u32 {
        match self {
            Partitioner::Hash(count) => count,
            Partitioner::Ranges(bounds) => bounds.len() as u32 + 1,
        }
    }

    fn partition(self, key: &[u8]) -> u32 {
        match self {
            Partitioner::Hash(1) => 0,
            Partitioner::Hash(count) => {
                let mut crc = flate2::Crc::new();
                crc.update(key);
                crc.sum() % count
            }
            Partitioner::Ranges(bounds) => bounds.partition_point(|it| **it <= *key) as u32,
        }
    }
}

impl<'a> Sorter<'a> {
    /// An empty sorter.
    pub fn new(order: Order, partitioner: Partitioner<'a>, environment: &'a Environment) -> Self {
        assert!(environment.memory_bytes <= 2 << 30, "entries have offsets of 32 bits");
        let buffer = Buffer::new(order, partitioner.partitions(), environment.memory_bytes);
        Sorter { order, partitioner, environment, buffer, runs: Vec::new() }
    }

    /// Adds a line.
    pub fn push(&mut self, line: &[u8]) -> io::Result<()> {
        let held = self.buffer.held();
        if held > 0 && held + line.len() > self.environment.memory_bytes {
            self.spill()?;
        }
        self.buffer.push(self.partitioner.partition(self.order.split(line).0), line);
        Ok(())
    }

    /// Sorts what is left.
    pub fn finish(mut self) -> Sorted<'a> {
        self.buffer.sort();
        Sorted(self)
    }

    fn spill(&mut self) -> io::Result<()> {
        self.buffer.sort();
        let run = self.write_run(0, |partition| self.buffer.partition(partition))?;
        self.environment.control.count("job.spills", 1);
        self.buffer.clear();
        self.runs.push(run);
        while let Some(first) = self.runs.len().checked_sub(FAN_IN)
            && self.runs[first].level == self.runs[self.runs.len() - 1].level
        {
            let group = self.runs.split_off(first);
            let merged = |partition| -> Source {
                let sources = group.iter().map(|run| run.partition(partition));
                Box::new(Merge::new(self.order, sources.collect()))
            };
            let run = self.write_run(group[0].level + 1, merged)?;
            self.runs.push(run);
        }
        Ok(())
    }

    fn write_run<'s>(&self, level: u32, lines: impl Fn(u32) -> Source<'s>) -> io::Result<Run> {
        let directory = &self.environment.spill_directory;
        let failed = |error: io::Error| {
            let directory = directory.display();
            io::Error::other(format!("cannot spill to {directory}: {error}; see --temp-dir"))
        };
        let file = tempfile::tempfile_in(directory).map_err(failed)?;
        let (mut out, mut offset) = (BufWriter::with_capacity(FILE_BUFFER_BYTES, file), 0);
        let mut offsets = vec![0];
        for partition in 0..self.partitioner.partitions() {
            lines(partition).drain(&mut |line| {
                self.environment.control.check()?;
                offset += line.len() as u64 + 1;
                write_line(&mut out, line).map_err(failed)
            })?;
            offsets.push(offset);
        }
        Ok(Run { file: out.into_inner().map_err(|it| failed(it.into_error()))?, offsets, level })
    }
}

impl Sorted<'_> {
    /// The lines of one partition, in order.
    pub fn partition(&self, partition: u32) -> Source<'_> {
        let (sorter, in_memory) = (&self.0, self.0.buffer.partition(partition));
        if sorter.runs.is_empty() {
            return in_memory;
        }
        let spilled = sorter.runs.iter().map(|run| run.partition(partition));
        Box::new(Merge::new(sorter.order, spilled.chain([in_memory]).collect()))
    }
}

impl Run {
    fn partition(&self, partition: u32) -> Source<'_> {
        let left = self.offsets[partition as usize]..self.offsets[partition as usize + 1];
        Box::new(LineReader::new(Segment { file: &self.file, left }))
    }
}

struct Segment<'a> {
    file: &'a File,
    left: Range<u64>,
}

impl Read for Segment<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (self.left.end - self.left.start).min(buffer.len() as u64);
        self.file.read_exact_at(&mut buffer[..count as usize], self.left.start)?;
        self.left.start += count;
        Ok(count as usize)
    }
}
