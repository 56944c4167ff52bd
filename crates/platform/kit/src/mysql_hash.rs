//! The hashes of passwords that MySQL stores, for accounts that come from such a server.
//!
//! | plugin | hash |
//! | --- | --- |
//! | `mysql_native_password` | `*` and SHA1(SHA1(password)) in hexadecimal |
//! | `caching_sha2_password` | `$A$`, the thousands of rounds, `$`, a salt of 20 bytes, and a digest |
//!
//! The digest is that of SHA-crypt, whose libraries cut a salt at 16 bytes.

use crate::verifier::unmasks_to;
use base::{Bytes, base64};
use ring::digest::{Context, Digest, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};
use std::fmt;

/// Begins the stored form.
const TAG: &str = "mysql=";
/// MySQL has no longer passwords, and the work of SHA-crypt grows with the square of the length.
const PASSWORD_BYTES_MAX: usize = 256;

/// A hash of MySQL, in the place of a password that the cluster has never seen.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MysqlHash {
    text: Bytes,
    method: Method,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Method {
    Native([u8; 20]),
    Sha2 { rounds: u32 },
}

impl MysqlHash {
    /// Reads the `authentication_string` of either plugin.
    pub fn parse(text: &[u8]) -> Option<MysqlHash> {
        let number = |digits: &[u8]| {
            digits.iter().try_fold(0, |sum, it| Some(sum * 16 + char::from(*it).to_digit(16)?))
        };
        let method = match text {
            [b'*', digits @ ..] if digits.len() == 40 => {
                let bytes = digits.chunks(2).map(|pair| number(pair).map(|it| it as u8));
                Method::Native(bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()?)
            }
            [b'$', b'A', b'$', _, _, _, b'$', rest @ ..] if rest.len() == 20 + 43 => {
                Method::Sha2 { rounds: 1000 * number(&text[3..6]).filter(|it| *it >= 5)? }
            }
            _ => return None,
        };
        Some(MysqlHash { text: Bytes::copy_from_slice(text), method })
    }

    /// Whether it is one of `mysql_native_password`.
    pub fn is_native(&self) -> bool {
        matches!(self.method, Method::Native(_))
    }

    /// Whether it is the hash of this password. That takes milliseconds or more.
    pub fn is_of(&self, password: &[u8]) -> bool {
        let same = |a: &[u8], b: &[u8]| digest(&SHA256, a).as_ref() == digest(&SHA256, b).as_ref();
        match self.method {
            Method::Native(stored) => {
                same(digest(&SHA1, digest(&SHA1, password).as_ref()).as_ref(), &stored)
            }
            Method::Sha2 { rounds } => {
                password.len() <= PASSWORD_BYTES_MAX
                    && same(&sha_crypt(password, &self.text[7..27], rounds), &self.text[27..])
            }
        }
    }

    /// Checks the response of `mysql_native_password` to `nonce`.
    pub fn check_native(&self, nonce: &[u8], response: &[u8]) -> bool {
        let Method::Native(stored) = &self.method else { return false };
        unmasks_to(&SHA1, response, digest(&SHA1, &[nonce, stored].concat()).as_ref(), stored)
    }

    /// The stored form, which has no colon and no white space.
    pub fn encode(&self) -> String {
        format!("{TAG}{}", base64::encode(&self.text))
    }

    /// Reads the stored form.
    pub fn decode(text: &str) -> Option<MysqlHash> {
        MysqlHash::parse(&base64::decode(text.strip_prefix(TAG)?)?)
    }
}

impl fmt::Debug for MysqlHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MysqlHash(..)")
    }
}

/// The digest of "Unix crypt using SHA-256 and SHA-512", as text.
fn sha_crypt(password: &[u8], salt: &[u8], rounds: u32) -> Vec<u8> {
    let hash = |parts: &[&[u8]]| {
        let mut context = Context::new(&SHA256);
        parts.iter().for_each(|part| context.update(part));
        context.finish()
    };
    let stretch = |of: Digest, like: &[u8]| -> Vec<u8> {
        of.as_ref().iter().cycle().take(like.len()).copied().collect()
    };
    let alternate = hash(&[password, salt, password]);
    let stretched = stretch(alternate, password);
    let bits = std::iter::successors(Some(password.len()), |it| Some(it / 2));
    let mut parts = vec![password, salt, &stretched[..]];
    for bit in bits.take_while(|it| *it > 0) {
        parts.push(if bit % 2 == 1 { alternate.as_ref() } else { password });
    }
    let mut sum = hash(&parts);
    let key = stretch(hash(&vec![password; password.len()]), password);
    let salt = stretch(hash(&vec![salt; 16 + usize::from(sum.as_ref()[0])]), salt);
    let (key, salt, nothing) = (&key[..], &salt[..], &[0_u8; 0][..]);
    for round in 0..rounds {
        let (first, last) = if round % 2 == 1 { (key, sum.as_ref()) } else { (sum.as_ref(), key) };
        let second = if round % 3 > 0 { salt } else { nothing };
        sum = hash(&[first, second, if round % 7 > 0 { key } else { nothing }, last]);
    }
    let alphabet = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let byte = |at: usize| usize::from(sum.as_ref()[at]);
    let triple = |at: usize| byte(at % 30) << 16 | byte((at + 10) % 30) << 8 | byte((at + 20) % 30);
    let groups = (0..10).map(|group| triple(21 * group)).chain([byte(31) << 8 | byte(30)]);
    groups.flat_map(|it| [0, 6, 12, 18].map(|shift| alphabet[it >> shift & 63])).take(43).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The digest is that of `openssl passwd -5 -salt saltstring`.
    #[test]
    fn sha_crypt_agrees_with_openssl() {
        let expected = b"5B8vYYiY.CVt1RlTTf8KbXBH3hsxY/GNooZaBBGWEc5";
        assert_eq!(sha_crypt(b"Hello world!", b"saltstring", 5000), expected);
    }

    #[test]
    fn a_hash_accepts_only_its_password() {
        let native = MysqlHash::parse(b"*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19").unwrap();
        assert!(native.is_of(b"password") && !native.is_of(b"passwore"));
        assert_eq!(MysqlHash::decode(&native.encode()), Some(native));
        for wrong in ["", "*2470", "$A$005$short", &format!("$A$000${}", "x".repeat(63))] {
            assert_eq!(MysqlHash::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
