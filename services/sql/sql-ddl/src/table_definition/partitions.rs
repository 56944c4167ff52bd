//! Applies the clauses about partitions, and checks a partitioned table.

use super::draft::{Draft, check_name};
use super::indexes;
use sql_engine::schema::expression;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::table::partition::{
    NewPartitions, PartitionChange, PartitionSpec, PartitioningSpec, SourceSpec,
};
use sql_query::partition::{
    Bound, Listing, Method, Partition, Partitioner, Partitioning, Source, constant,
};
use sql_query::schema::{ColumnId, IndexId, Table, same_name};
use sql_query::syntax::portable;
use sql_types::{Context, Error, Result, Value};
use std::collections::HashSet;
use std::sync::Arc;

/// MySQL's limit.
const PARTITIONS_MAX: usize = 8192;

/// The clause about partitions among the changes. A statement has at most one.
pub fn clause(changes: &[Change]) -> Option<&PartitionChange> {
    changes.iter().find_map(|change| match change {
        Change::Partitions(change) => Some(change),
        _ => None,
    })
}

/// Applies that clause to a definition whose columns and indexes are final, and checks the result.
pub(crate) fn apply(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    if clause(changes).is_none() && draft.table.partitioning.is_none() {
        return Ok(());
    }
    let (table, cx) = (Arc::new(draft.table.clone()), draft.cx);
    draft.table.partitioning = match (clause(changes), draft.table.partitioning.take()) {
        (Some(PartitionChange::By(spec)), _) => Some(define(spec, &table, cx)?),
        (_, None) => {
            let message = "Partition management on a not partitioned table is not possible";
            return Err(Error::new(1505, message));
        }
        (Some(PartitionChange::Remove), _) => None,
        (Some(change), Some(old)) => Some(manage(old, change, &table, cx)?),
        (None, Some(kept)) => {
            Some(check_columns_stay(&kept, &draft.old.table, &table).map(|()| kept)?)
        }
    };
    check(&Arc::new(draft.table.clone()))
}

/// Whether a row of `old` may have no partition in `new`.
pub(crate) fn may_lack_partition(old: &Table, new: &Table) -> bool {
    let Some(new) = &new.partitioning else { return false };
    if may_overflow(&new.source)
        && old.partitioning.as_ref().is_none_or(|it| it.source != new.source)
    {
        return true;
    } else if new.is_hashed() {
        return false;
    }
    let tuples = |it: &Partitioning| -> Vec<String> {
        it.partitions.iter().flat_map(|it| &it.values).map(|tuple| format!("{tuple:?}")).collect()
    };
    let is_open = |it: &Partition| it.values.iter().any(|tuple| tuple[0] == Bound::Max);
    let same =
        old.partitioning.as_ref().filter(|it| (it.method, &it.source) == (new.method, &new.source));
    let covers = |old: &Partitioning| {
        let (before, after) = (tuples(old), HashSet::<String>::from_iter(tuples(new)));
        let needed =
            if new.method == Method::Range { &before[before.len() - 1..] } else { &before };
        needed.iter().all(|tuple| after.contains(tuple))
    };
    !(new.partitions.last().is_some_and(is_open) || same.is_some_and(covers))
}

fn may_overflow(source: &Source) -> bool {
    let Source::Expression(sql) = source else { return false };
    ["+", "-", "*", " div ", "abs("].into_iter().any(|operator| sql.contains(operator))
}

fn define(spec: &PartitioningSpec, table: &Arc<Table>, cx: &Context) -> Result<Partitioning> {
    let source = match &spec.source {
        SourceSpec::Expression(text) => Source::Expression(expression::normalize(text, table, cx)?),
        SourceSpec::Columns(names) => {
            let is_repeated = |at: &usize| names[..*at].iter().any(|it| same_name(it, &names[*at]));
            if let Some(at) = (0..names.len()).find(is_repeated) {
                return Err(Error::new(
                    1652,
                    format!("Duplicate partition field name '{}'", names[at]),
                ));
            }
            Source::Columns(names.clone())
        }
    };
    let listing = if spec.partitions.is_some() { Listing::Counted } else { Listing::Omitted };
    let mut new = Partitioning { method: spec.method, source, partitions: Vec::new(), listing };
    add(&mut new, spec.partitions.as_ref().unwrap_or(&NewPartitions::Counted(1)), table, cx)?;
    Ok(new)
}

