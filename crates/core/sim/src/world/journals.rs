//! Follows the journals of large collections in the log, to mark what has happened to them.
//!
//! It reads each entry when its leader logs it, and skips those that come in parts. Its list of journals
//! is therefore good enough for marks, but nothing is checked against it.

use crate::marks::{Mark, Marks};
use base::codec::Reader;
use base::{Bytes, Entry, EntryKind, Index, Term};
use node::KV;
use state::keyspace::computed::RowChange;
use state::keyspace::row::{self, Owner};
use state::two_phase::{Step, changed_key};
use state::{Command, RowKey};
use std::collections::BTreeMap;
use storage::wal::Record;

#[derive(Debug, Default)]
pub struct Journals {
    /// The newest entry that was read.
    read: (Term, Index),
    /// The keys that have a journal, each with the term in which that began.
    open: BTreeMap<RowKey, Term>,
}

impl Journals {
    /// A node has its records written.
    pub fn logged(&mut self, records: &[Record], marks: &mut Marks) {
        for record in records {
            match record {
                Record::Entries { shard: KV, entries } => {
                    entries.iter().for_each(|entry| self.read_entry(entry, marks));
                }
                Record::Reset { shard: KV, start } if start.index.0 > 0 => {
                    marks.hits(Mark::JournalInSnapshot, u64::from(!self.open.is_empty()));
                }
                _ => {}
            }
        }
    }

    /// A node sends a message to another.
    pub fn sent(&self, body: &Bytes, marks: &mut Marks) {
        if let Some((KV, Step::Lock { rows, .. })) = node::step_in_message(body.clone())
            && rows.iter().any(|key| self.open.contains_key(key))
        {
            marks.hit(Mark::JournalLocked);
        }
    }

    /// A process has started on a directory that was used before.
    pub fn restarted(&self, marks: &mut Marks) {
        marks.hits(Mark::JournalAtStart, u64::from(!self.open.is_empty()));
    }

    fn read_entry(&mut self, entry: &Entry, marks: &mut Marks) {
        if entry.kind != EntryKind::Command || (entry.term, entry.index) <= self.read {
            return;
        }
        self.read = (entry.term, entry.index);
        let mut reader = Reader::new(entry.data.clone());
        for _ in 0..reader.u32().unwrap_or(0) {
            if let Ok(Command::Rows(changes)) = reader.bytes().and_then(Command::decode) {
                self.read_changes(entry.term, &changes, marks);
            }
        }
    }

    fn read_changes(&mut self, term: Term, changes: &[RowChange], marks: &mut Marks) {
        let is_fold = changes.iter().any(writes_page)
            && changes.iter().all(|change| changed_key(change).is_none());
        for change in changes {
            let (RowChange::Put(at, _) | RowChange::Delete(at)) = change else { continue };
            let Some(key) = row::key_of_journal(at) else { continue };
            if let RowChange::Delete(_) = change {
                let is_inherited = self.open.remove(&key).is_some_and(|began| began < term);
                marks.hits(Mark::JournalFolded, u64::from(is_fold));
                marks.hits(Mark::JournalInherited, u64::from(is_fold && is_inherited));
            } else if !is_fold {
                self.open.insert(key, term);
                marks.hit(Mark::JournalWritten);
            }
        }
    }
}

fn writes_page(change: &RowChange) -> bool {
    let (RowChange::Put(at, _) | RowChange::Edit(at, _)) = change else { return false };
    matches!(row::owner(at), Owner::Value(..))
}
