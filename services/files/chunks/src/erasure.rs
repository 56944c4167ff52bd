//! Turns a chunk into fragments, and any sufficient set of fragments back into all of them.
//!
//! The code is systematic: the first fragments are the chunk's own bytes, so reading needs no
//! decoding while their nodes are up.

use crate::Error;
use crate::blob::Redundancy;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The fragments of a chunk that is not empty, by slot.
pub fn split(redundancy: Redundancy, chunk: Bytes) -> Result<Vec<Bytes>, Error> {
    if !redundancy.is_erasure_code() {
        return Ok(vec![chunk; redundancy.slots()]);
    }
    let size = redundancy.fragment_bytes(chunk.len());
    let mut padded = Vec::from(chunk);
    padded.resize(size * redundancy.data(), 0);
    let padded = Bytes::from(padded);
    let data = (0..redundancy.data()).map(|slot| padded.slice(slot * size..(slot + 1) * size));
    with_parity(redundancy, data.collect())
}

/// The fragment of `slot`, from at least as many others as the code has data fragments.
pub fn recover(
    redundancy: Redundancy,
    mut found: BTreeMap<usize, Bytes>,
    slot: usize,
) -> Result<Bytes, Error> {
    let data = redundancy.data();
    if let Some(copy) = found.first_entry().filter(|_| !redundancy.is_erasure_code()) {
        return Ok(copy.remove());
    }
    let originals = found.range(..data).map(|(slot, bytes)| (*slot, bytes));
    let parity = found.range(data..).map(|(slot, bytes)| (*slot - data, bytes));
    let restored = reed_solomon_simd::decode(data, redundancy.slots() - data, originals, parity);
    found.extend(restored.map_err(failed)?.into_iter().map(|(slot, bytes)| (slot, bytes.into())));
    if let Some(bytes) = found.remove(&slot) {
        return Ok(bytes);
    }
    Ok(with_parity(redundancy, found.into_values().take(data).collect())?.swap_remove(slot))
}

fn with_parity(redundancy: Redundancy, mut data: Vec<Bytes>) -> Result<Vec<Bytes>, Error> {
    assert_eq!(data.len(), redundancy.data(), "the parity would be that of another code");
    let parity = reed_solomon_simd::encode(data.len(), redundancy.slots() - data.len(), &data);
    data.extend(parity.map_err(failed)?.into_iter().map(Bytes::from));
    Ok(data)
}

fn failed(error: reed_solomon_simd::Error) -> Error {
    Error::Unavailable(format!("erasure coding failed: {error}"))
}
