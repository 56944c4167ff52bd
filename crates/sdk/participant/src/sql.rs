//! The little that this crate needs from MySQL (or MariaDB) and PostgreSQL.

use crate::call::{Error, Result};
use std::fmt;

const MYSQL_DUPLICATE_KEY: &str = "1062";
const MYSQL_DEADLOCK: &str = "1213";
const MYSQL_NO_SAVEPOINT: &str = "1305";
const DEADLOCK_TRIES: usize = 20;
const ENDED: &str = "the transaction ended during the work, which must not commit, roll back or \
    catch a deadlock; what it did after that is rolled back";

/// Which database a connection leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// MySQL or MariaDB, with InnoDB tables.
    MySql,
    /// PostgreSQL.
    Postgres,
}

/// A connection to a database. Every `?` in a statement stands for a parameter.
pub trait Connection {
    /// Which database it leads to.
    fn dialect(&self) -> Dialect;
    /// Runs a statement without preparing it.
    fn run(&mut self, sql: &str) -> Result<()>;
    /// Runs a statement, and returns the number of rows that it changed.
    fn change(&mut self, sql: &str, parameters: &[&str]) -> Result<u64>;
    /// Runs a query whose columns are texts and whole numbers, and returns them all as texts.
    fn rows(&mut self, sql: &str, parameters: &[&str]) -> Result<Vec<Vec<String>>>;
}

/// A table's name that is safe to put into a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table(String);

impl Table {
    /// Checks a name of the form `table` or `schema.table`.
    pub fn new(name: &str) -> Result<Table> {
        let valid = |part: &str| {
            part.starts_with(|c: char| !c.is_ascii_digit())
                && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        };
        if name.splitn(2, '.').all(valid) {
            return Ok(Table(name.to_owned()));
        }
        Err(Error::Invalid(format!(
            "{name:?} is not a table name of the form table or schema.table"
        )))
    }

    pub(crate) fn known(name: &'static str) -> Table {
        Table(name.to_owned())
    }

    /// The name without its schema.
    pub fn unqualified(&self) -> &str {
        self.0.rsplit('.').next().unwrap_or(&self.0)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Dialect {
    /// The type of a key column. MySQL's VARCHAR would ignore case.
    pub(crate) fn key_type(self) -> &'static str {
        match self {
            Dialect::MySql => "VARBINARY",
            Dialect::Postgres => "VARCHAR",
        }
    }
}

/// Inserts a row unless its key exists. It waits for a transaction that holds the key.
pub fn insert_new(db: &mut impl Connection, table: &Table, row: &[(&str, &str)]) -> Result<bool> {
    let (names, values): (Vec<&str>, Vec<&str>) = row.iter().copied().unzip();
    let marks = vec!["?"; row.len()].join(", ");
    let sql = format!("INSERT INTO {table} ({}) VALUES ({marks})", names.join(", "));
    match db.dialect() {
        Dialect::Postgres => Ok(db.change(&format!("{sql} ON CONFLICT DO NOTHING"), &values)? == 1),
        // INSERT IGNORE would also hide other errors, such as a truncated key.
        Dialect::MySql => match db.change(&sql, &values) {
            Err(error) if error.has_code(&[MYSQL_DUPLICATE_KEY]) => Ok(false),
            result => result.map(|_| true),
        },
    }
}

/// Runs `claim` and then `work` in a transaction, and commits it unless one of them fails.
///
/// When several transactions wait to insert a key and its holder rolls back, InnoDB reports a
/// deadlock. No work has run by then, so the claim is repeated. A deadlock in the work rolls the
/// claim back too, so nothing may commit after it, even if the work catches the error.
pub fn transaction<C: Connection, A, T>(
    db: &mut C,
    claim: impl Fn(&mut C) -> Result<A>,
    work: impl FnOnce(&mut C, A) -> Result<T>,
) -> Result<T> {
    let is_mysql = db.dialect() == Dialect::MySql;
    if is_mysql {
        db.run("SET @underpin_autocommit = @@autocommit, autocommit = 0")?;
    }
    let mut open = Open { db, committed: false };
    let mut tries = 1;
    let claimed = loop {
        open.db.run("BEGIN")?;
        match claim(open.db) {
            Err(error) if error.has_code(&[MYSQL_DEADLOCK]) && tries < DEADLOCK_TRIES => tries += 1,
            result => break result?,
        }
    };
    if is_mysql {
        open.db.run("SAVEPOINT underpin_claim")?;
    }
    let result = work(open.db, claimed)?;
    if is_mysql {
        open.db.run("RELEASE SAVEPOINT underpin_claim").map_err(|error| {
            if error.has_code(&[MYSQL_NO_SAVEPOINT]) {
                Error::Unavailable(ENDED.into())
            } else {
                error
            }
        })?;
    }
    // After an error that the work has swallowed, PostgreSQL's COMMIT would roll back without
    // complaint. Any other statement fails.
    open.db.run(if is_mysql { "COMMIT" } else { "SELECT 1; COMMIT" })?;
    open.committed = true;
    Ok(result)
}

/// Rolls a transaction back on an error or a panic, so that a pool never gets it back open.
struct Open<'a, C: Connection> {
    db: &'a mut C,
    committed: bool,
}

