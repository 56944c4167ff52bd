//! Tests of whole statements, on a store in memory.

mod access;
mod batches;
mod connection;
mod definition;
mod fragments;
mod joins;
mod limits;
mod operators;
mod plans;
mod scripts;
mod second_plans;
mod transactions;
mod writer;
