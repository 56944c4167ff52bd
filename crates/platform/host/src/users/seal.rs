//! Passwords as they are kept: hashed with a salt, slowly.
//!
//! ```text
//! pbkdf2:100000:SALT:HASH:VERIFIERS       all in base 64
//! ```
//!
//! What is hashed is the password's SHA-256 in hexadecimal, since that is all that Redis' `#hash` tells of
//! one. The verifiers for SCRAM and MySQL need the password itself, so such a seal has none.
//!
//! A SCRAM credential that Kafka's admin clients set, or a hash from MySQL, takes the place of the verifiers.
//! The password is unknown then, so the hash before it is random.

use base::{Bytes, base64};
use kit::{MysqlHash, ScramCredential, Verifier};
use ring::{digest, pbkdf2, rand};
use state::users::split_verifiers;
use std::num::NonZeroU32;

const ALGORITHM: pbkdf2::Algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
/// Some 30 ms of a core.
const ROUNDS: NonZeroU32 = NonZeroU32::new(100_000).expect("not zero");
/// More than anybody would wait for.
const ROUNDS_MAX: u32 = 10_000_000;

/// A password's SHA-256 in hexadecimal.
pub fn digest(password: &[u8]) -> Vec<u8> {
    kit::hex(digest::digest(&digest::SHA256, password).as_ref()).into_bytes()
}

/// Random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    let filled = rand::SecureRandom::fill(&rand::SystemRandom::new(), &mut bytes);
    filled.expect("the system has random bytes");
    bytes
}

/// Seals a digest.
fn seal(digest: &[u8]) -> Bytes {
    let (salt, mut hash) = (random::<16>(), [0; 32]);
    pbkdf2::derive(ALGORITHM, ROUNDS, &salt, digest, &mut hash);
    format!("pbkdf2:{ROUNDS}:{}:{}", base64::encode(&salt), base64::encode(&hash)).into()
}

/// The seal of a SCRAM credential.
pub fn of_credential(credential: &ScramCredential) -> Bytes {
    without_password(&credential.encode())
}

/// The seal of a hash from MySQL.
pub fn of_mysql_hash(hash: &MysqlHash) -> Bytes {
    without_password(&hash.encode())
}

fn without_password(verifier: &str) -> Bytes {
    let (salt, hash) = (base64::encode(&random::<16>()), base64::encode(&random::<32>()));
    format!("pbkdf2:{ROUNDS}:{salt}:{hash}:{verifier}").into()
}

/// The hash from MySQL, if the seal is one.
pub fn mysql_hash(seal: &[u8]) -> Option<MysqlHash> {
    MysqlHash::decode(str::from_utf8(split_verifiers(seal).1).ok()?)
}

/// Whether a seal that was made without its password is of this one.
fn was_made_for(seal: &[u8], password: &[u8]) -> bool {
    credential(seal).is_some_and(|it| it.is_of(password))
        || mysql_hash(seal).is_some_and(|it| it.is_of(password))
}

/// The SCRAM credential, if the seal is one.
pub fn credential(seal: &[u8]) -> Option<ScramCredential> {
    ScramCredential::decode(str::from_utf8(split_verifiers(seal).1).ok()?)
}

/// The seal that this password has.
pub fn prove(seals: &[Bytes], password: &[u8]) -> Option<Bytes> {
    let is_its_own = |seal: &&Bytes| was_made_for(seal, password);
    find(seals, &digest(password)).or_else(|| seals.iter().find(is_its_own).cloned())
}

/// The seal that this digest has. It takes a hash's time even if there is none.
fn find(seals: &[Bytes], digest: &[u8]) -> Option<Bytes> {
    if seals.is_empty() {
        pbkdf2::derive(ALGORITHM, ROUNDS, &[0; 16], digest, &mut [0; 32]);
    }
    seals.iter().find(|seal| fits(seal, digest).unwrap_or(false)).cloned()
}

fn fits(seal: &[u8], digest: &[u8]) -> Option<bool> {
    let mut parts = std::str::from_utf8(seal).ok()?.strip_prefix("pbkdf2:")?.split(':');
    let rounds = parts.next()?.parse::<u32>().ok().filter(|rounds| *rounds <= ROUNDS_MAX)?;
    let (salt, hash) = (base64::decode(parts.next()?)?, base64::decode(parts.next()?)?);
    Some(pbkdf2::verify(ALGORITHM, NonZeroU32::new(rounds)?, &salt, digest, &hash).is_ok())
}

/// The verifiers for SCRAM and MySQL, if the seal has them.
pub fn verifier(seal: &[u8]) -> Option<Verifier> {
    Verifier::decode(str::from_utf8(split_verifiers(seal).1).ok()?)
}

