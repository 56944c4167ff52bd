//! The parser, planner and executor of SQL.
