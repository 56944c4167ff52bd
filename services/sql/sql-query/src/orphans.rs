//! Finds *orphans*: rows for which a foreign key has no parent.
//!
//! One scan of the child serves all its keys, and the parents of each page are looked up together.
//! All reads are of the transaction's snapshot, so concurrent writes cannot make a row look like an
//! orphan. Values are compared as a write compares them, by their sort keys in the parent's columns.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{BoxFuture, try_join_all};
use sql_store::{Direction, KeyRange, Multimap, Scan, View};
use sql_types::{Result, Value, key};

use crate::bind::row::generated_columns;
use crate::errors::store_error;
use crate::exec::{self, Run};
use crate::ir::Expr;
use crate::layout::{Decoder, IndexLayout, Layout, index_range};
use crate::schema::{ForeignKey, IndexId, Table};
use crate::session::Environment;

const PAGE_ROWS: usize = 512;
/// About the most that one request for parents should return.
const READ_BYTES: usize = 8 << 20;
const SEARCHES_AT_ONCE: usize = 64;

/// The orphans of one foreign key.
#[derive(Default)]
pub struct Orphans {
    /// How many rows they are.
    pub count: u64,
    /// What the first of them has in the columns of the key.
    pub example: Vec<Value>,
}

/// Returns the orphans of each of some foreign keys of a table. It checks no privileges.
pub fn find_orphans<'a>(
    environment: Environment<'a>,
    child: &'a Arc<Table>,
    keys: &'a [&ForeignKey],
) -> BoxFuture<'a, Result<Vec<Orphans>>> {
    Box::pin(async move {
        let (run, mut checks) = (&mut exec::start(environment, &[], 0), Vec::new());
        for key in keys {
            let columns = key.columns.iter().map(|&id| child.position(id)).collect();
            let parents = Parents::of(key, run).await?;
            checks.push(Check { columns, parents, orphans: Orphans::default() });
        }
        let columns = Vec::from_iter(checks.iter().flat_map(|check| &check.columns).copied());
        let mut rows = Rows::open(child, &columns, run)?;
        while !checks.is_empty()
            && let Some(page) = rows.next_page(run).await?
        {
            for check in &mut checks {
                check.add(&page, run).await?;
            }
        }
        Ok(checks.into_iter().map(|check| check.orphans).collect())
    })
}

/// The search for the orphans of one foreign key.
struct Check {
    columns: Vec<usize>,
    /// Without the table or one of the referenced columns, no row has a parent.
    parents: Option<Parents>,
    orphans: Orphans,
}

/// The rows that a foreign key can refer to.
struct Parents {
    layout: Layout,
    referenced: Vec<usize>,
    lookup: Lookup,
}

enum Lookup {
    /// In a unique index on exactly the referenced columns, so many keys at once.
    Keys { index: usize, at_once: usize },
    /// In an index whose keys begin with those columns.
    Prefixes { index: usize },
    /// In a copy of their values, because no such index is readable. It spills to files.
    Copied(Multimap),
}

/// Some columns of all rows of a table.
struct Rows {
    scan: Scan,
    width: usize,
    decoder: Decoder,
    virtuals: Vec<(usize, Expr)>,
}

impl Check {
    async fn add(&mut self, page: &[Vec<Value>], run: &mut Run<'_>) -> Result<()> {
        let columns = &self.columns;
        let refers = |row: &&Vec<Value>| columns.iter().all(|&at| !row[at].is_null());
        let mut rows = Vec::from_iter(page.iter().filter(refers));
        if let Some(parents) = &mut self.parents {
            let keys = Vec::from_iter(rows.iter().map(|row| parents.key(row, columns)));
            let missing = parents.missing(keys.iter().cloned().collect(), run).await?;
            let orphans = rows.into_iter().zip(keys).filter(|(_, key)| missing.contains(key));
            rows = orphans.map(|(row, _)| row).collect();
        }
        if let Some(first) = rows.first().filter(|_| self.orphans.count == 0) {
            self.orphans.example = columns.iter().map(|&at| first[at].clone()).collect();
        }
        self.orphans.count += rows.len() as u64;
        Ok(())
    }
}

impl Parents {
    async fn of(key: &ForeignKey, run: &mut Run<'_>) -> Result<Option<Parents>> {
        let Some(table) = run.session.parent(&key.parent) else { return Ok(None) };
        let referenced = key.parent_columns.iter().map(|name| table.column_named(name));
        let Some(referenced) = referenced.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let layout = Layout::new(table);
        let is_exact = |index: &IndexLayout| index.unique && index.parts.len() == referenced.len();
        let indexes = layout.indexes.iter().enumerate();
        let fitting = indexes.filter(|(_, it)| it.is_readable && it.begins_with(&referenced));
        let lookup = match fitting.min_by_key(|(_, index)| !is_exact(index)) {
            Some((index, found)) if is_exact(found) => Lookup::Keys { index, at_once: 1 },
            Some((index, _)) => Lookup::Prefixes { index },
            None => Lookup::Copied(copy_values(&layout.table, &referenced, run).await?),
        };
        Ok(Some(Parents { layout, referenced, lookup }))
    }

