//! PARTITION BY, and the clauses of ALTER TABLE that manage partitions.

use crate::syntax::cursor::Cursor;
use sql_query::partition::Method;
use sql_query::syntax::Token;
use sql_types::{Error, Result};

/// MySQL's limit on the columns of COLUMNS and KEY.
const COLUMNS_MAX: usize = 16;

/// What a statement does to the partitions of a table.
pub enum PartitionChange {
    By(PartitioningSpec),
    Remove,
    Add(NewPartitions),
    Drop(Vec<String>),
    /// No names stand for ALL, here and in `Rebuild`.
    Truncate(Vec<String>),
    Rebuild(Vec<String>),
    Coalesce(u64),
    Reorganize(Vec<String>, Vec<PartitionSpec>),
}

pub struct PartitioningSpec {
    pub method: Method,
    pub source: SourceSpec,
    /// Without any, there is one.
    pub partitions: Option<NewPartitions>,
}

pub enum SourceSpec {
    Expression(Vec<u8>),
    Columns(Vec<String>),
}

pub enum NewPartitions {
    Counted(u64),
    Named(Vec<PartitionSpec>),
}

pub struct PartitionSpec {
    pub name: String,
    /// `Range` for VALUES LESS THAN, and `List` for VALUES IN.
    pub method: Option<Method>,
    /// The texts of the tuples' expressions. `None` stands for MAXVALUE.
    pub values: Vec<Vec<Option<Vec<u8>>>>,
    pub comment: String,
}

/// Reads PARTITION BY or REMOVE PARTITIONING, if one comes next. They follow all other clauses.
pub(crate) fn ending(cursor: &mut Cursor) -> Result<Option<PartitionChange>> {
    if cursor.take("REMOVE PARTITIONING") {
        return Ok(Some(PartitionChange::Remove));
    }
    cursor.take("PARTITION BY").then(|| partitioning(cursor).map(PartitionChange::By)).transpose()
}

/// Reads a clause such as ADD PARTITION, if one comes next. It excludes other changes.
pub(crate) fn command(cursor: &mut Cursor) -> Result<Option<PartitionChange>> {
    let verb = cursor.keyword();
    if verb.is_empty() || !cursor.take(&format!("{verb} PARTITION")) {
        return Ok(None);
    }
    cursor.take_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]).map_or(Ok(()), |word| {
        Err(Error::unsupported(format!("{word} for partitions; use SET sql_log_bin = 0")))
    })?;
    let some = |cursor: &mut Cursor| match cursor.take("ALL") {
        true => Ok(Vec::new()),
        false => cursor.list(Cursor::identifier),
    };
    Ok(Some(match &*verb {
        "ADD" if cursor.take("PARTITIONS") => {
            PartitionChange::Add(NewPartitions::Counted(cursor.number()?))
        }
        "ADD" => PartitionChange::Add(NewPartitions::Named(cursor.group(definition)?)),
        "DROP" => PartitionChange::Drop(cursor.list(Cursor::identifier)?),
        "TRUNCATE" => PartitionChange::Truncate(some(cursor)?),
        "REBUILD" => PartitionChange::Rebuild(some(cursor)?),
        "COALESCE" => PartitionChange::Coalesce(cursor.number()?),
        "REORGANIZE" => {
            let names = cursor.list(Cursor::identifier)?;
            cursor.expect("INTO")?;
            PartitionChange::Reorganize(names, cursor.group(definition)?)
        }
        "ANALYZE" | "CHECK" | "OPTIMIZE" | "REPAIR" => {
            return Err(Error::unsupported(format!("{verb} PARTITION; use {verb} TABLE")));
        }
        "EXCHANGE" | "DISCARD" | "IMPORT" => {
            return Err(Error::unsupported(format!("{verb} PARTITION")));
        }
        _ => return Err(cursor.error()),
    }))
}

