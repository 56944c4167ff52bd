//! Locates the damage in a table file.
//!
//! A table file begins with its blocks. Each has a header with its own checksum and that of the
//! block's data. After them come a version byte, a block of metadata, and a table of contents.
//! Walking from block to block therefore finds the first damaged one. If all blocks are intact, the
//! table of contents is damaged.

use lsm_tree::coding::Decode;
use lsm_tree::table::block::Header;
use xxhash_rust::xxh3::xxh3_128;

/// The version byte between the blocks of rows and the block of metadata.
const TABLE_VERSION: u8 = 3;

/// The offset of the first unreadable block, or the end of the last block if all are readable.
pub(super) fn first_bad(table: &[u8]) -> u64 {
    let end = walk(table, 0);
    let behind_version = match table.get(end) {
        Some(&TABLE_VERSION) if header(&table[end + 1..]).is_some() => walk(table, end + 1),
        _ => end,
    };
    behind_version as u64
}

/// Skips intact blocks, and returns the offset after the last one.
fn walk(table: &[u8], mut at: usize) -> usize {
    while let Some(bytes) = table.get(at..).and_then(whole_block) {
        at += bytes;
    }
    at
}

fn header(bytes: &[u8]) -> Option<Header> {
    Header::decode_from(&mut &*bytes).ok()
}

/// The size of the block at the start of `bytes`, if it is intact.
fn whole_block(bytes: &[u8]) -> Option<usize> {
    let header = header(bytes)?;
    let begin = Header::serialized_len();
    let end = begin.checked_add(header.data_length as usize)?;
    let data = bytes.get(begin..end)?;
    (xxh3_128(data) == header.checksum.into_u128()).then_some(end)
}
