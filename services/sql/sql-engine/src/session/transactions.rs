//! Transactions as MySQL's statements begin and end them.
//!
//! Error 1213 tells a client that its transaction is gone. So it is the error of every failure that
//! rolls a transaction back, and no transaction stays open after it.

use super::replication::source_link::Link;
use super::{Session, xa};
use crate::catalog::metadata_lock;
use crate::syntax::definition::Definition;
use crate::syntax::replication::{Command, Transfer};
use crate::syntax::{Control, Maintenance, Statement};
use crate::variables::Variables;
use sql_query::schema::TableName;
use sql_query::{is_about_one_row, store_error};
use sql_store::{Isolation, Savepoint, Transaction};
use sql_types::{Error, Result};
use std::collections::BTreeMap;

type Savepoints = Vec<NamedSavepoint>;

pub struct Transactions {
    store: sql_store::Session,
    open: Option<Open>,
    /// The error of the last commit, until the session goes on to other work. COMMIT repeats it.
    failed_commit: Option<Error>,
    /// Set from XA START until the branch is prepared or has ended.
    pub xa: Option<Box<xa::Attached>>,
    /// Set from XA PREPARE until the session commits a prepared branch or rolls one back.
    pub has_prepared: bool,
    /// What SET TRANSACTION has chosen for the next transaction.
    pub next_isolation: Option<Isolation>,
    pub next_read_only: Option<bool>,
    /// Set once the session has forwarded a statement to the replica's source.
    pub(crate) link: Option<Box<Link>>,
    /// Set while a stored function or a trigger runs.
    pub nested: Option<Nested>,
    /// The error with which a function or a trigger has just failed, between two rows.
    pub program_error: Option<u16>,
    /// Set while a statement evaluates its expressions one by one.
    parts: Option<Parts>,
    pub changes: super::work::Changes,
}

/// How to undo what the expressions of one statement have written.
enum Parts {
    /// None has called a stored function yet.
    Unwritten,
    /// The open transaction was begun for them, and ends with them.
    Autocommit,
    Since(Savepoint),
}

/// What SAVEPOINT has noted.
struct NamedSavepoint {
    name: String,
    writes: Savepoint,
    /// How many tables the open transaction had locked.
    tables: usize,
}

/// A transaction that outlasts its statement.
struct Open {
    /// Whether a statement has begun it explicitly or has used a table in it. MySQL has no
    /// transaction until then, so the isolation level and the access mode can still change.
    is_active: bool,
    /// The isolation level and the access mode that SET TRANSACTION has asked for.
    requested: (Option<Isolation>, Option<bool>),
    txn: Transaction,
    read_only: bool,
    savepoints: Savepoints,
    /// The tables whose metadata locks it holds, each with the number of those that it locked before.
    tables: BTreeMap<TableName, usize>,
}

/// The transaction of the statement within which a stored function or a trigger runs.
pub struct Nested {
    pub txn: Transaction,
    read_only: bool,
    /// Such a program sees only its own.
    savepoints: Savepoints,
}

