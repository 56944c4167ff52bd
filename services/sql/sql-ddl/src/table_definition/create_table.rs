//! The text of SHOW CREATE TABLE, in MySQL's normal form, which many libraries parse.

use super::indexes::public_indexes;
use super::{indexes, partition_text, spatial};
use sql_engine::access::Definer;
use sql_engine::catalog::{StoredTable, StoredView};
use sql_engine::schema::is_hidden;
use sql_engine::text::{hex, quote_name, quote_names, quote_string};
use sql_query::schema::{
    AutoIncrement, Column, ColumnDefault, ForeignKey, Index, IndexId, IndexPart, ReferentialAction,
    Table, TextParser,
};
use sql_types::{Collation, Context, Kind, Result, Type, Value};

/// The text of SHOW CREATE TABLE.
pub fn table(stored: &StoredTable, next_id: Option<u64>, cx: &Context) -> Result<String> {
    let table = &*stored.table;
    let collation = Collation::from_name(&table.collation)?;
    let mut lines = Vec::new();
    for column in table.columns.iter().filter(|column| !is_hidden(column)) {
        let explicit = stored.explicit_collations.contains(&column.id);
        lines.push(column_line(column, collation, explicit, cx));
    }
    lines.extend(public_indexes(table).map(|index| index_line(table, index)));
    lines.extend(table.foreign_keys.iter().map(|key| foreign_key_line(table, key)));
    lines.extend(table.checks.iter().map(|check| {
        let state = if check.enforced { "" } else { " /*!80016 NOT ENFORCED */" };
        format!("CONSTRAINT {} CHECK ({}){state}", quote_name(&check.name), check.expression)
    }));
    let (kind, name) =
        (if table.temporary { "TEMPORARY " } else { "" }, quote_name(&table.name.name));
    let mut text =
        format!("CREATE {kind}TABLE {name} (\n  {}\n) ENGINE=InnoDB", lines.join(",\n  "));
    if let Some(next @ 2..) = next_id {
        text += &format!(" AUTO_INCREMENT={next}");
    }
    text += &format!(" DEFAULT CHARSET={}", collation.charset().name());
    if is_spelled_out(collation) {
        text += &format!(" COLLATE={}", collation.name());
    }
    for (option, value) in &stored.options {
        text += &format!(" {option}={value}");
    }
    if !table.comment.is_empty() {
        text += &format!(" COMMENT={}", quote_string(&table.comment));
    }
    text.extend(table.partitioning.iter().map(|it| partition_text::clause(it, cx)));
    Ok(text)
}

/// The query has no aliases for its items, so the columns are always listed.
pub fn view(stored: &StoredView, definer: &Definer) -> String {
    let definer = format!("{}@{}", quote_name(&definer.user), quote_name(&definer.host));
    let name = quote_name(&stored.view.name.name);
    let columns = quote_names(stored.view.columns.iter().map(|name| &**name), ",");
    let algorithm = if stored.view.materialized { "TEMPTABLE" } else { "UNDEFINED" };
    let check = if stored.view.checks_writes { " WITH CASCADED CHECK OPTION" } else { "" };
    let (security, query) = (stored.security(), &stored.view.query);
    format!(
        "CREATE ALGORITHM={algorithm} DEFINER={definer} SQL SECURITY {security} VIEW {name} \
         ({columns}) AS {query}{check}"
    )
}

/// The text of SHOW CREATE DATABASE.
pub fn database(name: &str, collation: Collation, if_not_exists: bool) -> String {
    let condition = if if_not_exists { "/*!32312 IF NOT EXISTS*/ " } else { "" };
    let mut options = format!("DEFAULT CHARACTER SET {}", collation.charset().name());
    if is_spelled_out(collation) {
        options += &format!(" COLLATE {}", collation.name());
    }
    let name = quote_name(name);
    format!(
        "CREATE DATABASE {condition}{name} /*!40100 {options} */ /*!80016 DEFAULT ENCRYPTION='N' */"
    )
}

/// The words after ON DELETE or ON UPDATE.
pub fn action_name(action: ReferentialAction) -> &'static str {
    match action {
        ReferentialAction::NoAction => "NO ACTION",
        ReferentialAction::Restrict => "RESTRICT",
        ReferentialAction::Cascade => "CASCADE",
        ReferentialAction::SetNull => "SET NULL",
    }
}

/// CURRENT_TIMESTAMP with the digits of a type.
pub fn now_text(ty: &Type) -> String {
    match ty.scale {
        0 => "CURRENT_TIMESTAMP".into(),
        digits => format!("CURRENT_TIMESTAMP({digits})"),
    }
}

/// A column's default without quotes, as SHOW COLUMNS has it.
pub fn default_text(column: &Column, cx: &Context) -> Option<String> {
    Some(match column.default.as_ref()? {
        ColumnDefault::Now => now_text(&column.ty),
        ColumnDefault::Expression(text) => text.clone(),
        ColumnDefault::Value(Value::Binary(bytes)) if !bytes.is_empty() => hex(bytes),
        ColumnDefault::Value(value) if column.ty.kind == Kind::Bit => {
            format!("b'{:b}'", value.to_u64(cx).unwrap_or_default())
        }
        ColumnDefault::Value(value) => {
            String::from_utf8_lossy(&value.display(&column.ty, cx)?).into()
        }
    })
}

