//! Where a text comes from, which decides what its names and literals mean.

use sql_types::{Collation, Error, Result};

use crate::schema::TableName;

/// What the meaning of a text depends on.
pub(crate) struct Origin {
    pub(super) database: Option<String>,
    /// The collation of literals: that of the connection, or of the view.
    pub(super) collation: Collation,
    pub(super) text: Text,
    /// In the ORDER BY of an expanded view, a name that could be a column or an alias is the alias.
    pub(super) prefers_aliases: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Text {
    Statement,
    /// The query of a view that a statement uses.
    View,
    /// The query of a view that is being expanded.
    Expansion,
    /// An expression that is bound without a session, above all one of a table's definition.
    Definition,
    /// Such an expression that is not stored yet.
    NewDefinition,
}

impl Origin {
    /// The expressions of a table keep the rules by which their stored values were computed.
    pub(super) fn is_definition(&self) -> bool {
        matches!(self.text, Text::Definition | Text::NewDefinition)
    }

    /// Whether an earlier release may have accepted the text.
    pub(super) fn is_stored(&self) -> bool {
        matches!(self.text, Text::View | Text::Expansion | Text::Definition)
    }

    pub(super) fn in_view(&self) -> bool {
        self.text == Text::View
    }

    pub fn table_name(&self, path: &[&str]) -> Result<TableName> {
        let (database, name) = match *path {
            [name] => (self.database.clone().ok_or_else(Error::no_database)?, name),
            [database, name] => (database.to_owned(), name),
            _ => return Err(Error::syntax(format_args!("'{}' names no table", path.join(".")))),
        };
        Ok(TableName { database, name: name.to_owned() })
    }
}
