//! Ed25519 keys: their files, and the signatures of SM(m).

use super::party_roster::{PartyRoster, SessionDigest, read_text};
use algorithms::byzantine::{Keys, Party};
use base::{Bytes, base64};
use kit::cli::report::{Exit, Failed};
use ring::rand::SystemRandom;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use std::fmt;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

/// The start of an Ed25519 key's SubjectPublicKeyInfo (RFC 8410, section 4).
const SPKI_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// Keeps a signature of a value from being valid for anything else that this key signs.
const PURPOSE: &[u8] = b"underpin agree value\0";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// Reads base64 of the bare key or of its SubjectPublicKeyInfo, which is what OpenSSL prints.
    pub fn parse(text: &str) -> Option<PublicKey> {
        let bytes = base64::decode(text)?;
        bytes[..].try_into().ok().map(PublicKey).or_else(|| PublicKey::from_spki(&bytes))
    }

    pub fn from_spki(der: &[u8]) -> Option<PublicKey> {
        der.strip_prefix(SPKI_PREFIX)?.try_into().ok().map(PublicKey)
    }

    pub fn spki(&self) -> Vec<u8> {
        [SPKI_PREFIX, &self.0].concat()
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&base64::encode(&self.0))
    }
}

#[derive(Debug)]
pub struct PrivateKey {
    pub pkcs8: PrivatePkcs8KeyDer<'static>,
    pair: Ed25519KeyPair,
}

impl PrivateKey {
    /// Writes a new key to a file that does not exist yet and that only its owner can read.
    pub fn create(path: &Path) -> Result<PrivateKey, Failed> {
        let pkcs8 = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new())
            .map_err(|_| Failed::new(Exit::No, "the system provides no random numbers"))?;
        let (label, body) = ("PRIVATE KEY", base64::encode(pkcs8.as_ref()));
        let (first, second) = body.split_at(64);
        let pem = format!("-----BEGIN {label}-----\n{first}\n{second}\n-----END {label}-----\n");
        let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(pem.as_bytes()).and_then(|()| file.sync_all()))
            .map_err(|error| Failed::file("create", path, &error))?;
        PrivateKey::read(path)
    }

    pub fn read(path: &Path) -> Result<PrivateKey, Failed> {
        let pkcs8 = PrivatePkcs8KeyDer::from_pem_slice(read_text(path)?.as_bytes()).ok();
        let key = pkcs8.and_then(|pkcs8| {
            let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(pkcs8.secret_pkcs8_der()).ok()?;
            Some(PrivateKey { pkcs8, pair })
        });
        key.ok_or_else(|| {
            let what = format!("{} is not an Ed25519 private key in PEM format", path.display());
            Failed::new(Exit::Usage, what).help("`underpin agree --new-key FILE` creates one")
        })
    }

    pub fn public(&self) -> PublicKey {
        PublicKey(self.pair.public_key().as_ref().try_into().expect("the key has 32 bytes"))
    }
}

/// Signs and verifies values for one session.
#[derive(Debug)]
pub struct SessionKeys {
    pub own: PrivateKey,
    pub roster: PartyRoster,
    pub session: SessionDigest,
}

impl Keys for SessionKeys {
    fn sign(&self, text: &[u8]) -> Bytes {
        let signature = self.own.pair.sign(&[PURPOSE, &self.session, text].concat());
        Bytes::copy_from_slice(signature.as_ref())
    }

    fn verify(&self, party: Party, text: &[u8], signature: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, self.roster.member(party).key.0);
        key.verify(&[PURPOSE, &self.session, text].concat(), signature).is_ok()
    }
}
