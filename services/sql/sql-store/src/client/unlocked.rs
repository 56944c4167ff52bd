//! Reads keys before they are locked, to save round trips. No result may depend on such a read.
//!
//! It uses the newest snapshot that the node has, and leaves its values in the cache. The answer
//! about the locks brings every later version into the tail. So the read that counts, which follows
//! that answer, needs no request.

use crate::client::node::{Client, Pin};
use crate::client::points::{self, Caching};
use bytes::Bytes;

/// A request for more locks is not worth a read beside it, which might not fit into the cache.
const KEYS_MAX: usize = 16;

/// Whether keys are worth reading early. On the manager's own node, a lock takes no round trip.
pub fn pays(client: &Client, keys: &[Bytes]) -> bool {
    keys.len() <= KEYS_MAX && client.route.manager().is_none()
}

/// The values of keys. It gives up after a tick or an error, and the read under the locks then
/// reports the trouble. See [`Caching`] for `ranges_until`.
pub async fn read(
    client: &Client,
    keys: &[Bytes],
    pin: &Pin,
    ranges_until: Option<u64>,
) -> Option<Vec<Option<Bytes>>> {
    let mut values = vec![None; keys.len()];
    let read = points::read(client, keys, &mut values, pin, Caching { ranges_until, keeps: true });
    client.db.within(client.options.tick(), read).await?.ok()?;
    Some(values.into_iter().map(Option::flatten).collect())
}
