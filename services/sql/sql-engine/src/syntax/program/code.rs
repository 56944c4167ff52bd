//! The body of a stored program as a list of instructions.
//!
//! Loops and branches are jumps, so running a body needs no recursion. Each instruction knows the
//! variables and the handlers that are in scope there.

use super::conditions::Condition;
use crate::syntax::Statement;
use crate::syntax::column::TypeSpec;
use sql_query::schema::same_name;
use sql_types::Error;

/// A compiled body.
#[derive(Default)]
pub struct Code {
    pub instructions: Vec<Instruction>,
    /// The parameters come first.
    pub variables: Vec<Variable>,
    /// The variables that stand for columns of `NEW` and `OLD`.
    pub fields: Vec<usize>,
    pub cursors: Vec<CursorQuery>,
    pub blocks: Vec<Block>,
    /// Whether a trigger reads a column of its row, and whether it assigns one.
    pub reads_row: bool,
    pub writes_row: bool,
    /// The error that MySQL's parser has for an assignment that is understood here.
    pub refused_by_mysql: Option<Error>,
}

pub struct Instruction {
    pub op: Op,
    /// The variable that was declared last among those in scope.
    pub visible: Option<usize>,
    /// The innermost block whose handlers apply.
    pub block: Option<usize>,
    /// Where a CONTINUE handler goes on. For the test of a branch or a loop, that is after its end.
    pub resume: usize,
    /// Whether it is the test of a WHEN against the operand of CASE.
    pub compares_operand: bool,
}

pub enum Op {
    /// An ordinary statement with its text.
    Run(Box<Statement>, Vec<u8>),
    /// Without an expression, the variable becomes NULL.
    Assign(usize, Option<Expression>),
    Jump(usize),
    JumpUnless(Expression, usize),
    /// No branch of a CASE without ELSE has matched.
    CaseNotFound,
    Return(Expression),
    /// Closes a cursor that an earlier pass through its block has left open.
    DeclareCursor(usize),
    Open(usize),
    Fetch(usize, Vec<usize>),
    Close(usize),
    EndHandler,
}

/// A query with one row and one column.
pub type Expression = Box<sql_query::Statement>;

pub struct Variable {
    pub name: String,
    pub source: Source,
    /// The variable that was declared before it among those in scope.
    pub previous: Option<usize>,
}

/// What gives a variable its type.
pub enum Source {
    Declared(TypeSpec),
    /// The operand of a CASE statement.
    Case,
    Field(Row),
}

/// One of a trigger's two rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Row {
    Old,
    New,
}

pub struct CursorQuery {
    pub query: Expression,
    /// The variables that were in scope at its declaration.
    pub visible: Option<usize>,
}

/// BEGIN … END.
pub struct Block {
    pub parent: Option<usize>,
    pub handlers: Vec<Handler>,
    /// The instruction after it.
    pub end: usize,
}

pub struct Handler {
    pub conditions: Vec<Condition>,
    pub exits: bool,
    pub entry: usize,
}

impl Code {
    /// The variables in scope, from the innermost outwards.
    pub fn scope(&self, visible: Option<usize>) -> impl Iterator<Item = usize> {
        std::iter::successors(visible, |at| {
            sql_types::work::report(10);
            self.variables[*at].previous
        })
    }

    /// The variable that a name means where `visible` is the last one in scope.
    pub fn find(&self, visible: Option<usize>, path: &[&str]) -> Option<usize> {
        let is_called = |at: &usize, name| same_name(&self.variables[*at].name, name);
        match *path {
            [name] => self.scope(visible).find(|at| is_called(at, name)),
            [row, name] => {
                let row = Row::named(row)?;
                let mut fields = self.fields.iter().copied().filter(|at| is_called(at, name));
                fields
                    .find(|at| matches!(self.variables[*at].source, Source::Field(it) if it == row))
            }
            _ => None,
        }
    }
}

impl Row {
    pub(crate) fn named(word: &str) -> Option<Row> {
        [Row::Old, Row::New].into_iter().find(|row| row.name().eq_ignore_ascii_case(word))
    }

    pub fn name(self) -> &'static str {
        match self {
            Row::Old => "OLD",
            Row::New => "NEW",
        }
    }
}
