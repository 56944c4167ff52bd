//! Compiles DECLARE, and the statements that use cursors.

use super::code::{CursorQuery, Handler, Op, Source};
use super::compiler::Compiler;
use super::conditions::{self, Condition};
use super::{value_query, variable_type};
use crate::syntax::Statement;
use crate::syntax::cursor::Cursor;
use sql_query::schema::same_name;
use sql_query::syntax::Token;
use sql_types::{Error, Result};

/// The kinds of declarations, in the order that a block must have them in.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Section {
    Variables,
    Cursors,
    Handlers,
}

impl Compiler<'_, '_> {
    /// The declarations at the beginning of a block. Its own handlers do not apply to them.
    pub fn declarations(&mut self, block: usize) -> Result<()> {
        let first_variable = self.code.variables.len();
        let (conditions, cursors) = (self.scope.conditions.len(), self.scope.cursors.len());
        let mut reached = Section::Variables;
        while self.cursor.take("DECLARE") {
            let mut second = self.cursor.clone();
            second.advance();
            let section = match second.take_any(&["HANDLER FOR", "CURSOR FOR", "CONDITION FOR"]) {
                Some("HANDLER FOR") => self.handler(block).map(|()| Section::Handlers),
                Some("CURSOR FOR") => self.cursor_query(cursors).map(|()| Section::Cursors),
                Some(_) => self.condition(conditions).map(|()| Section::Variables),
                None => self.variables(first_variable).map(|()| Section::Variables),
            }?;
            if section < reached && section == Section::Cursors {
                return Err(Error::new(1338, "Cursor declaration after handler declaration"));
            } else if section < reached {
                let message = "Variable or condition declaration after cursor or handler \
                               declaration";
                return Err(Error::new(1337, message));
            }
            reached = section;
            self.cursor.expect_token(&Token::SemiColon)?;
        }
        Ok(())
    }

    /// What follows OPEN, FETCH or CLOSE.
    pub fn use_cursor(&mut self, verb: &str) -> Result<()> {
        if verb == "FETCH" {
            self.cursor.take_any(&["NEXT FROM", "FROM"]);
        }
        let name = self.cursor.identifier()?;
        let undefined = || Error::new(1324, format!("Undefined CURSOR: {name}"));
        let at = *find(&self.scope.cursors, &name).ok_or_else(undefined)?;
        let op = match verb {
            "OPEN" => Op::Open(at),
            "CLOSE" => Op::Close(at),
            _ => {
                self.cursor.expect("INTO")?;
                let names = self.cursor.list(Cursor::identifier)?;
                Op::Fetch(at, names.iter().map(|it| self.declared(it)).collect::<Result<_>>()?)
            }
        };
        self.emit(op);
        Ok(())
    }

    /// The variable of this name, which must be in scope.
    pub fn declared(&self, name: &str) -> Result<usize> {
        self.code.find(self.scope.visible, &[name]).ok_or_else(|| super::undeclared(name))
    }

    /// The condition of this name, which must be in scope.
    pub fn named_condition(&self, name: &str) -> Result<Condition> {
        find(&self.scope.conditions, name).cloned().ok_or_else(|| conditions::undefined(name))
    }

    /// `first` is the first variable that the block may have declared.
    fn variables(&mut self, first: usize) -> Result<()> {
        let names = self.cursor.list(Cursor::identifier)?;
        let (ty, mut default) = (variable_type(self.cursor, self.mode)?, None);
        if self.cursor.take("DEFAULT") {
            default = Some(self.operand(&[])?);
        }
        // The default does not see the new variables.
        let outside = self.scope.visible;
        for name in names {
            if self.code.find(self.scope.visible, &[&name]).is_some_and(|at| at >= first) {
                return Err(Error::new(1331, format!("Duplicate variable: {name}")));
            }
            let value = default.as_ref().map(|text| value_query(text, self.mode)).transpose()?;
            let variable = self.declare(name, Source::Declared(ty.clone()))?;
            let assignment = self.emit(Op::Assign(variable, value));
            self.code.instructions[assignment].visible = outside;
        }
        Ok(())
    }

    fn condition(&mut self, first: usize) -> Result<()> {
        self.count_declaration()?;
        let name = self.cursor.identifier()?;
        if find(&self.scope.conditions[first..], &name).is_some() {
            return Err(Error::new(1332, format!("Duplicate condition: {name}")));
        }
        self.cursor.expect("CONDITION FOR")?;
        self.scope.conditions.push((name, conditions::value(self.cursor)?));
        Ok(())
    }

    fn cursor_query(&mut self, first: usize) -> Result<()> {
        self.count_declaration()?;
        let name = self.cursor.identifier()?;
        if find(&self.scope.cursors[first..], &name).is_some() {
            return Err(Error::new(1333, format!("Duplicate cursor: {name}")));
        }
        self.cursor.expect("CURSOR FOR")?;
        let start = self.cursor.clone();
        let query = match self.ordinary()?.0 {
            Statement::Query(query) if query.has_into() => {
                return Err(Error::new(1323, "Cursor SELECT must not have INTO"));
            }
            Statement::Query(query) if query.returns_rows() && !query.explains() => query,
            _ => return Err(start.error()),
        };
        let at = self.code.cursors.len();
        self.code.cursors.push(CursorQuery { query, visible: self.scope.visible });
        self.scope.cursors.push((name, at));
        self.emit(Op::DeclareCursor(at));
        Ok(())
    }

    fn handler(&mut self, block: usize) -> Result<()> {
        let exits = self.cursor.expect_any(&["CONTINUE", "EXIT"])? == "EXIT";
        self.cursor.expect("HANDLER FOR")?;
        let mut conditions = Vec::new();
        while conditions.is_empty() || self.cursor.take_token(&Token::Comma) {
            self.count_declaration()?;
            let condition = self.handled_condition()?;
            let others = self.code.blocks[block].handlers.iter().flat_map(|it| &it.conditions);
            if others.chain(&conditions).any(|it| *it == condition) {
                return Err(Error::new(1413, "Duplicate handler declared in the same block"));
            }
            conditions.push(condition);
        }
        let skip = self.emit(Op::Jump(0));
        self.code.blocks[block].handlers.push(Handler { conditions, exits, entry: skip + 1 });
        // A handler cannot leave or repeat the statements around it.
        let labels = std::mem::take(&mut self.labels);
        self.statement()?;
        self.labels = labels;
        self.emit(Op::EndHandler);
        self.land(skip);
        Ok(())
    }

    fn handled_condition(&mut self) -> Result<Condition> {
        match self.cursor.take_any(&["SQLWARNING", "NOT FOUND", "SQLEXCEPTION"]) {
            Some("SQLWARNING") => Ok(Condition::Warning),
            Some("NOT FOUND") => Ok(Condition::NotFound),
            Some(_) => Ok(Condition::Exception),
            None if self.cursor.sees_identifier() => {
                let name = self.cursor.identifier()?;
                self.named_condition(&name)
            }
            None => conditions::value(self.cursor),
        }
    }
}

/// The innermost declaration of a name.
fn find<'a, T>(declared: &'a [(String, T)], name: &str) -> Option<&'a T> {
    sql_types::work::report(10 * declared.len());
    declared.iter().rev().find(|(known, _)| same_name(known, name)).map(|(_, it)| it)
}
