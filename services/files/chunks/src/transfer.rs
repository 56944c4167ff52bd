//! Brings a fragment from its node to a reader, with one checksum and no copy outside the kernel.
//!
//! The owner answers with the record as its volume has it, and neither it nor the connection looks
//! at the fragment's bytes. The reader verifies them against the checksum that their writer stored.
//!
//! ```text
//! request = 1 | blob (16) | slot (1) | chunk (4)
//! answer  = a record of a volume, or nothing
//! ```
//!
//! A wrong checksum does not tell the reader where the damage happened, so it accuses nobody. It
//! sends a [`Request::Get`], for which the owner verifies the record itself. If the disk is at
//! fault, the owner sets the record aside for repair, and otherwise it sends the fragment again.
//! Every other failure takes the same way.

use crate::blob::{Fragment, FragmentId};
use crate::message::{Request, Response};
use crate::store::{CALL_TIMEOUT, Store};
use crate::volume;
use base::codec::{Reader, Writer};
use bytes::Bytes;

const FORMAT: u8 = 1;

/// Gets an intact fragment from a node, which may be this one.
pub async fn get(store: &Store, node: u64, id: FragmentId) -> Option<Fragment> {
    if node == store.0.cluster.node() {
        return get_verified_by_owner(store, node, id).await;
    }
    store.0.db.within(CALL_TIMEOUT, get_remote(store, node, id)).await.flatten()
}

/// The owner's side. It answers with nothing if the request needs more than a plain read.
pub async fn serve(store: &Store, request: Bytes) -> Bytes {
    let from = &mut Reader::new(request);
    let (Ok(FORMAT), Ok(id)) = (from.u8(), FragmentId::decode(from)) else { return Bytes::new() };
    let record = store.on_disks(move |disks| Ok(disks.unverified_record(id))).await;
    record.ok().flatten().unwrap_or_default()
}

async fn get_remote(store: &Store, node: u64, id: FragmentId) -> Option<Fragment> {
    let mut request = Writer::new();
    request.u8(FORMAT);
    id.encode(&mut request);
    let answer = store.0.cluster.call_unchecked(node, request.finish(), CALL_TIMEOUT).await;
    let record = answer.unwrap_or_default();
    let has_arrived = !record.is_empty();
    if let Some(fragment) = volume::intact_fragment(record).filter(|it| it.id == id) {
        return Some(fragment);
    }
    let fragment = get_verified_by_owner(store, node, id).await?;
    if has_arrived {
        let (blob, chunk) = (id.blob, id.chunk);
        tracing::warn!(node, %blob, chunk, "a fragment arrived damaged, and was intact when resent");
    }
    Some(fragment)
}

async fn get_verified_by_owner(store: &Store, node: u64, id: FragmentId) -> Option<Fragment> {
    match store.call(node, Request::Get(id)).await {
        Response::Fragment(fragment) if fragment.id == id => Some(fragment),
        _ => None,
    }
}
