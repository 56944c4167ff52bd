//! What keeps the users of a node current, and checks their passwords.

pub(crate) mod access_keys;
pub(crate) mod audit;
pub(crate) mod logouts;
pub(crate) mod permissions;
pub mod rules;
pub mod seal;
pub(crate) mod sessions;
pub(crate) mod sync;
pub(crate) mod usage;

use gateway::book::Book;
use ring::hmac;
use std::sync::Arc;

/// A book that nobody has written into yet.
pub fn book() -> Arc<Book> {
    Arc::new(Book::new(seal::random()))
}

/// A throttle that knows of no failed login yet.
pub fn throttle() -> Arc<gateway::throttle::Throttle> {
    let started = std::time::Instant::now();
    Arc::new(gateway::throttle::Throttle::new(seal::random(), move || started.elapsed()))
}

/// The key from which users without verifiers get their SCRAM salts.
pub fn salt_key(cluster_secret: &str) -> hmac::Key {
    derive_key(cluster_secret, b"underpin scram salts 1")
}

pub(crate) fn derive_key(cluster_secret: &str, label: &[u8]) -> hmac::Key {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, cluster_secret.as_bytes());
    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&secret, label).as_ref())
}
