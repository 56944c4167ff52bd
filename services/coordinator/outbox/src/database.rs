//! Connections to MySQL, MariaDB and PostgreSQL.

use crate::tls::{Mode, Tls};
use participant::{Connection, Dialect, Error, Result};
use postgres::config::SslMode;
use postgres::error::SqlState;
use std::time::Duration;
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long a database may stay silent before its connection counts as lost.
const TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection.
pub enum Database {
    MySql(Box<mysql::Conn>),
    Postgres(Box<postgres::Client>),
}

impl Database {
    /// Connects, with the TLS options that the URL has.
    pub fn open(url: &str) -> Result<Database> {
        let dialect = dialect(url)?;
        let (url, tls) = Tls::split(url).map_err(malformed)?;
        Ok(match dialect {
            Dialect::MySql => Database::MySql(Box::new(open_mysql(&url, &tls)?)),
            Dialect::Postgres => Database::Postgres(Box::new(open_postgres(&url, &tls)?)),
        })
    }

    /// What runs statements on it.
    pub fn get(&mut self) -> &mut dyn Connection {
        match self {
            Database::MySql(connection) => &mut **connection,
            Database::Postgres(client) => &mut **client,
        }
    }
}

/// The kind of database that a URL names.
pub fn dialect(url: &str) -> Result<Dialect> {
    match url.split_once("://") {
        Some(("mysql" | "mariadb", _)) => Ok(Dialect::MySql),
        Some(("postgres" | "postgresql", _)) => Ok(Dialect::Postgres),
        _ => {
            Err(Error::Invalid("the database URL must begin with mysql:// or postgresql://".into()))
        }
    }
}

fn open_mysql(url: &str, tls: &Tls) -> Result<mysql::Conn> {
    let given = mysql::Opts::from_url(&url.replacen("mariadb://", "mysql://", 1));
    let given = given.map_err(|error| malformed(error.to_string()))?;
    let has_drivers_tls_options = given.get_ssl_opts().is_some();
    let options = mysql::OptsBuilder::from_opts(given)
        .prefer_socket(false)
        .tcp_connect_timeout(Some(CONNECT_TIMEOUT))
        .read_timeout(Some(TIMEOUT))
        .write_timeout(Some(TIMEOUT))
        // Without gap locks, the relay never blocks a service's inserts.
        .init(vec!["SET autocommit = 1", "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"]);
    if has_drivers_tls_options && *tls != Tls::default() {
        return Err(malformed(
            "it has TLS options of two kinds; use only those named ssl-*".into(),
        ));
    }
    if has_drivers_tls_options || tls.mode == Mode::Disable {
        return Ok(mysql::Conn::new(options)?);
    }
    let encrypted = options.clone().ssl_opts(tls.mysql_options().map_err(malformed)?);
    match mysql::Conn::new(encrypted) {
        Err(error) if tls.mode == Mode::Prefer && !matches!(error, mysql::Error::MySqlError(_)) => {
            Ok(mysql::Conn::new(options)?)
        }
        result => Ok(result?),
    }
}

fn open_postgres(url: &str, tls: &Tls) -> Result<postgres::Client> {
    let config = url.parse::<postgres::Config>();
    let mut config = config.map_err(|error| malformed(Error::from(error).to_string()))?;
    if config.get_ssl_mode() != SslMode::Prefer {
        // The driver has found an option that `Tls::split` has not.
        return Err(malformed("write a question mark in the password as %3F".into()));
    }
    config.connect_timeout(CONNECT_TIMEOUT).tcp_user_timeout(TIMEOUT).keepalives_idle(TIMEOUT);
    let mut unencrypted = config.clone();
    unencrypted.ssl_mode(SslMode::Disable);
    if tls.mode == Mode::Disable {
        return Ok(unencrypted.connect(postgres::NoTls)?);
    }
    config.ssl_mode(if tls.mode == Mode::Prefer { SslMode::Prefer } else { SslMode::Require });
    match config.connect(MakeRustlsConnect::new(tls.postgres_config().map_err(malformed)?)) {
        Err(error) if tls.mode == Mode::Prefer => match error.code() {
            // The handshake has failed.
            None => unencrypted.connect(postgres::NoTls).map_err(|second| match second.code() {
                // pg_hba.conf admits this user only with TLS, so the first error is the cause.
                Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION) => error.into(),
                _ => second.into(),
            }),
            // pg_hba.conf may admit this user only without TLS.
            Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION) => {
                unencrypted.connect(postgres::NoTls).map_err(|_| error.into())
            }
            Some(_) => Err(error.into()),
        },
        result => Ok(result?),
    }
}

fn malformed(problem: String) -> Error {
    Error::Invalid(format!("the database URL is wrong: {problem}"))
}
