//! Binds `MATCH … AGAINST`.

use std::sync::Arc;

use sql_types::{Error, Result, Type};

use crate::fulltext::{Match, TextIndex};
use crate::ir::{Expr, Item, Op, Slot};
use crate::schema::{IndexState, Table};
use crate::session::Session;
use crate::syntax::tree as ast;

pub(super) fn text_match(
    columns: &[Item],
    query: Expr,
    search: &ast::Match,
    session: &mut dyn Session,
) -> Result<Expr> {
    if !query.is_fixed() {
        return Err(Error::wrong_arguments("AGAINST"));
    }
    let (table, first) = common_table(columns).ok_or_else(|| Error::wrong_arguments("MATCH"))?;
    let named = |at: &usize| columns.iter().find(|it| it.expr.as_slot() == Some(first + at));
    let usable = table.indexes.iter().filter(|it| it.state == IndexState::Public && !it.invisible);
    let mut indexes = usable.filter_map(|index| TextIndex::new(&table, index));
    let found = indexes.find_map(|index| {
        let args = index.columns.iter().map(|at| Some(named(at)?.expr.clone()));
        let args = args.collect::<Option<Vec<Expr>>>()?;
        (args.len() == columns.len()).then_some((index, args))
    });
    let missing = || Error::new(1191, "Can't find FULLTEXT index matching the column list");
    let (index, mut args) = found.ok_or_else(missing)?;
    args.insert(0, query);
    let table_rows = session.statistics(&table).map_or(0, |known| known.rows);
    let search = Match { index: Arc::new(index), mode: search.mode, table, table_rows };
    Ok(Expr::new(Op::Match(Arc::new(search)), args, Type::double()))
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
