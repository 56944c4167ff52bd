//! Runs a server with its wall clock set back, by Debian's libfaketime.
//!
//! Stored test data ages, and retention would delete a topic's records a week after they were written.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// How far the clock must be set back so that the newest file in a folder is at most a day old.
pub fn lag_for(folder: &Path) -> Duration {
    last_written(folder).elapsed().unwrap_or_default().saturating_sub(DAY)
}

/// Sets the command's wall clock back by `lag`.
pub fn set_clock_back(command: &mut Command, lag: Duration) {
    if lag.is_zero() {
        return;
    }
    let folders = fs::read_dir("/usr/lib").expect("the system's libraries").flatten();
    let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    command.env("LD_PRELOAD", libraries.find(|it| it.exists()).expect("Debian's libfaketime"));
    command.env("FAKETIME", format!("-{}", lag.as_secs()));
    command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("NO_FAKE_STAT", "1");
}

fn last_written(path: &Path) -> SystemTime {
    let Ok(entries) = fs::read_dir(path) else {
        return path.metadata().and_then(|it| it.modified()).expect("a file's time");
    };
    entries.flatten().map(|it| last_written(&it.path())).max().unwrap_or(SystemTime::UNIX_EPOCH)
}
