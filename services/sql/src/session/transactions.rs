//! Transactions as MySQL's statements begin and end them.
//!
//! Error 1213 tells a client that its transaction is gone. So it is the error of every failure that
//! rolls a transaction back, and no transaction stays open after it.

use super::source_link::Link;
use super::{Session, xa};
use crate::syntax::definition::Definition;
use crate::syntax::replication::{Command, Transfer};
use crate::syntax::{Control, Maintenance, Statement};
use crate::variables::Variables;
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Isolation, Savepoint, Transaction};
use sql_types::{Error, Result};
use std::collections::BTreeSet;

pub struct Transactions {
    store: sql_store::Session,
    open: Option<Open>,
    /// The error of the last commit, until the session goes on to other work. COMMIT repeats it.
    failed_commit: Option<Error>,
    /// Set from XA START until the branch is prepared or has ended.
    pub xa: Option<Box<xa::Attached>>,
    /// What SET TRANSACTION has chosen for the next transaction.
    pub next_isolation: Option<Isolation>,
    pub next_read_only: Option<bool>,
    /// Set once the session has forwarded a statement to the replica's source.
    pub link: Option<Box<Link>>,
}

/// A transaction that outlasts its statement.
struct Open {
    txn: Transaction,
    read_only: bool,
    savepoints: Vec<(String, Savepoint)>,
    /// The tables whose metadata locks it holds.
    tables: BTreeSet<TableName>,
}

/// The part of a transaction that one statement is.
pub struct Scope {
    pub txn: Transaction,
    pub read_only: bool,
    /// Where the statement began, unless it is a transaction by itself.
    savepoint: Option<Savepoint>,
}

impl Scope {
    /// Whether the statement is a transaction by itself.
    pub fn is_autocommit(&self) -> bool {
        self.savepoint.is_none()
    }
}

impl Transactions {
    pub fn new(store: sql_store::Session) -> Transactions {
        Transactions {
            store,
            open: None,
            failed_commit: None,
            xa: None,
            next_isolation: None,
            next_read_only: None,
            link: None,
        }
    }

    pub fn open(&self) -> Option<Transaction> {
        self.open.as_ref().map(|open| open.txn.clone())
    }

    pub fn is_read_only(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.read_only)
    }

    pub fn holds(&self, table: &TableName) -> bool {
        self.open.as_ref().is_some_and(|open| open.tables.contains(table))
    }

    pub fn note_held(&mut self, table: &TableName) {
        if let Some(open) = &mut self.open {
            open.tables.insert(table.clone());
        }
    }

    /// Begins a statement. If it `uses_tables` while autocommit is off, a transaction begins too.
    pub fn enter(&mut self, variables: &Variables, uses_tables: bool) -> Scope {
        // A pool may hand the connection to its next user without a ROLLBACK.
        self.failed_commit = None;
        if self.open.is_none() && uses_tables && !variables.autocommit {
            self.begin(variables, None);
        }
        let scope = match &self.open {
            Some(Open { txn, read_only, .. }) => {
                let savepoint = Some(txn.begin_statement());
                Scope { txn: txn.clone(), read_only: *read_only, savepoint }
            }
            None => {
                let isolation = self.next_isolation.unwrap_or(variables.isolation);
                let read_only = self.next_read_only.unwrap_or(variables.read_only);
                Scope { txn: self.store.begin(isolation), read_only, savepoint: None }
            }
        };
        scope.txn.set_lock_timeout(variables.settings.lock_wait);
        scope
    }

    /// Ends a statement. A failed one is undone. After a deadlock or the loss of a lock, the whole
    /// transaction is.
    pub async fn leave<T>(&mut self, scope: Scope, mut result: Result<T>) -> Result<T> {
        // A statement that was killed, or that found the cluster unavailable, must not wait again.
        let is_cut_short =
            matches!(&result, Err(it) if matches!(it.code, 1213 | 1297 | 1317 | 3024));
        if !scope.is_autocommit() && !is_cut_short {
            result = scope.txn.check_locks().await.map_err(store_error).and(result);
        }
        match (scope.savepoint, &result) {
            (None, Ok(_)) => drop(scope.txn.commit().await.map_err(store_error)?),
            (None, Err(_)) => scope.txn.rollback().await,
            (Some(_), Ok(_)) => {}
            (Some(_), Err(error)) if error.code == 1213 => self.rollback().await,
            (Some(savepoint), Err(_)) => scope.txn.rollback_to(savepoint),
        }
        result
    }

    /// Forgets what SET TRANSACTION has chosen, after a statement that was a transaction.
    pub fn forget_next(&mut self) {
        (self.next_isolation, self.next_read_only) = (None, None);
    }

    pub async fn commit(&mut self) -> Result<()> {
        self.check_no_branch()?;
        self.failed_commit = None;
        let Some(open) = self.open.take() else { return Ok(()) };
        let committed = async {
            if let Some(link) = &mut self.link {
                Box::pin(link.commit()).await?;
            }
            open.txn.commit().await.map(drop).map_err(commit_error)
        };
        committed.await.inspect_err(|error| self.failed_commit = Some(error.clone()))
    }

    /// Fails within an XA transaction.
    pub fn check_no_branch(&self) -> Result<()> {
        self.xa.as_ref().map_or(Ok(()), |branch| Err(xa::wrong_state(Some(branch.state))))
    }

    /// Fails within an XA transaction that takes no more work.
    pub fn check_active(&self) -> Result<()> {
        let is_active = self.xa.as_ref().is_some_and(|branch| branch.state == xa::State::Active);
        if is_active { Ok(()) } else { self.check_no_branch() }
    }

    /// A branch can outlast its session, so it cannot use temporary tables.
    pub fn check_temporary(&self) -> Result<()> {
        let message = "XA: Temporary tables cannot be accessed inside XA transactions when \
                       xa_detach_on_prepare=ON";
        self.check_no_branch().map_err(|_| Error::new(4091, message))
    }

    pub fn begin_branch(&mut self, variables: &Variables) -> Transaction {
        self.begin(variables, None).txn.clone()
    }

    pub async fn rollback(&mut self) {
        self.failed_commit = None;
        if let Some(branch) = &mut self.xa {
            branch.state = xa::State::RollbackOnly;
        }
        if let Some(link) = &mut self.link {
            Box::pin(link.rollback()).await;
        }
        if let Some(open) = self.open.take() {
            open.txn.rollback().await;
        }
    }

    fn begin(&mut self, variables: &Variables, read_only: Option<bool>) -> &mut Open {
        let txn = self.store.begin(self.next_isolation.unwrap_or(variables.isolation));
        let read_only = read_only.or(self.next_read_only).unwrap_or(variables.read_only);
        self.forget_next();
        self.failed_commit = None;
        self.open.insert(Open { txn, read_only, savepoints: Vec::new(), tables: BTreeSet::new() })
    }

    /// The open transaction, and the position of a savepoint in it.
    fn find(&mut self, name: &str) -> Result<(&mut Open, usize)> {
        let found = self.open.as_mut().and_then(|open| {
            let position = open.savepoints.iter().rposition(|(known, _)| known == name)?;
            Some((open, position))
        });
        found.ok_or_else(|| Error::new(1305, format!("SAVEPOINT {name} does not exist")))
    }
}

