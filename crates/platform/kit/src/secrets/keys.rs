//! The keys of a node, and the text of a sealed secret.
//!
//! ```text
//! $sealed1$KEY$DATA     KEY is the key's ID; DATA is nonce | ciphertext | tag, in base64
//! ```
//!
//! The cipher is AES-256-GCM with a random nonce. It also covers what the secret is for, so a
//! sealed text that is copied to another place does not open there.

use base::base64;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf;
use ring::rand::{SecureRandom, SystemRandom};
use std::fmt;
use std::sync::Arc;

const PREFIX: &str = "$sealed1$";
const KEY_CHARACTERS_MIN: usize = 32;

/// The keys in a node's key file, the preferred one first. The default has none.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys(Arc<[Key]>);

#[derive(PartialEq, Eq)]
struct Key {
    /// Derived from the line, which it does not give away.
    id: String,
    line: String,
}

/// The ID of the key with which a stored secret is sealed, or `None` if it is in clear text.
pub fn key_of(stored: &str) -> Option<&str> {
    Some(stored.strip_prefix(PREFIX)?.split_once('$')?.0)
}

impl Keys {
    /// Reads a key file: one key on each line. Empty lines and those that begin with `#` are skipped.
    pub fn parse(text: &str) -> Result<Keys, String> {
        let lines = text.lines().map(str::trim).zip(1..);
        let lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let parse = |(line, number): (&str, usize)| match line.len() {
            KEY_CHARACTERS_MIN.. => Ok(Key::new(line)),
            found => Err(format!(
                "line {number} has {found} characters, expected at least {KEY_CHARACTERS_MIN}"
            )),
        };
        let keys = Keys(lines.map(parse).collect::<Result<_, _>>()?);
        if keys.is_empty() { Err("it has no key".into()) } else { Ok(keys) }
    }

    /// The text of a key file with these keys.
    pub fn to_file(&self) -> String {
        self.0.iter().flat_map(|key| [&key.line, "\n"]).collect()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Their IDs, which are not secret.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|key| key.id.as_str())
    }

    /// The secret in a stored text, which may be sealed or not.
    pub fn open(&self, stored: &str, purpose: &str) -> Result<String, String> {
        let Some(id) = key_of(stored) else { return Ok(stored.to_owned()) };
        let key = self.find(id).ok_or_else(|| {
            format!(
                "the secret is sealed with the key {id}, which this node lacks; add that key to \
                 the file that `secrets.key_file` names, and restart the node"
            )
        })?;
        let open = || {
            let mut data = base64::decode(stored.rsplit_once('$')?.1)?;
            let (nonce, sealed) = data.split_first_chunk_mut::<NONCE_LEN>()?;
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let clear = key.cipher().open_in_place(nonce, Aad::from(purpose), sealed).ok()?;
            String::from_utf8(clear.to_vec()).ok()
        };
        open()
            .ok_or_else(|| "the sealed secret is damaged, or was sealed for something else".into())
    }

    /// `None` if there is no key with that ID.
    pub(super) fn seal(&self, id: &str, secret: &str, purpose: &str) -> Option<String> {
        let (cipher, mut nonce) = (self.find(id)?.cipher(), [0; NONCE_LEN]);
        SystemRandom::new().fill(&mut nonce).expect("the system has random bytes");
        let (once, mut data) = (Nonce::assume_unique_for_key(nonce), secret.as_bytes().to_vec());
        let sealed = cipher.seal_in_place_append_tag(once, Aad::from(purpose), &mut data);
        sealed.expect("a secret is short enough");
        Some(format!("{PREFIX}{id}${}", base64::encode(&[&nonce[..], &data].concat())))
    }

    fn find(&self, id: &str) -> Option<&Key> {
        self.0.iter().find(|key| key.id == id)
    }
}

impl Key {
    fn new(line: &str) -> Key {
        Key { id: crate::hex(&derive(line, b"id")[..6]), line: line.to_owned() }
    }

    fn cipher(&self) -> LessSafeKey {
        let key = UnboundKey::new(&AES_256_GCM, &derive(&self.line, b"cipher"));
        LessSafeKey::new(key.expect("the key has 32 bytes"))
    }
}

fn derive(line: &str, label: &[u8]) -> [u8; 32] {
    let extracted =
        hkdf::Salt::new(hkdf::HKDF_SHA256, b"underpin secrets 1").extract(line.as_bytes());
    let (labels, mut bytes) = ([label], [0; 32]);
    let filled = extracted.expand(&labels, hkdf::HKDF_SHA256).and_then(|it| it.fill(&mut bytes));
    filled.expect("SHA-256 has 32 bytes");
    bytes
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.ids()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_only_with_its_key_and_for_its_purpose() {
        let [old, new] = ["o", "n"].map(|letter| letter.repeat(32));
        let (keys, both) = (Keys::parse(&old).unwrap(), format!("# new\n{new}\r\n\n{old}\n"));
        let sealed = keys.seal(keys.ids().next().unwrap(), "sesame", "place").unwrap();
        assert_eq!(Keys::parse(&both).unwrap().open(&sealed, "place").unwrap(), "sesame");
        assert!(Keys::parse(&new).unwrap().open(&sealed, "place").unwrap_err().contains("lacks"));
        assert!(keys.open(&sealed, "window").is_err());
        assert!(keys.open(&sealed[..sealed.len() - 4], "place").is_err());
        assert_eq!(keys.open("clear", "place").unwrap(), "clear");
        assert!(Keys::parse("short").unwrap_err().contains("line 1 has 5"));
    }

    #[test]
    fn a_secret_of_format_14_opens() {
        let stored = "$sealed1$ad8505edce2f$Fxy6l9MTpj46FCQuG96oNZidXy5j1qciHTSQNrzVxGuETA==";
        assert_eq!(Keys::parse(&"o".repeat(32)).unwrap().open(stored, "place").unwrap(), "sesame");
    }
}
