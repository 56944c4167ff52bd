//! Refuses programs and partitions that work here, but that would stop a MySQL replica.
//!
//! With `sql_log_bin = 0` and from a restore they are accepted, so that what an earlier version
//! stored can be loaded.

use crate::operation::Operation;
use crate::table_definition::partitions::clause;
use sql_engine::catalog::Catalog;
use sql_engine::syntax::Statement;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::column::{DefaultSpec, TypeSpec};
use sql_engine::syntax::cursor::Cursor;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::program::code::{Code, Op, Source};
use sql_engine::syntax::program::{self, Action, ProgramChange, Purpose};
use sql_engine::syntax::table::partition::{NewPartitions, PartitionChange, SourceSpec};
use sql_engine::syntax::varying::{is_user_variable, is_word};
use sql_query::partition::{check_bound, check_function};
use sql_query::schema::{TableName, same_name};
use sql_query::syntax::{Token, TokenWithSpan, tokenize};
use sql_types::{Collation, Error, Result, SqlMode};

/// The words that an operand follows.
const BEFORE_OPERAND: &str =
    "SELECT DISTINCT FROM WHERE HAVING ON BY AND OR NOT LIKE BETWEEN CASE WHEN THEN ELSE INTERVAL";
/// The functions whose first argument is a keyword, such as `DAY`.
const OF_KEYWORD: [&str; 4] = ["EXTRACT", "TIMESTAMPADD", "TIMESTAMPDIFF", "GET_FORMAT"];

pub fn check(op: &Operation, definition: &Definition) -> Result<()> {
    let mode = op.cx.mode;
    match definition {
        _ if !applies(op) => Ok(()),
        Definition::Program(change) => check_program(&change.action, mode),
        _ => {
            check_attributes(definition)?;
            clause(definition.changes()).map_or(Ok(()), |it| check_partitions(it, mode))
        }
    }
}

/// Fails if another program has a name that differs only in accents.
pub fn check_name(
    op: &Operation,
    catalog: &Catalog,
    change: &ProgramChange,
    name: &TableName,
) -> Result<()> {
    let (kind, new) = (change.header.kind, &name.name);
    let is_alike = |old: &str| {
        Collation::Utf8mb3GeneralCi.compare(old.as_bytes(), new.as_bytes()).is_eq()
            && !same_name(old, new)
            && !same_name(old, &change.name.name)
    };
    let mut all = catalog.programs.in_database(&name.database).filter(|it| it.kind() == kind);
    let is_new = catalog.programs.get(kind, name).is_none();
    match all.find(|it| is_new && applies(op) && is_alike(&it.name.name)) {
        Some(old) => {
            Err(Error::new(1304, format!("{} {} already exists", kind.name(), old.name.name)))
        }
        None => Ok(()),
    }
}

fn applies(op: &Operation) -> bool {
    let variables = &op.session.variables;
    variables.logs_changes && !variables.is_restoring && !op.session.replay.is_replicated()
}

fn check_attributes(definition: &Definition) -> Result<()> {
    for change in definition.changes() {
        if let Change::AddColumn(column, _) | Change::ReplaceColumn(_, column, _) = change
            && column.is_generated_late
        {
            return Err(Error::syntax("AS must come before a generated column's other attributes"));
        }
    }
    Ok(())
}

fn check_partitions(change: &PartitionChange, mode: SqlMode) -> Result<()> {
    let specs = match change {
        PartitionChange::By(spec) => {
            if let SourceSpec::Expression(text) = &spec.source {
                check_function(text, mode)?;
            }
            let Some(NewPartitions::Named(specs)) = &spec.partitions else { return Ok(()) };
            specs
        }
        PartitionChange::Add(NewPartitions::Named(specs))
        | PartitionChange::Reorganize(_, specs) => specs,
        _ => return Ok(()),
    };
    let mut bounds = specs.iter().flat_map(|it| &it.values).flatten().flatten();
    bounds.try_for_each(|text| check_bound(text, mode))
}

fn check_program(action: &Action, mode: SqlMode) -> Result<()> {
    match action {
        Action::CreateRoutine(spec) => {
            spec.returns.iter().try_for_each(check_type)?;
            if spec.returns.as_ref().is_some_and(|ty| ty.binary && ty.text.charset.is_none()) {
                return Err(Error::unsupported("BINARY with no CHARACTER SET in RETURNS"));
            }
            check_code(&spec.code, mode)
        }
        Action::CreateTrigger(spec) => check_code(&spec.code, mode),
        Action::CreateEvent(clauses) | Action::AlterEvent(clauses) => match &clauses.body {
            Some(body) => check_code(&program::compile(Purpose::Procedure, "", body, mode)?, mode),
            None => Ok(()),
        },
        Action::AlterRoutine(_) | Action::Drop => Ok(()),
    }
}

