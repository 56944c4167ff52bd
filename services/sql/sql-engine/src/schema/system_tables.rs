//! Defines the tables of `information_schema`, `performance_schema`, `sys` and `mysql`.

use super::sys_views::{SYS, VIEWS};
use super::{empty_table, plain_column};
use crate::access::INFORMATION_SCHEMA;
use crate::catalog::{Catalog, Object};
use sql_query::schema::{Table, TableName};
use sql_topics::tables::{GROUPS, TOPICS};
use sql_types::{Collation, Context, Error, Kind, Result, Type};
use std::sync::{Arc, LazyLock};

/// The name of that database.
pub const PERFORMANCE_SCHEMA: &str = "performance_schema";
/// The name of the database with the accounts.
pub const MYSQL: &str = "mysql";

static MONITORING_TABLES: LazyLock<Vec<Arc<Table>>> = LazyLock::new(|| {
    let make = |(database, name, columns): &(&str, &str, &str)| {
        let mut table = make_table(name, columns.split(' '));
        Arc::make_mut(&mut table).name.database = (*database).to_owned();
        table
    };
    MONITORING_LAYOUTS.iter().map(make).collect()
});

/// Whether a database can be used without being in the catalog.
pub fn is_system_database(name: &str) -> bool {
    [INFORMATION_SCHEMA, PERFORMANCE_SCHEMA, SYS, MYSQL, TOPICS, GROUPS].contains(&name)
}

/// Whether a database is that of the topics or of the offsets. One that an earlier release has
/// created under such a name hides it.
pub fn has_topic_tables(catalog: &Catalog, database: &str) -> bool {
    [TOPICS, GROUPS].contains(&database) && !catalog.databases.contains_key(database)
}

/// A table of `performance_schema`, `sys` or `mysql`, unless a user's table of its name hides it.
pub fn monitoring_table(catalog: &Catalog, name: &TableName) -> Option<Arc<Table>> {
    let found = MONITORING_TABLES.iter().find(|table| table.name == *name);
    found.filter(|_| !catalog.objects.contains_key(name)).cloned()
}

/// Whether a table only adds to the process list. Like that list it needs no privilege, and shows
/// the sessions of other users to those with PROCESS.
pub fn is_about_sessions(catalog: &Catalog, name: &TableName) -> bool {
    name.database == PERFORMANCE_SCHEMA
        && (name.name == "events_stages_current" || name.name.ends_with("_connect_attrs"))
        && monitoring_table(catalog, name).is_some()
}

/// An object of the catalog or a view of `sys`, or the error that MySQL gives for a missing one.
pub fn object<'a>(catalog: &'a Catalog, name: &TableName) -> Result<&'a Object> {
    match catalog.object(name) {
        Err(_) if [PERFORMANCE_SCHEMA, SYS, MYSQL].contains(&&*name.database) => {
            VIEWS.get(name).ok_or_else(|| Error::no_such_table(&name.database, &name.name))
        }
        found => found,
    }
}

/// The names of those tables and views in one database.
pub fn monitoring_names(
    catalog: &Catalog,
    database: &str,
) -> impl Iterator<Item = &'static TableName> {
    let names = MONITORING_TABLES.iter().map(|table| &table.name).chain(VIEWS.keys());
    names.filter(move |name| name.database == database && !catalog.objects.contains_key(name))
}

/// The table of `information_schema` with this name, in which case does not matter.
pub fn table(name: &str) -> Result<Arc<Table>> {
    static TABLES: LazyLock<Vec<Arc<Table>>> = LazyLock::new(|| {
        LAYOUTS.iter().map(|(name, columns)| make_table(name, columns.split(' '))).collect()
    });
    let name = name.to_uppercase();
    let found = TABLES.iter().find(|table| table.name.name == name).cloned();
    found.ok_or_else(|| Error::new(1109, format!("Unknown table '{name}' in information_schema")))
}

