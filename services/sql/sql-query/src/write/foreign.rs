//! Foreign keys.
//!
//! A child holds a shared lock on its parent's key until it commits, and whoever removes that key
//! holds an exclusive one. So once a parent is locked, all of its children can be found. A child
//! that keeps its parent takes the lock too if it moves, since the search could otherwise look for
//! it only at its old place.
//!
//! An [outdated](crate::revision) index may lack entries, so its table is searched instead.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Direction, KeyRange, Locked, Mode, View, Wait};
use sql_types::{Error, Kind, Result, Value, key};

use super::editor::{Change, Editor, Image};
use super::values::{Place, is_identical};
use super::{BATCH_ROWS, Target};
use crate::bind::row::generated_columns;
use crate::errors::store_error;
use crate::exec::Run;
use crate::layout::{Decoder, IndexLayout, Layout, PRIMARY, index_range};
use crate::schema::{Column, ForeignKey, IndexId, IndexState, ReferentialAction, Table};
use crate::session::Session;

/// MySQL's limit.
const CASCADE_DEPTH_MAX: usize = 15;
const SEARCHES_AT_ONCE: usize = 64;

/// A foreign key, seen from its child.
pub(super) struct Parent {
    key: ForeignKey,
    columns: Vec<usize>,
    /// Those columns, and the others that decide where the parent's search finds a child.
    locating: Vec<usize>,
    /// The parent and its index on the referenced columns. Without one, no row has a parent.
    index: Option<(Layout, usize)>,
}

/// A foreign key, seen from its parent.
pub(super) struct Child {
    pub key: ForeignKey,
    /// The child's position among the writer's targets.
    pub target: usize,
    columns: Vec<usize>,
    referenced: Vec<usize>,
    /// For each column, the length of the parent's CHAR if the child's is a VARCHAR, or else 0.
    padding: Vec<usize>,
    /// The child's index on its columns. Without one, the whole table is searched.
    index: Option<usize>,
    /// Whether a secondary index of the parent begins with the referenced columns, so that a new
    /// child may lock an entry of it instead of the parent's row.
    locks_entry: bool,
}

impl Parent {
    pub fn new(child: &Layout, key: &ForeignKey, session: &mut dyn Session) -> Parent {
        let mut index = None;
        // A dump creates and fills a child before its parent exists.
        if let Some(parent) = session.parent(&key.parent)
            && let Some(referenced) = referenced_columns(&parent, key)
        {
            let layout = Layout::new(parent);
            index = find_index(&layout, &referenced).map(|at| (layout, at));
        }
        let columns: Vec<usize> = key.columns.iter().map(|&id| child.table.position(id)).collect();
        let searched = find_index(child, &columns).into_iter().chain([PRIMARY]);
        let parts = searched.flat_map(|at| &child.indexes[at].parts).map(|part| part.column);
        let locating = columns.iter().copied().chain(parts).collect();
        Parent { key: key.clone(), columns, locating, index }
    }

    pub fn table(&self) -> Option<&Arc<Table>> {
        self.index.as_ref().map(|(layout, _)| &layout.table)
    }

    /// Returns the new row, if the change moves it or makes it refer to another parent.
    fn referring<'c>(&self, change: Change<'c>) -> Option<&'c [Value]> {
        let new = &change.new?.row.values;
        let changed = change.old.is_none_or(|old| differ(&old.row.values, new, &self.locating));
        (changed && self.columns.iter().all(|&at| !new[at].is_null())).then_some(new)
    }

    /// Returns how the keys of a row's parents begin, and whether that is a whole key.
    fn search(&self, row: &[Value]) -> Option<(Bytes, bool)> {
        let (layout, at) = self.index.as_ref()?;
        let index = &layout.indexes[*at];
        let exact = index.unique && index.parts.len() == self.columns.len();
        Some((index_prefix(layout, *at, row, &self.columns).into(), exact))
    }

    /// Returns the parent and its index, if that cannot tell which rows exist.
    fn unreadable_index(&self) -> Option<&(Layout, usize)> {
        self.index.as_ref().filter(|(layout, at)| !layout.indexes[*at].is_readable)
    }
}

