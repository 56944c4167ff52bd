//! The lock that lets one relay work on a table.
//!
//! It is an advisory lock of the database, which lasts as long as its connection. The kernel of a
//! frozen process keeps its connections open, so the server is told to close this one when it has
//! been idle for the lease's duration, and a thread sends heartbeats on it.
//!
//! The connection carries nothing else. A server that is blocked while it sends rows or
//! notifications to a frozen client is not idle, and would keep the lock.
//!
//! The holder counts the lease from before it sent its last answered heartbeat, so it stops no
//! later than the server frees the lock. A delivery that had begun can still arrive after that, as
//! a duplicate.

use crate::database::Database;
use participant::{Connection, Dialect, Error, Result, Table};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How many heartbeats are sent within a lease's duration.
const HEARTBEATS: u32 = 4;

/// The right to relay a table. Dropping it frees the lock.
pub struct Lease {
    /// When it expires, or the error that ended its connection.
    expiry: Arc<Mutex<Result<Instant>>>,
    /// The heartbeat thread ends when this is dropped.
    _stop: Sender<()>,
}

impl Lease {
    /// Takes the lock. Whenever another relay has it, this calls `stand_by` and tries again.
    pub fn acquire(
        url: &str,
        table: &Table,
        duration: Duration,
        mut stand_by: impl FnMut(),
    ) -> Result<Lease> {
        let mut db = Database::open(url)?;
        close_when_idle(db.get(), duration)?;
        let mut asked = Instant::now();
        while !try_lock(db.get(), table)? {
            stand_by();
            asked = Instant::now();
        }
        let (expiry, (stop, stopped)) = (Arc::new(Mutex::new(Ok(asked + duration))), channel());
        let lease = Lease { expiry: Arc::clone(&expiry), _stop: stop };
        std::thread::spawn(move || {
            while stopped.recv_timeout(duration / HEARTBEATS) == Err(RecvTimeoutError::Timeout) {
                let sent = Instant::now();
                let renewed = db.get().run("SELECT 1").map(|()| sent + duration);
                let is_lost = renewed.is_err();
                *expiry.lock().expect("no holder panics") = renewed;
                if is_lost {
                    return;
                }
            }
        });
        Ok(lease)
    }

    /// Fails if another relay may have the table by now.
    pub fn check(&self) -> Result<()> {
        let reason = match &*self.expiry.lock().expect("no holder panics") {
            Ok(expiry) if Instant::now() < *expiry => return Ok(()),
            Ok(_) => "no heartbeat was answered within --lease-ms".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(Error::Unavailable(format!("the lease on the table is lost: {reason}")))
    }

    /// Whether no other relay can have the table.
    pub fn is_held(&self) -> bool {
        self.check().is_ok()
    }
}

fn close_when_idle(db: &mut dyn Connection, duration: Duration) -> Result<()> {
    let ms = duration.as_millis();
    db.run(&match db.dialect() {
        Dialect::MySql => format!("SET wait_timeout = {}", ms.div_ceil(1000)),
        // Before version 14, PostgreSQL lacks the setting, and notices only a host that has gone.
        Dialect::Postgres => format!(
            "SET tcp_keepalives_idle = 60; SELECT set_config(name, '{ms}', false) \
             FROM pg_settings WHERE name = 'idle_session_timeout'"
        ),
    })
}

fn try_lock(db: &mut dyn Connection, table: &Table) -> Result<bool> {
    let sql = match db.dialect() {
        Dialect::MySql => {
            let name = table.to_string();
            let schema =
                name.split_once('.').map_or("DATABASE()".into(), |(s, _)| format!("'{s}'"));
            format!("SELECT GET_LOCK(MD5(CONCAT({schema}, '.{}')), 0)", table.unqualified())
        }
        Dialect::Postgres => {
            format!("SELECT pg_try_advisory_lock(21840, '{table}'::regclass::oid::int)::int")
        }
    };
    Ok(db.rows(&sql, &[])? == [["1"]])
}