/// The rules of ACL SETUSER with their passwords sealed, for a user who has these seals.
pub fn rules(words: Vec<Bytes>, mut seals: Vec<Bytes>) -> Vec<Bytes> {
    let newest = seals.iter().rev().find_map(|seal| verifier(seal));
    let salt = newest.map_or_else(random, |it| it.salt());
    let mut rules = Vec::new();
    for word in words {
        let Some((&sign @ (b'>' | b'<' | b'#' | b'!'), rest)) = word.split_first() else {
            rules.push(word);
            continue;
        };
        let is_sealed = matches!(sign, b'#' | b'!') && rest.starts_with(b"pbkdf2:");
        let digest = if matches!(sign, b'>' | b'<') { digest(rest) } else { rest.to_vec() };
        // ACL LIST shows a seal without its verifiers.
        let same_hash = |seal: &&Bytes| split_verifiers(seal).0 == split_verifiers(rest).0;
        let known = match is_sealed {
            true => seals.iter().find(same_hash).cloned(),
            false if seals.is_empty() => None,
            false => find(&seals, &digest),
        };
        if sign == b'<' {
            // The password may also be that of a SCRAM credential for each mechanism.
            let is_its_own = |seal: &&Bytes| was_made_for(seal, rest);
            let count = rules.len();
            rules.extend(seals.iter().filter(is_its_own).map(|seal| rule(b'!', seal)));
            if known.is_none() && rules.len() > count {
                continue;
            }
        }
        if matches!(sign, b'<' | b'!') {
            // No user has the empty seal.
            rules.push(rule(b'!', known.as_deref().unwrap_or(if is_sealed { rest } else { b"" })));
            continue;
        }
        let has_secrets =
            verifier(rest).is_some() || credential(rest).is_some() || mysql_hash(rest).is_some();
        let mut wanted = match &known {
            _ if is_sealed && (known.is_none() || has_secrets) => word.slice(1..),
            Some(known) => known.clone(),
            None => seal(&digest),
        };
        if sign == b'>' && verifier(&wanted).is_none_or(|it| it.salt() != salt) {
            let verifiers = Verifier::new(rest, salt).encode();
            wanted = [split_verifiers(&wanted).0, b":", verifiers.as_bytes()].concat().into();
        }
        if let Some(outdated) = known.filter(|known| *known != wanted) {
            // An earlier rule may have removed it, and removing a missing seal is an error.
            rules.extend([rule(b'#', &outdated), rule(b'!', &outdated)]);
            seals.iter_mut().filter(|it| **it == outdated).for_each(|it| it.clone_from(&wanted));
        }
        rules.push(rule(b'#', &wanted));
    }
    rules
}

fn rule(sign: u8, seal: &[u8]) -> Bytes {
    [&[sign], seal].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_a_password_again_adds_its_verifiers() {
        let set = |user: &mut state::users::User, words: &[&[u8]]| {
            let words = words.iter().map(|word| Bytes::copy_from_slice(word)).collect();
            rules(words, user.seals.clone()).iter().for_each(|rule| user.take(rule).unwrap());
        };
        for again in [&[&b">pw"[..]][..], &[b"resetpass", b">pw"]] {
            let mut user = state::users::User::new(b"x");
            set(&mut user, &[&rule(b'#', &digest(b"pw"))]);
            let shown = user.seals[0].clone();
            assert_eq!(verifier(&shown), None);
            set(&mut user, again);
            assert_eq!(user.without_secrets().seals, std::slice::from_ref(&shown));
            set(&mut user, &[b"reset", &rule(b'#', &shown), b">other"]);
            let salts: Vec<_> = user.seals.iter().map(|it| verifier(it).unwrap().salt()).collect();
            assert_eq!(salts, [salts[0]; 2]);
            set(&mut user, &[&rule(b'!', &shown), b"<other"]);
            assert!(user.seals.is_empty());
        }
    }

    #[test]
    fn a_scram_credential_proves_its_password_and_is_not_shown() {
        let salted = kit::Scram::Sha512.salt_password(b"pw", b"salt", 4096);
        let seal = of_credential(&ScramCredential::new(kit::Scram::Sha512, b"salt", 4096, &salted));
        let user =
            state::users::User { seals: vec![seal.clone()], ..state::users::User::new(b"x") };
        assert_eq!(prove(&user.seals, b"pw").as_ref(), Some(&seal));
        assert_eq!(prove(&user.seals, b"px"), None);
        assert_eq!(rules(vec!["<pw".into()], user.seals.clone()), [rule(b'!', &seal)]);
        let shown = user.without_secrets().seals;
        assert_eq!((credential(&shown[0]), prove(&shown, b"pw")), (None, None));
        let restored = rules(vec![rule(b'#', &seal)], shown);
        assert_eq!(restored.last(), Some(&rule(b'#', &seal)));
    }

    #[test]
    fn a_sealed_password_is_found_again_and_can_be_taken_away() {
        let word = |text: &str, seals: &[Bytes]| {
            rules(vec![text.to_owned().into()], seals.to_vec()).remove(0)
        };
        let added = word(">pw", &[]);
        let seals = [added.slice(1..)];
        assert!(added.starts_with(b"#pbkdf2:"));
        assert_eq!(find(&seals, &digest(b"pw")).as_ref(), seals.first());
        assert_eq!(find(&seals, &digest(b"px")), None);
        assert_eq!(word(">pw", &seals), added, "twice is once");
        assert_eq!(word("<pw", &seals)[1..], seals[0]);
        assert_eq!(word("<px", &seals), "!");
        let hash = String::from_utf8(digest(b"pw")).unwrap();
        assert_eq!(
            word(&format!("#{hash}"), &seals),
            added,
            "Redis' hashes are the same passwords"
        );
        assert_eq!(word("+get", &seals), "+get");
        assert_eq!(
            fits(b"pbkdf2:99999999:AAAA:AAAA", b""),
            None,
            "nobody is made to wait for ever"
        );
    }
}
