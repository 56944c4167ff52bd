//! The variable `sql_mode`.

use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A set of modes. The bits are those of MySQL's binary log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SqlMode(pub u64);

impl SqlMode {
    /// REAL means FLOAT instead of DOUBLE.
    pub const REAL_AS_FLOAT: SqlMode = SqlMode(1 << 0);
    /// `||` concatenates.
    pub const PIPES_AS_CONCAT: SqlMode = SqlMode(1 << 1);
    /// Double quotes enclose names.
    pub const ANSI_QUOTES: SqlMode = SqlMode(1 << 2);
    /// A space may follow the name of a function.
    pub const IGNORE_SPACE: SqlMode = SqlMode(1 << 3);
    /// Selected columns must depend on the grouped ones.
    pub const ONLY_FULL_GROUP_BY: SqlMode = SqlMode(1 << 5);
    /// Differences are signed.
    pub const NO_UNSIGNED_SUBTRACTION: SqlMode = SqlMode(1 << 6);
    /// Has no effect here.
    pub const NO_DIR_IN_CREATE: SqlMode = SqlMode(1 << 7);
    /// Turns on the modes that follow standard SQL.
    pub const ANSI: SqlMode = SqlMode(1 << 18);
    /// Zero does not ask for an AUTO_INCREMENT value.
    pub const NO_AUTO_VALUE_ON_ZERO: SqlMode = SqlMode(1 << 19);
    /// A backslash is an ordinary character.
    pub const NO_BACKSLASH_ESCAPES: SqlMode = SqlMode(1 << 20);
    /// Writes fail on bad values.
    pub const STRICT_TRANS_TABLES: SqlMode = SqlMode(1 << 21);
    /// The same here, since all tables are transactional.
    pub const STRICT_ALL_TABLES: SqlMode = SqlMode(1 << 22);
    /// A month or day of zero is invalid.
    pub const NO_ZERO_IN_DATE: SqlMode = SqlMode(1 << 23);
    /// `0000-00-00` is invalid.
    pub const NO_ZERO_DATE: SqlMode = SqlMode(1 << 24);
    /// Every month may have 31 days.
    pub const ALLOW_INVALID_DATES: SqlMode = SqlMode(1 << 25);
    /// Division by zero is a warning, or an error in strict mode.
    pub const ERROR_FOR_DIVISION_BY_ZERO: SqlMode = SqlMode(1 << 26);
    /// Turns on all strict modes.
    pub const TRADITIONAL: SqlMode = SqlMode(1 << 27);
    /// NOT binds as tightly as `!`.
    pub const HIGH_NOT_PRECEDENCE: SqlMode = SqlMode(1 << 29);
    /// An unknown storage engine is an error.
    pub const NO_ENGINE_SUBSTITUTION: SqlMode = SqlMode(1 << 30);
    /// CHAR values keep their padding. It is refused here.
    pub const PAD_CHAR_TO_FULL_LENGTH: SqlMode = SqlMode(1 << 31);
    /// Surplus fractions of a second are cut off instead of rounded.
    pub const TIME_TRUNCATE_FRACTIONAL: SqlMode = SqlMode(1 << 32);

    /// Parses a list of names that are separated by commas.
    pub fn parse(text: &str) -> Result<SqlMode> {
        let mut mode = SqlMode(0);
        for name in text.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let Some((_, found)) = NAMES.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)) else {
                let message = format!("Variable 'sql_mode' can't be set to the value of '{name}'");
                return Err(Error::new(1231, message));
            };
            mode.0 |= found.0;
        }
        if mode.has(SqlMode::PAD_CHAR_TO_FULL_LENGTH) {
            return Err(Error::unsupported("PAD_CHAR_TO_FULL_LENGTH"));
        }
        if mode.has(SqlMode::ANSI) {
            mode.0 |= SqlMode::REAL_AS_FLOAT.0
                | SqlMode::PIPES_AS_CONCAT.0
                | SqlMode::ANSI_QUOTES.0
                | SqlMode::IGNORE_SPACE.0
                | SqlMode::ONLY_FULL_GROUP_BY.0;
        }
        if mode.has(SqlMode::TRADITIONAL) {
            mode.0 |= STRICT_DEFAULTS | SqlMode::STRICT_ALL_TABLES.0;
        }
        Ok(mode)
    }

    /// Whether `mode` is on.
    pub fn has(self, mode: SqlMode) -> bool {
        self.0 & mode.0 != 0
    }

    /// Whether writes fail on bad values.
    pub fn is_strict(self) -> bool {
        self.has(SqlMode::STRICT_TRANS_TABLES) || self.has(SqlMode::STRICT_ALL_TABLES)
    }
}

impl Default for SqlMode {
    fn default() -> SqlMode {
        SqlMode(STRICT_DEFAULTS | SqlMode::ONLY_FULL_GROUP_BY.0)
    }
}

impl fmt::Display for SqlMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = NAMES.iter().filter(|(_, mode)| self.has(*mode));
        f.write_str(&on.map(|(name, _)| *name).collect::<Vec<_>>().join(","))
    }
}

const STRICT_DEFAULTS: u64 = SqlMode::STRICT_TRANS_TABLES.0
    | SqlMode::NO_ZERO_IN_DATE.0
    | SqlMode::NO_ZERO_DATE.0
    | SqlMode::ERROR_FOR_DIVISION_BY_ZERO.0
    | SqlMode::NO_ENGINE_SUBSTITUTION.0;

const NAMES: &[(&str, SqlMode)] = &[
    ("REAL_AS_FLOAT", SqlMode::REAL_AS_FLOAT),
    ("PIPES_AS_CONCAT", SqlMode::PIPES_AS_CONCAT),
    ("ANSI_QUOTES", SqlMode::ANSI_QUOTES),
    ("IGNORE_SPACE", SqlMode::IGNORE_SPACE),
    ("ONLY_FULL_GROUP_BY", SqlMode::ONLY_FULL_GROUP_BY),
    ("NO_UNSIGNED_SUBTRACTION", SqlMode::NO_UNSIGNED_SUBTRACTION),
    ("NO_DIR_IN_CREATE", SqlMode::NO_DIR_IN_CREATE),
    ("ANSI", SqlMode::ANSI),
    ("NO_AUTO_VALUE_ON_ZERO", SqlMode::NO_AUTO_VALUE_ON_ZERO),
    ("NO_BACKSLASH_ESCAPES", SqlMode::NO_BACKSLASH_ESCAPES),
    ("STRICT_TRANS_TABLES", SqlMode::STRICT_TRANS_TABLES),
    ("STRICT_ALL_TABLES", SqlMode::STRICT_ALL_TABLES),
    ("NO_ZERO_IN_DATE", SqlMode::NO_ZERO_IN_DATE),
    ("NO_ZERO_DATE", SqlMode::NO_ZERO_DATE),
    ("ALLOW_INVALID_DATES", SqlMode::ALLOW_INVALID_DATES),
    ("ERROR_FOR_DIVISION_BY_ZERO", SqlMode::ERROR_FOR_DIVISION_BY_ZERO),
    ("TRADITIONAL", SqlMode::TRADITIONAL),
    ("HIGH_NOT_PRECEDENCE", SqlMode::HIGH_NOT_PRECEDENCE),
    ("NO_ENGINE_SUBSTITUTION", SqlMode::NO_ENGINE_SUBSTITUTION),
    ("PAD_CHAR_TO_FULL_LENGTH", SqlMode::PAD_CHAR_TO_FULL_LENGTH),
    ("TIME_TRUNCATE_FRACTIONAL", SqlMode::TIME_TRUNCATE_FRACTIONAL),
];