/// The part of a transaction that one statement is.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Scope {
    pub txn: Transaction,
    pub(crate) read_only: bool,
    /// Whether the statement calls stored functions, which may write.
    pub calls_functions: bool,
    /// Whether its metadata locks travel with its first request.
    pub(crate) defers_locks: bool,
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
            has_prepared: false,
            next_isolation: None,
            next_read_only: None,
            link: None,
            nested: None,
            program_error: None,
            parts: None,
            changes: Default::default(),
        }
    }

    pub fn open(&self) -> Option<Transaction> {
        self.open.as_ref().map(|open| open.txn.clone())
    }

    pub fn is_read_only(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.read_only)
    }

    /// The isolation level of the open transaction, and whether it is read-only.
    fn characteristics(&self) -> Option<(Isolation, bool)> {
        self.open.as_ref().map(|open| (open.txn.isolation(), open.read_only))
    }

    /// Forgets what SET TRANSACTION has asked for, if this variable sets the same.
    pub fn forget_requested(&mut self, variable: &str) {
        let used = self.open.as_mut().map(|open| (&mut open.requested.0, &mut open.requested.1));
        let pending = (&mut self.next_isolation, &mut self.next_read_only);
        for (isolation, read_only) in used.into_iter().chain([pending]) {
            isolation.take_if(|_| variable == "transaction_isolation");
            read_only.take_if(|_| variable == "transaction_read_only");
        }
    }

    /// Whether the isolation level and the access mode of a transaction are settled.
    pub fn is_in_progress(&self) -> bool {
        self.nested.is_some() || self.open.as_ref().is_some_and(|open| open.is_active)
    }

    /// Gives a transaction that is not active yet what has been set since it was opened.
    fn follow_settings(&mut self, variables: &Variables) {
        if self.is_in_progress() || !matches!(self.parts, None | Some(Parts::Unwritten)) {
            return;
        }
        let has_request = self.next_isolation.is_some() || self.next_read_only.is_some();
        let is_outdated = |open: &mut Open| {
            has_request
                || open.txn.isolation() != open.requested.0.unwrap_or(variables.isolation)
                || open.read_only != open.requested.1.unwrap_or(variables.read_only)
        };
        let Some(Open { requested, savepoints, .. }) = self.open.take_if(is_outdated) else {
            return;
        };
        self.next_isolation = self.next_isolation.or(requested.0);
        self.next_read_only = self.next_read_only.or(requested.1);
        let open = self.begin(variables, None);
        let writes = open.txn.savepoint();
        let at_start = |NamedSavepoint { name, .. }| NamedSavepoint { name, writes, tables: 0 };
        open.savepoints = savepoints.into_iter().map(at_start).collect();
    }

    pub fn holds(&self, table: &TableName) -> bool {
        self.open.as_ref().is_some_and(|open| open.tables.contains_key(table))
    }

    pub fn note_held(&mut self, table: &TableName) {
        if let Some(open) = &mut self.open {
            let before = open.tables.len();
            if !open.tables.contains_key(table) {
                open.tables.insert(table.clone(), before);
            }
        }
    }

    /// The transaction that the running statement is a part of, unless it is one by itself.
    pub fn enclosing(&self) -> Option<Transaction> {
        self.nested.as_ref().map(|nested| nested.txn.clone()).or_else(|| self.open())
    }

    /// Makes the next statements parts of the one that runs in `txn`. Returns the level before.
    pub fn nest(&mut self, variables: &Variables, txn: &Transaction) -> Option<Nested> {
        let read_only = self.open.as_ref().map(|open| open.read_only).or(self.next_read_only);
        let read_only = read_only.unwrap_or(variables.read_only);
        self.nested.replace(Nested { txn: txn.clone(), read_only, savepoints: Vec::new() })
    }

    /// Begins a statement of a program that uses no table, and so needs none of the locks checked.
    pub fn enter_aside(&self) -> Scope {
        let txn = self.store.begin(Isolation::ReadCommitted);
        Scope {
            txn,
            read_only: false,
            calls_functions: false,
            defers_locks: false,
            savepoint: None,
        }
    }

    /// Begins a statement that uses tables. While autocommit is off, a transaction begins too.
    pub fn enter(&mut self, variables: &Variables) -> Scope {
        let scope = self.enter_without_tables(variables, true);
        self.open.iter_mut().for_each(|open| open.is_active = true);
        scope
    }

    /// Begins another statement. It needs a transaction only if it `may_write`, through a function.
    pub fn enter_without_tables(&mut self, variables: &Variables, may_write: bool) -> Scope {
        self.follow_settings(variables);
        self.program_error = None;
        if let Some(Nested { txn, read_only, .. }) = &self.nested {
            let savepoint = Some(txn.savepoint());
            return Scope {
                txn: txn.clone(),
                read_only: *read_only,
                calls_functions: false,
                defers_locks: false,
                savepoint,
            };
        }
        // A pool may hand the connection to its next user without a ROLLBACK.
        self.failed_commit = None;
        if self.open.is_none() && may_write && !variables.autocommit {
            self.begin(variables, None);
        }
        let scope = match &self.open {
            Some(Open { txn, read_only, .. }) => {
                let savepoint = Some(txn.begin_statement());
                Scope {
                    txn: txn.clone(),
                    read_only: *read_only,
                    calls_functions: false,
                    defers_locks: false,
                    savepoint,
                }
            }
            None => {
                let isolation = self.next_isolation.unwrap_or(variables.isolation);
                let read_only = self.next_read_only.unwrap_or(variables.read_only);
                Scope {
                    txn: self.store.begin(isolation),
                    read_only,
                    calls_functions: false,
                    defers_locks: false,
                    savepoint: None,
                }
            }
        };
        scope.txn.set_lock_timeout(variables.settings.lock_wait);
        scope
    }

    /// Ends a statement. A failed one is undone. After a deadlock or the loss of a lock, the whole
    /// transaction is.
    pub async fn leave<T>(&mut self, scope: Scope, mut result: Result<T>) -> Result<T> {
        if let (Some(_), Some(savepoint)) = (&self.nested, scope.savepoint) {
            let passed_on = self.program_error.take();
            let is_whole = |error: &Error| passed_on == Some(error.code) || is_about_one_row(error);
            if result.as_ref().is_err_and(|error| !is_whole(error)) {
                scope.txn.rollback_to(savepoint);
            }
            return result;
        }
        // A statement that was killed, or that found the cluster unavailable, must not wait again.
        let is_cut_short =
            matches!(&result, Err(it) if matches!(it.code, 1213 | 1297 | 1317 | 3024));
        if !scope.is_autocommit() && !is_cut_short {
            result = scope.txn.check_locks().await.map_err(store_error).and(result);
        }
        match (scope.savepoint, &result) {
            (None, Ok(_)) => drop(scope.txn.commit().await.map_err(store_error)?),
            (None, Err(_)) => {
                self.changes.undo();
                scope.txn.rollback().await;
            }
            (Some(_), Ok(_)) => {}
            (Some(_), Err(error)) if error.is_deadlock() => self.rollback().await,
            (Some(savepoint), Err(_)) => scope.txn.rollback_to(savepoint),
        }
        result
    }

    /// Makes the expressions up to [`Self::end_parts`] succeed or fail together. Within a function
    /// or a trigger they are parts of a statement already.
    pub fn begin_parts(&mut self) {
        if self.nested.is_none() {
            self.parts = Some(Parts::Unwritten);
        }
    }

    /// Call this before a plan runs that calls a stored function.
    pub fn expect_writes(&mut self, variables: &Variables) {
        if self.nested.is_some() || !matches!(self.parts, Some(Parts::Unwritten)) {
            return;
        }
        self.follow_settings(variables);
        let is_autocommit = self.open.is_none() && variables.autocommit;
        let savepoint = match self.open() {
            Some(txn) => txn.savepoint(),
            None => self.begin(variables, None).txn.savepoint(),
        };
        self.parts = Some(if is_autocommit { Parts::Autocommit } else { Parts::Since(savepoint) });
    }

    /// Keeps or undoes what the expressions since [`Self::begin_parts`] have written.
    pub async fn end_parts<T>(&mut self, result: Result<T>) -> Result<T> {
        if self.nested.is_some() {
            return result;
        }
        // A deadlock has ended the transaction already.
        let (Some(parts), Some(txn)) = (self.parts.take(), self.open()) else { return result };
        match parts {
            Parts::Autocommit => {
                self.open = None;
                if result.is_ok() {
                    txn.commit().await.map_err(store_error)?;
                } else {
                    txn.rollback().await;
                }
            }
            Parts::Since(savepoint) if result.is_err() => txn.rollback_to(savepoint),
            Parts::Since(_) | Parts::Unwritten => {}
        }
        result
    }

    /// Forgets what SET TRANSACTION has chosen, after a statement that was a transaction.
    pub fn forget_next(&mut self) {
        (self.next_isolation, self.next_read_only) = (None, None);
    }

    pub async fn commit(&mut self) -> Result<()> {
        if self.nested.is_some() {
            let message =
                "Explicit or implicit commit is not allowed in stored function or trigger.";
            return Err(Error::new(1422, message));
        }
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
        let open = self.begin(variables, None);
        open.is_active = true;
        open.txn.clone()
    }

    pub async fn rollback(&mut self) {
        if self.open.is_some() {
            self.changes.undo();
        }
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
        let requested = (self.next_isolation, self.next_read_only);
        self.forget_next();
        self.failed_commit = None;
        self.open.insert(Open {
            is_active: false,
            requested,
            txn,
            read_only,
            savepoints: Vec::new(),
            tables: BTreeMap::new(),
        })
    }

    /// Releases the metadata locks of all but the first tables. As in MySQL, a transaction that has
    /// locked any row keeps them. So does a function or a trigger, whose statement still runs.
    async fn release_tables_after(&mut self, kept: usize) {
        let Some(open) = self.open.as_mut().filter(|_| self.nested.is_none()) else { return };
        // A lock that stays is found by the next statement that asks for it.
        let later = open.tables.extract_if(.., |_, before| *before >= kept);
        let locks = Vec::from_iter(later.map(|(name, _)| metadata_lock(&name)));
        // After an error, the locks end with the transaction.
        let _ = open.txn.unlock_names(&Vec::from_iter(locks.iter().map(Vec::as_slice))).await;
    }

    /// The transaction with the savepoints that the running statement sees.
    fn savepoints(&mut self) -> Option<(&Transaction, &mut Savepoints)> {
        let nested = self.nested.as_mut().map(|it| (&it.txn, &mut it.savepoints));
        nested.or(self.open.as_mut().map(|it| (&it.txn, &mut it.savepoints)))
    }

    /// The same with the position of a savepoint.
    fn find(&mut self, name: &str) -> Result<(&Transaction, &mut Savepoints, usize)> {
        let found = self.savepoints().and_then(|(txn, all)| {
            let position = all.iter().rposition(|known| known.name == name)?;
            Some((txn, all, position))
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
    let is_stored = |name| session.resolve(name).is_ok_and(|it| !session.tables.is_temporary(&it));
    let (commits, writes) = match statement {
        Statement::Definition(Definition::CreateTable(table)) => (!table.temporary, true),
        Statement::Definition(Definition::DropTables { temporary, .. }) => (!temporary, true),
        Statement::Definition(_)
        | Statement::Account(_)
        | Statement::Transfer(Transfer::Copy { .. } | Transfer::CopyAccounts)
        | Statement::Replication(Command::Changefeed(_))
        | Statement::Maintain(Maintenance::Optimize | Maintenance::Repair, _) => (true, true),
        Statement::LockTables(tables) => {
            (true, tables.iter().any(|(name, writes)| *writes && is_stored(name)))
        }
        Statement::Maintain(..) | Statement::LockAll | Statement::Flush => (true, false),
        _ => return Ok(()),
    };
    let Session { transactions, variables, access, .. } = session;
    transactions.follow_settings(variables);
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
            transactions.follow_settings(variables);
            let inherited = transactions.open.as_ref().map(|open| {
                if open.is_active { transactions.characteristics().unzip() } else { open.requested }
            });
            transactions.commit().await?;
            locks.unlock_named_tables().await;
            // As in MySQL, it follows an open transaction as if by COMMIT AND CHAIN.
            if let Some(inherited) = inherited {
                (transactions.next_isolation, transactions.next_read_only) = inherited;
            }
            let open = transactions.begin(variables, *read_only);
            open.is_active = true;
            let txn = &open.txn;
            if *snapshot && txn.isolation() == Isolation::RepeatableRead {
                txn.snapshot().await.map_err(store_error)?;
            }
        }
        Control::End { commit, chain, release } => {
            transactions.follow_settings(variables);
            let ended = transactions.characteristics();
            transactions.forget_next();
            if *commit {
                transactions.failed_commit.clone().map_or(Ok(()), Err)?;
                transactions.commit().await?
            } else {
                transactions.rollback().await
            }
            if *chain {
                (transactions.next_isolation, transactions.next_read_only) = ended.unzip();
                transactions.begin(variables, None).is_active = true;
            }
            if *release {
                process.kill(false);
            }
        }
        Control::Savepoint(name) => {
            if transactions.savepoints().is_none() && !variables.autocommit {
                transactions.begin(variables, None);
            }
            let tables = transactions.open.as_ref().map_or(0, |open| open.tables.len());
            if let Some((txn, all)) = transactions.savepoints() {
                all.retain(|known| known.name != *name);
                all.push(NamedSavepoint { name: name.clone(), writes: txn.savepoint(), tables });
            }
        }
        Control::RollbackTo(name) => {
            let (txn, all, position) = transactions.find(name)?;
            all.truncate(position + 1);
            let NamedSavepoint { writes, tables, .. } = all[position];
            txn.rollback_to(writes);
            Box::pin(transactions.release_tables_after(tables)).await;
        }
        Control::Release(name) => {
            let (_, all, position) = transactions.find(name)?;
            all.truncate(position);
        }
    }
    Ok(())
}
