//! Making messages, and damaging them where parsers tend to disagree.

use base::Random;

const BYTES: &[u8] = b"\r\n\r\n  \t\0\x0b\x0c\x7f\x80\xff::,;+-0019aF/\\#%\"@?";
const WORDS: [&str; 8] = [
    "\r\n",
    "\r\n\r\n",
    "\r\n ",
    "\u{e9}",
    ", chunked",
    "0000000000000000",
    "\r\nContent-Length: 3",
    "\r\nTransfer-Encoding: chunked",
];

pub fn one(random: &mut Random, of: &[&'static str]) -> &'static str {
    random.pick(of).expect("a choice")
}

/// Up to `most` of these lines.
pub fn lines(random: &mut Random, of: &[&'static str], most: u64) -> String {
    (0..random.below(most + 1)).map(|_| format!("{}\r\n", one(random, of))).collect()
}

/// A body in a few chunks.
pub fn chunks(random: &mut Random, mut body: &str) -> String {
    let mut all = String::new();
    while !body.is_empty() {
        let (chunk, rest) = body.split_at(1 + random.below(body.len() as u64) as usize);
        all += &format!("{:X}{}\r\n{chunk}\r\n", chunk.len(), one(random, &["", "", ";a=b"]));
        body = rest;
    }
    format!("{all}0\r\n{}\r\n", lines(random, &["X-Sum: 1"], 1))
}

/// `message` with up to three changes.
pub fn mutated(random: &mut Random, message: String) -> Vec<u8> {
    let mut bytes = message.into_bytes();
    for _ in 0..random.below(4) {
        let mut at = random.below(bytes.len() as u64) as usize;
        if random.chance(1, 2) {
            at += bytes[at..].iter().position(|byte| b"\r:".contains(byte)).unwrap_or(0);
        }
        let byte = *random.pick(BYTES).expect("some");
        match random.below(6) {
            0 => bytes[at] = byte,
            1 => bytes[at] ^= 1 << random.below(8),
            2 => bytes.insert(at, byte),
            3 => drop(bytes.remove(at)),
            4 => drop(bytes.splice(at..at, one(random, &WORDS).bytes())),
            _ => {
                let mut lines: Vec<&[u8]> = bytes.split_inclusive(|byte| *byte == b'\n').collect();
                let twice = at % lines.len();
                lines.insert(twice, lines[twice]);
                bytes = lines.concat();
            }
        }
    }
    bytes
}
