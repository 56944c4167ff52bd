//! Which index entries may have been computed by an earlier evaluator.
//!
//! A virtual column is computed when its row is read, but its index entries are stored. If a
//! release corrects a function or a conversion, those entries no longer agree with their rows.
//! Such an index is *outdated* until it has been repaired: writes expect stale and missing entries,
//! and reads avoid it.

use sql_types::{Kind, SqlMode, Type};

use crate::schema::{Column, Index, Table};
use crate::syntax::{Token, tokenize};

/// The revision of this evaluator. Raise it in a release that changes the result of an expression,
/// and check [`STABLE_WORDS`].
pub const REVISION: u32 = 15;

/// The functions and keywords that give the same results for text in every revision. Those of JSON
/// do not, because the last digit of some doubles has changed.
const STABLE_WORDS: &[&str] = &["as", "cast", "char", "charset", "collate"];

/// Returns whether the index may have entries that another evaluator has computed.
pub fn is_outdated(table: &Table, index: &Index) -> bool {
    index.revision < REVISION && virtual_columns(table, index).next().is_some()
}

/// Returns whether reads can rely on the entries of the index.
pub fn is_readable(table: &Table, index: &Index) -> bool {
    index.revision >= REVISION || virtual_columns(table, index).all(|it| is_stable(table, it))
}

fn virtual_columns<'a>(table: &'a Table, index: &'a Index) -> impl Iterator<Item = &'a Column> {
    let columns = index.parts.iter().map(|part| &table.columns[table.position(part.column)]);
    columns.filter(|column| column.is_virtual())
}

/// Returns whether every revision computes the same values for a virtual column.
fn is_stable(table: &Table, column: &Column) -> bool {
    let is_text = |ty: &Type| ty.is_text() && !matches!(ty.kind, Kind::Enum | Kind::Set);
    let is_stable_input = |input: &Column| !input.is_virtual() && is_text(&input.ty);
    let is_stable_token = |token: &Token| match token {
        Token::Word(word) if word.quote_style.is_some() => {
            table.column_named(&word.value).is_some_and(|at| is_stable_input(&table.columns[at]))
        }
        Token::Word(word) => {
            STABLE_WORDS.contains(&word.value.as_str())
                || word.value.trim_start_matches('_').starts_with("utf8mb4")
        }
        Token::SingleQuotedString(_) | Token::Number(..) => true,
        Token::LParen | Token::RParen | Token::Comma => true,
        _ => false,
    };
    let Some(generated) = &column.generated else { return true };
    let tokens = tokenize(generated.expression.as_bytes(), SqlMode::default());
    (is_text(&column.ty) || column.ty.is_integer())
        && tokens.is_ok_and(|tokens| tokens.iter().all(|it| is_stable_token(&it.token)))
}
