//! What a session holds while it runs stored programs.
//!
//! [`Entered`] gives the session a program's user, database and settings. It takes them back when
//! it is dropped, because a statement that is killed drops the programs that it runs.

use super::transactions::Nested;
use super::{CachedPlan, Session};
use crate::access::Access;
use crate::catalog::programs::StoredProgram;
use crate::results::Diagnostics;
use crate::syntax::program::Kind;
use crate::syntax::program::code::Code;
use crate::variables::Dialect;
use kit::resources::memory::Charge;
use sql_query::schema::TableId;
use sql_query::{Enclosing, Plan};
use sql_store::Transaction;
use sql_types::{Error, Result, Type, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// As in MySQL, these variables get their values back at the end of a function or a trigger.
const RESTORED: [&str; 8] = [
    "foreign_key_checks",
    "sql_big_selects",
    "sql_buffer_result",
    "sql_log_off",
    "sql_notes",
    "sql_safe_updates",
    "sql_warnings",
    "unique_checks",
];

#[derive(Default)]
pub struct Running {
    /// The variables of the innermost program.
    pub frame: Option<Frame>,
    /// The programs that run, innermost last.
    pub stack: Vec<Arc<StoredProgram>>,
    /// The user who has logged in, while a program runs as another.
    pub login: Option<Access>,
    /// The user of the statement that runs functions or triggers, while those run as another.
    pub statement_user: Option<Access>,
    /// The tables that the running statements name.
    pub tables_in_use: Vec<TableId>,
    /// Whether the outermost running statement is a plain SELECT.
    pub is_in_query: bool,
    /// The table whose CREATE TABLE … SELECT runs its query.
    pub table_in_creation: Option<String>,
    /// For what functions and triggers have added to the transaction and to the user variables.
    pub written: Option<Charge>,
    /// The session variables that the innermost function or trigger has set, with their old values.
    pub replaced: BTreeMap<&'static str, Value>,
    /// Those that the last function or trigger has left changed.
    pub changed: BTreeSet<&'static str>,
    /// The programs that have run, by the address of their definition.
    pub compiled: BTreeMap<usize, Compiled>,
}

/// A program that is ready to run.
pub struct Compiled {
    /// This keeps its address from being used again.
    pub _program: Arc<StoredProgram>,
    pub code: Arc<Code>,
    /// Those of the declared variables.
    pub types: Vec<Option<Type>>,
    /// A run takes its plans out, and puts them back at its end.
    pub plans: BTreeMap<Option<Enclosing>, Plans>,
    pub _charge: Charge,
}

#[derive(Default)]
pub struct Plans {
    /// By the position of their instruction.
    pub cached: BTreeMap<usize, Option<CachedPlan>>,
    /// The types that the operands of CASE had when the plans were made.
    pub operands: BTreeMap<usize, Type>,
}

/// The variables of one run of a program.
pub struct Frame {
    pub code: Arc<Code>,
    /// A column of `NEW` or `OLD` that the table has lost has none.
    pub types: Vec<Option<Type>>,
    pub values: Vec<Value>,
    pub is_assigned: Vec<bool>,
    /// See [`Code::scope`].
    pub visible: Option<usize>,
    /// Set while a statement runs that must not see the variables.
    pub is_hidden: bool,
    charge: Charge,
}

/// A session within a program.
pub struct Entered<'s> {
    pub session: &'s mut Session,
    outer: Outer,
}

/// What the session had before.
struct Outer {
    frame: Option<Frame>,
    access: Option<Access>,
    /// Whether that user has become the [`Running::statement_user`].
    is_statement_user: bool,
    database: Option<String>,
    dialect: Dialect,
    stores_result: bool,
    tables_in_use: usize,
    statement: Option<OuterStatement>,
}

/// What a function or a trigger must not change of the statement that runs it.
struct OuterStatement {
    nested: Option<Nested>,
    enclosing: Option<Enclosing>,
    diagnostics: Diagnostics,
    replaced: BTreeMap<&'static str, Value>,
}

impl Running {
    pub fn is_running(&self) -> bool {
        !self.stack.is_empty()
    }

    pub fn is_in_trigger(&self) -> bool {
        self.stack.iter().any(|it| it.kind() == Kind::Trigger)
    }

    pub fn is_in_procedure(&self) -> bool {
        self.stack.iter().any(|it| it.kind() == Kind::Procedure)
    }

    /// Fails if a statement of a function or a trigger changes a table that it must not.
    pub fn check_writes(&self, plan: &Plan) -> Result<()> {
        for table in plan.named_tables().filter(|(_, is_written)| *is_written).map(|it| it.0) {
            let name = &table.name.name;
            if self.tables_in_use.contains(&table.id) {
                return Err(sql_query::table_in_use(name));
            } else if let Some(new) = self.table_in_creation.as_ref().filter(|_| !table.temporary) {
                let message =
                    format!("Can't update table '{name}' while '{new}' is being created.");
                return Err(Error::new(1746, message));
            }
        }
        Ok(())
    }
}

