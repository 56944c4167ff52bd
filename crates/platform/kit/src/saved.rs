//! Keeps a small part of a node's memory, such as its slow statements, over a restart.
//!
//! Requests change only the memory. A task copies it to a file in the service's directory once a
//! second if it has changed, and at a planned stop. The file is never synced, so it costs the
//! write-ahead log no time. A crash loses the last second, and a power failure may lose all of it.

use crate::Context;
use resources::tasks::supervise;
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

const PAUSE: Duration = Duration::from_secs(1);

/// Something in memory that has a file. Its size must be bounded.
pub trait Saved: Send + Sync + 'static {
    /// The name of the file.
    const FILE: &'static str;

    /// A number that is 0 at first, and changes whenever there is something new to save.
    fn version(&self) -> u64;

    /// What the file is to hold.
    fn save(&self) -> Value;

    /// Takes over what an earlier run has saved. What it cannot read is left out.
    fn restore(&self, saved: Value);
}

struct Keeper<T> {
    context: Context,
    memory: Arc<T>,
    /// It is locked during a write.
    written: Mutex<Written>,
}

#[derive(Default)]
struct Written {
    version: u64,
    has_failed: bool,
}

/// Restores `memory` from its file, and keeps the file up to date from now on.
pub fn keep<T: Saved>(context: &Context, memory: Arc<T>) {
    let bytes = fs::read(context.directory_path().join(T::FILE)).unwrap_or_default();
    if let Ok(saved) = serde_json::from_slice(&bytes) {
        memory.restore(saved);
    }
    let keeper = Arc::new(Keeper { context: context.clone(), memory, written: Mutex::default() });
    let at_stop = Arc::clone(&keeper);
    context.before_stop(move || Arc::clone(&at_stop).update());
    context.database().spawn(supervise(T::FILE, move || Arc::clone(&keeper).follow()));
}

impl<T: Saved> Keeper<T> {
    async fn follow(self: Arc<Self>) {
        loop {
            self.context.database().sleep(PAUSE).await;
            Arc::clone(&self).update().await;
        }
    }

    async fn update(self: Arc<Self>) {
        let mut written = self.written.lock().await;
        let (version, own) = (self.memory.version(), Arc::clone(&self));
        if version == written.version {
            return;
        }
        let result = tokio::task::spawn_blocking(move || own.write()).await;
        match result.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => *written = Written { version, has_failed: false },
            Err(_) if written.has_failed => {}
            Err(error) => {
                written.has_failed = true;
                tracing::info!(%error, file = T::FILE, "a list is kept only in memory for now");
            }
        }
    }

    fn write(&self) -> io::Result<()> {
        let path = self.context.directory()?.join(T::FILE);
        let new = path.with_added_extension("new");
        // It may hold users' values.
        let mut file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        file.write_all(self.memory.save().to_string().as_bytes())?;
        fs::rename(new, path)
    }
}
