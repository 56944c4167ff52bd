//! DIGEST-MD5 (RFC 2831): how a client of ZooKeeper shows that it knows a name's password, without
//! saying it. This is the server's half, with the first round only and nothing around what follows
//! (`qop=auth`).
//!
//! MD5 is broken for signatures, and DIGEST-MD5 is historic (RFC 6331). It is here since clients have it.

use md5::{Digest, Md5};
use std::collections::BTreeMap;

/// As which service ZooKeeper's clients address every server.
const SERVICE: Service = Service { realm: "zk-sasl-md5", uri: "zookeeper/zk-sasl-md5" };

#[derive(Clone, Copy, Debug)]
struct Service {
    realm: &'static str,
    uri: &'static str,
}

/// What the client is asked to answer; `nonce` must never have been used before.
pub fn challenge(nonce: &str) -> String {
    let realm = SERVICE.realm;
    format!("realm=\"{realm}\",nonce=\"{nonce}\",qop=\"auth\",charset=utf-8,algorithm=md5-sess")
}

/// Verifies a client's answer to the challenge with this nonce. Who it is, and what proves to it that the
/// server knows the password too; `None` if the answer does not fit.
pub fn verify(
    nonce: &str,
    answer: &[u8],
    passwords: &BTreeMap<String, String>,
) -> Option<(String, String)> {
    SERVICE.verify(nonce, answer, passwords)
}

/// The name in a client's answer, which may not be proven. It is empty if there is none.
pub fn claimed_name(answer: &[u8]) -> String {
    let fields = std::str::from_utf8(answer).ok().and_then(directives);
    fields.and_then(|mut fields| fields.remove("username")).unwrap_or_default()
}

impl Service {
    fn verify(
        self,
        nonce: &str,
        answer: &[u8],
        passwords: &BTreeMap<String, String>,
    ) -> Option<(String, String)> {
        let fields = directives(std::str::from_utf8(answer).ok()?)?;
        let of = |name: &str| fields.get(name).map(String::as_str);
        let fits = of("nonce") == Some(nonce)
            && of("nc") == Some("00000001")
            && of("qop").is_none_or(|qop| qop == "auth")
            && of("realm").is_none_or(|realm| realm == self.realm)
            && of("digest-uri") == Some(self.uri);
        let (name, cnonce) = (of("username")?, of("cnonce")?);
        // Nobody acts in another's name.
        if !fits || of("authzid").is_some_and(|other| other != name) {
            return None;
        }
        let password = passwords.get(name)?;
        let realm = of("realm").unwrap_or_default();
        let known = Md5::digest(
            [&latin(name)[..], b":", realm.as_bytes(), b":", &latin(password)].concat(),
        );
        let mut session = [&known[..], format!(":{nonce}:{cnonce}").as_bytes()].concat();
        if let Some(authzid) = of("authzid") {
            session.extend_from_slice(format!(":{authzid}").as_bytes());
        }
        let session = hex(&session);
        let proof = |who: &str| {
            let what = hex(format!("{who}:{}", self.uri).as_bytes());
            hex(format!("{session}:{nonce}:00000001:{cnonce}:auth:{what}").as_bytes())
        };
        // Both are hashes of what the client does not choose alone, so the time that comparing them
        // takes tells nothing.
        (of("response") == Some(&proof("AUTHENTICATE")))
            .then(|| (name.to_owned(), format!("rspauth={}", proof(""))))
    }
}

/// The hash of these bytes in hexadecimal digits.
fn hex(bytes: &[u8]) -> String {
    hex_simd::encode_to_string(Md5::digest(bytes), hex_simd::AsciiCase::Lower)
}

/// Names and passwords are hashed in ISO 8859-1 where that has all their characters.
fn latin(text: &str) -> Vec<u8> {
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    bytes.unwrap_or_else(|| text.as_bytes().to_vec())
}

/// Reads `name=value,name="value"`; `None` if that is not what it is, or a name comes twice.
fn directives(text: &str) -> Option<BTreeMap<&str, String>> {
    let mut all = BTreeMap::new();
    let mut left = text.trim_start_matches([' ', ',']);
    while !left.is_empty() {
        let (name, rest) = left.split_once('=')?;
        let (value, rest) = match rest.strip_prefix('"') {
            None => {
                let end = rest.find(',').unwrap_or(rest.len());
                (rest[..end].trim_end().to_owned(), &rest[end..])
            }
            Some(quoted) => {
                let mut value = String::new();
                let mut chars = quoted.char_indices();
                let end = loop {
                    match chars.next()? {
                        (at, '"') => break at + 1,
                        (_, '\\') => value.push(chars.next()?.1),
                        (_, other) => value.push(other),
                    }
                };
                (value, &quoted[end..])
            }
        };
        if all.insert(name.trim(), value).is_some() {
            return None;
        }
        left = rest.trim_start_matches([' ', ',']);
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: &str = "OA6MG9tEQGm2hh";
    const ANSWER: &str = "charset=utf-8,username=\"chris\",realm=\"elwood.innosoft.com\",\
                          nonce=\"OA6MG9tEQGm2hh\",nc=00000001,cnonce=\"OA6MHXh6VqTrRk\",\
                          digest-uri=\"imap/elwood.innosoft.com\",\
                          response=d388dad90d4bbd760a152321f2143af7,qop=auth";

    /// RFC 2831 section 4.
    #[test]
    fn the_specifications_example_is_verified_as_there() {
        let elwood = Service { realm: "elwood.innosoft.com", uri: "imap/elwood.innosoft.com" };
        let knows = |password: &str| {
            let passwords = BTreeMap::from([("chris".to_owned(), password.to_owned())]);
            move |nonce: &str, answer: &str| elwood.verify(nonce, answer.as_bytes(), &passwords)
        };
        let told = Some(("chris".into(), "rspauth=ea40f60335c427b5527b84dbabcdfffd".into()));
        assert_eq!(knows("secret")(NONCE, ANSWER), told);
        assert_eq!(knows("Secret")(NONCE, ANSWER), None);
        assert_eq!(knows("secret")("another", ANSWER), None);
        assert_eq!(knows("secret")(NONCE, &ANSWER.replace("chris", "chloe")), None);
        assert_eq!(knows("secret")(NONCE, &ANSWER.replace("00000001", "00000002")), None);
        assert_eq!(knows("secret")(NONCE, &format!("{ANSWER},authzid=\"root\"")), None);
        assert_eq!(knows("secret")(NONCE, &ANSWER[..ANSWER.len() / 2]), None);
    }

    #[test]
    fn directives_are_read_with_their_quotes() {
        let read = directives(" a=1, b=\"x,\\\"y\\\"=\" ,c=").unwrap();
        assert_eq!(
            read,
            [("a", "1"), ("b", "x,\"y\"="), ("c", "")].map(|(a, b)| (a, b.into())).into()
        );
        for wrong in ["a", "a=\"", "a=\"\\", "a=1,a=2"] {
            assert_eq!(directives(wrong), None, "{wrong}");
        }
    }
}
