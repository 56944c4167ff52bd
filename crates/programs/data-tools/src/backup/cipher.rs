//! Encrypts the blocks of a backup with AES-256-GCM.
//!
//! ```text
//! body     counter u64 | ciphertext | tag
//! ```
//!
//! Each file has a key of its own, derived from the key file and the file's random id. The seal
//! covers the block's number, so a block is valid in one place only. The nonce is a counter and not
//! that number, because a backup that starts again writes other blocks under the same numbers.

use crate::archive::frames::nonce;
use crate::archive::secret::Secret;
use ring::aead::{Aad, LessSafeKey};

/// Seals or opens the blocks of one file.
pub struct Cipher {
    key: LessSafeKey,
    sealed: u64,
}

impl Cipher {
    pub fn new(secret: &Secret, id: u128) -> Cipher {
        Cipher { key: secret.key(id, b"underpin backup 1"), sealed: 0 }
    }

    pub fn seal(&mut self, number: u64, body: &[u8]) -> Vec<u8> {
        self.sealed += 1;
        let mut block = [&self.sealed.to_le_bytes()[..], body].concat();
        let (once, place) = (nonce(self.sealed), Aad::from(number.to_le_bytes()));
        let tag = self.key.seal_in_place_separate_tag(once, place, &mut block[8..]);
        block.extend(tag.expect("a block is short enough").as_ref());
        block
    }

    /// `None` if the block was sealed with another key, or for another place.
    pub fn open(&self, number: u64, mut block: Vec<u8>) -> Option<Vec<u8>> {
        let once = nonce(u64::from_le_bytes(*block.first_chunk()?));
        let place = Aad::from(number.to_le_bytes());
        let length = self.key.open_within(once, place, &mut block, 8..).ok()?.len();
        block.truncate(length);
        Some(block)
    }
}
