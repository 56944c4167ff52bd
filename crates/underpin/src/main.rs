//! The binary: flags, config and wiring. A noun of the command line is a file here.
//!
//! Release builds do not optimise this crate. What runs for a client's request belongs in `host`.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the list of commands | `cli.rs`, and `help.rs` for their groups |
//! | the table of settings | `config/settings.rs` |
//! | the files of a new cluster | `init/` |
//! | several nodes in one process | `server/group.rs`, `server/zones.rs` |
//! | adding, removing and replacing nodes | `node_command/`, `recover.rs` |
//! | sending traces to a collector | `traces/export.rs` |

mod apply;
mod bench;
mod bucket;
mod certificates;
mod cli;
mod completions;
mod config;
mod config_command;
mod dev;
mod format;
mod grammar;
mod health;
mod help;
mod id;
mod import;
mod init;
mod kv;
mod levels;
mod lock;
mod lockout;
mod manual;
mod node_command;
mod rebalance;
mod recover;
mod replicas;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod resolver;
mod ring;
mod secrets;
mod server;
mod services;
mod shard;
mod status;
mod traces;
mod tree;
mod tuning;
mod upgrade;
mod usage;
mod users;
mod version;

use cmdline::{connect, logs, signals, text};
use kit::cli::{report, table};

fn main() -> std::process::ExitCode {
    // A huge page is cleared whole when it is first touched, 2 MiB in the middle of a turn. A system
    // that can't be asked not to does without them or lives with it.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    resolver::use_built_in_modules();
    cli::main()
}
