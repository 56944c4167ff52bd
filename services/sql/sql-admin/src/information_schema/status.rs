//! The counters of SHOW STATUS, and the values of SHOW VARIABLES.
//!
//! A counter is listed only if it measures here what it measures in MySQL. The global ones are
//! those of the session's node.

use sql_engine::builtins::variables;
use sql_engine::listing::{Row, row};
use sql_engine::session::Session;
use sql_engine::variables::definitions::ALL;
use sql_query::VariableScope;
use sql_types::Context;
use std::sync::atomic::Ordering::Relaxed;

/// The counters with their values, by name.
pub fn counters(session: &Session, global: bool) -> Vec<Row> {
    let (statistics, processes) = (&session.engine().statistics, &session.engine().processes);
    let commands = if global { &statistics.commands } else { session.commands() };
    let [inserted, updated, deleted] =
        statistics.rows_changed.each_ref().map(|it| it.load(Relaxed));
    let uptime = statistics.started.elapsed().as_secs();
    let mut counters = vec![
        ("Aborted_connects", statistics.refused_logins.get()),
        ("Connections", statistics.connections.get()),
        ("Innodb_rows_deleted", deleted),
        ("Innodb_rows_inserted", inserted),
        ("Innodb_rows_read", statistics.rows_examined.get()),
        ("Innodb_rows_updated", updated),
        ("Max_execution_time_exceeded", statistics.timeouts.load(Relaxed)),
        ("Max_used_connections", statistics.sessions_max.load(Relaxed)),
        ("Queries", statistics.statements.get()),
        ("Slow_queries", statistics.slow_statements.get()),
        ("Threads_connected", processes.count() as u64),
        ("Threads_running", processes.count_running() as u64),
        ("Uptime", uptime),
        ("Uptime_since_flush_status", uptime),
    ];
    counters.extend(commands.counters());
    counters.sort_by_key(|(name, _)| name.to_lowercase());
    counters.into_iter().map(|(name, count)| row![name, count.to_string()]).collect()
}

/// The system variables with their values. Those of replication must have been loaded.
pub fn variables(session: &Session, cx: &Context, global: bool) -> Vec<Row> {
    let scope = if global { VariableScope::Global } else { VariableScope::Default };
    let rows = ALL.iter().filter_map(|it| {
        Some(row![it.name, it.show(&variables::read(session, scope, it.name).ok()?, cx)])
    });
    rows.collect()
}
