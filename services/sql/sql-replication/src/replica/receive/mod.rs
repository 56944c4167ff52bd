//! From the source's binlog to the relay log.

pub mod annotation;
pub mod assembler;
pub mod receiver;
pub mod replay;
pub mod tail;
