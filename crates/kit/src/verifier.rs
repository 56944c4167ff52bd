//! Password verifiers, for protocols in which the client never sends its password.
//!
//! They are derived when a password is set. SCRAM is RFC 5802 and RFC 7677; like Kafka, we take the
//! password's bytes as they are, without SASLprep.

use base::base64;
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;

/// The iteration count of SCRAM: Kafka's default and minimum. Clients pay it on every connection.
pub const SCRAM_ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;
/// Begins the text form. A new set of verifiers gets a new tag.
const TAG: &str = "v1=";

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scram {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

/// The verifiers of one password.
#[derive(Clone, PartialEq, Eq)]
pub struct Verifier {
    salt: [u8; SALT_BYTES],
    /// SCRAM's StoredKey, followed by its ServerKey.
    scram_sha256: [u8; 64],
    scram_sha512: [u8; 128],
    /// SHA1(SHA1(password)).
    mysql_native: [u8; 20],
    /// SHA256(SHA256(password)).
    mysql_sha2: [u8; 32],
}

/// What a service needs to check the proof of one user. It accepts any of the user's passwords.
///
/// An unknown or disabled user has verifiers too, which accept nothing, so the exchange does not
/// reveal who exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verifiers {
    /// The salt to send in SCRAM's first server message, with [`SCRAM_ITERATIONS`].
    pub salt: [u8; SALT_BYTES],
    /// One for each password.
    pub passwords: Vec<Verifier>,
    /// Whether the user needs no password on this connection. Skip the proof then, if the protocol
    /// allows that. MySQL's checks accept anything; SCRAM cannot, as the server must sign too.
    pub open: bool,
    /// Whether the user has a password without verifiers, which an older version set or which was
    /// given as a hash. Report a failed proof as [`Denied::NoVerifier`](crate::Denied) then.
    pub incomplete: bool,
    /// The incarnation of the user that they belong to, for
    /// [`Caller::of_incarnation`](crate::Caller::of_incarnation).
    pub incarnation: u64,
}

impl Verifiers {
    /// Checks SCRAM's ClientProof over the AuthMessage, and returns the ServerSignature.
    pub fn check_scram(&self, scram: Scram, auth_message: &[u8], proof: &[u8]) -> Option<Vec<u8>> {
        let algorithm = scram.hmac();
        self.passwords.iter().find_map(|password| {
            let keys: &[u8] = match scram {
                Scram::Sha256 => &password.scram_sha256,
                Scram::Sha512 => &password.scram_sha512,
            };
            let (stored_key, server_key) = keys.split_at(keys.len() / 2);
            let mask = sign(algorithm, stored_key, auth_message);
            unmasks_to(algorithm.digest_algorithm(), proof, mask.as_ref(), stored_key)
                .then(|| sign(algorithm, server_key, auth_message).as_ref().to_vec())
        })
    }

    /// Checks the response of `mysql_native_password` to the 20 bytes of `nonce`.
    pub fn check_mysql_native(&self, nonce: &[u8], response: &[u8]) -> bool {
        let sha1 = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        self.open
            || self.passwords.iter().any(|Verifier { mysql_native: stored, .. }| {
                let mask = digest::digest(sha1, &[nonce, stored].concat());
                unmasks_to(sha1, response, mask.as_ref(), stored)
            })
    }

    /// Checks the response of the fast path of `caching_sha2_password` to `nonce`.
    pub fn check_mysql_sha2(&self, nonce: &[u8], response: &[u8]) -> bool {
        self.open
            || self.passwords.iter().any(|Verifier { mysql_sha2: stored, .. }| {
                let mask = digest::digest(&digest::SHA256, &[stored, nonce].concat());
                unmasks_to(&digest::SHA256, response, mask.as_ref(), stored)
            })
    }
}

impl Verifier {
    /// Derives the verifiers of a password. All passwords of a user need the same salt, because
    /// SCRAM sends it before the client has shown which password it knows.
    pub fn new(password: &[u8], salt: [u8; SALT_BYTES]) -> Verifier {
        let twice = |hash| digest::digest(hash, digest::digest(hash, password).as_ref());
        Verifier {
            salt,
            scram_sha256: fixed(&Scram::Sha256.keys(password, &salt)),
            scram_sha512: fixed(&Scram::Sha512.keys(password, &salt)),
            mysql_native: fixed(twice(&digest::SHA1_FOR_LEGACY_USE_ONLY).as_ref()),
            mysql_sha2: fixed(twice(&digest::SHA256).as_ref()),
        }
    }

    /// Its salt.
    pub fn salt(&self) -> [u8; SALT_BYTES] {
        self.salt
    }

