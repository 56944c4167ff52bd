//! Compiles blocks, branches and loops. `declarations` and `simple` have the other statements.

use super::code::{Block, Code, Expression, Instruction, Op, Source, Variable};
use super::conditions::Condition;
use super::{Parameter, Purpose, expression_before, value_query};
use crate::syntax::cursor::Cursor;
use sql_query::schema::same_name;
use sql_query::syntax::Token;
use sql_types::{Error, Result, SqlMode};

/// How deep statements may nest.
const DEPTH_MAX: usize = 128;
/// How many variables, conditions, cursors and handlers a body may have together.
const DECLARATIONS_MAX: usize = 10_000;

pub struct Compiler<'c, 'a> {
    pub cursor: &'c mut Cursor<'a>,
    pub mode: SqlMode,
    pub purpose: Purpose,
    pub code: Code,
    pub scope: Scope,
    /// The labels around the next statement, innermost last.
    pub labels: Vec<Label>,
    depth: usize,
    declarations: usize,
}

/// What has been declared around the next statement.
#[derive(Default)]
pub struct Scope {
    pub visible: Option<usize>,
    pub block: Option<usize>,
    pub conditions: Vec<(String, Condition)>,
    pub cursors: Vec<(String, usize)>,
}

pub struct Label {
    name: String,
    /// Where ITERATE goes, if it is a loop's.
    start: Option<usize>,
    /// The jumps of LEAVE.
    exits: Vec<usize>,
}

/// Compiles the statement that comes next.
pub fn compile(
    cursor: &mut Cursor,
    purpose: Purpose,
    parameters: Vec<Parameter>,
    mode: SqlMode,
) -> Result<Code> {
    let (code, scope, labels, depth, declarations) = Default::default();
    let mut compiler = Compiler { cursor, mode, purpose, code, scope, labels, depth, declarations };
    for Parameter { name, ty, .. } in parameters {
        if compiler.code.find(compiler.scope.visible, &[&name]).is_some() {
            return Err(Error::new(1330, format!("Duplicate parameter: {name}")));
        }
        compiler.declare(name, Source::Declared(ty))?;
    }
    compiler.statement().map(|()| compiler.code)
}

