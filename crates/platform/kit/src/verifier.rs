//! Password verifiers, for protocols in which the client never sends its password.
//!
//! They are derived when a password is set.

use crate::MysqlHash;
use crate::scram::{SCRAM_ITERATIONS, Scram, ScramCredential};
use base::base64;
use ring::digest;
use std::fmt;

const SALT_BYTES: usize = 16;
/// Begins the text form. A new set of verifiers gets a new tag.
const TAG: &str = "v1=";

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
    /// The salt of its passwords.
    pub salt: [u8; SALT_BYTES],
    /// One for each password.
    pub passwords: Vec<Verifier>,
    /// Those that were set without a password. Each replaces the passwords in its mechanism.
    pub credentials: Vec<ScramCredential>,
    /// The passwords of which only MySQL's hash is known.
    pub mysql_hashes: Vec<MysqlHash>,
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
    /// The salt and the iteration count to send in SCRAM's first server message.
    pub fn scram_parameters(&self, scram: Scram) -> (&[u8], u32) {
        match self.credentials.iter().rfind(|own| own.scram == scram) {
            Some(own) => (&own.salt, own.iterations),
            None => (&self.salt, SCRAM_ITERATIONS),
        }
    }

    /// Checks SCRAM's ClientProof over the AuthMessage, and returns the ServerSignature.
    pub fn check_scram(&self, scram: Scram, auth_message: &[u8], proof: &[u8]) -> Option<Vec<u8>> {
        if let Some(own) = self.credentials.iter().rfind(|own| own.scram == scram) {
            return own.check(auth_message, proof);
        }
        self.passwords.iter().find_map(|password| {
            let keys = match scram {
                Scram::Sha256 => password.scram_sha256.to_vec(),
                Scram::Sha512 => password.scram_sha512.to_vec(),
            };
            let (salt, iterations) = (password.salt.to_vec(), SCRAM_ITERATIONS);
            ScramCredential { scram, salt, iterations, keys }.check(auth_message, proof)
        })
    }

    /// Checks the response of `mysql_native_password` to the 20 bytes of `nonce`.
    pub fn check_mysql_native(&self, nonce: &[u8], response: &[u8]) -> bool {
        let sha1 = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        self.open
            || self.mysql_hashes.iter().any(|hash| hash.check_native(nonce, response))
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
        let keys =
            |scram: Scram| scram.keys(&scram.salt_password(password, &salt, SCRAM_ITERATIONS));
        Verifier {
            salt,
            scram_sha256: fixed(&keys(Scram::Sha256)),
            scram_sha512: fixed(&keys(Scram::Sha512)),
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

/// Whether HASH(proof XOR mask) is `stored`, which is the last step of all three protocols.
pub(crate) fn unmasks_to(
    hash: &'static digest::Algorithm,
    proof: &[u8],
    mask: &[u8],
    stored: &[u8],
) -> bool {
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
        Verifiers {
            salt,
            passwords,
            credentials: Vec::new(),
            mysql_hashes: Vec::new(),
            open: false,
            incomplete: false,
            incarnation: 0,
        }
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
        assert_eq!(check(&["pen", "pencil"], &proof), Some(signature.clone()));
        let (scram, salt) = (Scram::Sha256, verifiers(&[]).salt);
        let salted = scram.salt_password(b"pencil", &salt, 4096);
        assert_eq!(scram.prove(&salted, message.as_bytes()), (proof.clone(), signature.clone()));
        let stored = ScramCredential::new(scram, &salt, 4096, &salted).encode();
        let credential = ScramCredential::decode(&stored).unwrap();
        assert_eq!(credential.check(message.as_bytes(), &proof), Some(signature));
        assert!(credential.is_of(b"pencil") && !credential.is_of(b"pen"));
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
