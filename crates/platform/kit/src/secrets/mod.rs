//! Seals the secrets that the cluster must be able to read back, such as those of access keys.
//!
//! The keys lie in a file outside the data directory, so neither that directory nor a backup gives
//! a secret away. Any node may need a secret, so the cluster seals with a key only once every node
//! has it. Until then, and in a cluster without keys, secrets are stored in clear text. The node
//! finds out which holds, and seals the stored secrets again when that changes.

mod keys;

pub use keys::{Keys, key_of};

use base::Bytes;
use handle::db::Bucket;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a new secret waits until the node knows how to store it.
const DECISION_MAX: Duration = Duration::from_secs(5);

/// A node's keys, and which of them the cluster seals with. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    keys: Keys,
    sealing: Arc<watch::Sender<Sealing>>,
}

/// How new secrets are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Sealing {
    /// In clear text.
    #[default]
    Off,
    /// Sealed with the key that has this ID.
    With(String),
    /// It is not known yet whether all nodes have a key.
    Undecided,
}

/// A row of a system bucket that may hold a secret. The node keeps it sealed with the cluster's key,
/// and a restore checks that the cluster can open it.
#[derive(Clone, Debug)]
pub struct Row {
    /// Its bucket.
    pub bucket: Bucket,
    /// Its key.
    pub key: &'static str,
    /// What the secret is sealed for.
    pub purpose: &'static str,
    /// The stored secret in a value of the row, unless it has none.
    pub get: fn(&[u8]) -> Option<String>,
    /// The value with another stored secret. An empty one means none.
    pub set: fn(&[u8], &str) -> Option<Bytes>,
}

impl Secrets {
    /// With keys, it is [undecided](Sealing::Undecided) at first.
    pub fn new(keys: Keys) -> Secrets {
        let sealing = if keys.is_empty() { Sealing::Off } else { Sealing::Undecided };
        Secrets { keys, sealing: Arc::new(watch::Sender::new(sealing)) }
    }

    /// The keys, which open stored secrets.
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// How new secrets are stored now.
    pub fn sealing(&self) -> Sealing {
        self.sealing.borrow().clone()
    }

    /// Only the node calls this.
    pub fn set_sealing(&self, sealing: Sealing) {
        self.sealing.send_replace(sealing);
    }

    /// The text to store for a secret. It opens only for the same `purpose`.
    pub async fn seal(&self, secret: &str, purpose: &str) -> Result<String, String> {
        let mut changes = self.sealing.subscribe();
        let decided = async { changes.wait_for(|it| *it != Sealing::Undecided).await.is_ok() };
        let _ = tokio::time::timeout(DECISION_MAX, decided).await;
        match self.sealing() {
            _ if key_of(secret).is_some() => Err("a secret cannot begin with `$sealed1$`".into()),
            _ if secret.is_empty() => Ok(String::new()),
            Sealing::Off => Ok(secret.to_owned()),
            Sealing::With(id) => {
                Ok(self.keys.seal(&id, secret, purpose).expect("a node chooses among its own keys"))
            }
            Sealing::Undecided => Err(
                "the secret cannot be sealed yet, because a node that does not answer may lack \
                 the key; `underpin secrets` names it; start or remove it, and try again"
                    .into(),
            ),
        }
    }

    /// A stored text as it would be stored now. One that is sealed with the current key stays.
    pub async fn seal_again(&self, stored: &str, purpose: &str) -> Result<String, String> {
        let sealed = self.seal(&self.keys.open(stored, purpose)?, purpose).await?;
        Ok(if key_of(&sealed) == key_of(stored) { stored.to_owned() } else { sealed })
    }
}
