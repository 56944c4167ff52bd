//! What a task computes, on streams of lines. It knows neither the cluster nor its files.
//!
//! A line is any bytes without a newline. A carriage return is an ordinary byte, and the last line
//! of an input needs no newline.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `lines` | reading lines, and those of one split |
//! | `endings` | reading them as Hadoop does |
//! | `buffer`, `sorter` | sorting in memory, and within a memory limit |
//! | `merge` | merging sorted streams |
//! | `command` | Hadoop Streaming's contract with a shell command |
//! | `shell` | noticing a failure inside a pipe |
//! | `program` | the map and the reduce step of each kind of job |
//! | `words` | counting words |
//! | `control` | a running attempt's progress, counters and stop signal |

mod buffer;
mod command;
mod control;
mod endings;
mod lines;
mod merge;
mod program;
mod shell;
mod sorter;
#[cfg(test)]
mod tests;
mod words;

pub use command::{pause_commands, pipe};
pub use control::Control;
pub use endings::Endings;
pub use lines::{LineReader, Lines, Source};
pub use merge::{FAN_IN, merge_all};
pub use program::{Program, Side};
pub use shell::script;
pub use sorter::{Partitioner, Sorter};

use std::io::{self, Write};
use std::path::PathBuf;

/// Takes one line.
pub type Emit<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

/// What an attempt runs with.
#[derive(Clone, Debug)]
pub struct Environment<'a> {
    /// Its progress and its stop signal.
    pub control: &'a Control,
    /// How many bytes it may keep in memory for sorting and counting.
    pub memory_bytes: usize,
    /// Where it spills the rest.
    pub spill_directory: PathBuf,
    /// The working directory of commands.
    pub work_directory: PathBuf,
    /// Their additional environment variables.
    pub variables: Vec<(String, String)>,
}

/// Writes a line with its newline.
pub fn write_line(out: &mut impl Write, line: &[u8]) -> io::Result<()> {
    out.write_all(line)?;
    out.write_all(b"\n")
}

/// A line's key, and the rest from the first tab on.
fn split_key(line: &[u8]) -> (&[u8], &[u8]) {
    line.split_at(memchr::memchr(b'\t', line).unwrap_or(line.len()))
}

/// Which part of a line is its key. Lines are ordered by the bytes of the key, then of the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// What comes before the first tab.
    Key,
    /// The whole line, as with `LC_ALL=C sort`.
    Line,
}

impl Order {
    /// A line's key and its rest.
    fn split(self, line: &[u8]) -> (&[u8], &[u8]) {
        match self {
            Order::Key => split_key(line),
            Order::Line => line.split_at(line.len()),
        }
    }
}