/// The tables of `information_schema`.
pub fn names() -> impl Iterator<Item = &'static str> {
    LAYOUTS.iter().map(|(name, _)| *name)
}

/// A table of `information_schema`. A column is a short text unless its name has a suffix.
pub(crate) fn make_table<'a>(name: &str, columns: impl Iterator<Item = &'a str>) -> Arc<Table> {
    let name = TableName { database: INFORMATION_SCHEMA.into(), name: name.into() };
    let collation = Collation::Utf8mb3GeneralCi;
    let mut table = empty_table(name, collation, false, &Context::default()).table;
    for column in columns {
        let (name, ty) = match column.rsplit_once(':') {
            Some((name, "int")) => (name, Type::bigint()),
            Some((name, "uint")) => (name, Type::unsigned_bigint()),
            Some((name, "time")) => (name, Type::datetime(0)),
            Some((name, "instant")) => (name, Type::datetime(2)),
            Some((name, "timestamp")) => {
                (name, Type { kind: Kind::Timestamp, ..Type::datetime(6) })
            }
            Some((name, "utf8")) => {
                (name, Type { collation: Collation::DEFAULT, ..Type::new(Kind::LongText) })
            }
            Some((name, "duration")) => (name, Type::time(0)),
            Some((name, "json")) => (name, Type::json()),
            Some((name, "text")) => (name, Type { collation, ..Type::new(Kind::LongText) }),
            Some((name, "name")) => (name, Type::varchar(64, Collation::Utf8mb3Bin)),
            _ => (column, Type::varchar(1024, collation)),
        };
        let table = Arc::make_mut(&mut table);
        let column = plain_column(table, name.into(), ty);
        table.columns.push(column);
    }
    table
}

