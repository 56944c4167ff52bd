//! Errors and warnings with MySQL's numbers, on which programs act.

use resources::Interrupt;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// An error as a MySQL client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// MySQL's error number.
    pub code: u16,
    /// The message. Programs parse some messages, so the wording follows MySQL's.
    pub message: String,
    /// Set if SIGNAL or RESIGNAL has made it, and not the server.
    pub signal: Option<Box<Signaled>>,
}

/// What a stored program has given a condition besides its number and its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signaled {
    /// The SQLSTATE, which has five characters.
    pub state: String,
    /// Items such as `TABLE_NAME`.
    pub items: BTreeMap<&'static str, String>,
}

/// The result of anything that can fail with a SQL error.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The severity of a row of `SHOW WARNINGS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Information that strict mode does not turn into an error.
    Note,
    /// The statement went on with an adjusted value.
    Warning,
    /// The statement failed.
    Error,
}

impl Level {
    /// The text of the `Level` column.
    pub fn name(self) -> &'static str {
        match self {
            Level::Note => "Note",
            Level::Warning => "Warning",
            Level::Error => "Error",
        }
    }
}

/// A row of `SHOW WARNINGS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// How severe it is.
    pub level: Level,
    /// Its number and message.
    pub error: Error,
}

impl Error {
    /// An error with any of MySQL's numbers.
    pub fn new(code: u16, message: impl Into<String>) -> Error {
        Error { code, message: message.into(), signal: None }
    }

    /// The SQLSTATE that MySQL sends with this number.
    pub fn sqlstate(&self) -> &str {
        if let Some(signal) = &self.signal {
            return &signal.state;
        }
        let found = SQLSTATES.iter().find(|(_, codes)| codes.contains(&self.code));
        found.map_or("HY000", |(state, _)| state)
    }

    /// A feature of MySQL that is missing here.
    pub fn unsupported(feature: impl Display) -> Error {
        Error::new(1235, format!("This version of MySQL doesn't yet support '{feature}'"))
    }

    /// The statement cannot be parsed.
    pub fn syntax(detail: impl Display) -> Error {
        Error::new(1064, format!("You have an error in your SQL syntax; {detail}"))
    }

    /// A failure for which MySQL has no number.
    pub fn internal(detail: impl Display) -> Error {
        Error::new(1105, detail.to_string())
    }

    /// The database does not exist.
    pub fn unknown_database(name: &str) -> Error {
        Error::new(1049, format!("Unknown database '{name}'"))
    }

    /// The statement needs a current database.
    pub fn no_database() -> Error {
        Error::new(1046, "No database selected")
    }

    /// The table does not exist.
    pub fn no_such_table(database: &str, table: &str) -> Error {
        Error::new(1146, format!("Table '{database}.{table}' doesn't exist"))
    }

    /// The table's name is taken.
    pub fn table_exists(table: &str) -> Error {
        Error::new(1050, format!("Table '{table}' already exists"))
    }

    /// No column has this name. `clause` is, for example, `field list`.
    pub fn unknown_column(name: &str, clause: &str) -> Error {
        Error::new(1054, format!("Unknown column '{name}' in '{clause}'"))
    }

    /// A unique key is violated. `key` is `table.index`.
    pub fn duplicate_entry(entry: &str, key: &str) -> Error {
        Error::new(1062, format!("Duplicate entry '{entry}' for key '{key}'"))
    }

    /// NULL was assigned to a NOT NULL column.
    pub fn null_in_column(column: &str) -> Error {
        Error::new(1048, format!("Column '{column}' cannot be null"))
    }

    /// An insert left out a column that has no default.
    pub fn no_default(column: &str) -> Error {
        Error::new(1364, format!("Field '{column}' doesn't have a default value"))
    }

    /// A built-in function has too many or too few arguments.
    pub fn wrong_count(function: &str) -> Error {
        let message =
            format!("Incorrect parameter count in the call to native function '{function}'");
        Error::new(1582, message)
    }

    /// A function cannot work with its arguments.
    pub fn wrong_arguments(function: &str) -> Error {
        Error::new(1210, format!("Incorrect arguments to {function}"))
    }

    /// A row lock was not granted in time.
    pub fn lock_wait_timeout() -> Error {
        Error::new(1205, "Lock wait timeout exceeded; try restarting transaction")
    }

    /// The transaction was rolled back to resolve a deadlock.
    pub fn deadlock() -> Error {
        Error::new(1213, "Deadlock found when trying to get lock; try restarting transaction")
    }

    /// The statement was killed.
    pub fn interrupted() -> Error {
        Error::new(1317, "Query execution was interrupted")
    }

    /// `what` needs more than the `limit` in bytes.
    pub fn capacity(limit: usize, what: &str) -> Error {
        Error::new(3170, format!("Memory capacity of {limit} bytes for {what} exceeded"))
    }

    /// Whether the statement was stopped, or has reached a limit on memory. Such an error says
    /// nothing about a value, so it must never be turned into NULL or a default.
    pub fn is_interruption(&self) -> bool {
        matches!(self.code, 1041 | 1135 | 1317 | 3024 | 3170)
    }

