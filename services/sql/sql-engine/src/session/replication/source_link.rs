//! A session's connection to the replica's source, over which `forward` sends its writes. It tracks
//! the transaction there, and which writes the replica may not have applied yet.

mod locks;

pub use locks::SourceLocks;

use crate::session::Session;
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_replication::replica::{self, Mark, Replica, Source, Upstream};
use sql_types::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

/// The global variable that turns forwarding on.
pub const SWITCH: &str = "replica_forward_writes";
/// The functions about named locks, which must exclude the source's other clients.
pub(crate) const LOCK_FUNCTIONS: [&str; 5] =
    ["get_lock", "is_free_lock", "is_used_lock", "release_all_locks", "release_lock"];
/// What a new session has.
pub(crate) const RUNNING_CLOCK: &str = "SET timestamp = DEFAULT";

/// The source's `completion_type` must not begin another transaction.
const COMMIT: &str = "COMMIT AND NO CHAIN NO RELEASE";
const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

/// What the source's session must have before a statement.
pub(crate) struct Prelude {
    /// Statements, each of which is sent when it has changed.
    pub settings: [String; 4],
    pub last_insert_id: u64,
}

pub(crate) struct Link {
    replica: Arc<Replica>,
    upstream: Option<Upstream>,
    /// The statements that have given the source's session its present settings.
    settings: [String; 4],
    /// `LAST_INSERT_ID()` on the source.
    pub last_insert_id: u64,
    pub in_transaction: bool,
    /// Whether the running transaction or lone statement has sent a write.
    is_writing: bool,
    written: Written,
    pub locks: SourceLocks,
}

/// What the session has committed on the source that may not have been applied here.
enum Written {
    Nothing,
    Before(Mark),
    /// The source has yet to be asked for its position.
    Unlocated,
}

impl Link {
    pub fn new(replica: Arc<Replica>) -> Box<Link> {
        let (upstream, settings, last_insert_id, in_transaction, is_writing) = Default::default();
        let written = Written::Nothing;
        Box::new(Link {
            replica,
            upstream,
            settings,
            last_insert_id,
            in_transaction,
            is_writing,
            written,
            locks: SourceLocks::default(),
        })
    }

    pub fn has_written(&self) -> bool {
        !matches!(self.written, Written::Nothing)
    }

    /// Whether the source that it is connected to has `utf8mb4_0900_ai_ci`.
    pub fn knows_default_collation(&self) -> bool {
        self.upstream.as_ref().is_some_and(Upstream::knows_default_collation)
    }

    /// Whether the changes of a table come back from the source that it is connected to.
    pub fn replicates(&self, table: &TableName) -> bool {
        self.upstream.as_ref().is_some_and(|it| it.source().filter.has_table(table))
    }

    /// Ends the connection, and fails if locks of GET_LOCK may have ended with it.
    pub fn disconnect(&mut self) -> Result<()> {
        (self.upstream, self.settings, self.last_insert_id) = Default::default();
        if !std::mem::take(&mut self.locks).is_empty() {
            let why = "the connection to the source has ended, and with it the locks of GET_LOCK";
            return Err(store_error(sql_store::Error::Aborted(why.into())));
        }
        Ok(())
    }

    /// Whether the source's session is in a transaction exactly if this one is, after a statement.
    /// An error may have rolled it back, and does not tell.
    pub async fn is_in_step(&mut self, has_failed: bool) -> bool {
        let Some(upstream) = &mut self.upstream else { return false };
        if has_failed && !self.in_transaction {
            return true;
        } else if has_failed && upstream.send(b"DO 0").await.is_err() {
            return false;
        }
        upstream.in_transaction().is_none_or(|theirs| theirs == self.in_transaction)
    }

    pub async fn connect(&mut self, source: Source, found_rows: bool) -> Result<()> {
        if !self.upstream.as_mut().is_some_and(|it| it.is_usable_for(&source)) {
            self.disconnect()?;
            let connected = Upstream::connect(source, found_rows).await;
            self.upstream = Some(connected.map_err(|error| unavailable(&error))?);
        }
        Ok(())
    }

    /// Brings the source's session into the state for a statement.
    pub async fn prepare(
        &mut self,
        prelude: Prelude,
        is_autocommit: bool,
        writes: bool,
    ) -> Result<&mut Upstream> {
        let upstream = self.upstream.as_mut().expect("the session is connected");
        for (sent, wanted) in self.settings.iter_mut().zip(prelude.settings) {
            let is_default = sent.is_empty() && wanted == RUNNING_CLOCK;
            if *sent != wanted && !wanted.is_empty() && !is_default {
                upstream.query(&wanted).await?;
                *sent = wanted;
            }
        }
        if prelude.last_insert_id != self.last_insert_id {
            upstream.query(&format!("SET last_insert_id = {}", prelude.last_insert_id)).await?;
        }
        if !is_autocommit && !self.in_transaction {
            upstream.query("BEGIN").await?;
            self.in_transaction = true;
        }
        self.is_writing |= writes;
        Ok(upstream)
    }

