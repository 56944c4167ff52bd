//! The real binary, run as its users run it.

mod cluster;
mod dev;
mod handle;
mod scripts;
mod support;
