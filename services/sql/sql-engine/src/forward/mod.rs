//! Read/write splitting: with `replica_forward_writes`, a read-only replica runs its clients'
//! writes and transactions on its source.
//!
//! A forwarded statement is planned here first, which checks the client's privileges and gives the
//! columns of its result. The session keeps an empty transaction of its own open beside the one on
//! the source, so everything that ends a transaction ends both. Before the session reads here
//! again, it waits until the replica has applied what it wrote.

mod reach;
mod text;

use crate::results::{Done, ResultSink};
use crate::session::Session;
use crate::session::replication::source_link;
use crate::session::replication::source_link::{Link, SWITCH, SourceLocks};
use crate::syntax::{Control, Statement};
use sql_query::Plan;
use sql_replication::replica::{self, Answer, Upstream};
use sql_types::{Context, Error, Level, Result, Value};
use std::sync::Arc;

/// Whether [`run`] must see the session's statements.
pub fn is_active(session: &Session) -> bool {
    session.transactions.link.is_some() || is_wanted(session)
}

/// Runs a statement on the source, or returns `None` when it may run here.
pub async fn run(
    session: &mut Session,
    cx: &Context,
    (statement, text, values): (&Statement, &[u8], &[Value]),
    sink: &mut dyn ResultSink,
) -> Result<Option<Done>> {
    if matches!(statement, Statement::Query(_) | Statement::Call(_)) {
        check_locks(session).await?;
    }
    let is_begun = session.transactions.link.as_ref().is_some_and(|link| link.in_transaction);
    let is_forwarded = is_begun || (is_wanted(session) && is_in_writable_transaction(session));
    match statement {
        Statement::Query(query) if query.parameter_count() == values.len() => {
            let is_behind = session.transactions.link.as_ref().is_some_and(|it| it.has_written());
            let lock_calls = text::lock_calls(text, cx.mode)?;
            let locks = !lock_calls.is_empty() && is_wanted(session);
            if !is_forwarded && !is_behind && !locks && !query.changes_rows() {
                return Ok(None);
            }
            session.refresh().await?;
            let (plan, asked) = session.plan(query, cx, values);
            let (plan, checked) = (plan?, asked.privileges);
            crate::planned::check_explain(session, query, &checked)?;
            // The statement is planned again, here or there.
            cx.take_warnings();
            let is_local = plan.tables().iter().all(|(table, _)| table.temporary);
            if !locks && is_local && !plan.calls_functions() {
                return Ok(None);
            }
            let needs_source = is_forwarded || locks || plan.writes() && may_write(session);
            if needs_source && connect(session).await? {
                if !is_forwarded && !may_write(session) {
                    let what = "named locks in a read-only transaction while writes are forwarded";
                    return Err(Error::unsupported(what));
                }
                if query.assigns_variables() || plan.tables().iter().any(|it| it.0.temporary) {
                    let what = "forwarding statements that use temporary tables or set variables";
                    return Err(Error::unsupported(what));
                }
                reach::check(session, &plan, &checked)?;
                check_replicated(session, &plan)?;
                let text = text::statement(session, cx, text, values).await?;
                crate::planned::audit_writes(session, &plan, &checked);
                return forward(session, cx, &text, Some(&plan), &lock_calls, sink).await.map(Some);
            }
        }
        Statement::Transaction(
            Control::Savepoint(_) | Control::RollbackTo(_) | Control::Release(_),
        ) if is_forwarded && connect(session).await? => {
            let text = text::statement(session, cx, text, values).await?;
            forward(session, cx, &text, None, &[], sink).await?;
            // It runs here too, for the temporary tables.
            return Ok(None);
        }
        Statement::Transaction(Control::Begin { snapshot: true, .. })
        | Statement::LockTables(_)
        | Statement::LockAll => session.transactions.commit().await?,
        // CREATE TEMPORARY TABLE may have a query.
        Statement::Definition(_) => {}
        Statement::Call(_) if is_forwarded => {
            return Err(Error::unsupported("CALL in a transaction whose writes are forwarded"));
        }
        Statement::Call(_) => {}
        _ => return Ok(None),
    }
    let timeout = session.variables.settings.lock_wait;
    let process = Arc::clone(session.process());
    if let Some(link) = &mut session.transactions.link {
        process.set_state("Waiting for the replica to apply this session's writes");
        process.interruptible(link.await_own_writes(timeout)).await??;
        process.set_state("executing");
    }
    Ok(None)
}