fn manage(
    mut it: Partitioning,
    change: &PartitionChange,
    table: &Arc<Table>,
    cx: &Context,
) -> Result<Partitioning> {
    let last = || Error::new(1508, "Cannot remove all partitions, use DROP TABLE instead");
    match change {
        PartitionChange::Add(NewPartitions::Counted(0)) => {
            return Err(Error::new(1514, "At least one partition must be added"));
        }
        PartitionChange::Add(new) => {
            if it.listing == Listing::Omitted {
                it.listing = Listing::Counted;
            }
            add(&mut it, new, table, cx)?;
        }
        PartitionChange::Drop(_) if it.is_hashed() => {
            return Err(Error::new(
                1512,
                "DROP PARTITION can only be used on RANGE/LIST partitions",
            ));
        }
        PartitionChange::Drop(names) if names.len() >= it.partitions.len() => return Err(last()),
        PartitionChange::Drop(names) => {
            for at in positions(&it, names, "DROP")?.into_iter().rev() {
                it.partitions.remove(at);
            }
        }
        PartitionChange::Coalesce(_) if !it.is_hashed() => {
            let message = "COALESCE PARTITION can only be used on HASH/KEY partitions";
            return Err(Error::new(1509, message));
        }
        PartitionChange::Coalesce(0) => {
            return Err(Error::new(1515, "At least one partition must be coalesced"));
        }
        PartitionChange::Coalesce(count) if *count >= it.partitions.len() as u64 => {
            return Err(last());
        }
        PartitionChange::Coalesce(count) => {
            it.partitions.truncate(it.partitions.len() - *count as usize)
        }
        PartitionChange::Reorganize(names, specs) => reorganize(&mut it, names, specs, table, cx)?,
        PartitionChange::Rebuild(names) => drop(positions(&it, names, "REBUILD")?),
        PartitionChange::Truncate(names) if !names.is_empty() => {
            Partitioner::selecting(table, names)?;
        }
        PartitionChange::Truncate(_) | PartitionChange::By(_) | PartitionChange::Remove => {}
    }
    Ok(it)
}

fn add(it: &mut Partitioning, new: &NewPartitions, table: &Arc<Table>, cx: &Context) -> Result<()> {
    let known = it.partitions.len();
    match new {
        NewPartitions::Counted(_) if !it.is_hashed() => {
            let method = if it.method == Method::Range { "RANGE" } else { "LIST" };
            let message = format!("For {method} partitions each partition must be defined");
            return Err(Error::new(1492, message));
        }
        NewPartitions::Counted(count) => {
            let end = known + usize::try_from(*count).unwrap_or(usize::MAX).min(PARTITIONS_MAX + 1);
            let names = (known..end).map(|number| format!("p{number}"));
            let named = |name| Partition { name, values: Vec::new(), comment: String::new() };
            it.partitions.extend(names.map(named));
        }
        NewPartitions::Named(specs) => {
            it.listing = Listing::Named;
            for spec in specs.iter().take(PARTITIONS_MAX + 1) {
                it.partitions.push(partition(it, spec, table, cx)?);
            }
        }
    }
    Ok(())
}

fn partition(
    of: &Partitioning,
    spec: &PartitionSpec,
    table: &Arc<Table>,
    cx: &Context,
) -> Result<Partition> {
    check_name(&spec.name, 1567, "partition")?;
    let words =
        |method| if method == Method::Range { ("RANGE", "LESS THAN") } else { ("LIST", "IN") };
    match spec.method {
        Some(method) if method != of.method => {
            let (method, values) = words(method);
            let message = format!(
                "Only {method} PARTITIONING can use VALUES {values} in partition definition"
            );
            return Err(Error::new(1480, message));
        }
        None if !of.is_hashed() => {
            let (method, values) = words(of.method);
            return Err(Error::syntax(format!(
                "{method} requires VALUES {values} for each partition"
            )));
        }
        _ => {}
    }
    let bound = |text: &Option<Vec<u8>>| match text {
        Some(text) => constant(&portable(text, cx.mode)?, table, cx).map(Bound::Value),
        None => Ok(Bound::Max),
    };
    let tuple = |texts: &Vec<Option<Vec<u8>>>| match &of.source {
        Source::Columns(names) if names.len() != texts.len() => {
            Err(Error::syntax("Inconsistency in usage of column lists for partitioning"))
        }
        Source::Expression(_) if texts.len() > 1 => {
            let method = words(of.method).0;
            let message =
                format!("Cannot have more than one value for this type of {method} partitioning");
            Err(Error::new(1657, message))
        }
        _ => texts.iter().map(bound).collect(),
    };
    let mut values = spec.values.iter().map(tuple).collect::<Result<Vec<Vec<Bound>>>>()?;
    if let Source::Columns(names) = &of.source {
        let mut bounds = values.iter().flat_map(|tuple| names.iter().zip(tuple));
        bounds.try_for_each(|(column, bound)| check_offset(table, column, bound))?;
    } else if matches!(of.source, Source::Expression(_)) {
        values.sort_by_key(|tuple| tuple[0] != Bound::Value(Value::Null));
    }
    Ok(Partition { name: spec.name.clone(), values, comment: spec.comment.clone() })
}

/// MySQL moves a time with an offset into the zone of the session, and a bound here has no zone.
fn check_offset(table: &Table, column: &str, bound: &Bound) -> Result<()> {
    let is_date = table.column_named(column).is_some_and(|at| table.columns[at].ty.has_date());
    let Bound::Value(value) = bound else { return Ok(()) };
    match value.as_bytes().map(|text| text.trim_ascii_end()) {
        Some([time @ .., b'+' | b'-', _, _, b':', _, _]) if is_date && time.contains(&b':') => {
            Err(Error::unsupported("a partition's bound with a time zone offset; leave that out"))
        }
        _ => Ok(()),
    }
}