/// Whether a collation is named although it may be its character set's default.
fn is_spelled_out(collation: Collation) -> bool {
    collation == Collation::DEFAULT || collation != collation.charset().default_collation()
}

fn column_line(column: &Column, inherited: Collation, explicit: bool, cx: &Context) -> String {
    let ty = &column.ty;
    let mut words = vec![quote_name(&column.name), ty.sql()];
    let differs = explicit || ty.collation != inherited;
    if ty.is_text() && differs {
        words.push(format!("CHARACTER SET {}", ty.collation.charset().name()));
    }
    if ty.is_text() && (differs || inherited != inherited.charset().default_collation()) {
        words.push(format!("COLLATE {}", ty.collation.name()));
    }
    if let Some(generated) = &column.generated {
        let kind = if generated.stored { "STORED" } else { "VIRTUAL" };
        words.push(format!("GENERATED ALWAYS AS ({}) {kind}", generated.expression));
    }
    if !column.ty.nullable || ty.kind == Kind::Timestamp {
        words.push(if column.ty.nullable { "NULL" } else { "NOT NULL" }.into());
    }
    words.extend(ty.spatial.and_then(|it| it.srid).map(|srid| format!("/*!80003 SRID {srid} */")));
    // A definition cannot have both.
    let default = default_clause(column, cx).filter(|_| column.auto_increment.is_none());
    words.extend(default.map(|default| format!("DEFAULT {default}")));
    words.extend(column.on_update_now.then(|| format!("ON UPDATE {}", now_text(ty))));
    words.extend(column.auto_increment.map(|ids| match ids {
        AutoIncrement::Sequential => "AUTO_INCREMENT".into(),
        AutoIncrement::Snowflake => "AUTO_INCREMENT /*U! SNOWFLAKE */".into(),
    }));
    words.extend(column.invisible.then(|| "/*!80023 INVISIBLE */".into()));
    words.extend(comment(&column.comment));
    words.join(" ")
}

fn default_clause(column: &Column, cx: &Context) -> Option<String> {
    let Some(text) = default_text(column, cx) else {
        let is_blob = column.ty.is_blob() && !column.ty.is_spatial();
        let has_null = column.ty.nullable && column.generated.is_none() && !is_blob;
        return has_null.then(|| "NULL".into());
    };
    Some(match column.default.as_ref()? {
        ColumnDefault::Expression(_) => format!("({text})"),
        ColumnDefault::Value(value @ Value::Binary(_)) => value.as_str().map_or(text, quote_string),
        ColumnDefault::Value(_) if column.ty.kind != Kind::Bit => quote_string(&text),
        _ => text,
    })
}

fn comment(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| format!("COMMENT {}", quote_string(text)))
}

fn index_line(table: &Table, index: &Index) -> String {
    let mut words = vec![match index.unique {
        _ if index.id == IndexId::PRIMARY => "PRIMARY KEY".into(),
        _ if index.fulltext.is_some() => format!("FULLTEXT KEY {}", quote_name(&index.name)),
        _ if spatial::is_spatial(table, index) => {
            format!("SPATIAL KEY {}", quote_name(&index.name))
        }
        true => format!("UNIQUE KEY {}", quote_name(&index.name)),
        false => format!("KEY {}", quote_name(&index.name)),
    }];
    let parts: Vec<_> = index.parts.iter().map(|part| part_text(table, part)).collect();
    words.push(format!("({})", parts.join(",")));
    words.extend(comment(&index.comment));
    words.extend(index.invisible.then(|| "/*!80000 INVISIBLE */".into()));
    let is_ngram = index.fulltext == Some(TextParser::Ngram);
    words.extend(is_ngram.then(|| "/*!50100 WITH PARSER `ngram` */ ".into()));
    words.join(" ")
}

fn part_text(table: &Table, part: &IndexPart) -> String {
    let column = indexes::column_of(table, part);
    let text = match (&column.generated, part.prefix.filter(|_| !column.ty.is_spatial())) {
        (Some(generated), _) if is_hidden(column) => format!("({})", generated.expression),
        (_, Some(prefix)) => format!("{}({prefix})", quote_name(&column.name)),
        (_, None) => quote_name(&column.name),
    };
    if part.descending { text + " DESC" } else { text }
}

fn foreign_key_line(table: &Table, key: &ForeignKey) -> String {
    let own =
        quote_names(key.columns.iter().map(|id| &*table.columns[table.position(*id)].name), ", ");
    let database = Some(&*key.parent.database).filter(|name| *name != table.name.database);
    let parent = quote_names(database.into_iter().chain([&*key.parent.name]), ".");
    let (name, other) =
        (quote_name(&key.name), quote_names(key.parent_columns.iter().map(|it| &**it), ", "));
    let mut line = format!("CONSTRAINT {name} FOREIGN KEY ({own}) REFERENCES {parent} ({other})");
    for (event, action) in [("DELETE", key.on_delete), ("UPDATE", key.on_update)] {
        if action != ReferentialAction::NoAction {
            line += &format!(" ON {event} {}", action_name(action));
        }
    }
    line
}
