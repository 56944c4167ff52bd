//! Compiles the statements of a body that contain no others, and says where each is allowed.

use super::code::{Expression, Op, Row, Source, Variable};
use super::compiler::Compiler;
use super::conditions::{Condition, Raised, Target};
use super::{Kind, Purpose, header, value_query};
use crate::syntax::cursor::Cursor;
use crate::syntax::definition::Definition;
use crate::syntax::set::Assignment;
use crate::syntax::{self, Control, Statement};
use sql_query::syntax::Token;
use sql_query::{Timing, TriggerEvent};
use sql_types::{Error, Result};

const SCOPES: &[&str] = &["GLOBAL", "PERSIST", "SESSION", "LOCAL"];
/// The forms of SET that are not a list of assignments.
const WHOLE: &[&str] = &["TRANSACTION", "PASSWORD", "ROLE", "DEFAULT ROLE", "RESOURCE GROUP"];
/// The reserved words that SET takes for these texts.
const TEXTS: &[&str] = &["ON", "ALL", "binary", "ROW", "SYSTEM"];

impl Compiler<'_, '_> {
    pub fn simple(&mut self) -> Result<()> {
        if let Some(verb) = self.cursor.take_any(&["OPEN", "FETCH", "CLOSE"]) {
            return self.use_cursor(verb);
        } else if self.cursor.take("RETURN") {
            if self.purpose != Purpose::Function {
                return Err(Error::new(1313, "RETURN is only allowed in a FUNCTION"));
            }
            let value = self.expression(&[])?;
            self.emit(Op::Return(value));
            return Ok(());
        } else if self.sees_assignments() {
            return self.assignments();
        }
        let (statement, text) = self.ordinary()?;
        self.run(statement, text)
    }

    /// A statement that may also stand outside of a program, with its text.
    pub fn ordinary(&mut self) -> Result<(Statement, Vec<u8>)> {
        let start = self.cursor.clone();
        let mut has_body = false;
        while !matches!(self.cursor.peek(), Token::SemiColon | Token::EOF) {
            has_body |= self.cursor.sees("DO");
            self.cursor.advance();
        }
        check_allowed(&start, has_body)?;
        let text = self.cursor.text_since(&start);
        if text.is_empty() {
            return Err(start.error());
        }
        self.note_names(start)?;
        Ok((syntax::parse_in(&text, self.mode, self.cursor.grammar())?, text))
    }

    /// Checks the names from `from` up to the cursor, and notes the columns of `NEW` and `OLD`.
    pub fn note_names(&mut self, mut from: Cursor) -> Result<()> {
        let mut defines_columns = from.sees("CREATE") || from.sees("ALTER");
        while from.position() < self.cursor.position() {
            defines_columns &= !from.sees("SELECT");
            if !defines_columns {
                self.check_default(&from);
            }
            if matches!(from.peek(), Token::Placeholder(_)) {
                return Err(from.error());
            } else if from.take("LIMIT") {
                self.check_limit(&mut from)?;
            } else if from.take_token(&Token::Period) {
                from.advance();
            } else if self.field(&mut from)?.is_some() {
                self.code.reads_row = true;
            } else {
                from.advance();
            }
        }
        Ok(())
    }

    /// MySQL takes the name in `DEFAULT(name)` for the variable, and refuses that.
    fn check_default(&mut self, at: &Cursor) {
        if let (Token::LParen, Token::Word(name), Token::RParen) =
            (at.peek_at(1), at.peek_at(2), at.peek_at(3))
            && at.sees("DEFAULT")
            && self.code.find(self.scope.visible, &[&name.value]).is_some()
        {
            let error = Error::new(1166, format!("Incorrect column name '{}'", name.value));
            self.code.refused_by_mysql.get_or_insert(error);
        }
    }

    fn check_limit(&self, cursor: &mut Cursor) -> Result<()> {
        loop {
            if cursor.sees_identifier() {
                let variable = self.declared(&cursor.clone().identifier()?)?;
                let source = &self.code.variables[variable].source;
                let is_integer = |kind| sql_types::Type::new(kind).is_integer();
                if !matches!(source, Source::Declared(ty) if is_integer(ty.kind)) {
                    return Err(cursor.error());
                }
            } else if !matches!(cursor.peek(), Token::Number(_)) {
                return Ok(());
            }
            cursor.advance();
            if !cursor.take_token(&Token::Comma) && !cursor.take("OFFSET") {
                return Ok(());
            }
        }
    }