fn reorganize(
    it: &mut Partitioning,
    names: &[String],
    specs: &[PartitionSpec],
    table: &Arc<Table>,
    cx: &Context,
) -> Result<()> {
    let positions = positions(it, names, "REORGANIZE")?;
    let (first, last, count) = (positions[0], positions[positions.len() - 1], it.partitions.len());
    if it.is_hashed() && specs.len() != names.len() {
        let message = "REORGANIZE PARTITION can only be used to reorganize partitions not to change \
                       their numbers";
        return Err(Error::new(1510, message));
    } else if last - first + 1 != positions.len() {
        let message = "When reorganizing a set of partitions they must be in consecutive order";
        return Err(Error::new(1519, message));
    }
    let new = specs.iter().take(PARTITIONS_MAX + 1).map(|spec| partition(it, spec, table, cx));
    let new = new.collect::<Result<Vec<_>>>()?;
    if it.method == Method::Range {
        let limit = |partition: &Partition| -> Result<Option<Vec<u8>>> {
            let partitioning =
                Some(Partitioning { partitions: vec![partition.clone()], ..it.clone() });
            let alone = Partitioner::new(&Arc::new(Table { partitioning, ..Table::clone(table) }))?;
            Ok(alone.map(|alone| alone.limit(0).to_vec()))
        };
        let (before, after) = (limit(&it.partitions[last])?, limit(&new[new.len() - 1])?);
        if after < before || after > before && last + 1 < count {
            let message = "Reorganize of range partitions cannot change total ranges except for last \
                           partition where it can extend the range";
            return Err(Error::new(1520, message));
        }
    }
    it.partitions.splice(first..=last, new);
    it.listing = Listing::Named;
    Ok(())
}

/// The positions of named partitions, in ascending order.
fn positions(it: &Partitioning, names: &[String], verb: &str) -> Result<Vec<usize>> {
    let wanted = HashSet::<String>::from_iter(names.iter().map(|name| name.to_lowercase()));
    let is_wanted = |at: &usize| wanted.contains(&it.partitions[*at].name.to_lowercase());
    let positions = Vec::from_iter((0..it.partitions.len()).filter(is_wanted));
    match positions.len() == names.len() {
        true => Ok(positions),
        false => Err(Error::new(1507, format!("Error in list of partitions to {verb}"))),
    }
}

fn check_columns_stay(partitioning: &Partitioning, old: &Table, new: &Table) -> Result<()> {
    let names = match &partitioning.source {
        Source::Expression(sql) => expression::columns(sql),
        Source::Columns(names) => names.clone(),
    };
    let id = |table: &Table, name| table.column_named(name).map(|at| table.columns[at].id);
    let Some(name) = names.iter().find(|name| id(old, name) != id(new, name)) else {
        return Ok(());
    };
    let message = format!(
        "Column '{name}' has a partitioning function dependency and cannot be dropped or renamed."
    );
    Err(Error::new(3855, message))
}

fn check(table: &Arc<Table>) -> Result<()> {
    let Some(Partitioning { partitions, .. }) = &table.partitioning else { return Ok(()) };
    let mut names = HashSet::new();
    if table.temporary {
        return Err(Error::new(1562, "Cannot create temporary table with partitions"));
    } else if partitions.len() > PARTITIONS_MAX {
        return Err(Error::new(1499, "Too many partitions (including subpartitions) were defined"));
    } else if let Some(it) = partitions.iter().find(|it| !names.insert(it.name.to_lowercase())) {
        return Err(Error::new(1517, format!("Duplicate partition name {}", it.name)));
    } else if table.indexes.iter().any(|index| index.fulltext.is_some()) {
        return Err(Error::new(1214, "The used table type doesn't support FULLTEXT indexes"));
    } else if table.columns.iter().any(|column| column.ty.is_spatial()) {
        return Err(Error::new(1178, "The storage engine for the table doesn't support GEOMETRY"));
    } else if !table.foreign_keys.is_empty() {
        return Err(has_foreign_key());
    }
    let columns = Partitioner::new(table)?.map(|it| it.columns().to_vec()).unwrap_or_default();
    let ids: Vec<ColumnId> = columns.into_iter().map(|at| table.columns[at].id).collect();
    for index in table.indexes.iter().filter(|index| index.unique) {
        let whole = || index.parts.iter().filter(|part| part.prefix.is_none());
        if !ids.iter().all(|id| whole().any(|part| part.column == *id)) {
            let is_primary = index.id == IndexId::PRIMARY
                || table.primary_key().is_none()
                    && whole().filter(|it| !indexes::column_of(table, it).ty.nullable).count()
                        == index.parts.len();
            let kind = if is_primary { "PRIMARY KEY" } else { "UNIQUE INDEX" };
            let message = format!(
                "A {kind} must include all columns in the table's partitioning function (prefixed \
                 columns are not considered)."
            );
            return Err(Error::new(1503, message));
        }
    }
    Ok(())
}

/// The error for a foreign key from or to a partitioned table.
pub(crate) fn has_foreign_key() -> Error {
    Error::new(1506, "Foreign keys are not yet supported in conjunction with partitioning")
}