const LAYOUTS: &[(&str, &str)] = &[
    (
        "ADMINISTRABLE_ROLE_AUTHORIZATIONS",
        "USER HOST GRANTEE GRANTEE_HOST ROLE_NAME ROLE_HOST IS_GRANTABLE IS_DEFAULT \
         IS_MANDATORY",
    ),
    (
        "APPLICABLE_ROLES",
        "USER HOST GRANTEE GRANTEE_HOST ROLE_NAME ROLE_HOST IS_GRANTABLE IS_DEFAULT \
         IS_MANDATORY",
    ),
    ("CHARACTER_SETS", "CHARACTER_SET_NAME DEFAULT_COLLATE_NAME DESCRIPTION MAXLEN:uint"),
    (
        "CHECK_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA:name CONSTRAINT_NAME CHECK_CLAUSE:text",
    ),
    (
        "COLLATIONS",
        "COLLATION_NAME CHARACTER_SET_NAME ID:uint IS_DEFAULT IS_COMPILED SORTLEN:uint \
         PAD_ATTRIBUTE",
    ),
    ("COLLATION_CHARACTER_SET_APPLICABILITY", "COLLATION_NAME CHARACTER_SET_NAME"),
    (
        "COLUMNS",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name COLUMN_NAME ORDINAL_POSITION:uint \
         COLUMN_DEFAULT:text IS_NULLABLE DATA_TYPE:text CHARACTER_MAXIMUM_LENGTH:int \
         CHARACTER_OCTET_LENGTH:int NUMERIC_PRECISION:uint NUMERIC_SCALE:uint \
         DATETIME_PRECISION:uint CHARACTER_SET_NAME COLLATION_NAME COLUMN_TYPE:text COLUMN_KEY \
         EXTRA PRIVILEGES COLUMN_COMMENT:text GENERATION_EXPRESSION:text SRS_ID:uint",
    ),
    (
        "COLUMN_PRIVILEGES",
        "GRANTEE TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name COLUMN_NAME PRIVILEGE_TYPE \
         IS_GRANTABLE",
    ),
    ("COLUMN_STATISTICS", "SCHEMA_NAME:name TABLE_NAME:name COLUMN_NAME HISTOGRAM:json"),
    ("ENABLED_ROLES", "ROLE_NAME ROLE_HOST IS_DEFAULT IS_MANDATORY"),
    ("ENGINES", "ENGINE SUPPORT COMMENT TRANSACTIONS XA SAVEPOINTS"),
    (
        "EVENTS",
        "EVENT_CATALOG EVENT_SCHEMA:name EVENT_NAME DEFINER TIME_ZONE EVENT_BODY \
         EVENT_DEFINITION:text EVENT_TYPE EXECUTE_AT:time INTERVAL_VALUE INTERVAL_FIELD SQL_MODE \
         STARTS:time ENDS:time STATUS ON_COMPLETION CREATED:time LAST_ALTERED:time \
         LAST_EXECUTED:time EVENT_COMMENT ORIGINATOR:uint CHARACTER_SET_CLIENT \
         COLLATION_CONNECTION DATABASE_COLLATION",
    ),
    (
        "FILES",
        "FILE_ID:int FILE_NAME:text FILE_TYPE TABLESPACE_NAME TABLE_CATALOG TABLE_SCHEMA:name \
         TABLE_NAME:name LOGFILE_GROUP_NAME LOGFILE_GROUP_NUMBER:int ENGINE FULLTEXT_KEYS \
         DELETED_ROWS UPDATE_COUNT FREE_EXTENTS:int TOTAL_EXTENTS:int EXTENT_SIZE:int \
         INITIAL_SIZE:int MAXIMUM_SIZE:int AUTOEXTEND_SIZE:int CREATION_TIME LAST_UPDATE_TIME \
         LAST_ACCESS_TIME RECOVER_TIME TRANSACTION_COUNTER VERSION:int ROW_FORMAT TABLE_ROWS \
         AVG_ROW_LENGTH DATA_LENGTH MAX_DATA_LENGTH INDEX_LENGTH DATA_FREE:int CREATE_TIME \
         UPDATE_TIME CHECK_TIME CHECKSUM STATUS EXTRA",
    ),
    (
        "INNODB_CMP",
        "page_size:int compress_ops:int compress_ops_ok:int compress_time:int uncompress_ops:int \
         uncompress_time:int",
    ),
    (
        "INNODB_CMPMEM",
        "page_size:int buffer_pool_instance:int pages_used:int pages_free:int \
         relocation_ops:int relocation_time:int",
    ),
    (
        "INNODB_TRX",
        "trx_id:uint trx_state trx_started:time trx_requested_lock_id trx_wait_started:time \
         trx_weight:uint trx_mysql_thread_id:uint trx_query trx_operation_state \
         trx_tables_in_use:uint trx_tables_locked:uint trx_lock_structs:uint \
         trx_lock_memory_bytes:uint trx_rows_locked:uint trx_rows_modified:uint \
         trx_concurrency_tickets:uint trx_isolation_level trx_unique_checks:int \
         trx_foreign_key_checks:int trx_last_foreign_key_error trx_adaptive_hash_latched:int \
         trx_adaptive_hash_timeout:uint trx_is_read_only:int trx_autocommit_non_locking:int \
         trx_schedule_weight:uint",
    ),
    ("KEYWORDS", "WORD RESERVED:int"),
    (
        "KEY_COLUMN_USAGE",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA:name CONSTRAINT_NAME TABLE_CATALOG \
         TABLE_SCHEMA:name TABLE_NAME:name COLUMN_NAME ORDINAL_POSITION:uint \
         POSITION_IN_UNIQUE_CONSTRAINT:uint REFERENCED_TABLE_SCHEMA:name \
         REFERENCED_TABLE_NAME:name REFERENCED_COLUMN_NAME",
    ),
    (
        "PARAMETERS",
        "SPECIFIC_CATALOG SPECIFIC_SCHEMA:name SPECIFIC_NAME ORDINAL_POSITION:uint PARAMETER_MODE \
         PARAMETER_NAME DATA_TYPE:text CHARACTER_MAXIMUM_LENGTH:int CHARACTER_OCTET_LENGTH:int \
         NUMERIC_PRECISION:uint NUMERIC_SCALE:int DATETIME_PRECISION:uint CHARACTER_SET_NAME \
         COLLATION_NAME DTD_IDENTIFIER:text ROUTINE_TYPE",
    ),
    (
        "PARTITIONS",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name PARTITION_NAME SUBPARTITION_NAME \
         PARTITION_ORDINAL_POSITION:uint SUBPARTITION_ORDINAL_POSITION:uint PARTITION_METHOD \
         SUBPARTITION_METHOD PARTITION_EXPRESSION SUBPARTITION_EXPRESSION \
         PARTITION_DESCRIPTION:text TABLE_ROWS:uint AVG_ROW_LENGTH:uint DATA_LENGTH:uint \
         MAX_DATA_LENGTH:uint INDEX_LENGTH:uint DATA_FREE:uint CREATE_TIME:time UPDATE_TIME:time \
         CHECK_TIME:time CHECKSUM:int PARTITION_COMMENT:text NODEGROUP TABLESPACE_NAME",
    ),
    (
        "PLUGINS",
        "PLUGIN_NAME PLUGIN_VERSION PLUGIN_STATUS PLUGIN_TYPE PLUGIN_TYPE_VERSION PLUGIN_LIBRARY \
         PLUGIN_LIBRARY_VERSION PLUGIN_AUTHOR PLUGIN_DESCRIPTION PLUGIN_LICENSE LOAD_OPTION",
    ),
    ("PROCESSLIST", "ID:uint USER HOST DB COMMAND TIME:int STATE INFO"),
    (
        "REFERENTIAL_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA:name CONSTRAINT_NAME UNIQUE_CONSTRAINT_CATALOG \
         UNIQUE_CONSTRAINT_SCHEMA:name UNIQUE_CONSTRAINT_NAME MATCH_OPTION UPDATE_RULE \
         DELETE_RULE TABLE_NAME:name REFERENCED_TABLE_NAME:name",
    ),
    (
        "ROLE_COLUMN_GRANTS",
        "GRANTOR GRANTOR_HOST GRANTEE GRANTEE_HOST TABLE_CATALOG TABLE_SCHEMA:name \
         TABLE_NAME:name COLUMN_NAME PRIVILEGE_TYPE IS_GRANTABLE",
    ),
    (
        "ROLE_TABLE_GRANTS",
        "GRANTOR GRANTOR_HOST GRANTEE GRANTEE_HOST TABLE_CATALOG TABLE_SCHEMA:name \
         TABLE_NAME:name PRIVILEGE_TYPE IS_GRANTABLE",
    ),
    (
        "ROUTINES",
        "SPECIFIC_NAME ROUTINE_CATALOG ROUTINE_SCHEMA:name ROUTINE_NAME ROUTINE_TYPE \
         DATA_TYPE:text CHARACTER_MAXIMUM_LENGTH:int CHARACTER_OCTET_LENGTH:int \
         NUMERIC_PRECISION:uint NUMERIC_SCALE:uint DATETIME_PRECISION:uint CHARACTER_SET_NAME \
         COLLATION_NAME DTD_IDENTIFIER:text ROUTINE_BODY ROUTINE_DEFINITION:text EXTERNAL_NAME \
         EXTERNAL_LANGUAGE PARAMETER_STYLE IS_DETERMINISTIC SQL_DATA_ACCESS SQL_PATH \
         SECURITY_TYPE CREATED:time LAST_ALTERED:time SQL_MODE ROUTINE_COMMENT:text DEFINER \
         CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION",
    ),
    (
        "SCHEMATA",
        "CATALOG_NAME SCHEMA_NAME:name DEFAULT_CHARACTER_SET_NAME DEFAULT_COLLATION_NAME SQL_PATH \
         DEFAULT_ENCRYPTION",
    ),
    ("SCHEMA_PRIVILEGES", "GRANTEE TABLE_CATALOG TABLE_SCHEMA:name PRIVILEGE_TYPE IS_GRANTABLE"),
    (
        "STATISTICS",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name NON_UNIQUE:int INDEX_SCHEMA:name \
         INDEX_NAME SEQ_IN_INDEX:uint COLUMN_NAME COLLATION CARDINALITY:int SUB_PART:int PACKED \
         NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT IS_VISIBLE EXPRESSION:text",
    ),
    (
        "TABLES",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name TABLE_TYPE ENGINE VERSION:int ROW_FORMAT \
         TABLE_ROWS:uint AVG_ROW_LENGTH:uint DATA_LENGTH:uint MAX_DATA_LENGTH:uint \
         INDEX_LENGTH:uint DATA_FREE:uint AUTO_INCREMENT:uint CREATE_TIME:time UPDATE_TIME:time \
         CHECK_TIME:time TABLE_COLLATION CHECKSUM:int CREATE_OPTIONS TABLE_COMMENT:text",
    ),
    (
        "TABLE_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA:name CONSTRAINT_NAME TABLE_SCHEMA:name \
         TABLE_NAME:name CONSTRAINT_TYPE ENFORCED",
    ),
    (
        "TABLE_PRIVILEGES",
        "GRANTEE TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name PRIVILEGE_TYPE IS_GRANTABLE",
    ),
    (
        "TRIGGERS",
        "TRIGGER_CATALOG TRIGGER_SCHEMA:name TRIGGER_NAME EVENT_MANIPULATION EVENT_OBJECT_CATALOG \
         EVENT_OBJECT_SCHEMA:name EVENT_OBJECT_TABLE ACTION_ORDER:uint ACTION_CONDITION \
         ACTION_STATEMENT:text ACTION_ORIENTATION ACTION_TIMING ACTION_REFERENCE_OLD_TABLE \
         ACTION_REFERENCE_NEW_TABLE ACTION_REFERENCE_OLD_ROW ACTION_REFERENCE_NEW_ROW \
         CREATED:instant SQL_MODE DEFINER CHARACTER_SET_CLIENT COLLATION_CONNECTION \
         DATABASE_COLLATION",
    ),
    ("USER_ATTRIBUTES", "USER HOST ATTRIBUTE:text"),
    ("USER_PRIVILEGES", "GRANTEE TABLE_CATALOG PRIVILEGE_TYPE IS_GRANTABLE"),
    (
        "VIEWS",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name VIEW_DEFINITION:text CHECK_OPTION \
         IS_UPDATABLE DEFINER SECURITY_TYPE CHARACTER_SET_CLIENT COLLATION_CONNECTION",
    ),
];