impl Child {
    pub fn new(parent: &Layout, key: &ForeignKey, target: usize, child: &Layout) -> Option<Child> {
        let columns: Vec<usize> = key.columns.iter().map(|&id| child.table.position(id)).collect();
        let referenced = referenced_columns(&parent.table, key)?;
        let index = find_index(child, &columns).filter(|&at| child.indexes[at].is_readable);
        let locks_entry = fitting_indexes(parent, &referenced).any(|(at, _)| at != PRIMARY);
        let padding = columns.iter().zip(&referenced).map(|(&own, &other)| {
            let (own, other) = (&child.table.columns[own].ty, &parent.table.columns[other].ty);
            let pads = other.is_text() && (other.kind, own.kind) == (Kind::Char, Kind::VarChar);
            if pads { other.length as usize } else { 0 }
        });
        let padding = padding.collect();
        Some(Child { key: key.clone(), target, columns, referenced, padding, index, locks_entry })
    }

    /// Returns whether the search for a change's children needs the lock of an old index entry.
    pub fn relies_on_entry(&self, change: Change<'_>) -> bool {
        self.locks_entry && self.abandoned(change).is_some()
    }

    /// Returns the old row, if the change takes away values that children can refer to.
    fn abandoned<'c>(&self, change: Change<'c>) -> Option<&'c [Value]> {
        let old = &change.old?.row.values;
        let changed = change.new.is_none_or(|new| differ(old, &new.row.values, &self.referenced));
        (changed && self.referenced.iter().all(|&at| !old[at].is_null())).then_some(old)
    }

    /// Returns how the keys begin among which the children of a row are.
    fn search(&self, child: &Layout, parent: &[Value]) -> Bytes {
        let columns = if self.index.is_some() { &self.referenced[..] } else { &[] };
        index_prefix(child, self.index.unwrap_or(PRIMARY), parent, columns).into()
    }

    /// Returns the keys of the children that a page of the search has found.
    fn keys_in(
        &self,
        page: impl IntoIterator<Item = (Bytes, Bytes)>,
        child: &Target,
        parent: &[Value],
        run: &mut Run<'_>,
    ) -> Result<Vec<Bytes>> {
        let mut keys = Vec::new();
        for (key, value) in page {
            match self.index {
                Some(PRIMARY) => keys.push(key),
                Some(_) => keys.push(child.layout.decode_entry(&value)?.0),
                // The rows of other parents must not be locked.
                None => {
                    let row = child.decode(key, &value, run)?;
                    let belongs = self.belongs(child.table(), &row.values, parent);
                    keys.extend(belongs.then_some(row.key));
                }
            }
        }
        Ok(keys)
    }

    fn belongs(&self, table: &Table, child: &[Value], parent: &[Value]) -> bool {
        self.columns.iter().zip(&self.referenced).all(|(&own, &other)| {
            let [a, b] = [&child[own], &parent[other]].map(|value| {
                let mut bytes = Vec::new();
                key::encode(value, &table.columns[own].ty, false, None, &mut bytes);
                bytes
            });
            a == b
        })
    }
}

fn referenced_columns(parent: &Table, key: &ForeignKey) -> Option<Vec<usize>> {
    key.parent_columns.iter().map(|name| parent.column_named(name)).collect()
}

/// Returns an index that begins with the columns, preferring one that has no others.
fn find_index(layout: &Layout, columns: &[usize]) -> Option<usize> {
    fitting_indexes(layout, columns)
        .min_by_key(|(_, index)| (!index.is_readable, index.parts.len(), !index.unique))
        .map(|(at, _)| at)
}

/// Returns the public indexes that begin with the columns, each with its position.
fn fitting_indexes<'l>(
    layout: &'l Layout,
    columns: &[usize],
) -> impl Iterator<Item = (usize, &'l IndexLayout)> {
    let indexes = layout.indexes.iter().enumerate();
    indexes.filter(move |(_, it)| it.state == IndexState::Public && it.begins_with(columns))
}