fn partitioning(cursor: &mut Cursor) -> Result<PartitioningSpec> {
    let kind = cursor.expect_any(&["RANGE", "LIST", "HASH", "KEY", "LINEAR HASH", "LINEAR KEY"])?;
    let method = match kind {
        "RANGE" => Method::Range,
        "LIST" => Method::List,
        "HASH" | "KEY" => Method::Hash,
        _ => Method::LinearHash,
    };
    let is_key = kind.ends_with("KEY");
    if is_key && cursor.take("ALGORITHM") && cursor.skip_equals().number()? != 2 {
        return Err(Error::unsupported("PARTITION BY KEY with another ALGORITHM than 2"));
    }
    let source = if is_key && cursor.peek_at(1) == &Token::RParen {
        cursor.expect_token(&Token::LParen)?;
        cursor.advance();
        SourceSpec::Columns(Vec::new())
    } else if is_key || !kind.ends_with("HASH") && cursor.take_any(&["COLUMNS", "FIELDS"]).is_some()
    {
        SourceSpec::Columns(columns(cursor)?)
    } else {
        SourceSpec::Expression(cursor.parenthesized()?)
    };
    let count = cursor.take("PARTITIONS").then(|| cursor.number()).transpose()?;
    if count == Some(0) {
        return Err(Error::new(1504, "Number of partitions = 0 is not an allowed value"));
    } else if cursor.sees("SUBPARTITION") {
        return Err(Error::unsupported("subpartitions"));
    }
    let mut ahead = cursor.clone();
    if !(ahead.take_token(&Token::LParen) && ahead.sees("PARTITION")) {
        return Ok(PartitioningSpec {
            method,
            source,
            partitions: count.map(NewPartitions::Counted),
        });
    }
    let named = cursor.group(definition)?;
    if count.is_some_and(|count| count != named.len() as u64) {
        return Err(Error::syntax(
            "PARTITIONS gives another number of partitions than are defined",
        ));
    }
    Ok(PartitioningSpec { method, source, partitions: Some(NewPartitions::Named(named)) })
}

fn columns(cursor: &mut Cursor) -> Result<Vec<String>> {
    let names = cursor.group(Cursor::identifier)?;
    if names.len() > COLUMNS_MAX {
        let message = format!("Too many fields in 'list of partition fields'; max {COLUMNS_MAX}");
        return Err(Error::new(1655, message));
    }
    Ok(names)
}

fn definition(cursor: &mut Cursor) -> Result<PartitionSpec> {
    cursor.expect("PARTITION")?;
    let name = cursor.identifier()?;
    let (method, values) = match cursor.take_any(&["VALUES LESS THAN", "VALUES IN"]) {
        Some("VALUES IN") => (Some(Method::List), cursor.group(member)?),
        Some(_) if cursor.take("MAXVALUE") => (Some(Method::Range), vec![vec![None]]),
        Some(_) => (Some(Method::Range), vec![cursor.group(limit)?]),
        None => (None, Vec::new()),
    };
    let mut partition = PartitionSpec { name, method, values, comment: String::new() };
    loop {
        if cursor.take("COMMENT") {
            partition.comment = cursor.skip_equals().string()?;
        } else if cursor.take_any(&["ENGINE", "STORAGE ENGINE"]).is_some() {
            let engine = cursor.skip_equals().word_or_string()?;
            if !["InnoDB", "MyISAM"].iter().any(|known| known.eq_ignore_ascii_case(&engine)) {
                return Err(Error::new(1286, format!("Unknown storage engine '{engine}'")));
            }
        } else if cursor.take_any(&["MAX_ROWS", "MIN_ROWS"]).is_some() {
            cursor.skip_equals().number()?;
        } else if cursor.peek() == &Token::LParen {
            return Err(Error::unsupported("subpartitions"));
        } else if !super::storage::idle_option(cursor)? {
            return Ok(partition);
        }
    }
}

fn limit(cursor: &mut Cursor) -> Result<Option<Vec<u8>>> {
    (!cursor.take("MAXVALUE")).then(|| cursor.expression()).transpose()
}

/// A value of VALUES IN, or a tuple of them.
fn member(cursor: &mut Cursor) -> Result<Vec<Option<Vec<u8>>>> {
    let mut ahead = cursor.clone();
    let tuple = match ahead.group(limit) {
        Ok(tuple) if matches!(ahead.peek(), Token::Comma | Token::RParen) => {
            *cursor = ahead;
            tuple
        }
        _ => vec![limit(cursor)?],
    };
    if tuple.contains(&None) {
        return Err(Error::syntax("Cannot use MAXVALUE as value in VALUES IN"));
    }
    Ok(tuple)
}