    /// The stored form, which has no colon and no white space.
    pub fn encode(&self) -> String {
        let Verifier { salt, scram_sha256, scram_sha512, mysql_native, mysql_sha2 } = self;
        let bytes = [&salt[..], scram_sha256, scram_sha512, mysql_native, mysql_sha2].concat();
        format!("{TAG}{}", base64::encode(&bytes))
    }

    /// Reads the stored form.
    pub fn decode(text: &str) -> Option<Verifier> {
        let bytes = base64::decode(text.strip_prefix(TAG)?)?;
        let (&salt, rest) = bytes.split_first_chunk()?;
        let (&scram_sha256, rest) = rest.split_first_chunk()?;
        let (&scram_sha512, rest) = rest.split_first_chunk()?;
        let (&mysql_native, rest) = rest.split_first_chunk()?;
        let mysql_sha2 = rest.try_into().ok()?;
        Some(Verifier { salt, scram_sha256, scram_sha512, mysql_native, mysql_sha2 })
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier(..)")
    }
}

impl Scram {
    fn hmac(self) -> hmac::Algorithm {
        match self {
            Scram::Sha256 => hmac::HMAC_SHA256,
            Scram::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn keys(self, password: &[u8], salt: &[u8]) -> Vec<u8> {
        let derivation = match self {
            Scram::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Scram::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let (algorithm, hash) = (self.hmac(), self.hmac().digest_algorithm());
        let iterations = NonZeroU32::new(SCRAM_ITERATIONS).expect("the count is not zero");
        let mut salted = vec![0; hash.output_len()];
        pbkdf2::derive(derivation, iterations, salt, password, &mut salted);
        let stored_key = digest::digest(hash, sign(algorithm, &salted, b"Client Key").as_ref());
        [stored_key.as_ref(), sign(algorithm, &salted, b"Server Key").as_ref()].concat()
    }
}

fn sign(algorithm: hmac::Algorithm, key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(algorithm, key), message)
}

/// Whether HASH(proof XOR mask) is `stored`, which is the last step of all three protocols.
fn unmasks_to(hash: &'static digest::Algorithm, proof: &[u8], mask: &[u8], stored: &[u8]) -> bool {
    let key: Vec<u8> = proof.iter().zip(mask).map(|(proof, mask)| proof ^ mask).collect();
    let found = digest::digest(hash, &key);
    let difference = found.as_ref().iter().zip(stored).fold(0, |sum, (a, b)| sum | (a ^ b));
    proof.len() == mask.len() && std::hint::black_box(difference) == 0
}

fn fixed<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("a hash has a fixed length")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(text: &str) -> Vec<u8> {
        base64::decode(text).unwrap()
    }

    fn verifiers(passwords: &[&str]) -> Verifiers {
        let salt = fixed(&bytes("W22ZaJ0SNY7soEsUEjb6gQ=="));
        let stored = |it: &&str| Verifier::decode(&Verifier::new(it.as_bytes(), salt).encode());
        let passwords = passwords.iter().filter_map(stored).collect();
        Verifiers { salt, passwords, open: false, incomplete: false, incarnation: 0 }
    }

    #[test]
    fn scram_accepts_the_example_of_rfc_7677() {
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let message = format!(
            "n=user,r=rOprNGfwEbeRWgbNEkqO,r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,\
             c=biws,r={nonce}"
        );
        let proof = bytes("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        let check = |of, proof| verifiers(of).check_scram(Scram::Sha256, message.as_bytes(), proof);
        let signature = bytes("6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(check(&["pen", "pencil"], &proof), Some(signature));
        assert_eq!(check(&["pen"], &proof), None);
        assert_eq!(check(&["pencil"], &[&proof[..], &[0]].concat()), None);
    }

    /// The responses were computed by PyMySQL, and the SCRAM proof with Python's hashlib.
    #[test]
    fn the_other_methods_accept_only_the_right_password() {
        let nonce = b"0123456789abcdefghij";
        let native = bytes("dxacOF3XB8UvseOdONLxUxF83lA=");
        let sha2 = bytes("HFRfAI5sMoP5MWzakRr62PQxSMVeHmIDIxmVdnsFgNo=");
        let scram = bytes(
            "Q3sZ7YAcbclF0zra74AQ4/EF8yXTYfL6moBH1XwEkmjb\
             aTA+UHcrZ7O16Gf83tuJuwE62+jKb3HFri8G5MbBUg==",
        );
        for (password, right) in [("pencil", true), ("pen", false)] {
            let user = verifiers(&[password]);
            assert_eq!(user.check_mysql_native(nonce, &native), right);
            assert_eq!(user.check_mysql_sha2(nonce, &sha2), right);
            assert_eq!(user.check_scram(Scram::Sha512, b"message", &scram).is_some(), right);
            assert!(!user.check_mysql_native(nonce, b"") && !user.check_mysql_sha2(b"", &sha2));
        }
    }
}