impl Compiler<'_, '_> {
    pub fn statement(&mut self) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(too_complex(DEPTH_MAX, "levels of statements"));
        }
        self.depth += 1;
        let result = sql_query::with_stack(|| self.labeled());
        self.depth -= 1;
        result
    }

    /// Adds an instruction, and returns its position.
    pub fn emit(&mut self, op: Op) -> usize {
        let (at, Scope { visible, block, .. }) = (self.here(), &self.scope);
        let (visible, block, resume) = (*visible, *block, at + 1);
        let instruction = Instruction { op, visible, block, resume, compares_operand: false };
        self.code.instructions.push(instruction);
        at
    }

    pub fn here(&self) -> usize {
        self.code.instructions.len()
    }

    /// Lets a jump lead to the next instruction.
    pub fn land(&mut self, jump: usize) {
        let here = self.here();
        if let Op::Jump(to) | Op::JumpUnless(_, to) = &mut self.code.instructions[jump].op {
            *to = here;
        }
    }

    /// Adds a variable and brings it into scope.
    pub fn declare(&mut self, name: String, source: Source) -> Result<usize> {
        self.count_declaration()?;
        self.code.variables.push(Variable { name, source, previous: self.scope.visible });
        Ok(*self.scope.visible.insert(self.code.variables.len() - 1))
    }

    pub fn count_declaration(&mut self) -> Result<()> {
        self.declarations += 1;
        match self.declarations > DECLARATIONS_MAX {
            true => Err(too_complex(DECLARATIONS_MAX, "declarations")),
            false => Ok(()),
        }
    }

    /// An expression that ends before one of these keywords, or with its statement.
    pub fn expression(&mut self, ends: &[&str]) -> Result<Expression> {
        let text = self.operand(ends)?;
        value_query(&text, self.mode)
    }

    /// The text of such an expression.
    pub fn operand(&mut self, ends: &[&str]) -> Result<Vec<u8>> {
        let start = self.cursor.clone();
        let is_default = start.sees("DEFAULT") && start.peek_at(1) != &Token::LParen;
        if is_default || start.sees("SELECT") || start.sees("WITH") {
            self.code.refused_by_mysql.get_or_insert_with(|| start.error());
        }
        let text = expression_before(self.cursor, ends)?;
        self.note_names(start).map(|()| text)
    }

    fn labeled(&mut self) -> Result<()> {
        if !(self.cursor.sees_identifier() && self.cursor.peek_at(1) == &Token::Colon) {
            return self.unlabeled();
        }
        let name = self.cursor.identifier()?;
        self.cursor.advance();
        if self.labels.iter().any(|it| same_name(&it.name, &name)) {
            return Err(Error::new(1309, format!("Redefining label {name}")));
        }
        let kind = self.cursor.clone().expect_any(&["BEGIN", "LOOP", "WHILE", "REPEAT"])?;
        let start = (kind != "BEGIN").then(|| self.here());
        self.labels.push(Label { name: name.clone(), start, exits: Vec::new() });
        self.unlabeled()?;
        let exits = self.labels.pop().map(|label| label.exits).unwrap_or_default();
        exits.into_iter().for_each(|jump| self.land(jump));
        match self.cursor.sees_identifier().then(|| self.cursor.identifier()).transpose()? {
            Some(end) if !same_name(&end, &name) => {
                Err(Error::new(1310, format!("End-label {end} without match")))
            }
            _ => Ok(()),
        }
    }

    fn unlabeled(&mut self) -> Result<()> {
        let keywords = ["BEGIN", "IF", "CASE", "LOOP", "WHILE", "REPEAT", "LEAVE", "ITERATE"];
        match self.cursor.take_any(&keywords) {
            Some("BEGIN") => self.block(),
            Some("IF") => self.branches(None, "ELSEIF", "END IF"),
            Some("CASE") => self.case(),
            Some(verb @ ("LEAVE" | "ITERATE")) => self.jump(verb),
            Some(kind) => self.repetition(kind),
            None => self.simple(),
        }
    }

    /// One or more statements, up to one of these keywords.
    fn statements(&mut self, ends: &[&str]) -> Result<()> {
        loop {
            self.statement()?;
            self.cursor.expect_token(&Token::SemiColon)?;
            if ends.iter().any(|end| self.cursor.sees(end)) {
                return Ok(());
            }
        }
    }

    fn block(&mut self) -> Result<()> {
        let (visible, parent) = (self.scope.visible, self.scope.block);
        let (conditions, cursors) = (self.scope.conditions.len(), self.scope.cursors.len());
        let block = self.code.blocks.len();
        self.code.blocks.push(Block { parent, handlers: Vec::new(), end: 0 });
        self.declarations(block)?;
        self.scope.block = Some(block);
        if !self.cursor.sees("END") {
            self.statements(&["END"])?;
        }
        self.code.blocks[block].end = self.here();
        (self.scope.visible, self.scope.block) = (visible, parent);
        self.scope.conditions.truncate(conditions);
        self.scope.cursors.truncate(cursors);
        self.cursor.expect("END")
    }

    fn case(&mut self) -> Result<()> {
        if self.cursor.take("WHEN") {
            return self.branches(None, "WHEN", "END CASE");
        }
        let (visible, value) = (self.scope.visible, self.expression(&["WHEN"])?);
        let name = format!("operand of CASE {}", self.here());
        let operand = self.declare(name.clone(), Source::Case)?;
        let assignment = self.emit(Op::Assign(operand, Some(value)));
        self.cursor.expect("WHEN")?;
        self.branches(Some(&name), "WHEN", "END CASE")?;
        self.code.instructions[assignment].resume = self.here();
        self.scope.visible = visible;
        Ok(())
    }

    /// The branches of IF or CASE, from the first test on. `next` begins each further test.
    fn branches(&mut self, operand: Option<&str>, next: &str, end: &str) -> Result<()> {
        let (mut tests, mut exits) = (Vec::new(), Vec::new());
        while tests.is_empty() || self.cursor.take(next) {
            let mut text = self.operand(&["THEN"])?;
            if let Some(operand) = operand {
                text = [b"`", operand.as_bytes(), b"` = (", &text, b")"].concat();
            }
            let test = self.emit(jump_unless(value_query(&text, self.mode)?, 0));
            self.code.instructions[test].compares_operand = operand.is_some();
            tests.push(test);
            self.cursor.expect("THEN")?;
            self.statements(&[next, "ELSE", "END"])?;
            exits.push(self.emit(Op::Jump(0)));
            self.land(test);
        }
        if self.cursor.take("ELSE") {
            self.statements(&["END"])?;
        } else if next == "WHEN" {
            self.emit(Op::CaseNotFound);
        }
        let here = self.here();
        tests.into_iter().for_each(|test| self.code.instructions[test].resume = here);
        exits.into_iter().for_each(|jump| self.land(jump));
        self.cursor.expect(end)
    }

    fn repetition(&mut self, kind: &str) -> Result<()> {
        let (start, mut test) = (self.here(), None);
        if kind == "WHILE" {
            let condition = self.expression(&["DO"])?;
            test = Some(self.emit(jump_unless(condition, 0)));
            self.cursor.expect("DO")?;
        }
        self.statements(&["END", "UNTIL"])?;
        if kind == "REPEAT" {
            self.cursor.expect("UNTIL")?;
            let condition = self.expression(&["END REPEAT"])?;
            self.emit(jump_unless(condition, start));
        } else {
            self.emit(Op::Jump(start));
        }
        if let Some(test) = test {
            self.land(test);
            self.code.instructions[test].resume = self.here();
        }
        self.cursor.expect("END")?;
        self.cursor.expect(kind)
    }

    fn jump(&mut self, verb: &str) -> Result<()> {
        let (name, here) = (self.cursor.identifier()?, self.here());
        let target = match self.labels.iter_mut().find(|it| same_name(&it.name, &name)) {
            Some(label) if verb == "LEAVE" => {
                label.exits.push(here);
                0
            }
            Some(Label { start: Some(start), .. }) => *start,
            _ => return Err(Error::new(1308, format!("{verb} with no matching label: {name}"))),
        };
        self.emit(Op::Jump(target));
        Ok(())
    }
}

fn too_complex(limit: usize, what: &str) -> Error {
    Error::new(1436, format!("The stored program has more than {limit} {what}; split it"))
}

fn jump_unless(mut condition: Expression, to: usize) -> Op {
    *condition = condition.for_condition();
    Op::JumpUnless(condition, to)
}
