//! Defines the tables of `information_schema`: their names, columns and types.

use super::{columns, draft};
use crate::access::INFORMATION_SCHEMA;
use sql_query::schema::{Table, TableName};
use sql_types::{Collation, Context, Error, Kind, Result, Type};
use std::sync::{Arc, LazyLock};

/// The table of this name, in which case does not matter.
pub fn table(name: &str) -> Result<Arc<Table>> {
    static TABLES: LazyLock<Vec<Arc<Table>>> = LazyLock::new(|| {
        LAYOUTS.iter().map(|(name, columns)| make_table(name, columns.split(' '))).collect()
    });
    let name = name.to_uppercase();
    let found = TABLES.iter().find(|table| table.name.name == name).cloned();
    found.ok_or_else(|| Error::new(1109, format!("Unknown table '{name}' in information_schema")))
}

pub fn names() -> impl Iterator<Item = &'static str> {
    LAYOUTS.iter().map(|(name, _)| *name)
}

/// A table of `information_schema`. A column is a short text unless its name has a suffix.
pub fn make_table<'a>(name: &str, columns: impl Iterator<Item = &'a str>) -> Arc<Table> {
    let name = TableName { database: INFORMATION_SCHEMA.into(), name: name.into() };
    let collation = Collation::Utf8mb3GeneralCi;
    let mut table = draft::empty(name, collation, false, &Context::default()).table;
    for column in columns {
        let (name, ty) = match column.rsplit_once(':') {
            Some((name, "int")) => (name, Type::bigint()),
            Some((name, "uint")) => (name, Type::unsigned_bigint()),
            Some((name, "time")) => (name, Type::datetime(0)),
            Some((name, "json")) => (name, Type::json()),
            Some((name, "text")) => (name, Type { collation, ..Type::new(Kind::LongText) }),
            Some((name, "name")) => (name, Type::varchar(64, Collation::Utf8mb3Bin)),
            _ => (column, Type::varchar(1024, collation)),
        };
        let table = Arc::make_mut(&mut table);
        let column = columns::plain(table, name.into(), ty);
        table.columns.push(column);
    }
    table
}

const LAYOUTS: &[(&str, &str)] = &[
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
    ("COLUMN_STATISTICS", "SCHEMA_NAME:name TABLE_NAME:name COLUMN_NAME HISTOGRAM:json"),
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
         CREATED:time SQL_MODE DEFINER CHARACTER_SET_CLIENT COLLATION_CONNECTION \
         DATABASE_COLLATION",
    ),
    ("USER_PRIVILEGES", "GRANTEE TABLE_CATALOG PRIVILEGE_TYPE IS_GRANTABLE"),
    (
        "VIEWS",
        "TABLE_CATALOG TABLE_SCHEMA:name TABLE_NAME:name VIEW_DEFINITION:text CHECK_OPTION \
         IS_UPDATABLE DEFINER SECURITY_TYPE CHARACTER_SET_CLIENT COLLATION_CONNECTION",
    ),
];