    /// Returns what to look up for the `columns` of a child.
    fn key(&self, row: &[Value], columns: &[usize]) -> Bytes {
        let (Lookup::Keys { index, .. } | Lookup::Prefixes { index }) = self.lookup else {
            return sort_key(&self.layout.table, &self.referenced, row, columns).into();
        };
        let mut key = self.layout.indexes[index].prefix.to_vec();
        for (&part, &at) in self.layout.indexes[index].parts.iter().zip(columns) {
            self.layout.encode_part(part, &row[at], &mut key);
        }
        key.into()
    }

    /// Returns those of the keys that no parent has.
    async fn missing(
        &mut self,
        keys: BTreeSet<Bytes>,
        run: &mut Run<'_>,
    ) -> Result<BTreeSet<Bytes>> {
        let (keys, transaction, mut exist) = (Vec::from_iter(keys), run.transaction, Vec::new());
        while let rest @ [first, ..] = &keys[exist.len()..] {
            run.session.check_cancelled()?;
            match &mut self.lookup {
                Lookup::Keys { at_once, .. } => {
                    let found =
                        transaction.get_many(&rest[..rest.len().min(*at_once)], View::Snapshot);
                    let found = found.await.map_err(store_error)?;
                    // A primary key brings its whole row.
                    let largest = found.iter().flatten().map(Bytes::len).max().unwrap_or(0);
                    *at_once = (2 * *at_once).min(READ_BYTES / (largest + 1)).clamp(1, PAGE_ROWS);
                    exist.extend(found.iter().map(Option::is_some));
                }
                Lookup::Prefixes { .. } => {
                    let ranges = rest.iter().take(SEARCHES_AT_ONCE);
                    let ranges = Vec::from_iter(ranges.map(|key| KeyRange::of_prefix(key)));
                    transaction.read_ahead(&Vec::from_iter(&ranges)).await.map_err(store_error)?;
                    let searches = ranges.into_iter().map(|range| async move {
                        let scan = transaction.scan(range, Direction::Forward, View::Snapshot);
                        scan.expecting(1).next().await.map(|entry| entry.is_some())
                    });
                    exist.extend(try_join_all(searches).await.map_err(store_error)?);
                }
                Lookup::Copied(values) => {
                    let found = values.pop(first).map_err(store_error)?;
                    if let Some(value) = &found {
                        values.push(first, value).map_err(store_error)?;
                    }
                    exist.push(found.is_some());
                }
            }
        }
        Ok(keys.into_iter().zip(exist).filter(|(_, exists)| !exists).map(|(key, _)| key).collect())
    }
}

impl Rows {
    fn open(table: &Arc<Table>, columns: &[usize], run: &Run<'_>) -> Result<Rows> {
        let has_virtual = columns.iter().any(|&at| table.columns[at].is_virtual());
        let range = index_range(table.id, IndexId::PRIMARY);
        let scan = run.transaction.scan(range, Direction::Forward, View::Snapshot);
        Ok(Rows {
            scan: scan.expecting(PAGE_ROWS),
            width: table.columns.len(),
            decoder: Decoder::new(table, |at| has_virtual || columns.contains(&at)),
            virtuals: if has_virtual {
                generated_columns(table, run.cx, true)?
            } else {
                Vec::new()
            },
        })
    }

    async fn next_page(&mut self, run: &mut Run<'_>) -> Result<Option<Vec<Vec<Value>>>> {
        let mut rows = Vec::new();
        for (_, data) in self.scan.next_page().await.map_err(store_error)? {
            let mut row = vec![Value::Null; self.width];
            self.decoder.decode(&data, &mut row)?;
            run.regenerate(&mut row, &self.virtuals)?;
            rows.push(row);
            run.pause().await?;
        }
        Ok((!rows.is_empty()).then_some(rows))
    }
}

/// Returns the sort keys of the referenced columns in all rows of a parent.
async fn copy_values(
    parent: &Arc<Table>,
    referenced: &[usize],
    run: &mut Run<'_>,
) -> Result<Multimap> {
    let (mut rows, mut values) =
        (Rows::open(parent, referenced, run)?, run.transaction.new_multimap());
    while let Some(page) = rows.next_page(run).await? {
        for row in page {
            let key = sort_key(parent, referenced, &row, referenced);
            values.push(&key, &[]).map_err(store_error)?;
        }
    }
    Ok(values)
}

/// Encodes the `columns` of a row as values of the referenced columns.
fn sort_key(parent: &Table, referenced: &[usize], row: &[Value], columns: &[usize]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (&other, &at) in referenced.iter().zip(columns) {
        key::encode(&row[at], &parent.columns[other].ty, false, None, &mut bytes);
    }
    bytes
}