/// Encodes the `columns` of a row of another table as the leading parts of an index.
fn index_prefix(layout: &Layout, index: usize, row: &[Value], columns: &[usize]) -> Vec<u8> {
    let mut prefix = layout.indexes[index].prefix.to_vec();
    for (&part, &at) in layout.indexes[index].parts.iter().zip(columns) {
        layout.encode_part(part, &row[at], &mut prefix);
    }
    prefix
}

fn differ(old: &[Value], new: &[Value], columns: &[usize]) -> bool {
    columns.iter().any(|&at| !is_identical(&old[at], &new[at]))
}

/// Locks the parents that have a unique key, and notes those that exist.
pub(super) async fn find_parents(
    editor: &mut Editor<'_>,
    target: &Target,
    changes: &[Change<'_>],
    run: &mut Run<'_>,
) -> Result<()> {
    let mut keys = Vec::new();
    for parent in target.parents.iter().filter(|parent| parent.unreadable_index().is_none()) {
        let searches =
            changes.iter().filter_map(|&change| parent.search(parent.referring(change)?));
        keys.extend(searches.filter(|(key, exact)| *exact && !editor.parents.contains(key)));
    }
    let mut keys: Vec<Bytes> = keys.into_iter().map(|(key, _)| key).collect();
    keys.sort();
    keys.dedup();
    if !keys.is_empty() {
        let wait = Wait::For(run.settings.lock_wait);
        let found = run.transaction.lock_and_get(&keys, Mode::Shared, wait).await;
        let found = keys.into_iter().zip(found.map_err(store_error)?);
        let existing = found.filter(|(_, value)| matches!(value, Locked::Value(Some(_))));
        editor.parents.extend(existing.map(|(key, _)| key));
    }
    Ok(())
}

/// Fails unless the new row has its parents. The row is written first, so it can be its own parent.
pub(super) async fn check_parents(
    editor: &mut Editor<'_>,
    target: &Target,
    change: Change<'_>,
    run: &mut Run<'_>,
) -> Result<()> {
    find_parents(editor, target, &[change], run).await?;
    for parent in &target.parents {
        let Some(row) = parent.referring(change) else { continue };
        let found = match parent.search(row) {
            None => false,
            Some((prefix, _)) if let Some((layout, index)) = parent.unreadable_index() => {
                Box::pin(has_row_for(layout, *index, &prefix, run)).await?
            }
            Some((key, true)) => editor.parents.contains(&key),
            Some((prefix, false)) => {
                let (range, wait) =
                    (KeyRange::of_prefix(&prefix), Wait::For(run.settings.lock_wait));
                let transaction = run.transaction;
                transaction
                    .lock_range(range.clone(), Mode::Shared, wait)
                    .await
                    .map_err(store_error)?;
                let mut scan =
                    transaction.scan(range, Direction::Forward, View::Newest).expecting(1);
                scan.next().await.map_err(store_error)?.is_some()
            }
        };
        // A row that only moves needs the lock, but may have been stored without a parent.
        if !found && change.old.is_none_or(|old| differ(&old.row.values, row, &parent.columns)) {
            return Err(violation(1452, "add or update a child", target.table(), &parent.key, run));
        }
    }
    Ok(())
}

/// Locks the entries of an index that begin with `prefix`, and returns whether a row of the table
/// belongs there.
async fn has_row_for(
    layout: &Layout,
    index: usize,
    prefix: &[u8],
    run: &mut Run<'_>,
) -> Result<bool> {
    let (transaction, wait) = (run.transaction, Wait::For(run.settings.lock_wait));
    let entries = KeyRange::of_prefix(prefix);
    transaction.lock_range(entries, Mode::Shared, wait).await.map_err(store_error)?;
    let (table, decoder) = (&layout.table, Decoder::new(&layout.table, |_| true));
    let virtuals = generated_columns(table, run.cx, true)?;
    let rows = index_range(table.id, IndexId::PRIMARY);
    let mut rows = transaction.scan(rows, Direction::Forward, View::Newest);
    while let Some((_, data)) = rows.next().await.map_err(store_error)? {
        let mut row = vec![Value::Null; table.columns.len()];
        decoder.decode(&data, &mut row)?;
        run.regenerate(&mut row, &virtuals)?;
        if layout.parts_key(index, &row).starts_with(prefix) {
            return Ok(true);
        }
        run.pause().await?;
    }
    Ok(false)
}

/// Searches for the children of many deleted rows at once, and notes the searches that find none.
pub(super) async fn find_childless(
    editor: &mut Editor<'_>,
    target: &Target,
    changes: &[Change<'_>],
    run: &mut Run<'_>,
) -> Result<()> {
    let (writer, transaction) = (editor.writer, run.transaction);
    let mut prefixes = Vec::new();
    for &change in changes.iter().filter(|change| change.new.is_none()) {
        prefixes.extend(target.children.iter().filter_map(|child| {
            Some(child.search(&writer.targets[child.target].layout, child.abandoned(change)?))
        }));
    }
    for prefixes in prefixes.chunks(SEARCHES_AT_ONCE) {
        let searches = prefixes.iter().map(|prefix| async move {
            let scan =
                transaction.scan(KeyRange::of_prefix(prefix), Direction::Forward, View::Newest);
            Ok(scan.expecting(1).next().await?.is_none().then(|| prefix.clone()))
        });
        editor
            .childless
            .extend(try_join_all(searches).await.map_err(store_error)?.into_iter().flatten());
    }
    Ok(())
}

/// Carries out the actions of the foreign keys that refer to the old row.
pub(super) async fn update_children(
    editor: &mut Editor<'_>,
    target: &Target,
    change: Change<'_>,
    depth: usize,
    run: &mut Run<'_>,
) -> Result<()> {
    let new = change.new.map(|new| &new.row.values[..]);
    for child in &target.children {
        let Some(old) = child.abandoned(change) else { continue };
        let layout = &editor.writer.targets[child.target].layout;
        let prefix = child.search(layout, old);
        if editor.childless.remove(&prefix) {
            continue;
        }
        let range = KeyRange::of_prefix(&prefix);
        let action = if new.is_some() { child.key.on_update } else { child.key.on_delete };
        let restricts = matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict);
        let scan = run.transaction.scan(range, Direction::Forward, View::Newest);
        let mut scan =
            scan.expecting(if restricts && child.index.is_some() { 1 } else { BATCH_ROWS });
        while let page = scan.next_page().await.map_err(store_error)?
            && !page.is_empty()
        {
            let keys = child.keys_in(page, &editor.writer.targets[child.target], old, run)?;
            Cascade { child, action, old, new, depth: depth + 1 }.run(editor, &keys, run).await?;
        }
    }
    Ok(())
}

/// What happens to the children of one row under one foreign key.
struct Cascade<'c> {
    child: &'c Child,
    action: ReferentialAction,
    old: &'c [Value],
    new: Option<&'c [Value]>,
    depth: usize,
}

