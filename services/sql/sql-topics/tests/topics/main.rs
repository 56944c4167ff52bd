//! The delivery of committed messages and offsets, under seeds. What statements do to the tables is
//! checked with real clients, in `e2e/one_commit`.

#[path = "../../../sql-store/tests/store/clock.rs"]
#[allow(dead_code, reason = "the tests of the store use the rest")]
mod clock;
mod faults;
mod steps;
mod workload;