impl Frame {
    /// All variables are NULL.
    pub fn new(code: Arc<Code>, types: Vec<Option<Type>>) -> Frame {
        let (values, is_assigned) = (vec![Value::Null; types.len()], vec![false; types.len()]);
        let charge = Charge::default();
        Frame { code, types, values, is_assigned, visible: None, is_hidden: false, charge }
    }

    /// Stores a value that has the variable's type.
    pub fn put(&mut self, variable: usize, value: Value) -> Result<()> {
        let size = |value: &Value| if value.is_null() { 0 } else { value.size() };
        let (old, new) = (size(&self.values[variable]), size(&value));
        match new.checked_sub(old) {
            Some(more) => self.charge.grow(more)?,
            None => self.charge.shrink(old - new),
        }
        self.values[variable] = value;
        Ok(())
    }
}

impl<'s> Entered<'s> {
    /// `user` is the one whose privileges count, if that changes. `within` is the transaction of
    /// the statement that calls a function or fires a trigger.
    pub fn new(
        session: &'s mut Session,
        (program, frame): (&Arc<StoredProgram>, Frame),
        user: Option<Access>,
        within: Option<&Transaction>,
    ) -> Entered<'s> {
        let access = user.map(|user| std::mem::replace(&mut session.access, user));
        if let Some(access) = &access {
            session.programs.login.get_or_insert_with(|| access.clone());
        }
        let is_within = within.is_some() || session.transactions.nested.is_some();
        let is_statement_user =
            is_within && access.is_some() && session.programs.statement_user.is_none();
        if is_statement_user {
            session.programs.statement_user.clone_from(&access);
        }
        let outer = Outer {
            is_statement_user,
            frame: session.programs.frame.replace(frame),
            access,
            database: session.database.replace(program.name.database.clone()),
            dialect: session.variables.adopt(dialect(program)),
            stores_result: std::mem::take(&mut session.variables.settings.stores_result),
            tables_in_use: session.programs.tables_in_use.len(),
            statement: within.map(|txn| OuterStatement::leave(session, txn)),
        };
        session.programs.stack.push(Arc::clone(program));
        Entered { session, outer }
    }

    pub fn frame(&mut self) -> &mut Frame {
        self.session.programs.frame.as_mut().expect("a program has its frame")
    }
}

impl OuterStatement {
    fn leave(session: &mut Session, txn: &Transaction) -> OuterStatement {
        let nested = session.transactions.nest(&session.variables, txn);
        let Diagnostics { row_count, found_rows, last_insert_id, .. } = session.diagnostics;
        let own = Diagnostics { row_count, found_rows, last_insert_id, ..Diagnostics::default() };
        let kind = if session.programs.is_in_query { Enclosing::Query } else { Enclosing::Write };
        let enclosing = session.variables.settings.enclosing.replace(kind);
        OuterStatement {
            nested,
            enclosing,
            diagnostics: std::mem::replace(&mut session.diagnostics, own),
            replaced: std::mem::take(&mut session.programs.replaced),
        }
    }

    fn resume(self, session: &mut Session) {
        let OuterStatement { nested, enclosing, mut diagnostics, replaced } = self;
        diagnostics.rows_examined += session.diagnostics.rows_examined;
        diagnostics.row_count = session.diagnostics.row_count;
        (session.transactions.nested, session.diagnostics) = (nested, diagnostics);
        session.variables.settings.enclosing = enclosing;
        session.programs.changed.clear();
        for (name, before) in std::mem::replace(&mut session.programs.replaced, replaced) {
            if before == session.variables.value(name) {
                continue;
            } else if RESTORED.contains(&name) {
                session.variables.set(name, before);
                session.variables.parse().expect("the values were valid before");
                session.plans.invalidate();
            } else {
                session.programs.changed.insert(name);
                if session.transactions.nested.is_some() {
                    session.programs.replaced.entry(name).or_insert(before);
                }
            }
        }
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        let (session, outer) = (&mut *self.session, &mut self.outer);
        let program = session.programs.stack.pop();
        // The program has changed its own settings, and may have made plans with them.
        if Some(session.variables.adopt(outer.dialect)) != program.as_ref().map(dialect) {
            session.plans.invalidate();
        }
        session.programs.frame = outer.frame.take();
        session.programs.tables_in_use.truncate(outer.tables_in_use);
        session.database = outer.database.take();
        session.variables.settings.stores_result = outer.stores_result;
        if let Some(access) = outer.access.take() {
            session.access = access;
        }
        session.programs.statement_user.take_if(|_| outer.is_statement_user);
        if !session.programs.is_running() {
            session.programs.login = None;
        }
        if let Some(statement) = outer.statement.take() {
            statement.resume(session);
        }
    }
}

fn dialect(program: &Arc<StoredProgram>) -> Dialect {
    let (mode, client, collation) = (program.sql_mode(), program.client, program.collation);
    Dialect { mode, client, collation }
}
