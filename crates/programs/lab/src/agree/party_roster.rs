//! The list of parties: a text file with a name, an address and a public key on each line.

use super::keys::PublicKey;
use algorithms::byzantine::{PARTIES_MAX, Party};
use base::codec::Writer;
use kit::cli::report::{Exit, Failed};
use ring::digest::{SHA256, digest};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// A hash of everything that the parties of one run must have in common.
pub type SessionDigest = [u8; 32];

/// The parties, numbered in the order of their names, so that the order of lines does not matter.
#[derive(Clone, Debug)]
pub struct PartyRoster(Arc<[Member]>);

#[derive(Debug)]
pub struct Member {
    pub name: String,
    pub address: String,
    pub key: PublicKey,
}

impl PartyRoster {
    pub fn read(path: &Path) -> Result<PartyRoster, Failed> {
        PartyRoster::parse(&read_text(path)?).map_err(|why| {
            Failed::new(Exit::Usage, format!("{}: {why}", path.display()))
                .help("each line is NAME HOST:PORT PUBLIC-KEY, and # starts a comment")
        })
    }

    fn parse(text: &str) -> Result<PartyRoster, String> {
        let mut members: Vec<Member> = Vec::new();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
            let words: Vec<&str> = words.collect();
            if !words.is_empty() {
                let member = Member::parse(&words, &members);
                members.push(member.map_err(|why| format!("line {number} {why}"))?);
            }
        }
        if members.len() < 2 {
            return Err(format!("at least 2 parties are needed, and it has {}", members.len()));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(PartyRoster(members.into()))
    }

    pub fn len(&self) -> u8 {
        self.0.len() as u8
    }

    pub fn member(&self, party: Party) -> &Member {
        &self.0[usize::from(party)]
    }

    pub fn members(&self) -> impl Iterator<Item = (Party, &Member)> {
        (0..).zip(self.0.iter())
    }

    pub fn find(&self, key: &PublicKey) -> Option<Party> {
        self.members().find(|(_, member)| member.key == *key).map(|(party, _)| party)
    }

    /// Addresses are left out, because parties may reach each other by different ones.
    pub fn digest(&self, traitors: u8, signed: bool, session: Option<&str>) -> SessionDigest {
        let mut out = Writer::new();
        out.blob(b"underpin agree 1");
        out.u8(traitors);
        out.bool(signed);
        out.blob(session.unwrap_or_default().as_bytes());
        for member in self.0.iter() {
            out.blob(member.name.as_bytes());
            out.raw(&member.key.0);
        }
        digest(&SHA256, &out.finish()).as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl Member {
    fn parse(words: &[&str], earlier: &[Member]) -> Result<Member, String> {
        let [name, address, key] = *words else {
            return Err(format!("has {} words in place of 3", words.len()));
        };
        let port: Option<&str> =
            address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|it| it.1);
        if port.is_none_or(|port| port.parse::<std::num::NonZeroU16>().is_err()) {
            return Err("has an address that is not HOST:PORT".into());
        }
        let key = PublicKey::parse(key).ok_or("has a key that is not Ed25519 in base64")?;
        let same = |it: &&Member| it.name == name || it.key == key || it.address == address;
        match earlier.iter().find(same) {
            Some(other) => Err(format!("repeats the name, address or key of {}", other.name)),
            None if earlier.len() == usize::from(PARTIES_MAX) => {
                Err(format!("exceeds the limit of {PARTIES_MAX} parties"))
            }
            None => Ok(Member { name: name.to_owned(), address: address.to_owned(), key }),
        }
    }
}

/// Reads a small text file in UTF-8, or in UTF-16 with a byte order mark.
pub fn read_text(path: &Path) -> Result<String, Failed> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| Failed::file("read", path, &error))?;
    let wrong = |why| Err(Failed::new(Exit::Usage, format!("{} {why}", path.display())));
    match encoding_rs::UTF_8.decode(&bytes) {
        _ if bytes.len() as u64 > FILE_BYTES_MAX => wrong("is larger than the limit of 1 MiB"),
        (_, _, true) => wrong("is not valid UTF-8; save it in that encoding"),
        (text, _, false) => Ok(text.into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &str, number: u8) -> String {
        format!("{name} localhost:{} {}", 9_000 + u16::from(number), PublicKey([number; 32]))
    }

    #[test]
    fn the_order_of_lines_comments_and_line_endings_do_not_matter() {
        let digest = |text: String| PartyRoster::parse(&text).unwrap().digest(0, false, None);
        let (a, b) = (line("a", 1), line("b", 2));
        assert_eq!(digest(format!("{a}\n{b}")), digest(format!("# both\r\n{b} # b\r\n\r\n{a}\r")));
        assert_ne!(digest(format!("{a}\n{b}")), digest(format!("{a}\n{}", line("b", 3))));
    }

    #[test]
    fn a_wrong_line_is_named() {
        let many: Vec<String> = (2..=65).map(|it| line(&format!("p{it}"), it)).collect();
        for (rest, error) in [
            (String::new(), "at least 2 parties are needed, and it has 1"),
            ("b localhost:1".into(), "line 2 has 2 words in place of 3"),
            ("b localhost AAAA".into(), "line 2 has an address that is not HOST:PORT"),
            ("b localhost:1 AAAA".into(), "line 2 has a key that is not Ed25519 in base64"),
            (line("b", 1), "line 2 repeats the name, address or key of a"),
            (many.join("\n"), "line 65 exceeds the limit of 64 parties"),
        ] {
            assert_eq!(
                PartyRoster::parse(&format!("{}\n{rest}", line("a", 1))).unwrap_err(),
                error
            );
        }
    }
}
