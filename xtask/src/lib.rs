//! The project's own commands. `cargo xtask` lists them.
//!
//! [`gate`] has what every change passes, and [`deep`] what takes longer. Everything is built once,
//! in the `dev` profile. [`changed`] finds the crates that a change can affect. [`steps`] runs
//! programs and counts their results, [`background`] does so on idle processors, and [`timings`]
//! keeps the time of each test. [`e2e`] installs the clients and peers of the tests, [`tidy`] holds
//! the rules of the repository that no compiler checks, and [`zoo`] builds known bugs in so that the
//! simulator must find them.

#![allow(clippy::print_stdout, clippy::print_stderr)]

pub mod background;
pub mod bench;
pub mod changed;
pub mod chaos;
pub mod cli;
pub mod counts;
pub mod debian;
pub mod deep;
pub mod e2e;
pub mod fuzz;
pub mod gate;
pub mod lints;
pub mod memcheck;
pub mod package;
pub mod redis;
pub mod steps;
pub mod tidy;
pub mod timings;
pub mod upgrade;
pub mod zoo;

use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// The folder of the repository that this program was built from.
pub fn root() -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    folder.parent().expect("xtask lies in the repository").to_path_buf()
}

/// A cargo command in the repository.
pub fn cargo(words: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(words).current_dir(root());
    // What cargo told this program of itself. Build scripts that watch these would run again whenever a
    // build by hand follows one of ours.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// The folder that cargo builds into.
pub fn target() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => root().join(folder),
        None => root().join("target"),
    }
}

/// Passes on how a program ended.
pub fn exit(status: std::io::Result<std::process::ExitStatus>) -> ExitCode {
    match status {
        Ok(status) => ExitCode::from(u8::try_from(status.code().unwrap_or(1)).unwrap_or(1)),
        Err(error) => {
            eprintln!("cannot start: {error}");
            ExitCode::FAILURE
        }
    }
}