/// Once forwarding has ended, the session's named locks on the source exclude nobody here.
async fn check_locks(session: &mut Session) -> Result<()> {
    let link = session.transactions.link.as_ref();
    if !link.is_some_and(|link| !link.locks.is_empty() && !link.in_transaction) {
        return Ok(());
    }
    session.refresh().await?;
    if is_switched_on(session)
        && session.engine().replication.replica.control.source().await?.is_some()
    {
        return Ok(());
    }
    session.transactions.rollback().await;
    session.transactions.link.as_mut().map_or(Ok(()), |link| link.disconnect())
}

/// The session would never read its write to a table that the filter leaves out.
fn check_replicated(session: &Session, plan: &Plan) -> Result<()> {
    let Some(link) = &session.transactions.link else { return Ok(()) };
    match plan.tables().iter().find(|it| it.1 && !link.replicates(&it.0.name)) {
        None => Ok(()),
        Some((table, _)) => Err(Error::unsupported(format!(
            "forwarding a write to {}.{}, which the replica's filter leaves out; send it to the source",
            table.name.database, table.name.name
        ))),
    }
}

fn is_switched_on(session: &Session) -> bool {
    session.catalog().globals.contains_key(SWITCH)
        && session.check_writable().is_err_and(|error| error.code == 1290)
}

/// A session that has locked tables would block the applier, and then wait for it. An XA
/// transaction would be prepared here without its writes.
fn is_wanted(session: &Session) -> bool {
    is_switched_on(session)
        && !session.locks.has_tables()
        && session.transactions.check_no_branch().is_ok()
}

/// A transaction stays here if it is read-only, or if it has taken its snapshot here.
fn may_write(session: &Session) -> bool {
    match session.transactions.open() {
        Some(txn) => !session.transactions.is_read_only() && txn.snapshot_taken().is_none(),
        None => !session.transactions.next_read_only.unwrap_or(session.variables.read_only),
    }
}

fn is_in_writable_transaction(session: &Session) -> bool {
    (session.transactions.open().is_some() || !session.variables.autocommit) && may_write(session)
}

/// Makes sure of the connection, and returns false if there is nothing to forward to.
async fn connect(session: &mut Session) -> Result<bool> {
    if session.transactions.link.as_ref().is_some_and(|link| link.in_transaction) {
        return Ok(true);
    }
    let replica = &session.engine().replication.replica;
    let source = if is_wanted(session) { replica::forwarding_source(replica).await? } else { None };
    let Some(source) = source else { return Ok(false) };
    let (replica, process) = (Arc::clone(replica), Arc::clone(session.process()));
    let link = session.transactions.link.get_or_insert_with(|| Link::new(replica));
    let connected = link.connect(source, session.variables.settings.found_rows);
    process.interruptible(connected).await?.map(|()| true)
}

async fn forward(
    session: &mut Session,
    cx: &Context,
    text: &text::Forwarded,
    plan: Option<&Plan>,
    lock_calls: &[&str],
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    let taken = match lock_calls.contains(&"get_lock") {
        true => SourceLocks::taken_by(&text.statement, cx.mode)?,
        false => SourceLocks::default(),
    };
    let scope = session.transactions.enter(&session.variables);
    let (is_autocommit, isolation) = (scope.is_autocommit(), scope.txn.isolation());
    if is_autocommit {
        session.transactions.forget_next();
    }
    let mut link = session.transactions.link.take().expect("the session is connected");
    let knows_default = link.knows_default_collation();
    let prelude = text::prelude(session, isolation, knows_default);
    let variables = text::assignments(session, cx, &text.variables, knows_default);
    let process = Arc::clone(session.process());
    process.set_state("Waiting for the source");
    // Whoever takes a lock must then read what its last holder wrote, as if it were its own write.
    let writes = !taken.is_empty() || plan.is_some_and(|it| it.writes() || it.calls_functions());
    let mut locks = link.locks.clone();
    locks.add(&taken);
    let work = async {
        let upstream = link.prepare(prelude, is_autocommit, writes).await?;
        if let Some(set) = &variables {
            upstream.query(set).await?;
        }
        let done = exchange(session, cx, upstream, (&text.statement, plan), sink).await?;
        if text.sets_insert_id {
            let id = upstream.query("SELECT LAST_INSERT_ID()").await?.concat().concat();
            session.diagnostics.last_insert_id = id.parse().unwrap_or_default();
        }
        if lock_calls.contains(&"release_all_locks") {
            locks = SourceLocks::default();
            locks.add(&taken);
        }
        if !lock_calls.is_empty() {
            locks.confirm(upstream).await?;
        }
        Ok::<_, Failure>(done)
    };
    let result = process.interruptible(work).await;
    let result = result.unwrap_or_else(|error| Err(Failure::CutShort(error)));
    let result = compare_transactions(&mut link, result).await;
    let is_cut_short = matches!(&result, Err(Failure::CutShort(_)));
    let mut result = match result {
        Ok(done) => Ok(done),
        Err(Failure::Refused(error)) => Err(error),
        Err(Failure::CutShort(error)) => Err(link.cut(error)),
    };
    if !is_cut_short {
        link.locks = locks;
    }
    if is_autocommit && !is_cut_short {
        let noted = link.note_position().await;
        result = result.and_then(|done| noted.map(|()| done));
    }
    link.last_insert_id = session.diagnostics.last_insert_id;
    session.transactions.link = Some(link);
    if result.as_ref().is_err_and(|error| error.code == 1213) {
        session.transactions.rollback().await;
    }
    result
}

