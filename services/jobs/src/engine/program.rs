//! The map and the reduce step of each kind of job.

use super::command::pipe;
use super::{
    Emit, Environment, LineReader, Lines, Order, Partitioner, Sorter, split_key, words, write_line,
};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Seek, Write};

/// What a job computes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Program {
    /// Shell commands. A missing mapper or reducer passes its lines through.
    Streaming { mapper: Option<String>, combiner: Option<String>, reducer: Option<String> },
    /// Each word with how often it occurs. Words are separated by ASCII white space.
    WordCount,
    /// The lines that match a regular expression.
    Grep { pattern: String },
    /// All lines in the order of their bytes.
    Sort,
    /// The same, each once.
    Distinct,
    /// The inner join of two inputs on the text before the first tab.
    Join,
}

/// The input of a join to which a line belongs. Other jobs have only a left input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    Left,
    Right,
}

impl Program {
    /// How the lines between its map and its reduce step are sorted.
    pub fn order(&self) -> Order {
        match self {
            Program::Sort | Program::Distinct => Order::Line,
            _ => Order::Key,
        }
    }

    /// A short description for lists.
    pub fn describe(&self) -> String {
        let text = match self {
            Program::Streaming { mapper, reducer, .. } => {
                let commands: Vec<&str> =
                    [mapper, reducer].into_iter().flatten().map(|it| &**it).collect();
                commands.join(" -> ")
            }
            Program::WordCount => "wordcount".into(),
            Program::Grep { pattern } => format!("grep {pattern}"),
            Program::Sort => "sort".into(),
            Program::Distinct => "distinct".into(),
            Program::Join => "join".into(),
        };
        text.chars().take(200).collect()
    }

    /// Says what is wrong with it, if anything.
    pub fn check(&self) -> io::Result<()> {
        match self {
            Program::Grep { pattern } => regex(pattern).map(drop),
            _ => Ok(()),
        }
    }

    /// Maps the lines of one piece of the input.
    pub fn map(
        &self,
        input: &mut dyn Lines,
        side: Side,
        environment: &Environment,
        emit: Emit,
    ) -> io::Result<()> {
        match self {
            Program::Streaming { mapper: Some(mapper), .. } => {
                pipe("mapper", mapper, input, environment, emit)
            }
            Program::Streaming { .. } | Program::Sort | Program::Distinct => input.drain(emit),
            Program::WordCount => words::count(input, environment, emit),
            Program::Grep { pattern } => {
                let regex = regex(pattern)?;
                input.drain(&mut |line| if regex.is_match(line) { emit(line) } else { Ok(()) })
            }
            Program::Join => {
                // The tag sorts a key's right lines before its left ones.
                let tag: &[u8] = if side == Side::Right { b"\t0" } else { b"\t1" };
                let mut tagged = Vec::new();
                input.drain(&mut |line| {
                    let (key, rest) = split_key(line);
                    tagged.clear();
                    [key, tag, rest].iter().for_each(|part| tagged.extend_from_slice(part));
                    emit(&tagged)
                })
            }
        }
    }

    /// Passes what `produce` emits through the combiner, if there is one. The combiner gets sorted
    /// lines, and need not keep their order.
    pub fn combine(
        &self,
        produce: &mut dyn FnMut(Emit) -> io::Result<()>,
        environment: &Environment,
        emit: Emit,
    ) -> io::Result<()> {
        let Program::Streaming { combiner: Some(combiner), .. } = self else {
            return produce(emit);
        };
        let mut sorter = Sorter::new(Order::Key, Partitioner::Hash(1), environment);
        produce(&mut |line| sorter.push(line))?;
        pipe("combiner", combiner, &mut *sorter.finish().partition(0), environment, emit)
    }

    /// How many buffers of a map task share the memory limit.
    pub fn map_buffers(&self) -> usize {
        match self {
            Program::WordCount | Program::Streaming { combiner: Some(_), .. } => 2,
            _ => 1,
        }
    }

    /// Reduces the sorted lines of one partition.
    pub fn reduce(
        &self,
        input: &mut dyn Lines,
        environment: &Environment,
        emit: Emit,
    ) -> io::Result<()> {
        match self {
            Program::Streaming { reducer: Some(reducer), .. } => {
                pipe("reducer", reducer, input, environment, emit)
            }
            Program::Streaming { .. } | Program::Sort | Program::Grep { .. } => input.drain(emit),
            Program::WordCount => words::sum(input, emit),
            Program::Distinct => {
                let mut last: Option<Vec<u8>> = None;
                input.drain(&mut |line| {
                    if last.as_deref() == Some(line) {
                        return Ok(());
                    }
                    line.clone_into(last.get_or_insert_default());
                    emit(line)
                })
            }
            Program::Join => join(input, environment, emit),
        }
    }
}

/// Matches bytes, as `LC_ALL=C grep` does, unless the pattern turns Unicode on with `(?u)`.
fn regex(pattern: &str) -> io::Result<regex::bytes::Regex> {
    regex::bytes::RegexBuilder::new(pattern).unicode(false).build().map_err(io::Error::other)
}

fn join(input: &mut dyn Lines, environment: &Environment, emit: Emit) -> io::Result<()> {
    let (mut current, mut right, mut joined) = (Vec::new(), Group::default(), Vec::new());
    while input.advance()? {
        let (key, tagged) = split_key(input.line());
        if key != current {
            key.clone_into(&mut current);
            right = Group::default();
        }
        match tagged {
            [b'\t', b'0', rest @ ..] => right.push(rest, environment)?,
            [b'\t', b'1', rest @ ..] => right.replay(&mut |other| {
                joined.clear();
                [key, rest, other].iter().for_each(|part| joined.extend_from_slice(part));
                emit(&joined)
            })?,
            _ => return Err(io::Error::other("a map task's output names no side of the join")),
        }
    }
    Ok(())
}

/// The right lines of one key, which are read once for each left line.
#[derive(Default)]
struct Group {
    spilled: Option<File>,
    newest: Vec<u8>,
}

impl Group {
    fn push(&mut self, line: &[u8], environment: &Environment) -> io::Result<()> {
        write_line(&mut self.newest, line)?;
        if self.newest.len() > environment.memory_bytes / 2 {
            let file = match self.spilled.take() {
                Some(file) => file,
                None => tempfile::tempfile_in(&environment.spill_directory)?,
            };
            self.spilled.insert(file).write_all(&self.newest)?;
            self.newest.clear();
        }
        Ok(())
    }

    fn replay(&mut self, emit: Emit) -> io::Result<()> {
        if let Some(file) = &mut self.spilled {
            file.rewind()?;
            LineReader::new(file).drain(emit)?;
        }
        self.newest
            .split_inclusive(|byte| *byte == b'\n')
            .try_for_each(|it| emit(&it[..it.len() - 1]))
    }
}