    /// Drops the connection, which makes the source roll back. Returns the error for the client.
    pub fn cut(&mut self, error: Error) -> Error {
        let may_have_committed = self.is_writing && !self.in_transaction;
        let was_in_transaction = self.in_transaction;
        (self.upstream, self.in_transaction, self.is_writing) = Default::default();
        let why = format!("the source of this replica: {}", error.message);
        if may_have_committed {
            self.written = Written::Unlocated;
            store_error(sql_store::Error::Unknown(why))
        } else if was_in_transaction {
            store_error(sql_store::Error::Aborted(why))
        } else if is_lost(&error) {
            unavailable(&error)
        } else {
            error
        }
    }

    /// Asks for the source's position after a commit, while it is sure to be reachable. It fails
    /// if the commit may not be acknowledged, because a promotion may leave it behind.
    pub async fn note_position(&mut self) -> Result<()> {
        let Some(upstream) = self.upstream.as_mut().filter(|_| self.is_writing) else {
            return Ok(());
        };
        self.is_writing = false;
        let mark = upstream.mark().await;
        let is_kept =
            replica::keeps_commit(&self.replica, upstream.source(), mark.as_ref().ok()).await;
        self.upstream.take_if(|_| mark.as_ref().is_err_and(is_lost));
        self.written = mark.map_or(Written::Unlocated, Written::Before);
        let why = match is_kept {
            Ok(true) => return Ok(()),
            Ok(false) => "the source has committed, but the replica is being promoted".into(),
            Err(error) => error.message,
        };
        Err(store_error(sql_store::Error::Unknown(why)))
    }

    pub async fn commit(&mut self) -> Result<()> {
        let Some(upstream) = self.upstream.as_mut().filter(|_| self.in_transaction) else {
            return Ok(());
        };
        // After a promotion, a commit on the former source would never arrive here.
        match replica::forwarding_source(&self.replica).await {
            Ok(Some(source)) if upstream.is_usable_for(&source) => {}
            Ok(_) => return Err(self.cut(Error::new(1213, "it has changed or gone away"))),
            Err(error) => return Err(self.cut(error)),
        }
        self.in_transaction = false;
        match upstream.query(COMMIT).await {
            Err(error) if is_lost(&error) => Err(self.cut(error)),
            Err(error) => {
                // A refused commit may leave the transaction open, and the next BEGIN would commit it.
                if upstream.query(ROLLBACK).await.is_err() {
                    self.upstream = None;
                }
                let _ = self.note_position().await;
                self.is_writing = false;
                Err(error)
            }
            Ok(_) => self.note_position().await,
        }
    }

    pub async fn rollback(&mut self) {
        self.is_writing = false;
        if let Some(upstream) = &mut self.upstream
            && std::mem::take(&mut self.in_transaction)
            && upstream.query(ROLLBACK).await.is_err()
        {
            self.upstream = None;
        }
    }

    pub async fn await_own_writes(&mut self, timeout: Duration) -> Result<()> {
        if let Written::Unlocated = self.written {
            self.written = match self.replica.control.source().await? {
                None => return Err(self.left_behind()),
                Some(source) => {
                    let mark = async { Upstream::connect(source, false).await?.mark().await };
                    Written::Before(mark.await.map_err(|error| unavailable(&error))?)
                }
            };
        }
        if let Written::Before(mark) = &self.written
            && !replica::reach(&self.replica, mark, timeout).await?
        {
            if self.replica.control.source().await?.is_none() {
                return Err(self.left_behind());
            }
            let message = "The replica has not applied this session's writes within \
                           innodb_lock_wait_timeout; see SHOW REPLICA STATUS";
            return Err(Error::new(1205, message));
        }
        self.written = Written::Nothing;
        Ok(())
    }

    /// The error that a session gets once if its writes have not arrived before a promotion.
    fn left_behind(&mut self) -> Error {
        self.written = Written::Nothing;
        let message = "The replica was promoted or reset before it had applied this session's \
                       last writes, so they may be only on the former source";
        Error::new(1180, message)
    }
}

/// Fails for a call about named locks that would run here while others are forwarded, and so would
/// exclude nobody on the source.
pub(crate) async fn check_local_lock(session: &mut Session, function: &str) -> Result<()> {
    if LOCK_FUNCTIONS.contains(&function)
        && session.catalog.globals.contains_key(SWITCH)
        && session.check_writable().is_err_and(|error| error.code == 1290)
        && session.engine.replication.replica.control.source().await?.is_some()
    {
        return Err(Error::unsupported(
            "named locks in a stored program, under LOCK TABLES or in an XA transaction while \
             writes are forwarded",
        ));
    }
    Ok(())
}

/// The numbers of a client's own errors, and those with which a server closes a connection.
pub(crate) fn is_lost(error: &Error) -> bool {
    matches!(error.code, 2000..3000 | 1053 | 1153 | 1927 | 4031)
}

fn unavailable(why: &Error) -> Error {
    store_error(sql_store::Error::Unavailable(format!(
        "the source of this replica: {}",
        why.message
    )))
}
