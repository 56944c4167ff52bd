//! MySQL's values, types, collations and functions.
