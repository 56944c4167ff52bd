//! Recognizes the statement with which pt-table-checksum stores the checksum of a chunk.
//!
//! Its expression reads columns of every type, so servers may disagree about it. That is never
//! silent: the tool compares the replica's row with the source's, and reports a difference.

use super::counts_rows;
use crate::schema::Column;
use crate::stack::with_stack;
use crate::syntax::tree::{Expr, Select, SelectItem};

const COLUMNS: &str = "db,tbl,chunk,chunk_index,lower_boundary,upper_boundary,this_cnt,this_crc";
/// Those that the tool writes, and those of a simple `--where`.
const CALLS: &str = "coalesce,lower,conv,lpad,substring,crc32,md5,sha1,concat,concat_ws,isnull,\
    unix_timestamp,round,trim,and,or,not,=,<>,<,<=,>,>=,in,between,like,+,-,now,curdate";

/// `columns` are those into which the query of one table is inserted.
pub(super) fn is_checksum(columns: &[&Column], select: &Select) -> bool {
    let is_literal = |it: &SelectItem| matches!(it, SelectItem::Value(Expr::Literal(_), ..));
    let [place @ .., count, SelectItem::Value(checksum, ..)] = &select.items[..] else {
        return false;
    };
    columns.iter().map(|it| it.name.as_str()).eq(COLUMNS.split(','))
        && place.iter().all(is_literal)
        && counts_rows(count)
        && is_known(checksum, false)
        && select.condition.iter().all(|it| is_known(it, true))
}

/// `has_row` says that the expression is computed for each row.
fn is_known(expr: &Expr, has_row: bool) -> bool {
    with_stack(|| match expr {
        Expr::Literal(_) | Expr::Introduced(_) => true,
        Expr::Column(_) => has_row,
        Expr::Cast(cast) => is_known(&cast.0, has_row),
        Expr::Interval(amount, _) => is_known(amount, has_row),
        Expr::Call(call) if call.over.is_none() => {
            let sums = call.name == "bit_xor";
            (sums || CALLS.split(',').any(|it| it == call.name))
                && call.args.iter().all(|it| is_known(it, has_row || sums))
        }
        _ => false,
    })
}
