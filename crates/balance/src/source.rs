//! Where the configuration comes from: a file, or whatever else the program that runs us can read.

use std::future::Future;
use std::path::PathBuf;

/// Something that has a configuration's text.
pub trait Source: Send + Sync + 'static {
    /// What to call it in messages.
    fn name(&self) -> String;
    /// The text as it is now.
    fn read(&self) -> impl Future<Output = Result<String, String>> + Send;
}

/// A file.
#[derive(Clone, Debug)]
pub struct File(pub PathBuf);

impl Source for File {
    fn name(&self) -> String {
        self.0.display().to_string()
    }

    async fn read(&self) -> Result<String, String> {
        // A small file that was just read: it comes from memory.
        std::fs::read_to_string(&self.0)
            .map_err(|error| format!("cannot read {}: {error}", self.0.display()))
    }
}
