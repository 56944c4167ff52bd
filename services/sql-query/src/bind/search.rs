//! Binds `MATCH … AGAINST`, and the partitions that follow the name of a table.

use std::sync::Arc;

use sql_types::{Error, Result, Type};

use super::Binder;
use crate::fulltext::{Match, TextIndex};
use crate::ir::partition::Partitioner;
use crate::ir::{Expr, Item, Joined, Op, Slot, SourceKind};
use crate::schema::{IndexState, Table};
use crate::syntax::tree as ast;

impl<'a> Binder<'a> {
    pub(super) fn match_against(&mut self, search: &'a ast::Match) -> Result<Expr> {
        self.privileges.session("MATCH")?;
        let columns = search.columns.iter().map(|path| self.column(path));
        let columns = columns.collect::<Result<Vec<Item>>>()?;
        let query = self.expression(&search.against)?;
        if !query.is_fixed() {
            return Err(Error::wrong_arguments("AGAINST"));
        }
        let (table, first) =
            common_table(&columns).ok_or_else(|| Error::wrong_arguments("MATCH"))?;
        let named = |at: &usize| columns.iter().find(|it| it.expr.as_slot() == Some(first + at));
        let usable =
            table.indexes.iter().filter(|it| it.state == IndexState::Public && !it.invisible);
        let mut indexes = usable.filter_map(|index| TextIndex::new(&table, index));
        let found = indexes.find_map(|index| {
            let args = index.columns.iter().map(|at| Some(named(at)?.expr.clone()));
            let args = args.collect::<Option<Vec<Expr>>>()?;
            (args.len() == columns.len()).then_some((index, args))
        });
        let missing = || Error::new(1191, "Can't find FULLTEXT index matching the column list");
        let (index, mut args) = found.ok_or_else(missing)?;
        args.insert(0, query);
        let table_rows =
            self.privileges.session("MATCH")?.statistics(&table).map_or(0, |known| known.rows);
        let search = Match { index: Arc::new(index), mode: search.mode, table, table_rows };
        Ok(Expr::new(Op::Match(Arc::new(search)), args, Type::double()))
    }

    /// Lets a statement read and write only some partitions of the table at `path`.
    pub(super) fn read_partitions(
        &mut self,
        mut table: Joined,
        path: &[&str],
        names: &[String],
    ) -> Result<Joined> {
        let Some((first, partitions)) = self.select_partitions(&table, path, names)? else {
            return Ok(table);
        };
        let columns = partitions.columns().iter().map(|&at| {
            self.bindings.slots.mark_used(first + at);
            Expr::slot(first + at, partitions.table().columns[at].ty.clone())
        });
        let (columns, test) = (columns.collect(), Op::InPartitions(partitions));
        table.conditions.push(Expr::new(test, columns, Type::boolean().not_null()));
        Ok(table)
    }

    /// The same for writes alone. Returns the table's first slot with its selection, if any.
    pub fn select_partitions(
        &mut self,
        table: &Joined,
        path: &[&str],
        names: &[String],
    ) -> Result<Option<(Slot, Arc<Partitioner>)>> {
        if names.is_empty() {
            return Ok(None);
        }
        let (name, sources) = (self.origin.table_name(path)?, table.sources());
        let stored = sources.first().and_then(|source| match &source.kind {
            SourceKind::Stored(stored) => Some((source.slots.start, &stored.layout.table)),
            _ => None,
        });
        // The table of a view has another name.
        let Some((first, table)) = stored.filter(|(_, table)| table.name == name) else {
            return Err(Error::new(1747, "PARTITION () clause on non partitioned table"));
        };
        let selection = (first, Arc::new(Partitioner::selecting(table, names)?));
        self.bindings.partitions.push(selection.clone());
        Ok(Some(selection))
    }
}

/// Returns the table reference that has all these columns, with the slot of its first column.
fn common_table(columns: &[Item]) -> Option<(Arc<Table>, Slot)> {
    let place = |item: &Item| {
        let (table, at) = item.origin.as_ref()?;
        Some((table.id, item.expr.as_slot()?.checked_sub(*at)?))
    };
    let (first, own) = (columns.first()?, place(columns.first()?)?);
    let table = first.origin.as_ref()?.0.clone();
    columns.iter().all(|item| place(item) == Some(own)).then_some((table, own.1))
}
