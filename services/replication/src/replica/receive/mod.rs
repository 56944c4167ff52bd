//! From the source's binlog to the relay log.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `receiver` | follows the source over one connection |
//! | `assembler` | joins events into transactions |
//! | `annotation` | which of MariaDB's row events do not stand for a REPLACE |
//! | `tail` | reads the end of a binlog without following it |
//! | `replay` | a saved binlog as a relay log |

pub mod annotation;
pub mod assembler;
pub mod receiver;
pub mod replay;
pub mod tail;
