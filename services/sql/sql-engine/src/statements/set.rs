//! The SET statement. All values are computed and checked before the first is assigned.

use crate::binlog::gtids;
use crate::builtins::variables::{global_value, session_value};
use crate::catalog::Edit;
use crate::catalog::stored::{Key, Record};
use crate::schema::expression::check_division_digits;
use crate::session::replication::protection;
use crate::session::{Session, WRITERS_LOCK};
use crate::syntax::set::{Assignment, Scope, Source};
use crate::variables::definitions::{self, Definition, VarScope};
use crate::variables::{cluster, isolation};
use crate::{access, query};
use sql_store::{Isolation, Mode, Wait};
use sql_types::{Charset, Collation, Context, Error, Level, Result, Type, Value};

/// The new values of a statement's variables.
struct Values {
    users: Vec<(String, (Value, Type))>,
    system: Vec<(Scope, &'static str, Value)>,
    settings: Vec<kit::cluster_settings::Change>,
}

pub(crate) async fn assign(
    session: &mut Session,
    cx: &mut Context,
    all: &[Assignment],
) -> Result<()> {
    session.transactions.begin_parts();
    let values = compute(session, cx, all).await;
    let Values { users, system, settings } = session.transactions.end_parts(values).await?;
    // Drivers set these around each transaction.
    let is_of_transactions = |name: &str| {
        matches!(name, "autocommit" | "transaction_isolation" | "transaction_read_only")
    };
    if !users.is_empty() || !system.iter().all(|(_, name, _)| is_of_transactions(name)) {
        session.plans.invalidate();
    }
    if !settings.is_empty() {
        let access = session.access();
        Box::pin(cluster::store(access.context(), access.caller(), &settings)).await?;
    }
    session.user_variables.extend(users);
    apply(session, system).await
}

async fn compute(session: &mut Session, cx: &mut Context, all: &[Assignment]) -> Result<Values> {
    let (mut users, mut system, mut settings) = (Vec::new(), Vec::new(), Vec::new());
    for assignment in all {
        let mut set = |name, value: &str| system.push((Scope::Session, name, Value::from(value)));
        match assignment {
            Assignment::User(name, text) => {
                let (value, ty) = query::evaluate(session, cx, text).await?;
                let before = session.user_variables.get(name).map(|(_, ty)| ty);
                users.push((name.clone(), sql_query::variable_content(value, &ty, before, cx)?));
            }
            Assignment::Names(collation) => {
                set("character_set_client", collation.charset().name());
                set("character_set_results", collation.charset().name());
                set("collation_connection", collation.name());
            }
            Assignment::CharacterSet(charset) => {
                set("character_set_client", charset.name());
                set("character_set_results", charset.name());
                let collation = session_value(session, "collation_database");
                set("collation_connection", collation.as_str().unwrap_or_default());
            }
            Assignment::System(scope, name, source) => {
                let definition = definitions::find(name)?;
                check_scope(session, *scope, definition)?;
                let value = match source {
                    Source::Default if *scope == Scope::Global => definition.default_value(),
                    Source::Default => global_value(session, definition),
                    Source::Constant(value) => value.clone(),
                    Source::Expression(text) => query::evaluate(session, cx, text).await?.0,
                };
                let context = &session.engine().context;
                if *scope == Scope::Global && cluster::is_stored(context, definition.name) {
                    let value = (!matches!(source, Source::Default)).then_some(&value);
                    settings.push(cluster::check(context, definition.name, value, cx)?);
                    continue;
                }
                let mut value = definition.check(&value, cx)?;
                if matches!(definition.kind, definitions::Kind::Optimizer) {
                    value = merged_switches(session, *scope, definition, &value)?;
                }
                if definition.name == "binlog_format" && value != definition.default_value() {
                    session.access().require_for_session(&access::VARIABLES)?;
                    if *scope == Scope::Global {
                        return Err(Error::unsupported(
                            "binlog_format = STATEMENT for all sessions",
                        ));
                    }
                }
                if definition.name == "max_join_size" && value != definition.default_value() {
                    // An error would also undo the `sql_safe_updates` that clients set with it.
                    let message = "max_join_size has no effect; use max_execution_time instead";
                    cx.record(Level::Warning, Error::new(1235, message));
                }
                system.push((*scope, definition.name, value));
            }
        }
    }
    Ok(Values { users, system, settings })
}

/// `optimizer_switch` keeps the flags that an assignment does not name. As in MySQL, they are those
/// from before the statement, so of two assignments in one SET only the last counts.
fn merged_switches(
    session: &Session,
    scope: Scope,
    definition: &Definition,
    change: &Value,
) -> Result<Value> {
    let read = |value: &Value| sql_query::Switches::stored(value.as_str().unwrap_or_default());
    let global = read(&global_value(session, definition));
    let (old, defaults) = match scope {
        Scope::Global => (global, sql_query::Switches::default()),
        _ => (session.variables.settings.optimizer, global),
    };
    let new = old.changed(change.as_str().unwrap_or_default(), defaults)?;
    Ok(new.to_string().into())
}

async fn apply(session: &mut Session, values: Vec<(Scope, &'static str, Value)>) -> Result<()> {
    let (mut globals, mut variables) = (Vec::new(), session.variables.clone());
    for (scope, name, value) in values {
        let companion = companion(scope, name, &value)?;
        for (name, value) in [(name, value)].into_iter().chain(companion) {
            match (scope, name, value) {
                (Scope::Global, _, value) => {
                    if !gtids::assign(session, name, &value).await? {
                        globals.push((name, value));
                    }
                }
                (Scope::NextTransaction, _, Value::Int(switch)) => {
                    session.transactions.next_read_only = Some(switch == 1);
                }
                (Scope::NextTransaction, _, level) => {
                    session.transactions.next_isolation = level.as_str().map(isolation);
                }
                (_, "last_insert_id" | "identity", Value::UInt(id)) => {
                    session.diagnostics.last_insert_id = id;
                }
                (Scope::Session, _, value) => {
                    // The session's new value also replaces that of the next transaction.
                    let transactions = &mut session.transactions;
                    transactions.forget_requested(name);
                    if transactions.nested.is_some() {
                        let replaced = session.programs.replaced.entry(name);
                        replaced.or_insert_with(|| variables.value(name));
                    }
                    variables.set(name, value);
                }
            }
        }
    }
    variables.parse()?;
    if variables.autocommit && !session.variables.autocommit {
        session.transactions.commit().await?;
    }
    session.variables = variables;
    if globals.is_empty() { Ok(()) } else { store_globals(session, globals).await }
}

fn check_scope(session: &Session, scope: Scope, definition: &Definition) -> Result<()> {
    let (name, is_nested) = (definition.name, session.transactions.nested.is_some());
    let (code, message) = match (scope, definition.scope) {
        _ if definition.scope == VarScope::Constant
            || matches!(name, "warning_count" | "error_count") =>
        {
            (1238, cluster::read_only(&session.engine().context, name))
        }
        (Scope::Global, VarScope::Session) => (
            1228,
            format!("Variable '{name}' is a SESSION variable and can't be used with SET GLOBAL"),
        ),
        (Scope::Global, _) => return session.access().require_on_server(&access::VARIABLES),
        (_, VarScope::Global) => (
            1229,
            format!("Variable '{name}' is a GLOBAL variable and should be set with SET GLOBAL"),
        ),
        _ if name == "max_allowed_packet" => (
            1621,
            format!("SESSION variable '{name}' is read-only. Use SET GLOBAL to assign the value"),
        ),
        (Scope::NextTransaction, _) if session.transactions.is_in_progress() => {
            let message =
                "Transaction characteristics can't be changed while a transaction is in progress";
            (1568, message.into())
        }
        // A replica would get only a part of the statement that runs the program.
        _ if is_nested && name == "sql_log_bin" => {
            (1695, "Cannot change the sql_log_bin inside a stored function or trigger".into())
        }
        _ if is_nested && name == "binlog_format" => (
            1560,
            "Cannot change the binary logging format inside a stored function or trigger".into(),
        ),
        _ if name == "sql_log_bin" || name == "underpin_restoring" => {
            return session.access().require_for_session(&access::VARIABLES);
        }
        _ => return Ok(()),
    };
    Err(Error::new(code, message))
}

/// The other variable that an assignment changes.
fn companion(scope: Scope, name: &str, value: &Value) -> Result<Option<(&'static str, Value)>> {
    let text = value.as_str().unwrap_or_default();
    let collation = || Charset::from_name(text).map(|it| it.default_collation().name().into());
    let charset = || Collation::from_name(text).map(|it| it.charset().name().into());
    Ok(match (name, value) {
        ("character_set_connection", _) => Some(("collation_connection", collation()?)),
        ("character_set_database", _) => Some(("collation_database", collation()?)),
        ("character_set_server", _) => Some(("collation_server", collation()?)),
        ("collation_connection", _) => Some(("character_set_connection", charset()?)),
        ("collation_server", _) => Some(("character_set_server", charset()?)),
        ("super_read_only", Value::Int(1)) if scope == Scope::Global => {
            Some(("read_only", true.into()))
        }
        ("read_only", Value::Int(0)) => Some(("super_read_only", false.into())),
        _ => None,
    })
}

/// Stores the global values of variables in the catalog.
pub async fn store_globals(
    session: &mut Session,
    values: Vec<(&'static str, Value)>,
) -> Result<()> {
    if let Some((_, digits)) = values.iter().find(|(name, _)| *name == "div_precision_increment") {
        session.refresh().await?;
        for stored in session.catalog().tables() {
            check_division_digits(digits, &stored.table)?;
        }
    }
    let (engine, txn) = (session.engine(), session.store().begin(Isolation::ReadCommitted));
    if values.iter().any(|(name, value)| {
        matches!(*name, "read_only" | "super_read_only") && *value == true.into()
    }) {
        let wait = Wait::For(session.variables.metadata_lock_wait());
        let locked = txn.lock_name(WRITERS_LOCK, Mode::Exclusive, wait);
        session.process().interruptible(locked).await?.map_err(sql_query::store_error)?;
    }
    let mut edit = Edit::begin(&engine.store, &engine.catalog, &txn).await?;
    if values.contains(&("super_read_only", false.into())) {
        protection::release_followed(&mut edit)?;
    }
    for (name, value) in values {
        match value == definitions::find(name)?.default_value() {
            true => edit.remove(Key::Global(name.into()))?,
            false => edit.put(Record::Global { name: name.into(), value })?,
        }
    }
    edit.commit().await?;
    session.refresh().await
}