    /// Reads `NEW.column` or `OLD.column` in a trigger, and returns its variable.
    fn field(&mut self, cursor: &mut Cursor) -> Result<Option<(Row, usize)>> {
        let Purpose::Trigger(_, event) = self.purpose else { return Ok(None) };
        let mut ahead = cursor.clone();
        let row = ahead.sees_identifier().then(|| ahead.word().ok()).flatten();
        let row = row.as_deref().and_then(Row::named).filter(|_| ahead.take_token(&Token::Period));
        let (Some(row), Ok(name)) = (row, ahead.word()) else { return Ok(None) };
        if matches!(ahead.peek(), Token::Period | Token::LParen) {
            return Ok(None);
        }
        if let (Row::Old, TriggerEvent::Insert) | (Row::New, TriggerEvent::Delete) = (row, event) {
            let (row, event) = (row.name(), super::event_name(event));
            return Err(Error::new(1363, format!("There is no {row} row in on {event} trigger")));
        }
        *cursor = ahead;
        if let Some(known) = self.code.find(None, &[row.name(), &name]) {
            return Ok(Some((row, known)));
        }
        self.count_declaration()?;
        self.code.fields.push(self.code.variables.len());
        self.code.variables.push(Variable { name, source: Source::Field(row), previous: None });
        Ok(Some((row, self.code.variables.len() - 1)))
    }

    fn sees_assignments(&self) -> bool {
        let mut ahead = self.cursor.clone();
        if !ahead.take("SET") {
            return false;
        }
        let is_local = self.local(&ahead).is_some();
        ahead.take_any(SCOPES);
        is_local || ahead.take_any(WHOLE).is_none()
    }

    /// The variable in scope that the next token names.
    fn local(&self, cursor: &Cursor) -> Option<usize> {
        let name = cursor.sees_identifier().then(|| cursor.clone().word().ok())??;
        self.code.find(self.scope.visible, &[&name])
    }

    /// Each assignment of SET becomes an instruction, so it sees those before it.
    fn assignments(&mut self) -> Result<()> {
        self.cursor.expect("SET")?;
        if self.cursor.sees("PASSWORD") {
            let error = self.cursor.error();
            self.code.refused_by_mysql.get_or_insert(error);
        }
        let mut scope = "";
        loop {
            match self.assigned_variable()? {
                Some(variable) => {
                    if !self.cursor.take_token(&Token::Assignment) {
                        self.cursor.expect_token(&Token::Eq)?;
                    }
                    let value = self.assigned_value()?;
                    self.emit(Op::Assign(variable, Some(value)));
                }
                None => self.other_assignment(&mut scope)?,
            }
            if !self.cursor.take_token(&Token::Comma) {
                return Ok(());
            }
        }
    }

    fn assigned_value(&mut self) -> Result<Expression> {
        let is_alone =
            matches!(self.cursor.peek_at(1), Token::Comma | Token::SemiColon | Token::EOF);
        if is_alone && let Some(text) = self.cursor.take_any(TEXTS) {
            return value_query(format!("'{text}'").as_bytes(), self.mode);
        }
        self.expression(&[])
    }

    fn assigned_variable(&mut self) -> Result<Option<usize>> {
        let mut ahead = self.cursor.clone();
        let Some((row, variable)) = self.field(&mut ahead)? else {
            let is_assigned = matches!(ahead.peek_at(1), Token::Eq | Token::Assignment);
            let local = self.local(&ahead).filter(|_| is_assigned);
            return Ok(local.inspect(|_| self.cursor.advance()));
        };
        if row == Row::Old {
            return Err(Error::new(1362, "Updating of OLD row is not allowed in trigger"));
        } else if matches!(self.purpose, Purpose::Trigger(Timing::After, _)) {
            return Err(Error::new(1362, "Updating of NEW row is not allowed in after trigger"));
        }
        (*self.cursor, self.code.writes_row) = (ahead, true);
        Ok(Some(variable))
    }

    /// The assignment of a user or system variable. A keyword for the scope holds for later ones.
    fn other_assignment(&mut self, scope: &mut &'static str) -> Result<()> {
        *scope = self.cursor.take_any(SCOPES).unwrap_or(scope);
        let start = self.cursor.clone();
        let has_scope =
            start.sees_identifier() && matches!(start.peek_at(1), Token::Eq | Token::Assignment);
        let mut text = self.cursor.list_item()?;
        self.note_names(start.clone())?;
        // SET takes a single word for a text, as in `SET autocommit = OFF`.
        let mut last = start.clone();
        while last.position() + 2 < self.cursor.position() {
            last.advance();
        }
        let assigns = last.take_token(&Token::Eq) || last.take_token(&Token::Assignment);
        if assigns && self.local(&last).is_some() {
            let value = self.cursor.text_since(&last);
            text = [&last.text_since(&start)[..], b" (", &value, b")"].concat();
        }
        let scope = if has_scope { scope.as_bytes() } else { b"" };
        let text = [b"SET ", scope, b" ", &text].concat();
        self.run(syntax::parse_in(&text, self.mode, self.cursor.grammar())?, text)
    }