const CONNECT_ATTRS: &str = "PROCESSLIST_ID:uint ATTR_NAME ATTR_VALUE ORDINAL_POSITION:int";

const MONITORING_LAYOUTS: &[(&str, &str, &str)] = &[
    (
        MYSQL,
        "columns_priv",
        "Host Db:name User:name Table_name:name Column_name Timestamp:time Column_priv",
    ),
    (
        MYSQL,
        "db",
        "Host Db:name User:name Select_priv Insert_priv Update_priv Delete_priv Create_priv \
         Drop_priv Grant_priv References_priv Index_priv Alter_priv Create_tmp_table_priv \
         Lock_tables_priv Create_view_priv Show_view_priv Create_routine_priv \
         Alter_routine_priv Execute_priv Event_priv Trigger_priv",
    ),
    (MYSQL, "default_roles", "HOST USER:name DEFAULT_ROLE_HOST DEFAULT_ROLE_USER:name"),
    (MYSQL, "global_grants", "USER:name HOST PRIV WITH_GRANT_OPTION"),
    (
        MYSQL,
        "procs_priv",
        "Host Db:name User:name Routine_name Routine_type Grantor Proc_priv Timestamp:time",
    ),
    (
        MYSQL,
        "proxies_priv",
        "Host User:name Proxied_host Proxied_user:name With_grant:int Grantor Timestamp:time",
    ),
    (MYSQL, "role_edges", "FROM_HOST FROM_USER:name TO_HOST TO_USER:name WITH_ADMIN_OPTION"),
    (
        MYSQL,
        "tables_priv",
        "Host Db:name User:name Table_name:name Grantor Timestamp:time Table_priv Column_priv",
    ),
    (
        MYSQL,
        "user",
        "Host User:name Select_priv Insert_priv Update_priv Delete_priv Create_priv Drop_priv \
         Reload_priv Shutdown_priv Process_priv File_priv Grant_priv References_priv Index_priv \
         Alter_priv Show_db_priv Super_priv Create_tmp_table_priv Lock_tables_priv Execute_priv \
         Repl_slave_priv Repl_client_priv Create_view_priv Show_view_priv Create_routine_priv \
         Alter_routine_priv Create_user_priv Event_priv Trigger_priv Create_tablespace_priv \
         ssl_type ssl_cipher x509_issuer x509_subject max_questions:uint max_updates:uint \
         max_connections:uint max_user_connections:uint plugin authentication_string:text \
         password_expired password_last_changed:time password_lifetime:uint account_locked \
         Create_role_priv Drop_role_priv Password_reuse_history:uint Password_reuse_time:uint \
         Password_require_current User_attributes:json",
    ),
    (PERFORMANCE_SCHEMA, "global_status", "VARIABLE_NAME VARIABLE_VALUE"),
    (PERFORMANCE_SCHEMA, "global_variables", "VARIABLE_NAME VARIABLE_VALUE"),
    (PERFORMANCE_SCHEMA, "session_account_connect_attrs", CONNECT_ATTRS),
    (PERFORMANCE_SCHEMA, "session_connect_attrs", CONNECT_ATTRS),
    (PERFORMANCE_SCHEMA, "session_status", "VARIABLE_NAME VARIABLE_VALUE"),
    (PERFORMANCE_SCHEMA, "session_variables", "VARIABLE_NAME VARIABLE_VALUE"),
    (
        PERFORMANCE_SCHEMA,
        "data_lock_waits",
        "ENGINE REQUESTING_ENGINE_LOCK_ID REQUESTING_ENGINE_TRANSACTION_ID:uint \
         REQUESTING_THREAD_ID:uint REQUESTING_EVENT_ID:uint REQUESTING_OBJECT_INSTANCE_BEGIN:uint \
         BLOCKING_ENGINE_LOCK_ID BLOCKING_ENGINE_TRANSACTION_ID:uint BLOCKING_THREAD_ID:uint \
         BLOCKING_EVENT_ID:uint BLOCKING_OBJECT_INSTANCE_BEGIN:uint",
    ),
    (
        PERFORMANCE_SCHEMA,
        "data_locks",
        "ENGINE ENGINE_LOCK_ID ENGINE_TRANSACTION_ID:uint THREAD_ID:uint EVENT_ID:uint \
         OBJECT_SCHEMA:name OBJECT_NAME:name PARTITION_NAME SUBPARTITION_NAME INDEX_NAME \
         OBJECT_INSTANCE_BEGIN:uint LOCK_TYPE LOCK_MODE LOCK_STATUS LOCK_DATA:text",
    ),
    (
        PERFORMANCE_SCHEMA,
        "events_stages_current",
        "THREAD_ID:uint EVENT_ID:uint END_EVENT_ID:uint EVENT_NAME SOURCE TIMER_START:uint \
         TIMER_END:uint TIMER_WAIT:uint WORK_COMPLETED:uint WORK_ESTIMATED:uint \
         NESTING_EVENT_ID:uint NESTING_EVENT_TYPE",
    ),
    (
        PERFORMANCE_SCHEMA,
        crate::digests::TABLE,
        "SCHEMA_NAME DIGEST DIGEST_TEXT:utf8 COUNT_STAR:uint SUM_TIMER_WAIT:uint \
         MIN_TIMER_WAIT:uint AVG_TIMER_WAIT:uint MAX_TIMER_WAIT:uint SUM_LOCK_TIME:uint \
         SUM_ERRORS:uint SUM_WARNINGS:uint SUM_ROWS_AFFECTED:uint SUM_ROWS_SENT:uint \
         SUM_ROWS_EXAMINED:uint SUM_CREATED_TMP_DISK_TABLES:uint SUM_CREATED_TMP_TABLES:uint \
         SUM_SELECT_FULL_JOIN:uint SUM_SELECT_FULL_RANGE_JOIN:uint SUM_SELECT_RANGE:uint \
         SUM_SELECT_RANGE_CHECK:uint SUM_SELECT_SCAN:uint SUM_SORT_MERGE_PASSES:uint \
         SUM_SORT_RANGE:uint SUM_SORT_ROWS:uint SUM_SORT_SCAN:uint SUM_NO_INDEX_USED:uint \
         SUM_NO_GOOD_INDEX_USED:uint SUM_CPU_TIME:uint MAX_CONTROLLED_MEMORY:uint \
         MAX_TOTAL_MEMORY:uint COUNT_SECONDARY:uint FIRST_SEEN:timestamp LAST_SEEN:timestamp \
         QUANTILE_95:uint QUANTILE_99:uint QUANTILE_999:uint QUERY_SAMPLE_TEXT:utf8 \
         QUERY_SAMPLE_SEEN:timestamp QUERY_SAMPLE_TIMER_WAIT:uint",
    ),
    (
        PERFORMANCE_SCHEMA,
        "metadata_locks",
        "OBJECT_TYPE OBJECT_SCHEMA:name OBJECT_NAME:name COLUMN_NAME OBJECT_INSTANCE_BEGIN:uint \
         LOCK_TYPE LOCK_DURATION LOCK_STATUS SOURCE OWNER_THREAD_ID:uint OWNER_EVENT_ID:uint",
    ),
    (
        PERFORMANCE_SCHEMA,
        "threads",
        "THREAD_ID:uint NAME TYPE PROCESSLIST_ID:uint PROCESSLIST_USER PROCESSLIST_HOST \
         PROCESSLIST_DB PROCESSLIST_COMMAND PROCESSLIST_TIME:int PROCESSLIST_STATE \
         PROCESSLIST_INFO:text PARENT_THREAD_ID:uint ROLE INSTRUMENTED HISTORY CONNECTION_TYPE \
         THREAD_OS_ID:uint RESOURCE_GROUP EXECUTION_ENGINE CONTROLLED_MEMORY:uint \
         MAX_CONTROLLED_MEMORY:uint TOTAL_MEMORY:uint MAX_TOTAL_MEMORY:uint TELEMETRY_ACTIVE",
    ),
    (
        SYS,
        "innodb_lock_waits",
        "wait_started:time wait_age:duration wait_age_secs:int locked_table:text \
         locked_table_schema:name locked_table_name:name locked_table_partition \
         locked_table_subpartition locked_index locked_type waiting_trx_id:uint \
         waiting_trx_started:time waiting_trx_age:duration waiting_trx_rows_locked:uint \
         waiting_trx_rows_modified:uint waiting_pid:uint waiting_query:text waiting_lock_id \
         waiting_lock_mode blocking_trx_id:uint blocking_pid:uint blocking_query:text \
         blocking_lock_id blocking_lock_mode blocking_trx_started:time blocking_trx_age:duration \
         blocking_trx_rows_locked:uint blocking_trx_rows_modified:uint sql_kill_blocking_query \
         sql_kill_blocking_connection",
    ),
    (SYS, crate::index_use::VIEW, "object_schema:name object_name:name index_name"),
];
