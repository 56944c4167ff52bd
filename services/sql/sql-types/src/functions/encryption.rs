//! AES_ENCRYPT and AES_DECRYPT.

use super::call::{Binding, Call};
use super::{Definition, define};
use crate::work::spend;
use crate::{Error, Level, Result, Type, Value};
use aes::cipher::consts::U16;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use serde::{Deserialize, Serialize};

const BLOCK_BYTES: usize = 16;
const BLOCK_WORK: usize = 100;

pub(super) const FUNCTIONS: &[Definition] =
    &[define("aes_encrypt,aes_decrypt", (2, 6), result, run).taking_null()];

/// A value of `block_encryption_mode`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct BlockMode(u8);

impl BlockMode {
    /// The names of all modes. The first is the default.
    pub const NAMES: &[&str] =
        &["aes-128-ecb", "aes-192-ecb", "aes-256-ecb", "aes-128-cbc", "aes-192-cbc", "aes-256-cbc"];

    /// The mode with this name, or else the default.
    pub fn named(name: &str) -> BlockMode {
        BlockMode(BlockMode::NAMES.iter().position(|it| *it == name).unwrap_or(0) as u8)
    }

    fn is_chained(self) -> bool {
        self.0 >= 3
    }
}

fn result(b: &mut Binding) -> Result<Type> {
    if b.arguments.len() > 3 {
        return Err(Error::unsupported(format!("{} with a key derivation function", b.site.name)));
    }
    let bytes = b.characters(0) * u64::from(b.ty(0).charset().max_bytes());
    let padded = (bytes + 1).next_multiple_of(BLOCK_BYTES as u64);
    let ty = b.binary(if b.site.name == "aes_encrypt" { padded } else { bytes })?;
    Ok(ty.with_nullable(true))
}

fn run(c: &Call) -> Result<Value> {
    match c.site.block_mode.0 % 3 {
        _ if c[0].is_null() || c[1].is_null() => Ok(Value::Null),
        0 => run_with::<Aes128>(c),
        1 => run_with::<Aes192>(c),
        _ => run_with::<Aes256>(c),
    }
}

fn run_with<C>(c: &Call) -> Result<Value>
where
    C: KeyInit + BlockCipherEncrypt<BlockSize = U16> + BlockCipherDecrypt,
{
    // MySQL folds a key of any length into one of the cipher's size.
    let mut key = aes::cipher::Key::<C>::default();
    c.encoded(1).chunks(key.len()).for_each(|part| xor(&mut key, part));
    let (cipher, mut previous, mut data) = (C::new(&key), vector(c)?, c.encoded(0).to_vec());
    let encrypts = c.site.name == "aes_encrypt";
    if encrypts {
        let padding = BLOCK_BYTES - data.len() % BLOCK_BYTES;
        data.resize(data.len() + padding, padding as u8);
    }
    let (blocks, []) = data.as_chunks_mut::<BLOCK_BYTES>() else { return Ok(Value::Null) };
    for block in blocks {
        spend(BLOCK_WORK)?;
        let (given, chained) = (*block, previous.unwrap_or_default());
        if encrypts {
            xor(block, &chained);
            cipher.encrypt_block(block.into());
        } else {
            cipher.decrypt_block(block.into());
            xor(block, &chained);
        }
        previous = previous.map(|_| if encrypts { *block } else { given });
    }
    match data.last() {
        _ if encrypts => {}
        Some(&count @ 1..=16) if data.ends_with(&[count; BLOCK_BYTES][..count.into()]) => {
            data.truncate(data.len() - usize::from(count));
        }
        _ => return Ok(Value::Null),
    }
    c.string(data)
}

/// The initialization vector, if the mode has one.
fn vector(c: &Call) -> Result<Option<[u8; BLOCK_BYTES]>> {
    let name = c.site.name;
    match (c.site.block_mode.is_chained(), c.count() > 2) {
        (false, false) => Ok(None),
        (false, true) => {
            c.cx.record(Level::Warning, Error::new(1618, "<IV> option ignored"));
            Ok(None)
        }
        (true, false) => Err(Error::wrong_count(name)),
        (true, true) => c.encoded(2).first_chunk().copied().map(Some).ok_or_else(|| {
            let message = format!(
                "The initialization vector supplied to {name} is too short. Must be at least 16 \
                 bytes long"
            );
            Error::new(1882, message)
        }),
    }
}

fn xor(bytes: &mut [u8], with: &[u8]) {
    bytes.iter_mut().zip(with).for_each(|(byte, other)| *byte ^= other);
}