impl Cascade<'_> {
    async fn run(&self, editor: &mut Editor<'_>, keys: &[Bytes], run: &mut Run<'_>) -> Result<()> {
        let at = self.child.target;
        editor.prefetch(keys, run).await?;
        let mut planned = Vec::new();
        for key in keys {
            planned.extend(self.change(editor, key, run).await?);
        }
        let changes = planned.iter().map(|(old, new)| Change { old: Some(old), new: new.as_ref() });
        editor.prepare(at, &changes.collect::<Vec<_>>(), run).await?;
        for (planned, _) in planned {
            // The cascade of an earlier child may have reached this one.
            if let Some((old, new)) = self.change(editor, &planned.row.key, run).await? {
                editor
                    .apply(at, Change { old: Some(&old), new: new.as_ref() }, self.depth, run)
                    .await?;
            }
            run.pause().await?;
        }
        Ok(())
    }

    /// Returns a row and what becomes of it, if it is still a child now that it is locked.
    async fn change(
        &self,
        editor: &mut Editor<'_>,
        key: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<Option<(Image, Option<Image>)>> {
        let (child, target) = (self.child, &editor.writer.targets[self.child.target]);
        let row = editor.load(child.target, key, run).await?;
        let Some(row) = row.filter(|row| child.belongs(target.table(), &row.row.values, self.old))
        else {
            return Ok(None);
        };
        let refusal =
            || violation(1451, "delete or update a parent", target.table(), &child.key, run);
        let parent = match (self.action, self.new) {
            (ReferentialAction::NoAction | ReferentialAction::Restrict, _) => return Err(refusal()),
            _ if self.depth >= CASCADE_DEPTH_MAX => {
                let message = format!(
                    "Foreign key cascade delete/update exceeds max depth of {CASCADE_DEPTH_MAX}."
                );
                return Err(Error::new(3008, message));
            }
            (ReferentialAction::Cascade, None) => return Ok(Some((row, None))),
            (ReferentialAction::Cascade, new) => new,
            (ReferentialAction::SetNull, _) => None,
        };
        let (mut values, place) = (row.row.values.clone(), Place { number: 1, refuses_null: true });
        let strict = run.cx.quiet_and_strict();
        for (at, (&own, &other)) in child.columns.iter().zip(&child.referenced).enumerate() {
            // The child keeps its own spelling in the columns that stay the same.
            if parent.is_some_and(|parent| is_identical(&parent[other], &self.old[other])) {
                continue;
            }
            let column = &target.table().columns[own];
            let value = match parent.map(|parent| parent[other].clone()).unwrap_or_default() {
                // InnoDB cascades the number, whatever its text is in either column.
                Value::Enum(number @ 1.., _) if column.ty.labels.is_some() => Value::UInt(number),
                value => value,
            };
            let value = pad(value, child.padding[at], column).ok_or_else(refusal)?;
            let value = sql_types::store(value, &column.ty, &column.name, 1, &strict);
            values[own] = value
                .ok()
                .filter(|value| column.ty.nullable || !value.is_null())
                .ok_or_else(refusal)?;
        }
        target.generate_affected(&mut values, child.columns.clone(), place, run)?;
        Ok(Some((row, Some(Image::of_values(target, values, key, run)?))))
    }
}