impl<C: Connection> Drop for Open<'_, C> {
    fn drop(&mut self) {
        if !self.committed {
            // If this fails, the connection is lost, and the database rolls back by itself.
            drop(self.db.run("ROLLBACK"));
        }
        if self.db.dialect() == Dialect::MySql {
            drop(self.db.run("SET autocommit = @underpin_autocommit"));
        }
    }
}

#[cfg(feature = "mariadb")]
mod mariadb {
    use super::{Connection, Dialect, Error, Result};
    use mysql::prelude::Queryable;
    use mysql::{Row, Value};

    macro_rules! implement {
        ($connection:ty) => {
            impl Connection for $connection {
                fn dialect(&self) -> Dialect {
                    Dialect::MySql
                }

                fn run(&mut self, sql: &str) -> Result<()> {
                    Ok(self.query_drop(sql)?)
                }

                fn change(&mut self, sql: &str, parameters: &[&str]) -> Result<u64> {
                    Ok(match parameters {
                        [] => self.query_iter(sql)?.affected_rows(),
                        _ => self.exec_iter(sql, parameters.to_vec())?.affected_rows(),
                    })
                }

                fn rows(&mut self, sql: &str, parameters: &[&str]) -> Result<Vec<Vec<String>>> {
                    let rows: Vec<Row> = match parameters {
                        [] => self.query(sql)?,
                        _ => self.exec(sql, parameters.to_vec())?,
                    };
                    Ok(rows
                        .into_iter()
                        .map(|row| row.unwrap().iter().map(text).collect())
                        .collect())
                }
            }
        };
    }

    implement!(mysql::Conn);
    implement!(mysql::Transaction<'_>);

    fn text(value: &Value) -> String {
        match value {
            Value::NULL => String::new(),
            Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            number => number.as_sql(true),
        }
    }

    impl From<mysql::Error> for Error {
        fn from(error: mysql::Error) -> Error {
            match error {
                mysql::Error::MySqlError(error) => {
                    Error::Database { code: error.code.to_string(), message: error.message }
                }
                other => Error::Unavailable(other.to_string()),
            }
        }
    }
}

#[cfg(feature = "postgres")]
mod postgresql {
    use super::{Connection, Dialect, Error, Result};
    use postgres::Row;
    use postgres::types::{ToSql, Type};

    macro_rules! implement {
        ($connection:ty) => {
            impl Connection for $connection {
                fn dialect(&self) -> Dialect {
                    Dialect::Postgres
                }

                fn run(&mut self, sql: &str) -> Result<()> {
                    Ok(self.batch_execute(sql)?)
                }

                fn change(&mut self, sql: &str, parameters: &[&str]) -> Result<u64> {
                    Ok(self.execute_typed(&numbered(sql), &typed(parameters))?)
                }

                fn rows(&mut self, sql: &str, parameters: &[&str]) -> Result<Vec<Vec<String>>> {
                    self.query_typed(&numbered(sql), &typed(parameters))?
                        .iter()
                        .map(texts)
                        .collect()
                }
            }
        };
    }

    implement!(postgres::Client);
    implement!(&mut postgres::Client);
    implement!(postgres::Transaction<'_>);

    /// Replaces each `?` with `$1`, `$2` and so on.
    fn numbered(sql: &str) -> String {
        let part = |(number, part)| if number == 0 { part } else { format!("${number}{part}") };
        sql.split('?').map(str::to_owned).enumerate().map(part).collect()
    }

    fn typed<'a>(parameters: &'a [&str]) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
        parameters.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)).collect()
    }

    fn texts(row: &Row) -> Result<Vec<String>> {
        let text = |index: usize| {
            let text = match *row.columns()[index].type_() {
                Type::INT4 => row.try_get::<_, Option<i32>>(index)?.map(|n| n.to_string()),
                Type::INT8 => row.try_get::<_, Option<i64>>(index)?.map(|n| n.to_string()),
                _ => row.try_get(index)?,
            };
            Ok(text.unwrap_or_default())
        };
        (0..row.len()).map(text).collect()
    }

    impl From<postgres::Error> for Error {
        fn from(error: postgres::Error) -> Error {
            match (error.as_db_error(), std::error::Error::source(&error)) {
                (Some(error), _) => Error::Database {
                    code: error.code().code().to_owned(),
                    message: error.message().to_owned(),
                },
                (None, Some(cause)) => Error::Unavailable(format!("{error}: {cause}")),
                (None, None) => Error::Unavailable(error.to_string()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_names_are_table_names() {
        assert_eq!(Table::new("dtm_barrier.barrier").unwrap().unqualified(), "barrier");
        for name in ["", "a.", "a.b.c", "1a", "a b", "a;b", "\"a\""] {
            assert!(Table::new(name).is_err(), "{name}");
        }
    }
}
