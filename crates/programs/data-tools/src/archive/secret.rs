//! The key file of a backup or an archive.
//!
//! A text is read like a node's key file. Its encoding, a byte order mark, white space around lines,
//! empty lines and comments do not count. All other lines together are the key, because tools wrap a
//! long one. A file that is no text is the key as it is.

use kit::cli::report::{Exit, Failed};
use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::hkdf;
use std::path::Path;

const FILE_BYTES_MIN: usize = 32;
/// A shorter key is weak.
const KEY_BYTES_MIN: usize = FILE_BYTES_MIN / 2;

/// The content of a key file.
pub struct Secret {
    key: Vec<u8>,
    /// The file's bytes without white space at their end.
    verbatim: Vec<u8>,
}

impl Secret {
    pub fn read(path: &Path) -> Result<Secret, Failed> {
        let bytes = std::fs::read(path).map_err(|error| Failed::file("read", path, &error))?;
        if bytes.len() < FILE_BYTES_MIN {
            let (path, found) = (path.display(), bytes.len());
            let what = format!("{path} has {found} bytes, expected at least {FILE_BYTES_MIN}");
            return Err(
                Failed::new(Exit::Usage, what).help("make one: openssl rand -hex 32 > FILE")
            );
        }
        let verbatim = bytes.trim_ascii_end().to_vec();
        let key = cmdline::text::decode(bytes).map(|text| key_in(&text).into_bytes());
        Ok(Secret { key: key.unwrap_or_else(|_| verbatim.clone()), verbatim })
    }

    /// The key that releases up to 0.3.0 took from the same file, if it is another.
    pub fn verbatim(&self) -> Option<Secret> {
        let verbatim = || self.verbatim.clone();
        (self.key != self.verbatim).then(|| Secret { key: verbatim(), verbatim: verbatim() })
    }

    /// The key of one file. `id` is random, and `label` names the kind of file.
    pub fn key(&self, id: u128, label: &[u8]) -> LessSafeKey {
        let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, &id.to_le_bytes()).extract(&self.key);
        let labels = [label];
        let expanded = extracted.expand(&labels, &AES_256_GCM);
        LessSafeKey::new(UnboundKey::from(expanded.expect("a key is short enough")))
    }

    /// Whether its file was mostly white space, which is no part of the key.
    pub fn is_weak(&self) -> bool {
        self.key.len() < KEY_BYTES_MIN
    }
}

fn key_in(text: &str) -> String {
    let lines = || text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty());
    let key = Vec::from_iter(lines().filter(|line| !line.starts_with('#'))).join("\n");
    // A generated password may begin like a comment.
    if key.len() < KEY_BYTES_MIN { Vec::from_iter(lines()).join("\n") } else { key }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}
