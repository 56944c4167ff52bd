//! SCRAM, by RFC 5802 and RFC 7677. Like Kafka, we take a password's bytes as they are, without
//! SASLprep.

use base::base64;
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;

/// The iteration count of SCRAM: Kafka's default and minimum. Clients pay it on every connection.
pub const SCRAM_ITERATIONS: u32 = 4096;
/// Begins the text form of a credential.
const TAG: &str = "scram=";

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scram {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

/// What a server stores of a password for one mechanism. Kafka's admin clients set it without ever
/// sending the password, and choose its salt and its iterations.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The mechanism.
    pub scram: Scram,
    /// The salt.
    pub salt: Vec<u8>,
    /// The iteration count.
    pub iterations: u32,
    /// The StoredKey, followed by the ServerKey.
    pub(crate) keys: Vec<u8>,
}

impl Scram {
    /// The length of its hashes.
    pub fn hash_bytes(self) -> usize {
        self.hmac().digest_algorithm().output_len()
    }

    /// The SaltedPassword.
    pub fn salt_password(self, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
        let derivation = match self {
            Scram::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Scram::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; self.hash_bytes()];
        pbkdf2::derive(derivation, iterations, salt, password, &mut salted);
        salted
    }

    /// A client's proof over the AuthMessage, and the signature that its server must answer with.
    pub fn prove(self, salted_password: &[u8], auth_message: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let keys = self.keys(salted_password);
        let (stored_key, server_key) = keys.split_at(self.hash_bytes());
        let mask = self.sign(stored_key, auth_message);
        let client_key = self.sign(salted_password, b"Client Key");
        let proof = client_key.iter().zip(mask).map(|(key, mask)| key ^ mask).collect();
        (proof, self.sign(server_key, auth_message))
    }

    pub(crate) fn keys(self, salted_password: &[u8]) -> Vec<u8> {
        let client_key = self.sign(salted_password, b"Client Key");
        let stored_key = digest::digest(self.hmac().digest_algorithm(), &client_key);
        [stored_key.as_ref(), &self.sign(salted_password, b"Server Key")].concat()
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Scram::Sha256 => hmac::HMAC_SHA256,
            Scram::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac(), key), message).as_ref().to_vec()
    }
}

impl ScramCredential {
    /// The credential of a SaltedPassword.
    pub fn new(scram: Scram, salt: &[u8], iterations: u32, salted: &[u8]) -> ScramCredential {
        ScramCredential { scram, salt: salt.to_vec(), iterations, keys: scram.keys(salted) }
    }

    /// Checks the ClientProof over the AuthMessage, and returns the ServerSignature.
    pub fn check(&self, auth_message: &[u8], proof: &[u8]) -> Option<Vec<u8>> {
        let (stored_key, server_key) = self.keys.split_at(self.scram.hash_bytes());
        let mask = self.scram.sign(stored_key, auth_message);
        let hash = self.scram.hmac().digest_algorithm();
        crate::verifier::unmasks_to(hash, proof, &mask, stored_key)
            .then(|| self.scram.sign(server_key, auth_message))
    }

    /// Whether it was derived from this password.
    pub fn is_of(&self, password: &[u8]) -> bool {
        let salted = self.scram.salt_password(password, &self.salt, self.iterations);
        self.check(b"", &self.scram.prove(&salted, b"").0).is_some()
    }

    /// The stored form, which has no colon and no white space.
    pub fn encode(&self) -> String {
        let (salt, keys) = (base64::encode(&self.salt), base64::encode(&self.keys));
        format!("{TAG}{},{salt},{keys}", self.iterations)
    }

    /// Reads the stored form.
    pub fn decode(text: &str) -> Option<ScramCredential> {
        let mut parts = text.strip_prefix(TAG)?.split(',');
        let iterations = parts.next()?.parse::<u16>().ok()?.into();
        let (salt, keys) = (base64::decode(parts.next()?)?, base64::decode(parts.next()?)?);
        let fits = |scram: &Scram| keys.len() == 2 * scram.hash_bytes();
        let scram = [Scram::Sha256, Scram::Sha512].into_iter().find(fits)?;
        Some(ScramCredential { scram, salt, iterations, keys })
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramCredential(..)")
    }
}
