//! The secrets of a user that only administrators may see: verifiers and access keys.
//!
//! A stored password is `pbkdf2:ROUNDS:SALT:HASH`, which may be followed by `:VERIFIERS` for SCRAM
//! and MySQL.
//!
//! The rule `accesskey:ID:SECRET` adds an access key, and `noaccesskey:ID` removes it.

use super::{RuleError, User};

/// Splits a stored password into its hash and its verifiers, which may be empty.
pub fn split_verifiers(seal: &[u8]) -> (&[u8], &[u8]) {
    let fourth_colon = seal.iter().enumerate().filter(|(_, byte)| **byte == b':').nth(3);
    fourth_colon.map_or((seal, &[]), |(at, _)| (&seal[..at], &seal[at + 1..]))
}

impl User {
    /// The user as `ACL LIST` shows it: without verifiers and access keys.
    pub fn without_secrets(&self) -> User {
        let hashes = self.seals.iter().map(|seal| seal.slice(..split_verifiers(seal).0.len()));
        User { seals: hashes.collect(), access_keys: Default::default(), ..self.clone() }
    }

    /// Takes `ID:SECRET`. A secret that its node has sealed is longer than the one that it hides.
    pub(super) fn add_access_key(&mut self, key: &[u8]) -> Result<(), RuleError> {
        let pair = str::from_utf8(key).ok().and_then(|key| key.split_once(':'));
        let (id, secret) = pair.ok_or(RuleError::AccessKey)?;
        let valid = (3..=128).contains(&id.len())
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
            && (8..=if secret.starts_with("$sealed1$") { 256 } else { 128 })
                .contains(&secret.len())
            && secret.bytes().all(|byte| byte.is_ascii_graphic());
        if !valid {
            return Err(RuleError::AccessKey);
        }
        self.access_keys.insert(id.to_owned(), secret.to_owned());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_stored_but_not_shown() {
        let line = "user x on #pbkdf2:1:AA:BB:v1=CC accesskey:KEY:a:secret resetchannels -@all";
        let mut user = User::of_line(line.as_bytes()).unwrap();
        assert_eq!(user.line(), line.as_bytes());
        assert_eq!(user.without_secrets().line(), b"user x on #pbkdf2:1:AA:BB resetchannels -@all");
        user.take(b"resetpass").unwrap();
        assert_eq!(user.access_keys["KEY"], "a:secret");
        assert_eq!(user.take(b"accesskey:KEY:short"), Err(RuleError::AccessKey));
        user.take(b"noaccesskey:KEY").unwrap();
        assert!(user.access_keys.is_empty());
    }
}
