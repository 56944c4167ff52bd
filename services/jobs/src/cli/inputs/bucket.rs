//! `kv://BUCKET/PREFIX`: the strings of a database or a bucket.

use super::{Export, interrupted, pair_line};
use crate::warnings::SKIPPED_KEYS;
use kit::cli::Remote;
use kit::cli::report::{Exit, Failed};
use kit::handle::{Bytes, Cluster, Command, Value};

pub fn open(
    remote: &dyn Remote,
    name: &str,
    prefix: &str,
    escapes: bool,
) -> Result<Export, Failed> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failed::new(Exit::No, error.to_string()))?;
    let bucket = runtime.block_on(async { remote.redis().map(|redis| redis.bucket(name)) })?;
    let escape = |c: char| if r"*?[]\".contains(c) { format!("\\{c}") } else { c.into() };
    let pattern = prefix.chars().map(escape).collect::<String>() + "*";
    let mut page = runtime.block_on(scan(&bucket, "0".into(), &pattern))?;
    Ok(Box::new(move |emit, control| {
        loop {
            for (key, value) in &page.pairs {
                match value {
                    Some(value) => emit(&pair_line(Some(key), value, escapes, control))?,
                    None => control.count(SKIPPED_KEYS, 1),
                }
            }
            if page.cursor == "0" {
                return Ok(());
            }
            page = runtime.block_on(scan(&bucket, page.cursor, &pattern)).map_err(interrupted)?;
        }
    }))
}

struct Page {
    cursor: Bytes,
    /// A key that is not a string has no value.
    pairs: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

async fn scan(bucket: &Cluster, cursor: Bytes, pattern: &str) -> Result<Page, Failed> {
    let scan = Command::read(["SCAN"]).word(cursor).word("MATCH").word(pattern);
    let answer = bucket.call(&scan.word("COUNT").word("1000")).await.map_err(Failed::call)?;
    let Some([cursor, keys]) = answer.items() else {
        return Err(Failed::new(Exit::No, "the node answered SCAN with no page"));
    };
    let keys: Vec<&[u8]> =
        keys.items().unwrap_or_default().iter().filter_map(Value::bytes).collect();
    let mut pairs = Vec::new();
    for keys in keys.chunks(100) {
        let get = keys.iter().fold(Command::read(["MGET"]), |command, key| command.word(*key));
        let values = bucket.call(&get).await.map_err(Failed::call)?;
        let found = keys.iter().zip(values.items().unwrap_or_default());
        pairs.extend(found.map(|(key, value)| (key.to_vec(), value.bytes().map(Vec::from))));
    }
    Ok(Page { cursor: Bytes::copy_from_slice(cursor.bytes().unwrap_or(b"0")), pairs })
}
