//! A file with the stored settings as a node last read them, for a start without a majority.

use kit::settings::Stored;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const FILE: &str = "settings.json";

/// What the file in the services' directory has. Without a readable one, nothing is stored.
pub fn remembered(directory: &Path) -> Stored {
    let json = fs::read(directory.join(FILE)).ok().and_then(|it| serde_json::from_slice(&it).ok());
    let mut json: Value = json.filter(Value::is_object).unwrap_or_default();
    let mut rows = |name: &str| serde_json::from_value(json[name].take()).unwrap_or_default();
    Stored { restorable: rows("restorable"), local: rows("local") }
}

/// Replaces the file in one step.
pub async fn remember(directory: &Path, stored: &Stored) -> io::Result<()> {
    let text = json!({"restorable": stored.restorable, "local": stored.local}).to_string();
    let directory = directory.to_owned();
    let write = move || {
        fs::create_dir_all(&directory)?;
        let new = directory.join(FILE).with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(new, directory.join(FILE))?;
        File::open(directory)?.sync_all()
    };
    tokio::task::spawn_blocking(write).await?
}
