//! PostgreSQL.

use super::{Answer, Database, Failure, Statements, tls};
use crate::Error;
use bytes::BytesMut;
use std::collections::HashMap;
use std::fmt;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{Format, IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Config, NoTls, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

/// A connection to PostgreSQL.
pub struct Postgres {
    config: Config,
    tls: Option<MakeRustlsConnect>,
    /// Drives the connection during a statement.
    runtime: Runtime,
    connection: Option<(Client, HashMap<String, Statement>)>,
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").field("config", &self.config).finish_non_exhaustive()
    }
}

/// The timeout for a statement, including any new connection.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Postgres {
    /// A database by its URL, or by a connection string: `host=127.0.0.1 user=shop dbname=shop`. It
    /// connects when it is used.
    ///
    /// For TLS, add `sslmode=require`, `sslrootcert=FILE` for a private authority, and `sslcert=FILE`
    /// and `sslkey=FILE` for a client certificate. The server's certificate is always verified.
    pub fn new(place: &str) -> Result<Postgres, Error> {
        let (place, tls) = tls::split(place, ["sslmode", "sslrootcert", "sslcert", "sslkey"])?;
        let mut config: Config = place.parse().map_err(|error| {
            let form = "postgresql://user:password@host:5432/database";
            Error::Refused(format!("the database's URL: {error}; it has the form {form}"))
        })?;
        config.ssl_mode(if tls.is_some() { SslMode::Require } else { SslMode::Disable });
        let tls = tls.map(|tls| client::tls_config(&tls.ca, tls.identity.as_ref()));
        let tls = tls.transpose().map_err(Error::Refused)?.map(MakeRustlsConnect::new);
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Error::Refused(error.to_string()))?;
        Ok(Postgres { config, tls, runtime, connection: None })
    }

    fn ask(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure> {
        let Postgres { config, tls, runtime, connection } = self;
        let asked = async {
            if connection.as_ref().is_none_or(|(client, _)| client.is_closed()) {
                let client = connect(config, tls.clone()).await?;
                *connection = Some((client, HashMap::new()));
            }
            let (client, prepared) = connection.as_mut().expect("it was just made");
            let known = match prepared.get(statement) {
                Some(known) => known.clone(),
                None => {
                    let new = client.prepare(statement).await?;
                    prepared.insert(statement.to_owned(), new.clone());
                    new
                }
            };
            let values: Vec<Text> = values.iter().map(|value| Text(value)).collect();
            let values: Vec<&(dyn ToSql + Sync)> =
                values.iter().map(|value| value as &(dyn ToSql + Sync)).collect();
            if known.columns().is_empty() {
                let changed = client.execute(&known, &values).await?;
                return Ok(Answer { rows: vec![], changed });
            }
            let rows = client.query(&known, &values).await?;
            let cell = |row: &tokio_postgres::Row, at| {
                row.try_get::<_, Option<&str>>(at).map(|text| text.unwrap_or_default().to_owned())
            };
            let rows = rows.iter().map(|row| (0..row.len()).map(|at| cell(row, at)).collect());
            let rows = rows.collect::<Result<Vec<Vec<String>>, _>>()?;
            Ok(Answer { changed: rows.len() as u64, rows })
        };
        match runtime.block_on(async { timeout(TIMEOUT, asked).await }) {
            Ok(answer) => answer.map_err(|error: tokio_postgres::Error| failure(&error)),
            Err(_) => Err(Failure::Lost("no answer in time".into())),
        }
    }
}

/// The task that drives a connection ends with its client, which also reports its errors.
async fn connect(
    config: &Config,
    tls: Option<MakeRustlsConnect>,
) -> Result<Client, tokio_postgres::Error> {
    if let Some(tls) = tls {
        let (client, driver) = config.connect(tls).await?;
        tokio::spawn(driver);
        return Ok(client);
    }
    let (client, driver) = config.connect(NoTls).await?;
    tokio::spawn(driver);
    Ok(client)
}

impl Database for Postgres {
    const STATEMENTS: Statements = Statements {
        create: "CREATE TABLE IF NOT EXISTS underpin_locks (name varchar(255) PRIMARY KEY, \
                 owner varchar(64) NOT NULL, entries integer NOT NULL, expires timestamptz NOT NULL, \
                 fence bigint NOT NULL)",
        line: "SELECT set_config('lock_timeout', $2, true), \
               pg_advisory_lock(hashtextextended($1, 0))::text, '1'",
        unline: "SELECT pg_advisory_unlock(hashtextextended($1, 0))::text",
        take: "INSERT INTO underpin_locks (name, owner, entries, expires, fence) \
               VALUES ($1, $2, 1, clock_timestamp() + $3 * interval '1 microsecond', 1) \
               ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, entries = 1, \
               expires = excluded.expires, fence = underpin_locks.fence + 1 \
               WHERE underpin_locks.expires <= clock_timestamp()",
        look: "SELECT owner, fence::text, greatest(0, \
               extract(epoch FROM expires - clock_timestamp()) * 1000000)::bigint::text \
               FROM underpin_locks WHERE name = $1",
        keep: "UPDATE underpin_locks SET expires = clock_timestamp() + $1 * interval '1 microsecond', \
               entries = $2 WHERE name = $3 AND owner = $4 AND expires > clock_timestamp()",
        leave: "UPDATE underpin_locks SET expires = 'epoch', entries = 0 \
                WHERE name = $1 AND owner = $2 AND expires > clock_timestamp()",
        value: |number| format!("${number}"),
    };

    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure> {
        let answer = self.ask(statement, values);
        if matches!(answer, Err(Failure::Lost(_))) {
            self.connection = None;
        }
        answer
    }
}

/// A value as text, whatever its column's type: PostgreSQL reads it as it reads a literal.
#[derive(Debug)]
struct Text<'a>(&'a str);

impl ToSql for Text<'_> {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        out.extend_from_slice(self.0.as_bytes());
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}

fn failure(error: &tokio_postgres::Error) -> Failure {
    let Some(said) = error.as_db_error() else {
        let why = std::error::Error::source(error)
            .map_or(error.to_string(), |why| format!("{error}: {why}"));
        return Failure::Lost(why);
    };
    let code = said.code();
    let busy = [
        SqlState::LOCK_NOT_AVAILABLE,
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::T_R_SERIALIZATION_FAILURE,
    ];
    match code {
        _ if *code == SqlState::UNDEFINED_TABLE => Failure::Missing,
        _ if busy.contains(code) => Failure::Busy,
        // Connection exception; insufficient resources; operator intervention.
        _ if ["08", "53", "57"].contains(&&code.code()[..2]) => Failure::Lost(said.to_string()),
        _ => Failure::Refused(said.to_string()),
    }
}
