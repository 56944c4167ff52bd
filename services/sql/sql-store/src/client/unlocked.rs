//! Reads keys before they are locked, to save round trips. No result may depend on such a read.
//!
//! It uses the newest snapshot that the node has, and leaves its values in the cache. The answer
//! about the locks brings every later version into the tail. So the read that counts, which follows
//! that answer, needs no request.
//!
//! On the manager's own node a lock takes no round trip, and nothing is read early.

use crate::client::node::Pin;
use crate::client::points::{self, Caching};
use crate::{Result, Transaction, View};
use bytes::Bytes;
use std::sync::atomic::Ordering::Relaxed;

/// A request for more locks is not worth a read beside it, which might not fit into the cache.
const KEYS_MAX: usize = 16;

impl Transaction {
    /// What a key is likely to hold once it is locked. It is `None` if the key does not seem to
    /// exist, if the transaction has locked it, or if the node cannot make a good guess.
    pub async fn guess(&self, key: &Bytes) -> Option<Bytes> {
        let (client, seen) = (&self.session().client, self.session().seen.load(Relaxed));
        if client.route.manager().is_some()
            || self.has_locked_key(key)
            || self.has_written(key).ok()?
        {
            return None;
        }
        // An idle node has not heard of recent commits, and would often be wrong.
        let pin = client.reuse_snapshot(client.options.tick() / 10, seen)?;
        // The caller could not decode a row of a newer definition.
        if self.deferred_catalog_version().is_some_and(|it| it < pin.snapshot.catalog_version) {
            return None;
        }
        self.read_unlocked(std::slice::from_ref(key), &pin).await?.pop()??
    }

    /// Reads keys into the cache while a request for their locks is under way.
    pub(crate) async fn read_beside<T>(
        &self,
        keys: &[Bytes],
        locking: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let client = &self.session().client;
        let pays = keys.len() <= KEYS_MAX
            && client.route.manager().is_none()
            && keys.iter().any(|key| !self.has_locked_key(key));
        let Some(pin) = pays.then(|| client.pin_newest()).flatten() else { return locking.await };
        let reading = async { Ok(self.read_unlocked(keys, &pin).await) };
        Ok(Box::pin(futures_util::future::try_join(locking, reading)).await?.0)
    }

    /// It gives up after a tick or an error. The read under the lock then reports the trouble.
    async fn read_unlocked(&self, keys: &[Bytes], pin: &Pin) -> Option<Vec<Option<Option<Bytes>>>> {
        let (client, mut values) = (&self.session().client, vec![None; keys.len()]);
        let caching = Caching { ranges_until: self.ranges_until(View::Newest), keeps: true };
        let read = points::read(client, keys, &mut values, pin, caching);
        client.db.within(client.options.tick(), read).await?.ok()?;
        Some(values)
    }
}