/// Ends the session's transaction if a statement has ended the one on the source, as a lock's
/// timeout does under `innodb_rollback_on_timeout`. Later statements would commit by themselves.
async fn compare_transactions(
    link: &mut Link,
    result: Result<Done, Failure>,
) -> Result<Done, Failure> {
    let refusal = match &result {
        Err(Failure::CutShort(_)) => return result,
        Err(Failure::Refused(error)) if error.code == 1213 => return result,
        Err(Failure::Refused(error)) => Some(error.message.clone()),
        Ok(_) => None,
    };
    if link.is_in_step(refusal.is_some()).await {
        return result;
    }
    Err(match refusal {
        Some(why) => {
            let why = format!("the source of this replica has rolled it back: {why}");
            Failure::Refused(sql_query::store_error(sql_store::Error::Aborted(why)))
        }
        None => Failure::CutShort(Error::new(2027, "its transaction is not the session's")),
    })
}

/// Why a forwarded statement has failed.
enum Failure {
    /// The source has answered with an error.
    Refused(Error),
    /// The connection cannot be used any more.
    CutShort(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        if source_link::is_lost(&error) {
            Failure::CutShort(error)
        } else {
            Failure::Refused(error)
        }
    }
}

async fn exchange(
    session: &mut Session,
    cx: &Context,
    upstream: &mut Upstream,
    (text, plan): (&[u8], Option<&Plan>),
    sink: &mut dyn ResultSink,
) -> Result<Done, Failure> {
    let Answer::Done(mut outcome, warnings) = upstream.send(text).await? else {
        let columns = plan.and_then(Plan::columns).unwrap_or_default();
        let (reading, mut count) = (text::reading_context(cx), 0);
        sink.begin(columns, session.variables.presentation());
        while let Some(row) = upstream.next_row().await? {
            let row = text::values(row, columns, &reading).map_err(Failure::CutShort)?;
            if sink.push(&row).map_err(Failure::CutShort)? {
                sink.flush().await.map_err(Failure::CutShort)?;
            }
            count += 1;
        }
        if plan.is_some_and(Plan::counts_found_rows) {
            let found = upstream.query("SELECT FOUND_ROWS()").await?.concat().concat();
            count = found.parse().unwrap_or(count);
        }
        session.diagnostics.found_rows = count;
        return Ok(Done::Rows);
    };
    if warnings > 0 {
        for [level, code, message] in upstream.query("SHOW WARNINGS").await?.concat().as_chunks().0
        {
            let level = if level == "Note" { Level::Note } else { Level::Warning };
            cx.record(level, Error::new(code.parse().unwrap_or(1105), message));
        }
    }
    // The id of the OK packet may also be one that the statement gave itself.
    if outcome.insert_id != 0 {
        let id = upstream.query("SELECT LAST_INSERT_ID()").await?.concat().concat();
        outcome.generated_id = id.parse().ok();
    }
    if plan.is_some_and(Plan::counts_found_rows) {
        let found = upstream.query("SELECT FOUND_ROWS()").await?.concat().concat();
        outcome.found_rows = found.parse().ok();
    }
    session.diagnostics.count(&mut outcome);
    Ok(Done::Ok(outcome))
}