fn check_type(ty: &TypeSpec) -> Result<()> {
    if ty.text.collation.is_some() && ty.text.charset.is_none() {
        let what = "COLLATE with no CHARACTER SET in SP parameters, RETURNS, DECLARE";
        return Err(Error::unsupported(what));
    }
    Ok(())
}

fn check_code(code: &Code, mode: SqlMode) -> Result<()> {
    code.refused_by_mysql.clone().map_or(Ok(()), Err)?;
    for variable in &code.variables {
        if let Source::Declared(ty) = &variable.source {
            check_type(ty)?;
        }
    }
    for instruction in &code.instructions {
        if let Op::Run(statement, text) = &instruction.op {
            let is_local = |name: &str| code.find(instruction.visible, &[name]).is_some();
            check_statement((statement, text), &is_local, mode)?;
        }
    }
    Ok(())
}

fn check_statement(
    (statement, text): (&Statement, &[u8]),
    is_local: &dyn Fn(&str) -> bool,
    mode: SqlMode,
) -> Result<()> {
    let tokens = tokenize(text, mode)?;
    if Cursor::new(text, &tokens).sees("CHECK") {
        return Err(Error::new(1314, "CHECK is not allowed in stored procedures"));
    }
    let Statement::Definition(definition) = statement else { return Ok(()) };
    check_attributes(definition)?;
    let reads = |text: &[u8]| tokenize(text, mode).map(|it| reads_variable(&it, is_local));
    if let Definition::CreateView(view) = definition
        && reads(&view.query)?
    {
        return Err(Error::new(1351, "View's SELECT contains a variable or parameter"));
    }
    for change in definition.changes() {
        let (Change::AddColumn(column, _) | Change::ReplaceColumn(_, column, _)) = change else {
            continue;
        };
        let (text, code, what) = match (&column.generated, &column.default) {
            (Some(text), _) => (text, 3102, "Expression of generated"),
            (_, Some(DefaultSpec::Expression(text))) => (text, 3769, "Default value expression of"),
            _ => continue,
        };
        if reads(text)? {
            let message = format!("{what} column '{}' names a variable.", column.name);
            return Err(Error::new(code, message));
        }
    }
    Ok(())
}

/// Whether a variable stands where an operand does.
fn reads_variable(tokens: &[TokenWithSpan], is_local: &dyn Fn(&str) -> bool) -> bool {
    let starts_operand = |before: &TokenWithSpan| match before.token {
        Token::Word(_) => BEFORE_OPERAND.split(' ').any(|word| is_word(before, word)),
        Token::Period | Token::RParen | Token::Number(_) | Token::SingleQuotedString(_) => false,
        _ => true,
    };
    tokens.iter().zip(listed_names(tokens)).enumerate().any(|(at, (token, is_listed))| {
        let next = tokens.get(at + 1).map(|it| &it.token);
        let is_keyword = matches!(next, Some(Token::SingleQuotedString(_)))
            && ["DATE", "TIME", "TIMESTAMP"].iter().any(|word| is_word(token, word))
            || at >= 2 && OF_KEYWORD.iter().any(|name| is_word(&tokens[at - 2], name));
        is_user_variable(token)
            || matches!(&token.token, Token::Word(word) if is_local(&word.value))
                && !is_keyword
                && !is_listed
                && !matches!(next, Some(Token::Period | Token::LParen))
                && tokens[..at].last().is_none_or(starts_operand)
    })
}

/// For each token, whether it begins an item in a list of tables, or in a list that belongs to one.
fn listed_names(tokens: &[TokenWithSpan]) -> impl Iterator<Item = bool> {
    let (mut outer, mut is_query, mut in_list, mut is_next) = (Vec::new(), false, false, false);
    tokens.iter().map(move |token| {
        let is_listed = std::mem::take(&mut is_next);
        let is_any = |words: &str| words.split(' ').any(|word| is_word(token, word));
        match token.token {
            Token::LParen => {
                outer.push((is_query, in_list));
                (is_query, in_list, is_next) = (false, is_listed, is_listed);
            }
            Token::RParen => (is_query, in_list) = outer.pop().unwrap_or_default(),
            Token::Comma => is_next = in_list,
            _ if is_any("SELECT") => (is_query, in_list) = (true, false),
            _ if is_any("WHERE GROUP HAVING ORDER LIMIT") => in_list = false,
            _ if is_query && is_any("FROM") || is_any("JOIN WITH") => {
                (in_list, is_next) = (true, true)
            }
            _ => is_next = in_list && is_any("USING INDEX KEY PARTITION"),
        }
        is_listed
    })
}
