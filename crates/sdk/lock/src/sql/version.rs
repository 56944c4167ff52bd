//! Optimistic concurrency: a version column instead of a lock.

use super::{Database, Failure};
use crate::Error;
use base::Backoff;
use std::thread::sleep;

/// A table whose rows have a version column, and the column to update.
///
/// ```no_run
/// # #[cfg(feature = "postgres")]
/// # fn main() -> Result<(), underpin_lock::Error> {
/// use underpin_lock::sql::{Postgres, Version};
///
/// let mut database = Postgres::new("host=127.0.0.1 user=shop dbname=shop")?;
/// let stock = Version { table: "stock", key: "article", value: "pieces", version: "version" };
/// let left = stock.change(&mut database, "shoes", 10, |pieces| {
///     let pieces: u32 = pieces.parse().ok()?;
///     Some(pieces.checked_sub(1)?.to_string())
/// })?;
/// println!("now {left:?}");
/// # Ok(())
/// # }
/// # #[cfg(not(feature = "postgres"))]
/// # fn main() {}
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version<'a> {
    /// The table.
    pub table: &'a str,
    /// The column that identifies a row.
    pub key: &'a str,
    /// The column that is read and changed.
    pub value: &'a str,
    /// The column that counts changes, a whole number.
    pub version: &'a str,
}

impl Version<'_> {
    /// Reads a row's value, computes a new one with `change`, and writes it unless the row has
    /// changed meanwhile. It makes at most `tries` attempts. Returns the written value, or `None`
    /// if `change` returned `None`.
    pub fn change<D: Database>(
        &self,
        database: &mut D,
        key: &str,
        tries: u32,
        mut change: impl FnMut(&str) -> Option<String>,
    ) -> Result<Option<String>, Error> {
        self.check()?;
        let Version { table, key: column, value, version } = self;
        let place = D::STATEMENTS.value;
        // `concat` is the only conversion to text that these databases share.
        let read = format!(
            "SELECT concat({value}), concat({version}) FROM {table} WHERE {column} = {}",
            place(1)
        );
        let write = format!(
            "UPDATE {table} SET {value} = {}, {version} = {version} + 1 \
             WHERE {column} = {} AND {version} = {}",
            place(1),
            place(2),
            place(3)
        );
        let mut backoff = Backoff::millis(1, 50);
        for _ in 0..tries {
            let answer = database.run(&read, &[key])?;
            let Some([old, seen]) = answer.rows.first().map(Vec::as_slice) else {
                return Err(Error::Refused(format!(
                    "{table} has no row whose {column} is {key:?}"
                )));
            };
            let Some(new) = change(old) else { return Ok(None) };
            match database.run(&write, &[&new, key, seen]) {
                Ok(answer) if answer.changed > 0 => return Ok(Some(new)),
                Ok(_) | Err(Failure::Busy) => {}
                Err(failure) => return Err(failure.into()),
            }
            sleep(backoff.advance());
        }
        Err(Error::Unreachable(format!("others changed {table} {key:?} in each of {tries} tries")))
    }

    /// Checks the names, which are put into statements without quoting.
    fn check(&self) -> Result<(), Error> {
        let plain = |name: &&str| {
            !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '.'))
        };
        match [self.table, self.key, self.value, self.version].iter().find(|name| !plain(name)) {
            None => Ok(()),
            Some(name) => Err(Error::Refused(format!(
                "{name:?} as the name of a table or column: it has letters, digits, _ and ."
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_not_end_its_statement() {
        let fine = Version { table: "shop.stock", key: "article", value: "pieces", version: "v" };
        assert_eq!(fine.check(), Ok(()));
        for name in ["", "stock; DROP TABLE stock", "a b", "\"a\""] {
            let wrong = Version { table: name, ..fine }.check();
            assert!(matches!(wrong, Err(Error::Refused(_))), "{name:?}");
        }
    }
}
