//! A table's partitions as SHOW CREATE TABLE and `information_schema.PARTITIONS` print them.

use sql_engine::text::{hex, quote_name, quote_names, quote_string};
use sql_query::partition::{Bound, Listing, Method, Partition, Partitioning, Source};
use sql_query::syntax::is_reserved;
use sql_types::{Context, Value};

/// The end of SHOW CREATE TABLE.
pub(crate) fn clause(it: &Partitioning, cx: &Context) -> String {
    let (version, by) = match &it.source {
        Source::Expression(sql) if sql.contains("to_seconds(") => {
            (50500, format!("{} ({sql})", method(it)))
        }
        Source::Expression(sql) => (50100, format!("{} ({sql})", method(it))),
        Source::Columns(names) => {
            let names = Vec::from_iter(names.iter().map(|name| plain_name(name))).join(",");
            match it.is_hashed() {
                true => (50100, format!("{} ({names})", method(it))),
                false => (50500, format!("{}({names})", method(it).replace(' ', "  "))),
            }
        }
    };
    let lines = || Vec::from_iter(it.partitions.iter().map(|partition| line(it, partition, cx)));
    let partitions = match it.listing {
        Listing::Omitted => String::new(),
        Listing::Counted => format!("\nPARTITIONS {}", it.partitions.len()),
        Listing::Named => format!("\n({})", lines().join(",\n ")),
    };
    format!("\n/*!{version} PARTITION BY {by}{partitions} */")
}

/// The words after PARTITION BY.
pub fn method(it: &Partitioning) -> &'static str {
    let (of_expression, of_columns) = match it.method {
        Method::Range => ("RANGE", "RANGE COLUMNS"),
        Method::List => ("LIST", "LIST COLUMNS"),
        Method::Hash => ("HASH", "KEY"),
        Method::LinearHash => ("LINEAR HASH", "LINEAR KEY"),
    };
    if matches!(it.source, Source::Expression(_)) { of_expression } else { of_columns }
}

/// The expression or the columns by which rows are partitioned.
pub fn expression(it: &Partitioning) -> Option<String> {
    match &it.source {
        Source::Expression(sql) => Some(sql.clone()),
        Source::Columns(names) if names.is_empty() => None,
        Source::Columns(names) => Some(quote_names(names.iter().map(|name| &**name), ",")),
    }
}

/// The values of a partition, unless it has none.
pub fn description(of: &Partitioning, partition: &Partition, cx: &Context) -> Option<String> {
    let bound = |bound: &Bound| match bound {
        Bound::Max => "MAXVALUE".to_owned(),
        Bound::Value(Value::Binary(bytes)) if bytes.is_empty() => "''".to_owned(),
        Bound::Value(Value::Binary(bytes)) => format!("_binary {}", hex(bytes)),
        Bound::Value(value) => value.as_str().map_or_else(|| value.to_sql(cx), text_literal),
    };
    let tuple = |tuple: &Vec<Bound>| {
        let text = Vec::from_iter(tuple.iter().map(bound)).join(",");
        if of.method == Method::List && tuple.len() > 1 { format!("({text})") } else { text }
    };
    (!of.is_hashed()).then(|| Vec::from_iter(partition.values.iter().map(tuple)).join(","))
}

fn line(of: &Partitioning, partition: &Partition, cx: &Context) -> String {
    let values = match (description(of, partition, cx), &of.source) {
        (None, _) => String::new(),
        (Some(values), _) if of.method == Method::List => format!(" VALUES IN ({values})"),
        (Some(max), Source::Expression(_)) if max == "MAXVALUE" => {
            format!(" VALUES LESS THAN {max}")
        }
        (Some(values), _) => format!(" VALUES LESS THAN ({values})"),
    };
    let comment = match &*partition.comment {
        "" => String::new(),
        comment => format!(" COMMENT = {}", quote_string(comment)),
    };
    format!("PARTITION {}{values}{comment} ENGINE = InnoDB", plain_name(&partition.name))
}

/// Definitions are printed in utf8mb3, where a character of four bytes would become `?`.
fn text_literal(text: &str) -> String {
    match text.chars().any(|it| it.len_utf8() == 4) {
        true => format!("_utf8mb4 {}", hex(text.as_bytes())),
        false => quote_string(text),
    }
}

/// MySQL quotes these names only where it must.
fn plain_name(name: &str) -> String {
    let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
        && name.starts_with(|it: char| it.is_ascii_alphabetic())
        && !is_reserved(name);
    if is_plain { name.to_owned() } else { quote_name(name) }
}
