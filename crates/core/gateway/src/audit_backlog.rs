//! The lines of the audit log that wait for its disk.

/// Lines of each [`Kind`] that may wait for the disk.
pub(crate) const WAITING_MAX: usize = 100_000;

/// How long a line is worth keeping. Lines of one kind never take the room of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Something that clients do all day: a login, a refusal, a read or a write of data.
    Routine,
    /// An allowed change of users, settings, definitions or the cluster's members.
    Change,
}

/// The lines that are not written yet.
#[derive(Debug, Default)]
pub struct Backlog {
    lines: Vec<(Kind, String)>,
    /// How many of them are changes.
    changes: usize,
}

impl Backlog {
    /// Adds a line, unless too many of its kind wait.
    pub(crate) fn push(&mut self, kind: Kind, line: String) -> bool {
        let waiting = match kind {
            Kind::Routine => self.lines.len() - self.changes,
            Kind::Change => self.changes,
        };
        if waiting >= WAITING_MAX {
            return false;
        }
        self.changes += usize::from(kind == Kind::Change);
        self.lines.push((kind, line));
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// All lines, in their order.
    pub fn all(&self) -> Vec<&str> {
        self.lines.iter().map(|(_, line)| line.as_str()).collect()
    }

    /// Those that are changes.
    pub fn changes(&self) -> Vec<&str> {
        let changes = self.lines.iter().filter(|(kind, _)| *kind == Kind::Change);
        changes.map(|(_, line)| line.as_str()).collect()
    }
}
