//! Keeps the password of a source sealed wherever it is stored.

use crate::replica::client::options::{FATAL, PASSWORD_PURPOSE, Source};
use crate::replica::failover::fence::{self, FormerSource};
use crate::replica::store::handle::Replica;
use crate::replica::store::state::{BUCKET, CONFIG, Config};
use bytes::Bytes;
use kit::secrets::Row;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_types::{Error, Result};

/// The rows that have a source's password.
pub const SECRETS: &[Row] = &[row::<Config>(CONFIG), row::<FormerSource>(fence::KEY)];

trait HasSource: Serialize + DeserializeOwned {
    fn source(&mut self) -> &mut Source;
}

/// The text to store for a password that a statement gives.
pub async fn seal_password(replica: &Replica, password: &str) -> Result<String> {
    let sealed = replica.control.secrets.seal(password, PASSWORD_PURPOSE).await;
    sealed.map_err(|why| Error::new(FATAL, format!("SOURCE_PASSWORD was not stored: {why}")))
}

impl HasSource for Config {
    fn source(&mut self) -> &mut Source {
        &mut self.source
    }
}

impl HasSource for FormerSource {
    fn source(&mut self) -> &mut Source {
        &mut self.source
    }
}

const fn row<T: HasSource>(key: &'static str) -> Row {
    Row { bucket: BUCKET, key, purpose: PASSWORD_PURPOSE, get: get::<T>, set: set::<T> }
}

fn get<T: HasSource>(value: &[u8]) -> Option<String> {
    Some(crate::decode::<T>(value).ok()?.source().password.clone()).filter(|it| !it.is_empty())
}

fn set<T: HasSource>(value: &[u8], stored: &str) -> Option<Bytes> {
    let mut record = crate::decode::<T>(value).ok()?;
    stored.clone_into(&mut record.source().password);
    Some(crate::encode(&record))
}
