//! Reads and rewrites the statements of the source word by word, without the parser.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `subject` | what a statement is about |
//! | `dialect` | spells out what a definition means on another server |

pub mod dialect;
pub mod subject;
