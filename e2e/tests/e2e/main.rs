//! All end-to-end tests: one program, so that it links once.

#![allow(clippy::print_stdout)]

mod address;
mod backups;
mod balancing;
mod buckets;
mod connections;
mod copies;
mod damage;
mod dev;
mod full;
mod growing;
mod growth;
mod guide;
mod harness;
mod hell;
mod ids;
mod jobs;
mod k2v;
mod keys;
mod kill;
mod large;
mod levels;
mod locks;
mod locks_elsewhere;
mod million;
mod monitoring;
mod moving;
mod oracle;
mod page;
mod peer_tls;
mod recover;
mod redis_py;
mod sdk;
mod serial;
mod silent;
mod snapshot;
mod splitting;
mod stored;
mod sync;
mod transactions;
mod upgrade;
mod users;
mod watching;
mod zookeeper;
