//! A configuration in a file.

use crate::source::Source;
use std::path::PathBuf;

/// The file at a path, in any encoding of Unicode.
pub struct File(pub PathBuf);

impl Source for File {
    fn name(&self) -> String {
        self.0.display().to_string()
    }

    async fn read(&self) -> Result<String, String> {
        // The file is small and was read a second ago, so this does not wait for a disk.
        cmdline::text::read(&self.0)
            .map_err(|error| format!("cannot read {}: {error}", self.name()))
    }
}
