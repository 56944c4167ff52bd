//! The operators that read a [`RowTable`]: hash joins and common table expressions.

use std::sync::Arc;

use sql_types::{Result, Value};

use super::cursor::{Advance, Cursor, Next};
use super::row_table::{Builder, Matches, RowTable};
use super::run::Run;
use crate::ir::{Expr, JoinKey, Keyed, Lookup, Node, Slot, Subquery};

/// Most keys fit into this.
const KEY_BYTES: usize = 32;

pub(super) struct LookupCursor<'p> {
    lookup: &'p Lookup,
    matches: Option<Matches>,
}

impl<'p> LookupCursor<'p> {
    pub fn new(lookup: &'p Lookup) -> LookupCursor<'p> {
        LookupCursor { lookup, matches: None }
    }

    async fn find(lookup: &Lookup, run: &mut Run<'_>) -> Result<Matches> {
        let Some(key) = join_key(&lookup.keys, |key| &key.probe, run).await? else {
            return Ok(Matches::None);
        };
        if let Some(table) = run.tables.get(lookup.id, &lookup.outer, &run.slots) {
            return Matches::new(table.clone(), key);
        }
        // A stored program could change what the rows are between two keys.
        let table = match lookup.keyed.as_ref().filter(|_| run.has_fixed_settings) {
            Some(keyed) if !run.has_spent(keyed.id, keyed.budget) => {
                Self::keyed_table(lookup, keyed, run).await?
            }
            _ => Self::whole_table(lookup, run).await?,
        };
        Matches::new(table, key)
    }

    /// Builds the table of all keys, and keeps it.
    pub async fn whole_table(lookup: &Lookup, run: &mut Run<'_>) -> Result<Arc<RowTable>> {
        run.tables.0.remove(&lookup.id);
        let table = Self::build(lookup, &lookup.input, run).await?;
        run.tables.0.insert(lookup.id, (run.save(&lookup.outer), table.clone()));
        Ok(table)
    }

    /// Returns a table that has at least the rows of the current key.
    async fn keyed_table(
        lookup: &Lookup,
        keyed: &Keyed,
        run: &mut Run<'_>,
    ) -> Result<Arc<RowTable>> {
        if let Some(table) = run.tables.get(keyed.id, &keyed.outer, &run.slots) {
            return Ok(table.clone());
        }
        run.tables.0.remove(&keyed.id);
        let rows_before = run.rows_examined;
        let table = Self::build(lookup, &keyed.input, run).await?;
        run.count_run(keyed.id, keyed.work.each, rows_before);
        if !run.has_spent(keyed.id, keyed.budget) {
            run.tables.0.insert(keyed.id, (run.save(&keyed.outer), table.clone()));
        }
        Ok(table)
    }

    async fn build(lookup: &Lookup, input: &Node, run: &mut Run<'_>) -> Result<Arc<RowTable>> {
        let (mut input, mut builder) = (Cursor::new(input), Builder::new(&run.memory));
        while input.next(run).await? {
            if let Some(key) = join_key(&lookup.keys, |key| &key.build, run).await? {
                builder.push(key, run.save(&lookup.saved))?;
            }
        }
        builder.finish(run).await
    }
}

impl Advance for LookupCursor<'_> {
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        let Lookup { id, keys, saved, outer, .. } = self.lookup;
        let matches = match &mut self.matches {
            Some(matches) => matches,
            none => {
                let is_plain = !keys.iter().any(|key| key.probe.waits);
                let table = run.tables.get(*id, outer, &run.slots).filter(|_| is_plain);
                let Some(table) = table.cloned() else { return Ok(None) };
                let mut bytes = Vec::with_capacity(KEY_BYTES);
                for key in keys {
                    match run.evaluate_now(&key.probe)? {
                        Value::Null => return Ok(Some(false)),
                        value => key.comparator.hash_key(&value, run.cx, &mut bytes)?,
                    }
                }
                none.insert(Matches::new(table, bytes)?)
            }
        };
        Ok(Some(matches.next()?.map(|row| run.restore(saved, row.iter().cloned())).is_some()))
    }

    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.matches.is_none() {
                self.matches = Some(Box::pin(Self::find(self.lookup, run)).await?);
            }
            Ok(self.advance_now(run)? == Some(true))
        })
    }
}

/// Returns `None` if a value is NULL, which equals nothing.
async fn join_key(
    keys: &[JoinKey],
    side: fn(&JoinKey) -> &Expr,
    run: &mut Run<'_>,
) -> Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    for key in keys {
        match run.evaluate(side(key)).await? {
            Value::Null => return Ok(None),
            value => key.comparator.hash_key(&value, run.cx, &mut bytes)?,
        }
    }
    Ok(Some(bytes))
}

pub(super) struct SharedCursor<'p> {
    query: &'p Subquery,
    first: Slot,
    rows: Option<Matches>,
}

impl<'p> SharedCursor<'p> {
    pub fn new(query: &'p Subquery, first: Slot) -> SharedCursor<'p> {
        SharedCursor { query, first, rows: None }
    }

    async fn table(query: &Subquery, run: &mut Run<'_>) -> Result<Arc<RowTable>> {
        if let Some(table) = run.tables.get(query.id, &query.outer, &run.slots) {
            return Ok(table.clone());
        }
        let (mut input, mut builder) = (Cursor::new(&query.rows.node), Builder::new(&run.memory));
        while input.next(run).await? {
            builder.push(Vec::new(), run.evaluate_all(&query.rows.outputs).await?)?;
        }
        let table = builder.finish(run).await?;
        run.tables.0.insert(query.id, (run.save(&query.outer), table.clone()));
        Ok(table)
    }
}

impl Advance for SharedCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.rows.is_none() {
                let table = Box::pin(Self::table(self.query, run)).await?;
                self.rows = Some(Matches::new(table, Vec::new())?);
            }
            Ok(self.advance_now(run)? == Some(true))
        })
    }

    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        let Some(rows) = &mut self.rows else { return Ok(None) };
        Ok(Some(rows.next()?.map(|row| run.fill(self.first, row.iter().cloned())).is_some()))
    }
}