    fn run(&mut self, mut statement: Statement, text: Vec<u8>) -> Result<()> {
        match self.purpose {
            Purpose::Function => check_within_statement(&statement, Kind::Function)?,
            Purpose::Trigger(..) => check_within_statement(&statement, Kind::Trigger)?,
            Purpose::Procedure => {}
        }
        match &mut statement {
            Statement::Query(query) => {
                query.locals_assigned().try_for_each(|name| self.declared(name).map(drop))?;
            }
            Statement::Diagnostics(get) => {
                for (target, _) in &get.items {
                    if let Target::Local(path) = target {
                        self.declared(&path.join("."))?;
                    }
                }
            }
            Statement::Signal(signal) => {
                if let Raised::Named(name) = &signal.raised {
                    let Condition::State(state) = self.named_condition(name)? else {
                        let message = "SIGNAL/RESIGNAL can only use a CONDITION defined with \
                                       SQLSTATE";
                        return Err(Error::new(1646, message));
                    };
                    signal.raised = Raised::State(state);
                }
            }
            _ => {}
        }
        self.emit(Op::Run(Box::new(statement), text));
        Ok(())
    }
}

/// Fails if a statement cannot run within another one, as those of functions and triggers do.
pub fn check_within_statement(statement: &Statement, kind: Kind) -> Result<()> {
    let forbidden = |what| format!("{what} is not allowed in stored function or trigger");
    let result_set = || {
        let noun = kind.name().to_lowercase();
        Error::new(1415, format!("Not allowed to return a result set from a {noun}"))
    };
    let sets_autocommit =
        |it: &Assignment| matches!(it, Assignment::System(_, name, _) if name == "autocommit");
    match statement {
        Statement::Query(query) if query.returns_rows() => Err(result_set()),
        Statement::Show(_) | Statement::Maintain(..) => Err(result_set()),
        Statement::Set(all) if all.iter().any(sets_autocommit) => {
            Err(Error::new(1445, "Not allowed to set autocommit from a stored function or trigger"))
        }
        Statement::Prepare { .. } | Statement::Execute { .. } | Statement::Deallocate(_) => {
            Err(Error::new(1336, forbidden("Dynamic SQL")))
        }
        Statement::Flush | Statement::LockAll => Err(Error::new(1336, forbidden("FLUSH"))),
        Statement::Definition(Definition::CreateTable(table)) if table.temporary => Ok(()),
        Statement::Definition(Definition::DropTables { temporary: true, .. })
        | Statement::Transaction(
            Control::Savepoint(_) | Control::RollbackTo(_) | Control::Release(_),
        )
        | Statement::Nothing
        | Statement::Query(_)
        | Statement::Set(_)
        | Statement::Kill { .. }
        | Statement::Call(_)
        | Statement::Signal(_)
        | Statement::Diagnostics(_) => Ok(()),
        _ => Err(Error::new(1422, forbidden("Explicit or implicit commit") + ".")),
    }
}

/// Fails if no body may have the statement that begins here. This also keeps bodies from nesting.
fn check_allowed(start: &Cursor, has_body: bool) -> Result<()> {
    let mut cursor = start.clone();
    let verbs = ["USE", "LOCK", "UNLOCK", "LOAD DATA", "ALTER VIEW"];
    if let Some(verb) = cursor.take_any(&verbs) {
        return Err(Error::new(1314, format!("{verb} is not allowed in stored procedures")));
    }
    let Ok(Some(header)) = header(&mut cursor) else { return Ok(()) };
    let kind = header.kind.name();
    match (header.verb, header.kind) {
        ("CREATE" | "ALTER", Kind::Event) if has_body => Err(Error::new(
            1576,
            "Recursion of EVENT DDL statements is forbidden when body is present",
        )),
        (_, Kind::Event) | ("DROP", Kind::Trigger) => Ok(()),
        ("CREATE", _) => Err(Error::new(
            1303,
            format!("Can't create a {kind} from within another stored routine"),
        )),
        _ => Err(Error::new(
            1357,
            format!("Can't drop or alter a {kind} from within another stored routine"),
        )),
    }
}
