//! Tests of whole statements, on a store in memory.

mod access;
mod connection;
mod definition;
mod joins;
mod limits;
mod plans;
mod scripts;
mod transactions;
mod writer;
