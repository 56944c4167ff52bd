//! The prepared statements of a session, and what their cached plans depend on.

use crate::syntax::Statement;
use kit::resources::memory::Charge;
use sql_query::schema::{Authors, IndexId, TableId, TableKind, TableName};
use sql_query::{Plan, Privilege};
use sql_types::{Error, SqlMode};
use std::collections::BTreeMap;
use std::ops::Range;

/// The most statements that one session may have prepared.
pub const PREPARED_MAX: usize = 16_382;
/// A privilege is looked for among so many, so that a statement of many tables takes linear time.
const RECENT_PRIVILEGES: usize = 16;

#[derive(Default)]
pub struct Plans {
    /// Changes whenever something of the session changes that plans depend on.
    epoch: u64,
    /// What the planner has asked the session for so far.
    pub asked: Dependencies,
    /// Set while a statement is planned for a snapshot that lacks these indexes.
    pub hidden_indexes: Vec<(TableId, IndexId)>,
    /// The statements of PREPARE, by name.
    pub prepared: BTreeMap<String, Prepared>,
    pub templates: Option<super::templates::Templates>,
}

/// What a plan has needed of the session.
#[derive(Default)]
pub struct Dependencies {
    /// Each with the definer of the view that needs it, if there is one.
    pub privileges: Vec<(Privilege, TableName, Option<String>)>,
    pub(crate) read_catalog: bool,
    pub(crate) read_variables: bool,
    /// The topics, each with the kind of the table that it has got.
    pub topics: Vec<(String, Option<TableKind>)>,
}

/// A prepared statement.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Prepared {
    pub text: Vec<u8>,
    pub shape: std::sync::Arc<crate::digests::Shape>,
    pub statement: Statement,
    /// The places of the parameters in the text.
    pub(crate) placeholders: Vec<Range<usize>>,
    /// The default database when it was prepared, which it keeps.
    pub database: Option<String>,
    /// The `sql_mode` then, which decides how its text is read.
    pub mode: SqlMode,
    /// Who has written its text. A program with more rights may be the one that executes it.
    pub authors: Authors,
    pub plan: Option<CachedPlan>,
    pub(crate) _charge: Charge,
}

/// The modes that change what a text means.
const SYNTAX_MODES: u64 = SqlMode::REAL_AS_FLOAT.0
    | SqlMode::PIPES_AS_CONCAT.0
    | SqlMode::ANSI_QUOTES.0
    | SqlMode::IGNORE_SPACE.0
    | SqlMode::ANSI.0
    | SqlMode::NO_BACKSLASH_ESCAPES.0
    | SqlMode::HIGH_NOT_PRECEDENCE.0;

/// A plan with what it was made for.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct CachedPlan {
    pub plan: Plan,
    /// The catalog's version and the session's epoch, or `None` if the plan is good for one run.
    pub(crate) valid_for: Option<(u64, u64)>,
    pub privileges: Vec<(Privilege, TableName, Option<String>)>,
    pub(crate) read_catalog: bool,
    /// For each of its tables, how often it had doubled its size. It is empty if that does not matter.
    pub sizes: Vec<u32>,
}

impl Dependencies {
    /// Notes a privilege, unless it has been asked for before.
    pub(crate) fn add_privilege(
        &mut self,
        it: Privilege,
        table: &TableName,
        definer: Option<&str>,
    ) {
        let mut recent = self.privileges.iter().rev().take(RECENT_PRIVILEGES);
        if !recent.any(|known| (known.0, &known.1, known.2.as_deref()) == (it, table, definer)) {
            self.privileges.push((it, table.clone(), definer.map(str::to_owned)));
        }
    }
}

impl Plans {
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Has the cached plans made again before their next run.
    pub fn invalidate(&mut self) {
        self.epoch += 1;
    }
}

impl Prepared {
    /// How many placeholders it has.
    pub fn parameter_count(&self) -> usize {
        self.placeholders.len()
    }

    /// The mode in which it runs while the session has `current`.
    pub(crate) fn mode_under(&self, current: SqlMode) -> SqlMode {
        Prepared::with_syntax_of(self.mode, current)
    }

    /// The same for any text that was read under `parsed`, such as a statement of a program.
    pub(crate) fn with_syntax_of(parsed: SqlMode, current: SqlMode) -> SqlMode {
        SqlMode(current.0 & !SYNTAX_MODES | parsed.0 & SYNTAX_MODES)
    }

    pub(crate) fn unknown(name: &str, command: &str) -> Error {
        Error::new(1243, format!("Unknown prepared statement handler ({name}) given to {command}"))
    }

    pub(crate) fn too_many() -> Error {
        let message =
            format!("Can't create more than {PREPARED_MAX} prepared statements in a session");
        Error::new(1461, message)
    }
}
