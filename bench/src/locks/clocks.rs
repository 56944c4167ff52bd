//! Wall clocks of servers that can be moved while they run, by Debian's libfaketime. The machine's own clock
//! stays as it is, and so do the clocks that only run forwards.

use super::lock_servers::Kind;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use underpin_e2e::place::Folder;

/// A clock for each server of a kind.
pub struct Clocks {
    kind: Kind,
    folder: Folder,
}

/// How far they jump, in seconds.
const JUMP: u64 = 3_600;

/// Where Debian has it; the folder has the architecture's name. Java's many threads need the variant that
/// takes a mutex; PostgreSQL, which asks for the time in signal handlers, the other one.
fn library(kind: Kind) -> Option<PathBuf> {
    let name = match kind {
        Kind::ZooKeeper => "faketime/libfaketimeMT.so.1",
        _ => "faketime/libfaketime.so.1",
    };
    let folders = fs::read_dir("/usr/lib").ok()?.flatten();
    let mut files = folders.map(|folder| folder.path().join(name));
    files.find(|file| file.exists())
}

impl Clocks {
    /// Clocks that are right, for servers of this kind.
    pub fn new(kind: Kind) -> Clocks {
        Clocks { kind, folder: Folder::new("clocks") }
    }

    /// What a server is started with, to go by the clock of this number.
    pub fn environment(&self, server: usize) -> Vec<(String, OsString)> {
        let file = self.file(server);
        fs::write(&file, "+0").expect("a file for a clock");
        let mut libraries = library(self.kind).expect("Debian's libfaketime").into_os_string();
        // Redis' allocator asks for the time before anything is ready; with this one nobody does.
        libraries.push(":libc.so.6");
        [
            ("LD_PRELOAD", libraries),
            ("FAKETIME_TIMESTAMP_FILE", file.into_os_string()),
            ("FAKETIME_NO_CACHE", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }

    /// Moves a clock on by an hour.
    pub fn jump(&self, server: usize) {
        let file = self.file(server);
        let now: u64 =
            fs::read_to_string(&file).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        // Whoever reads it while it is written would see no time at all.
        let next = file.with_extension("next");
        fs::write(&next, format!("+{}", now + JUMP)).expect("a file for a clock");
        fs::rename(next, file).expect("a file for a clock");
    }

    fn file(&self, server: usize) -> PathBuf {
        self.folder.join(&format!("clock{server}"))
    }
}