    /// Whether the transaction has been rolled back. A program's SIGNAL of that number does not do that.
    pub fn is_deadlock(&self) -> bool {
        self.code == 1213 && self.signal.is_none()
    }

    /// `text` is not, or not entirely, a value of the type `kind`.
    pub(crate) fn truncated(kind: &str, text: &[u8]) -> Error {
        Error::new(1292, format!("Truncated incorrect {kind} value: '{}'", excerpt(text)))
    }

    /// `text` is not a date or time.
    pub(crate) fn incorrect(kind: &str, text: &[u8]) -> Error {
        Error::new(1292, format!("Incorrect {kind} value: '{}'", excerpt(text)))
    }

    /// The result of `expression` does not fit the type `kind`.
    pub(crate) fn overflow(kind: &str, expression: impl Display) -> Error {
        Error::new(1690, format!("{kind} value is out of range in '{expression}'"))
    }
}

/// The start of a user's value, for a message.
pub(crate) fn excerpt(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(128)]).into_owned()
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ERROR {} ({}): {}", self.code, self.sqlstate(), self.message)
    }
}

impl std::error::Error for Error {}

impl From<Interrupt> for Error {
    #[cold]
    fn from(interrupt: Interrupt) -> Error {
        match interrupt {
            Interrupt::Killed | Interrupt::Disconnected => Error::interrupted(),
            Interrupt::TimedOut => Error::new(
                3024,
                "Query execution was interrupted, maximum statement execution time exceeded",
            ),
            Interrupt::OutOfMemory => Error::new(1041, format!("Out of memory; {interrupt}")),
            Interrupt::Overloaded => {
                Error::new(1135, format!("Can't create a new thread; {interrupt}"))
            }
        }
    }
}

const SQLSTATES: &[(&str, &[u16])] = &[
    ("01000", &[1249, 1261, 1262, 1265, 1642]),
    ("02000", &[1329, 1643]),
    ("08004", &[1040, 1251]),
    ("08S01", &[1043, 1047, 1053, 1153, 1154, 1156, 1158, 1159, 1160, 1161]),
    ("0A000", &[1312, 1314, 1336, 1415, 1845, 1846]),
    ("0K000", &[1645]),
    ("0Z002", &[3004]),
    ("20000", &[1339]),
    ("21000", &[1222, 1241, 1242]),
    ("21S01", &[1058, 1136]),
    ("22001", &[1406]),
    ("22003", &[1264, 1416, 1690, 3155]),
    ("22004", &[1138, 1263]),
    ("22007", &[1292, 1367]),
    ("22008", &[1441]),
    ("22012", &[1365]),
    ("22018", &[3156]),
    ("2201E", &[3020]),
    ("22023", &[3037, 3559]),
    ("22032", &[3140, 3141, 3144, 3146, 3157, 3158]),
    ("22034", &[3966]),
    ("22S01", &[3516]),
    ("22S02", &[3616]),
    ("22S03", &[3617]),
    ("23000", &[1022, 1048, 1052, 1062, 1169, 1216, 1217, 1451, 1452, 1586, 1761, 1762, 1859]),
    ("23000", &[3673]),
    ("24000", &[1325, 1326]),
    ("25000", &[1179, 1207]),
    ("25001", &[1568]),
    ("25006", &[1792]),
    ("28000", &[1045, 1698]),
    ("2F003", &[1303]),
    ("2F005", &[1321]),
    ("35000", &[1758]),
    ("3D000", &[1046]),
    ("40001", &[1213]),
    (
        "42000",
        &[
            1044, 1049, 1055, 1056, 1057, 1059, 1061, 1063, 1064, 1065, 1066, 1067, 1068, 1069,
            1070, 1071, 1072, 1073, 1074, 1075, 1090, 1091, 1101, 1102, 1103, 1104, 1106, 1110,
            1112, 1113, 1115, 1118, 1120, 1121, 1131, 1132, 1133, 1140, 1141, 1142, 1143, 1144,
            1147, 1148, 1149, 1162, 1166, 1167, 1170, 1171, 1172, 1173, 1176, 1203, 1226, 1227,
            1230, 1231, 1232, 1234, 1235, 1239, 1248, 1250, 1253, 1280, 1286, 1304, 1305, 1308,
            1309, 1310, 1313, 1318, 1319, 1320, 1323, 1324, 1327, 1330, 1331, 1332, 1333, 1337,
            1338, 1370, 1403, 1407, 1413, 1414, 1437, 1458, 1641, 1410, 1425, 1426, 1427, 1439,
            1461, 1582, 1583, 1584, 1630, 1701, 3057, 3143, 3149, 3152, 3153, 3154, 3165, 3948,
        ],
    ),
    ("42S01", &[1050]),
    ("42S02", &[1051, 1109, 1146]),
    ("42S12", &[1082]),
    ("42S21", &[1060]),
    ("42S22", &[1054, 1247]),
    ("70100", &[1317]),
    ("HY001", &[1037, 1038]),
    ("XA100", &[1402]),
    ("XA102", &[1614]),
    ("XAE03", &[1401]),
    ("XAE04", &[1397]),
    ("XAE05", &[1398]),
    ("XAE07", &[1399]),
    ("XAE08", &[1440]),
    ("XAE09", &[1400]),
];