/// The error of a commit that ends an open transaction. Unless its outcome is unknown, the
/// transaction has been rolled back, whatever the cause.
pub fn commit_error(error: sql_store::Error) -> Error {
    use sql_store::Error::{Aborted, Unknown};
    match error {
        error if error.ends_transaction() || matches!(error, Unknown(_)) => store_error(error),
        error => store_error(Aborted(format!("it was rolled back, because {error}"))),
    }
}

pub fn read_only_error() -> Error {
    Error::new(1792, "Cannot execute statement in a READ ONLY transaction.")
}

/// Refuses a statement that changes definitions or users in read-only mode. Queries and changes of
/// rows are checked when their tables are known.
///
/// As in MySQL, most of these statements first end the transaction, and then the session's mode
/// counts. Those that leave the transaction open have its mode.
pub async fn check_access_mode(session: &mut Session, statement: &Statement) -> Result<()> {
    let is_stored =
        |name| session.resolve(name).is_ok_and(|it| !session.temporary.contains_key(&it));
    let (commits, writes) = match statement {
        Statement::Definition(Definition::CreateTable(table)) => (!table.temporary, true),
        Statement::Definition(Definition::DropTables { temporary, .. }) => (!temporary, true),
        Statement::Definition(_)
        | Statement::Account(_)
        | Statement::Transfer(Transfer::Copy)
        | Statement::Replication(Command::Changefeed(_))
        | Statement::Maintain(Maintenance::Optimize | Maintenance::Repair, _) => (true, true),
        Statement::LockTables(tables) => {
            (true, tables.iter().any(|(name, writes)| *writes && is_stored(name)))
        }
        Statement::Maintain(..) | Statement::LockAll | Statement::Flush => (true, false),
        _ => return Ok(()),
    };
    let Session { transactions, variables, access, .. } = session;
    if commits {
        transactions.commit().await?;
        transactions.forget_next();
    }
    let read_only = transactions.open.as_ref().map(|open| open.read_only);
    let read_only = read_only.or(transactions.next_read_only).unwrap_or(variables.read_only);
    // The node's own sessions, such as a replica's applier, are exempt from the global default.
    if writes && read_only && access.caller().is_some() { Err(read_only_error()) } else { Ok(()) }
}

/// Runs BEGIN, COMMIT, ROLLBACK or a statement about a savepoint.
pub async fn control(session: &mut Session, control: &Control) -> Result<()> {
    let Session { transactions, variables, locks, process, .. } = session;
    match control {
        Control::Begin { .. } | Control::End { .. } => transactions.check_no_branch()?,
        _ => transactions.check_active()?,
    }
    match control {
        Control::Begin { snapshot, read_only } => {
            transactions.commit().await?;
            locks.unlock_named_tables().await;
            let txn = &transactions.begin(variables, *read_only).txn;
            if *snapshot && txn.isolation() == Isolation::RepeatableRead {
                txn.snapshot().await.map_err(store_error)?;
            }
        }
        Control::End { commit, chain, release } => {
            let ended = transactions.open.as_ref().map(|it| (it.txn.isolation(), it.read_only));
            transactions.forget_next();
            if *commit {
                transactions.failed_commit.clone().map_or(Ok(()), Err)?;
                transactions.commit().await?
            } else {
                transactions.rollback().await
            }
            if *chain {
                (transactions.next_isolation, transactions.next_read_only) = ended.unzip();
                transactions.begin(variables, None);
            }
            if *release {
                process.kill(false);
            }
        }
        Control::Savepoint(name) => {
            if transactions.open.is_none() && !variables.autocommit {
                transactions.begin(variables, None);
            }
            if let Some(open) = &mut transactions.open {
                open.savepoints.retain(|(known, _)| known != name);
                open.savepoints.push((name.clone(), open.txn.savepoint()));
            }
        }
        Control::RollbackTo(name) => {
            let (open, position) = transactions.find(name)?;
            open.savepoints.truncate(position + 1);
            open.txn.rollback_to(open.savepoints[position].1);
        }
        Control::Release(name) => {
            let (open, position) = transactions.find(name)?;
            open.savepoints.truncate(position);
        }
    }
    Ok(())
}
