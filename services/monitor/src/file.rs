//! The node's copy of the uptime. Losing it is harmless as long as another node has one.

use crate::uptime::Uptime;
use kit::Context;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

/// The size of the last span's end, which is all that most probes change.
const END_BYTES: usize = 8;

pub struct UptimeFile {
    context: Context,
    name: String,
    /// The open file and what it holds.
    written: Option<(File, Vec<u8>)>,
}

impl UptimeFile {
    /// The file of a service, or of the cluster as a whole.
    pub fn new(context: &Context, service: Option<&str>) -> UptimeFile {
        let name = service.map_or("uptime".into(), |service| format!("uptime-{service}"));
        UptimeFile { context: context.clone(), name, written: None }
    }

    pub fn read(&self) -> Uptime {
        let bytes = fs::read(self.context.directory_path().join(&self.name)).unwrap_or_default();
        Uptime::decode(&bytes).unwrap_or_default()
    }

    /// Only a new span costs a sync.
    pub fn write(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        let at = bytes.len().saturating_sub(END_BYTES);
        let file = match self.written.take() {
            Some((file, old)) if old.len() == bytes.len() && old[..at] == bytes[..at] => {
                file.write_all_at(&bytes[at..], at as u64)?;
                file
            }
            _ => {
                let path = self.context.directory()?.join(&self.name);
                let mut file = File::create(path.with_extension("new"))?;
                file.write_all(&bytes)?;
                file.sync_data()?;
                fs::rename(path.with_extension("new"), path)?;
                file
            }
        };
        self.written = Some((file, bytes));
        Ok(())
    }
}
