//! The unit in which an archive's files are checked, compressed and encrypted.
//!
//! ```text
//! frame     length u32 | checksum u32 | payload
//! payload   size u32 | Zstandard; in an encrypted archive, that sealed with AES-256-GCM
//! ```
//!
//! The checksum and the seal also cover the file's name and id and the frame's offset, so a frame is
//! valid in one place only. Each file has a key of its own, and the offset is the nonce. The checksum
//! tells damage from a wrong key.

use super::secret::Secret;
use base::Bytes;
use base::checksum::{crc32c, crc32c_append};
use kit::cli::report::{Exit, Failed};
use ring::aead::{Aad, LessSafeKey, Nonce};

const COMPRESSION_LEVEL: i32 = 3;

/// Writes or reads the frames of one file.
pub struct Framer {
    name: String,
    /// What ties a frame to its file.
    context: Vec<u8>,
    is_encrypted: bool,
    key: Option<LessSafeKey>,
}

impl Framer {
    /// `id` is random, and no other file has it. `is_encrypted` is what the file says of itself.
    pub fn new(name: &str, id: u128, is_encrypted: bool, secret: Option<&Secret>) -> Framer {
        let context = [name.as_bytes(), &id.to_le_bytes(), &[is_encrypted.into()]].concat();
        let key = secret.map(|secret| secret.key(id, b"underpin archive 1"));
        Framer { name: name.to_owned(), context, is_encrypted, key }
    }

    /// Appends a frame to the file.
    pub fn write(&self, body: &[u8], file: &mut Vec<u8>) {
        let (offset, size) =
            (file.len() as u64, u32::try_from(body.len()).expect("a frame's size"));
        let compressed = zstd::bulk::compress(body, COMPRESSION_LEVEL).expect("any bytes compress");
        let mut payload = [&size.to_le_bytes()[..], &compressed].concat();
        if let Some(key) = &self.key {
            let sealed =
                key.seal_in_place_append_tag(nonce(offset), Aad::from(&self.context), &mut payload);
            sealed.expect("a frame is short enough");
        }
        file.extend((payload.len() as u32).to_le_bytes());
        file.extend(self.checksum(offset, &payload).to_le_bytes());
        file.extend(payload);
    }

    /// Takes the first frame off bytes that begin at this offset of the file.
    pub fn read(&self, offset: u64, bytes: &mut Bytes) -> Result<Bytes, Failed> {
        let damaged = |why: &str| damaged(&self.name, &format!("at byte {offset}, {why}"));
        let [length, expected] = [0, 4].map(|at| {
            bytes.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |it| u32::from_le_bytes(*it))
        });
        if bytes.len() < 8 + length as usize {
            return Err(damaged("it ends too early"));
        }
        let mut payload = bytes.split_to(8 + length as usize)[8..].to_vec();
        let seen = self.checksum(offset, &payload);
        if seen != expected {
            return Err(damaged(&format!("the checksum is {seen:08x}, expected {expected:08x}")));
        }
        check_key(self.is_encrypted, self.key.is_some())?;
        let plain = match &self.key {
            Some(key) => key.open_in_place(nonce(offset), Aad::from(&self.context), &mut payload),
            None => Ok(&mut payload[..]),
        };
        let plain = plain.map_err(|_| {
            Failed::new(Exit::Denied, format!("the key does not open {}", self.name))
                .help("name the file with which the archive was written: --key-file")
        })?;
        let (size, compressed) = plain.split_first_chunk().ok_or_else(|| damaged("it is empty"))?;
        let body = zstd::bulk::decompress(compressed, u32::from_le_bytes(*size) as usize);
        body.map(Bytes::from).map_err(|error| damaged(&error.to_string()))
    }

    fn checksum(&self, offset: u64, payload: &[u8]) -> u32 {
        crc32c_append(crc32c_append(crc32c(&self.context), &offset.to_le_bytes()), payload)
    }
}

/// Fails unless a key was given exactly if the archive has one.
pub fn check_key(is_encrypted: bool, has_key: bool) -> Result<(), Failed> {
    let (what, help) = match (is_encrypted, has_key) {
        (true, false) => ("the archive is encrypted", "name its key with --key-file"),
        (false, true) => {
            ("the archive is not encrypted", "leave --key-file out, or use a new location")
        }
        _ => return Ok(()),
    };
    Err(Failed::new(Exit::Denied, what).help(help))
}

/// The failure for a file that is not as it was written. No other failure of an archive's files has
/// its exit code.
pub fn damaged(name: &str, why: &str) -> Failed {
    Failed::new(Exit::No, format!("{name} is damaged: {why}"))
}

pub fn is_damage(failed: &Failed) -> bool {
    failed.exit == Exit::No
}

/// The nonce for a number that is used only once with its key.
pub fn nonce(offset: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&offset.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
