//! Recognises inputs that are not lines of text, so that a job fails instead of counting noise.
//!
//! The Python package has the same list, in `underpin/jobs/_formats.py`.

use files_client::Url;
use regex::bytes::{RegexSet, RegexSetBuilder};
use std::io::{self, Cursor, Read};
use std::sync::LazyLock;

/// How much of an object's beginning is examined.
const HEAD_BYTES: u64 = 512;

/// Formats with how they begin. No pattern matches text that merely begins with the same letters.
const SIGNATURES: &[(&str, &str)] = &[
    ("gzip", r"\x1f\x8b\x08"),
    ("Zstandard", r"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18"),
    ("bzip2", r"BZh[1-9](?:1AY&SY|\x17rE8P\x90)"),
    ("xz", r"\xfd7zXZ\x00"),
    ("LZMA", r"\x5d\x00\x00"),
    ("lzip", r"LZIP\x01"),
    ("LZ4", r"\x04\x22\x4d\x18|\x02\x21\x4c\x18"),
    ("LZO", r"\x89LZO\x00"),
    ("Snappy", r"\xff\x06\x00\x00sNaPpY|\x82SNAPPY\x00"),
    ("compress", r"\x1f\x9d"),
    ("zlib", r"\x78(?:\x9c|\xda[^\x80-\xbf]|[\x01\x5e\xda].*\x00)"),
    ("ZIP", r"PK\x03\x04|PK\x05\x06|PK\x07\x08"),
    ("7-Zip", r"7z\xbc\xaf\x27\x1c"),
    ("RAR", r"Rar!\x1a\x07"),
    ("tar", r".{257}ustar(?:\x00|  \x00)"),
    ("Parquet", r"PAR[1E]\x15"),
    ("ORC", r"ORC.{0,64}\x00"),
    ("Avro", r"Obj\x01(?:[^\x20-\x7e]|.*avro\.)"),
    ("Arrow", r"ARROW1\x00\x00|\xff\xff\xff\xff..\x00\x00"),
    ("SequenceFile or RCFile", r"SEQ[\x03-\x06]|RCF\x01(?:\x00|\x01.{1,3}[a-z]+\.)"),
    ("SQLite", r"SQLite format 3\x00"),
    ("HDF5", r"\x89HDF\r\n"),
    ("NumPy", r"\x93NUMPY"),
    ("PDF", r"%PDF-[12]\.[0-9][\r\n]"),
    ("PNG, JPEG or GIF", r"\x89PNG\r\n|\xff\xd8\xff|GIF8[79]a.{0,8}\x00"),
    ("UTF-16 or UTF-32", r"(?:\xff\xfe|\xfe\xff).*\x00|\x00\x00\xfe\xff"),
];

/// The endings of compressed formats that have no reliable signature.
const SUFFIXES: &[(&str, &str)] = &[
    ("Brotli", ".br"),
    ("Deflate", ".deflate"),
    ("LZ4", ".lz4"),
    ("LZO", ".lzo_deflate"),
    ("Snappy", ".snappy"),
    ("zlib", ".zz"),
];

static BEGINNINGS: LazyLock<RegexSet> = LazyLock::new(|| {
    let patterns = SIGNATURES.iter().map(|(_, pattern)| format!("(?s)^(?:{pattern})"));
    RegexSetBuilder::new(patterns).unicode(false).build().expect("the patterns are valid")
});

/// Returns all of `content`, which is an unpacked object, unless it has one of the known formats.
pub fn ensure_lines<R: Read>(url: &Url, mut content: R) -> io::Result<impl Read + use<R>> {
    let mut head = Vec::new();
    let read = content.by_ref().take(HEAD_BYTES).read_to_end(&mut head);
    read.map_err(|error| io::Error::other(format!("{error}; input: {url}")))?;
    match recognise(&url.key, &head) {
        None => Ok(Cursor::new(head).chain(content)),
        Some(format) => Err(io::Error::other(format!(
            "{url} holds {format} data, expected lines of text, which may be compressed in an \
             object named *.gz or *.zst; convert it, or give --binary to read its bytes as lines"
        ))),
    }
}

fn recognise(key: &str, head: &[u8]) -> Option<&'static str> {
    if let Some(found) = BEGINNINGS.matches(head).iter().next() {
        return Some(SIGNATURES[found].0);
    }
    // Such an ending can be part of an ordinary name, as in `example.com.br`.
    let is_text = !head.iter().any(|byte| matches!(byte, 0..=8 | 14..=26 | 28..=31))
        && str::from_utf8(head).err().is_none_or(|error| error.error_len().is_none());
    let named = SUFFIXES.iter().find(|(_, suffix)| key.ends_with(suffix));
    named.filter(|_| !is_text).map(|(format, _)| *format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_resembles_a_signature_is_text() {
        for text in ["BZh9 is a code\n", "ORC\nELF\n", "PAR1\tx\n", "SEQ\t1\n", "PK\n", "x\u{680}"]
        {
            assert_eq!(recognise("example.com.br", text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(recognise("lines", b"\xff\xfe bad\n"), None);
        // Hive separates fields with this byte.
        for row in ["x\x01y\n", "SEQ\x01NAME\n", "RCF\x01y\n", "Obj\x01y\n"] {
            assert_eq!(recognise("lines", row.as_bytes()), None, "{row:?}");
        }
        assert_eq!(recognise("lines", b"key\t\x00\x01\n"), None);
    }

    #[test]
    fn the_containers_of_hadoop_are_recognised() {
        for head in [
            "SEQ\x06\x19org.apache.hadoop.io.Text",
            "RCF\x01\x00",
            "RCF\x01\x01*org.apache.hadoop.io.compress.DefaultCodec",
            "Obj\x01\x04\x14avro.codec",
        ] {
            assert!(recognise("part", head.as_bytes()).is_some(), "{head:?}");
        }
    }

    #[test]
    fn the_python_package_has_the_same_list() {
        let python = include_str!("../../../sdk/python/src/underpin/jobs/_formats.py");
        let signatures = SIGNATURES.iter().map(|(name, it)| format!("    \"{name}\": rb\"{it}\","));
        let suffixes = SUFFIXES.iter().map(|(name, it)| format!("    \"{name}\": \"{it}\","));
        let listed = python.lines().filter(|line| line.ends_with("\","));
        assert_eq!(Vec::from_iter(listed), Vec::from_iter(signatures.chain(suffixes)));
    }
}
