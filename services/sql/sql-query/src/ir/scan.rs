//! How a table is read: through which keys, with which locks and with which shortcuts.

use std::sync::{Arc, OnceLock};

use sql_store::Direction;
use sql_types::Comparator;

use super::{Expr, Limit, Slot, Subquery};
use crate::layout::{Decoder, Layout};
use crate::schema::Table;
use crate::topics::Narrowing;

/// Reads a stored table.
pub(crate) struct Scan {
    pub layout: Arc<Layout>,
    pub alias: String,
    /// The slot of the first column. The slot after the last column gets the row's key.
    pub first: Slot,
    pub decoder: Decoder,
    /// The virtual columns to compute, if any of them is read.
    pub computed: Vec<(usize, Expr)>,
    /// The rows are those that any of the probes finds.
    pub probes: Vec<Probe>,
    /// A MATCH whose index names the rows, the most relevant first. There are no probes then.
    pub search: Option<Expr>,
    pub backward: bool,
    /// Whether the query relies on the order of the rows.
    pub saves_sort: bool,
    /// Whether the index entries hold all columns that are read.
    pub covering: bool,
    pub filter: Option<Expr>,
    /// What [`Scan::residual`] has found, once the plan was complete.
    pub residual: OnceLock<Option<Expr>>,
    pub lock: Option<Lock>,
    /// The query's limit, if it may end the scan early.
    pub limit: Option<Limit>,
    pub options: ScanOptions,
    /// The estimated cost each time that it is opened.
    pub cost: f64,
}

impl Scan {
    /// Returns whether it looks up one value in each part of a unique index.
    pub fn finds_one_row(&self) -> bool {
        let [probe] = &self.probes[..] else { return false };
        let index = &self.layout.indexes[probe.index];
        let is_single = |it: &Choice| matches!(it, Choice::List(values) if values.len() == 1);
        index.unique && probe.equal.len() == index.parts.len() && probe.equal.iter().all(is_single)
    }

    pub fn direction(&self) -> Direction {
        if self.backward { Direction::Backward } else { Direction::Forward }
    }
}

/// A search in one index.
#[derive(Clone)]
pub(crate) struct Probe {
    /// The position in `Layout::indexes`.
    pub index: usize,
    /// The values of the leading parts, which may go on into the primary key (`key_parts`).
    pub equal: Vec<Choice>,
    /// The limits of the part after them.
    pub bounds: Vec<Bound>,
}

impl Probe {
    /// Returns how many parts of its index it restricts.
    pub fn part_count(&self) -> usize {
        self.equal.len() + usize::from(!self.bounds.is_empty())
    }
}

/// The values that one part of an index may have.
#[derive(Clone)]
pub(crate) enum Choice {
    List(Vec<Expr>),
    /// One value, which also matches if it is NULL.
    NullSafe(Expr),
    /// One column of the rows of a subquery.
    Subquery(Arc<Subquery>, InColumn),
    /// Each value that the first part has, for a skip scan.
    Every,
}

impl Choice {
    /// Returns whether both are columns of one IN, so that only values of one row go together.
    pub fn is_paired_with(&self, other: &Choice) -> bool {
        matches!((self, other), (Choice::Subquery(a, column), Choice::Subquery(b, _))
            if a.id == b.id && column.comparators.len() > 1)
    }
}

/// One of the columns that an IN compares.
#[derive(Clone)]
pub(crate) struct InColumn {
    pub at: usize,
    /// Those of all columns.
    pub comparators: Vec<Comparator>,
}

#[derive(Clone)]
pub(crate) enum Bound {
    Lower {
        value: Expr,
        inclusive: bool,
    },
    Upper {
        value: Expr,
        inclusive: bool,
    },
    /// A pattern of LIKE, with the character after ESCAPE.
    Pattern(Expr, Option<u8>),
    NotNull,
    /// Any value but these and NULL.
    Except(Vec<Expr>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Lock {
    pub strength: Strength,
    pub conflict: OnConflict,
}

impl Lock {
    pub const SOURCE: Lock = Lock { strength: Strength::Source, conflict: OnConflict::Wait };
    pub const SHARED: Lock = Lock { strength: Strength::Shared, conflict: OnConflict::Wait };
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Strength {
    /// A table that INSERT … SELECT or the UPDATE of one table only reads. It is locked as shared,
    /// except under READ COMMITTED.
    Source,
    Shared,
    Exclusive,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OnConflict {
    Wait,
    /// InnoDB's semi-consistent read. Under READ COMMITTED, a scan of the primary key waits only
    /// for the rows whose committed version matches.
    WaitIfMatching,
    Fail,
    Skip,
}

#[derive(Clone, Default)]
pub(crate) struct ScanOptions {
    /// Other sets of probes, each of which also finds all rows that match. The most promising
    /// comes first.
    pub alternatives: Vec<Vec<Probe>>,
    /// An alternative may read one entry for so many that the scan has read.
    pub pace: usize,
    /// If the first alternative is expected to win: how many entries it may read before the scan starts.
    pub head_start: usize,
    /// More sets of probes in the scan's own index. Only the keys that all of them find are read.
    pub narrowings: Vec<Vec<Probe>>,
    /// Probes of another index, and the most entries to read there. Only the rows that they find
    /// too are fetched.
    pub intersection: Option<(Vec<Probe>, usize)>,
    /// The conditions that are checked on an index entry, before its row is fetched.
    pub entry_filter: Option<Expr>,
    /// Whether the entries hold all that the conditions read.
    pub entries_decide: bool,
    /// Whether nothing looks at the rows within the offset of the scan's limit.
    pub skips_offset: bool,
    pub loose: Option<Loose>,
}

/// The query needs only the ends of each group of entries that agree in their first parts.
#[derive(Clone, Copy, Default)]
pub(crate) struct Loose {
    pub parts: usize,
    /// The column after those parts, if MIN or MAX reads it. Its NULLs do not count as an end.
    pub operand: Option<usize>,
    /// Whether the first and the last row of a group are needed, in the order of the index.
    pub needs_first: bool,
    pub needs_last: bool,
}

impl ScanOptions {
    pub fn alternative_leads(&self) -> bool {
        self.head_start > 0
    }
}

/// Reads the records of a topic.
pub(crate) struct TopicScan {
    pub table: Arc<Table>,
    pub alias: String,
    /// The slot of the first column.
    pub first: Slot,
    /// By the position of the column.
    pub narrowings: Vec<(usize, Narrowing<Expr>)>,
    pub wanted: Vec<bool>,
}