/// InnoDB pads a CHAR with spaces to as many bytes as it has characters, and cascades it that way.
/// A replica runs the cascade itself, so this does the same, except where the spaces would count and
/// so separate the child from its parent. Returns `None` if the value does not fit.
fn pad(value: Value, length: usize, to: &Column) -> Option<Value> {
    let collation = to.ty.collation;
    let missing = |text: &[u8]| length.saturating_sub(collation.charset().encode(text).len());
    let is_short = |text: &&Bytes| length > 0 && collation.pads() && missing(text) > 0;
    let Some(text) = value.as_bytes().filter(is_short) else { return Some(value) };
    let padded = [&text[..], &b" ".repeat(missing(text))].concat();
    let fits = String::from_utf8_lossy(&padded).chars().count() <= to.ty.length as usize;
    fits.then(|| Value::Text(padded.into()))
}

fn violation(code: u16, what: &str, child: &Table, key: &ForeignKey, run: &Run<'_>) -> Error {
    let summary = format!("Cannot {what} row: a foreign key constraint fails");
    if !run.session.sees(&child.name) || !run.session.sees(&key.parent) {
        return Error::new(code, summary);
    }
    let quote = |name: &str| format!("`{}`", name.replace('`', "``"));
    let own = key.columns.iter().map(|&id| quote(&child.columns[child.position(id)].name));
    let own = own.collect::<Vec<_>>().join(", ");
    let referenced =
        key.parent_columns.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ");
    let mut parent = quote(&key.parent.name);
    if key.parent.database != child.name.database {
        parent = format!("{}.{parent}", quote(&key.parent.database));
    }
    let actions =
        [("DELETE", key.on_delete), ("UPDATE", key.on_update)].map(
            |(event, action)| match action {
                ReferentialAction::NoAction => String::new(),
                ReferentialAction::Restrict => format!(" ON {event} RESTRICT"),
                ReferentialAction::Cascade => format!(" ON {event} CASCADE"),
                ReferentialAction::SetNull => format!(" ON {event} SET NULL"),
            },
        );
    Error::new(
        code,
        format!(
            "{summary} ({}.{}, CONSTRAINT {} FOREIGN KEY ({own}) REFERENCES {parent} ({referenced}){})",
            quote(&child.name.database),
            quote(&child.name.name),
            quote(&key.name),
            actions.concat(),
        ),
    )
}
