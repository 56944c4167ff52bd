//! The commands that copy data into and out of a cluster. They run outside of the nodes, as clients.
//!
//! | module | commands |
//! | --- | --- |
//! | [`backup`] | `underpin backup` and `restore`: a whole cluster in one file |
//! | [`archive`] | `underpin archive`: a continuous copy, from which any point can be restored; `underpin standby` |
//! | [`redis`] | `underpin import` and `export`: from a Redis or its files, and back |
//! | [`kv`] | `underpin kv import` and `export`: keys in JSON, CSV or base64 |
//! | [`tree`] | `underpin tree import` and `export`: from a ZooKeeper, and back |
//!
//! This crate knows no service. A service declares its part of a backup in [`kit::backup`].

pub mod archive;
pub mod backup;
pub mod kv;
pub mod redis;
pub mod tree;
