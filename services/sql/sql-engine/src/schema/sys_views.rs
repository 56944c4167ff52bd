//! The views of `sys`, as queries over `information_schema` and `performance_schema`.
//!
//! They have MySQL's columns, and run with their reader's privileges. A view that formats times has
//! a twin with the prefix `x$`, which gives them in picoseconds.

use crate::catalog::{Object, StoredView};
use sql_query::schema::{TableName, View};
use sql_types::Collation;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

pub const SYS: &str = "sys";

/// The views by their names.
pub static VIEWS: LazyLock<BTreeMap<TableName, Object>> = LazyLock::new(|| {
    let mut views = BTreeMap::new();
    for (name, columns, rest) in DEFINITIONS {
        views.extend([view(name, columns, rest)]);
        if rest.contains("{digests}") || rest.contains("threads") {
            let raw = columns.replace("FORMAT_PICO_TIME", "");
            views.extend([view(&format!("x${name}"), &raw, rest)]);
        }
    }
    views
});

/// Columns are separated by semicolons, and are written as `NAME = EXPRESSION`. A mere name is one
/// that is not measured here. One that begins with `x$` is only in the twin.
fn view(name: &str, columns: &str, rest: &str) -> (TableName, Object) {
    let columns = columns.split(';').map(str::trim).filter_map(|column| {
        column.strip_prefix("x$").map_or(Some(column), |it| name.starts_with("x$").then_some(it))
    });
    let (columns, expressions): (Vec<_>, Vec<_>) = columns
        .map(|column| column.split_once(" = ").unwrap_or((column, "NULL")))
        .map(|(name, expression)| (name.to_owned(), format!("{expression} AS `{name}`")))
        .unzip();
    let rest = rest.replace("{digests}", "performance_schema.events_statements_summary_by_digest");
    let rest = rest.replace("{indexes}", INDEXES);
    let name = TableName { database: SYS.into(), name: name.into() };
    let view = Arc::new(View {
        name: name.clone(),
        query: format!("SELECT {} {rest}", expressions.join(", ")),
        default_database: Some(SYS.into()),
        columns,
        definer: None,
        authors: Default::default(),
        materialized: true,
        checks_writes: false,
        collation: Some(Collation::DEFAULT),
        expanded: true,
    });
    let definer = "mysql.sys".into();
    let stored = StoredView { view, definer, definer_host: None, created_micros: 0 };
    (name, Object::View(Arc::new(stored)))
}

const SESSIONS: &str = "thd_id = THREAD_ID; conn_id = PROCESSLIST_ID; \
    user = CONCAT(PROCESSLIST_USER, '@', PROCESSLIST_HOST); db = PROCESSLIST_DB; \
    command = PROCESSLIST_COMMAND; state = PROCESSLIST_STATE; time = PROCESSLIST_TIME; \
    current_statement = PROCESSLIST_INFO; execution_engine = EXECUTION_ENGINE; \
    statement_latency = \
        FORMAT_PICO_TIME(IF(PROCESSLIST_INFO IS NULL, NULL, PROCESSLIST_TIME * 1000000000000.)); \
    progress = percent; lock_latency; cpu_latency; rows_examined; rows_sent; rows_affected; tmp_tables; \
    tmp_disk_tables; full_scan; last_statement; last_statement_latency; current_memory; last_wait; \
    last_wait_latency; source; trx_latency; trx_state; trx_autocommit; pid = process; \
    program_name = program";
const OF_SESSIONS: &str = "FROM performance_schema.threads \
    LEFT JOIN (SELECT THREAD_ID id, ROUND(100 * WORK_COMPLETED / NULLIF(WORK_ESTIMATED, 0), 2) percent \
      FROM performance_schema.events_stages_current) stages ON stages.id = THREAD_ID \
    LEFT JOIN (SELECT PROCESSLIST_ID id, MAX(IF(ATTR_NAME = '_pid', ATTR_VALUE, NULL)) process, \
        MAX(IF(ATTR_NAME = 'program_name', ATTR_VALUE, NULL)) program \
      FROM performance_schema.session_connect_attrs GROUP BY id) clients ON clients.id = THREAD_ID \
    ORDER BY PROCESSLIST_TIME DESC";

