//! MariaDB and MySQL, which take the same statements.

use super::{Answer, Database, Failure, Statements, tls};
use crate::Error;
use mysql::prelude::Queryable;
use mysql::{ClientIdentity, Conn, Opts, OptsBuilder, Params, SslOpts, Value};
use std::time::Duration;

/// A connection to MariaDB or MySQL.
#[derive(Debug)]
pub struct MariaDb {
    options: Opts,
    connection: Option<Conn>,
}

/// The timeout for connecting, and for each read and write.
const TIMEOUT: Duration = Duration::from_secs(5);

impl MariaDb {
    /// A database by its URL: `mysql://user:password@host:3306/database`. It connects when it is used.
    ///
    /// For TLS, add `?ssl-mode=REQUIRED`, `ssl-ca=FILE` for a private authority, and `ssl-cert=FILE`
    /// and `ssl-key=FILE` for a client certificate. The server's certificate is always verified.
    pub fn new(url: &str) -> Result<MariaDb, Error> {
        let (url, tls) = tls::split(url, ["ssl-mode", "ssl-ca", "ssl-cert", "ssl-key"])?;
        let wrong = |error| {
            let form = "mysql://user:password@host:3306/database";
            Error::Refused(format!("the database's URL: {error}; it has the form {form}"))
        };
        let options = OptsBuilder::from_opts(Opts::from_url(&url).map_err(wrong)?);
        let options = options.prefer_socket(false).tcp_connect_timeout(Some(TIMEOUT));
        let options = options.read_timeout(Some(TIMEOUT)).write_timeout(Some(TIMEOUT));
        // Every statement must commit by itself, whatever the server's default is.
        let options = options.init(vec!["SET autocommit = 1"]).ssl_opts(tls.map(|tls| {
            let identity = tls.identity.map(|(chain, key)| ClientIdentity::new(chain, key));
            SslOpts::default().with_root_cert_path(Some(tls.ca)).with_client_identity(identity)
        }));
        Ok(MariaDb { options: options.into(), connection: None })
    }

    fn ask(&mut self, statement: &str, values: &[&str]) -> mysql::Result<Answer> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => none.insert(Conn::new(self.options.clone())?),
        };
        let values = values.iter().map(Value::from).collect();
        let mut result = connection.exec_iter(statement, Params::Positional(values))?;
        // This count is no longer available after the last row.
        let changed = result.affected_rows();
        let mut rows = Vec::new();
        for row in result.by_ref() {
            rows.push(row?.unwrap().into_iter().map(text).collect());
        }
        Ok(Answer { rows, changed })
    }
}

impl Database for MariaDb {
    const STATEMENTS: Statements = Statements {
        create: "CREATE TABLE IF NOT EXISTS underpin_locks (\
                 name VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PRIMARY KEY, \
                 owner VARCHAR(64) NOT NULL, entries INT NOT NULL, expires DATETIME(6) NOT NULL, \
                 fence BIGINT NOT NULL)",
        line: "SELECT GET_LOCK(CONCAT('underpin:', SHA1(?)), ? / 1000)",
        unline: "SELECT RELEASE_LOCK(CONCAT('underpin:', SHA1(?)))",
        // Each assignment sees the earlier ones, so `expires` is set last.
        take: "INSERT INTO underpin_locks (name, owner, entries, expires, fence) \
               VALUES (?, ?, 1, UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND, 1) \
               ON DUPLICATE KEY UPDATE \
               owner = IF(expires <= UTC_TIMESTAMP(6), VALUES(owner), owner), \
               entries = IF(expires <= UTC_TIMESTAMP(6), 1, entries), \
               fence = IF(expires <= UTC_TIMESTAMP(6), fence + 1, fence), \
               expires = IF(expires <= UTC_TIMESTAMP(6), VALUES(expires), expires)",
        look: "SELECT owner, fence, \
               GREATEST(0, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), expires)) \
               FROM underpin_locks WHERE name = ?",
        keep: "UPDATE underpin_locks SET expires = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND, \
               entries = ? WHERE name = ? AND owner = ? AND expires > UTC_TIMESTAMP(6)",
        leave: "UPDATE underpin_locks SET expires = '1970-01-02', entries = 0 \
                WHERE name = ? AND owner = ? AND expires > UTC_TIMESTAMP(6)",
        value: |_| "?".into(),
    };

    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure> {
        let failure = match self.ask(statement, values) {
            Ok(answer) => return Ok(answer),
            Err(error) => failure(&error),
        };
        if matches!(failure, Failure::Lost(_)) {
            self.connection = None;
        }
        Err(failure)
    }
}

/// Converts a typed value of a prepared statement's result to text.
fn text(value: Value) -> String {
    match value {
        Value::NULL => String::new(),
        Value::Bytes(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Value::Int(number) => number.to_string(),
        Value::UInt(number) => number.to_string(),
        other => other.as_sql(true),
    }
}

/// Classifies an error by the codes of MariaDB and MySQL.
fn failure(error: &mysql::Error) -> Failure {
    match error {
        mysql::Error::MySqlError(said) => match said.code {
            1146 => Failure::Missing,
            // Lock wait timeout; deadlock; deadlock of advisory locks.
            1205 | 1213 | 3058 => Failure::Busy,
            // Too many connections; shutting down; killed.
            1040 | 1053 | 1077 | 1927 => Failure::Lost(said.to_string()),
            _ => Failure::Refused(said.to_string()),
        },
        mysql::Error::UrlError(_)
        | mysql::Error::FromValueError(_)
        | mysql::Error::FromRowError(_) => Failure::Refused(error.to_string()),
        _ => Failure::Lost(error.to_string()),
    }
}
