//! Where the configuration comes from: a file, or whatever else the program that runs us can read.

use std::future::Future;

/// Something that has a configuration's text.
pub trait Source: Send + Sync + 'static {
    /// What to call it in messages.
    fn name(&self) -> String;
    /// The text as it is now.
    fn read(&self) -> impl Future<Output = Result<String, String>> + Send;
}