/// Each view's name, its columns, and the rest of its query.
const DEFINITIONS: &[(&str, &str, &str)] = &[
    ("version", "sys_version = '2.1.2'; mysql_version = VERSION()", ""),
    (
        "metrics",
        "Variable_name = LOWER(VARIABLE_NAME); Variable_value = VARIABLE_VALUE; \
         Type = 'Global Status'; Enabled = 'YES'",
        "FROM performance_schema.global_status",
    ),
    ("processlist", SESSIONS, OF_SESSIONS),
    ("session", SESSIONS, OF_SESSIONS),
    (
        "statement_analysis",
        "query = DIGEST_TEXT; db = SCHEMA_NAME; full_scan = IF(SUM_NO_INDEX_USED > 0, '*', ''); \
         exec_count = COUNT_STAR; x$exec_secondary_count = COUNT_SECONDARY; err_count = SUM_ERRORS; \
         warn_count = SUM_WARNINGS; total_latency = FORMAT_PICO_TIME(SUM_TIMER_WAIT); \
         max_latency = FORMAT_PICO_TIME(MAX_TIMER_WAIT); \
         avg_latency = FORMAT_PICO_TIME(AVG_TIMER_WAIT); \
         lock_latency = FORMAT_PICO_TIME(SUM_LOCK_TIME); \
         cpu_latency = FORMAT_PICO_TIME(SUM_CPU_TIME); rows_sent = SUM_ROWS_SENT; \
         rows_sent_avg = ROUND(SUM_ROWS_SENT / COUNT_STAR); rows_examined = SUM_ROWS_EXAMINED; \
         rows_examined_avg = ROUND(SUM_ROWS_EXAMINED / COUNT_STAR); \
         rows_affected = SUM_ROWS_AFFECTED; \
         rows_affected_avg = ROUND(SUM_ROWS_AFFECTED / COUNT_STAR); \
         tmp_tables = SUM_CREATED_TMP_TABLES; tmp_disk_tables = SUM_CREATED_TMP_DISK_TABLES; \
         rows_sorted = SUM_SORT_ROWS; sort_merge_passes = SUM_SORT_MERGE_PASSES; \
         max_controlled_memory = MAX_CONTROLLED_MEMORY; max_total_memory = MAX_TOTAL_MEMORY; \
         digest = DIGEST; first_seen = FIRST_SEEN; last_seen = LAST_SEEN",
        "FROM {digests} ORDER BY SUM_TIMER_WAIT DESC",
    ),
    (
        "statements_with_errors_or_warnings",
        "query = DIGEST_TEXT; db = SCHEMA_NAME; exec_count = COUNT_STAR; errors = SUM_ERRORS; \
         error_pct = 100 * SUM_ERRORS / COUNT_STAR; warnings = SUM_WARNINGS; \
         warning_pct = 100 * SUM_WARNINGS / COUNT_STAR; first_seen = FIRST_SEEN; \
         last_seen = LAST_SEEN; digest = DIGEST",
        "FROM {digests} WHERE SUM_ERRORS + SUM_WARNINGS > 0 \
         ORDER BY SUM_ERRORS DESC, SUM_WARNINGS DESC",
    ),
    (
        "statements_with_full_table_scans",
        "query = DIGEST_TEXT; db = SCHEMA_NAME; exec_count = COUNT_STAR; \
         total_latency = FORMAT_PICO_TIME(SUM_TIMER_WAIT); no_index_used_count = SUM_NO_INDEX_USED; \
         no_good_index_used_count = SUM_NO_GOOD_INDEX_USED; \
         no_index_used_pct = ROUND(100 * SUM_NO_INDEX_USED / COUNT_STAR); rows_sent = SUM_ROWS_SENT; \
         rows_examined = SUM_ROWS_EXAMINED; rows_sent_avg = ROUND(SUM_ROWS_SENT / COUNT_STAR); \
         rows_examined_avg = ROUND(SUM_ROWS_EXAMINED / COUNT_STAR); first_seen = FIRST_SEEN; \
         last_seen = LAST_SEEN; digest = DIGEST",
        "FROM {digests} WHERE SUM_NO_INDEX_USED > 0 \
         ORDER BY SUM_NO_INDEX_USED / COUNT_STAR DESC, SUM_TIMER_WAIT DESC",
    ),
    (
        "schema_auto_increment_columns",
        "table_schema = db; table_name = tab; column_name = col; data_type = kind; \
         column_type = full_kind; is_signed = signed_; is_unsigned = 1 - signed_; \
         max_value = ~0 >> (64 - bits + signed_); auto_increment = next_id; \
         auto_increment_ratio = next_id / (~0 >> (64 - bits + signed_))",
        "FROM (SELECT c.TABLE_SCHEMA db, c.TABLE_NAME tab, COLUMN_NAME col, DATA_TYPE kind, \
           COLUMN_TYPE full_kind, COLUMN_TYPE NOT LIKE '%unsigned%' signed_, AUTO_INCREMENT next_id, \
           8 * FIELD(DATA_TYPE, 'tinyint', 'smallint', 'mediumint', 'int', '', '', '', 'bigint') bits \
           FROM information_schema.COLUMNS c JOIN information_schema.TABLES t \
             ON t.TABLE_SCHEMA = c.TABLE_SCHEMA AND t.TABLE_NAME = c.TABLE_NAME \
           WHERE EXTRA LIKE '%auto_increment%' AND TABLE_TYPE = 'BASE TABLE') counters \
         ORDER BY auto_increment_ratio DESC, max_value",
    ),
    (
        "schema_object_overview",
        "db = owner; object_type = kind; count = COUNT(*)",
        "FROM (SELECT TABLE_SCHEMA owner, TABLE_TYPE kind FROM information_schema.TABLES \
           UNION ALL SELECT TABLE_SCHEMA, CONCAT('INDEX (', INDEX_TYPE, ')') \
             FROM information_schema.STATISTICS \
           UNION ALL SELECT ROUTINE_SCHEMA, ROUTINE_TYPE FROM information_schema.ROUTINES \
           UNION ALL SELECT TRIGGER_SCHEMA, 'TRIGGER' FROM information_schema.TRIGGERS \
           UNION ALL SELECT EVENT_SCHEMA, 'EVENT' FROM information_schema.EVENTS) objects \
         GROUP BY owner, kind ORDER BY owner, kind",
    ),
    // An index is redundant beside one on the same columns that is stricter or comes first, beside
    // a longer one unless it is unique, and beside a shorter one that is unique.
    (
        "schema_redundant_indexes",
        "table_schema = a.db; table_name = a.tab; redundant_index_name = a.name; \
         redundant_index_columns = a.cols; redundant_index_non_unique = a.loose; \
         dominant_index_name = b.name; dominant_index_columns = b.cols; \
         dominant_index_non_unique = b.loose; subpart_exists = a.partial OR b.partial; \
         sql_drop_index = CONCAT('ALTER TABLE `', REPLACE(a.db, '`', '``'), '`.`', \
           REPLACE(a.tab, '`', '``'), '` DROP INDEX `', REPLACE(a.name, '`', '``'), '`')",
        "FROM {indexes} a JOIN {indexes} b ON a.db = b.db AND a.tab = b.tab AND a.name <> b.name \
         WHERE a.name <> 'PRIMARY' AND (a.cols = b.cols AND (a.loose > b.loose \
             OR a.loose = b.loose AND (b.name = 'PRIMARY' OR a.name > b.name)) \
           OR a.loose AND LOCATE(CONCAT(a.cols, ','), b.cols) = 1 \
           OR NOT b.loose AND LOCATE(CONCAT(b.cols, ','), a.cols) = 1)",
    ),
];

/// One row for each B-tree that has no expression among its parts.
const INDEXES: &str = "(SELECT TABLE_SCHEMA db, TABLE_NAME tab, INDEX_NAME name, \
    MAX(NON_UNIQUE) loose, COUNT(SUB_PART) > 0 partial, \
    GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX) cols FROM information_schema.STATISTICS \
    WHERE INDEX_TYPE = 'BTREE' GROUP BY db, tab, name HAVING COUNT(COLUMN_NAME) = COUNT(*))";
