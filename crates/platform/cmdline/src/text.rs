//! Texts that people write and save, in Unicode however it is saved.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use kit::cli::report::Failed;
use std::io::{Error, ErrorKind};
use std::path::Path;

/// A file's text without its byte order mark. One that is no Unicode is an error that names the line.
pub fn read(path: &Path) -> std::io::Result<String> {
    decode(std::fs::read(path)?)
}

/// The password in a file, without the line end that editors add.
pub fn read_password(path: &Path) -> Result<String, Failed> {
    let text = read(path).map_err(|error| Failed::file("read", path, &error))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Like [`read`], for the bytes of a file.
pub fn decode(bytes: Vec<u8>) -> std::io::Result<String> {
    let (text, encoding, is_wrong) = without_mark(&bytes).unwrap_or(UTF_8).decode(&bytes);
    if !is_wrong {
        return Ok(text.into_owned());
    }
    let line = 1 + text.chars().take_while(|it| *it != '\u{fffd}').filter(|it| *it == '\n').count();
    let what = format!("line {line} is not valid {}; save the file as UTF-8", encoding.name());
    Err(Error::new(ErrorKind::InvalidData, what))
}

/// UTF-16 without a mark: one of every two bytes is zero.
pub fn without_mark(head: &[u8]) -> Option<&'static Encoding> {
    let zeros =
        |from: usize| head.iter().skip(from).step_by(2).take(8).filter(|byte| **byte == 0).count();
    match (zeros(0), zeros(1)) {
        (0, 4..) => Some(UTF_16LE),
        (4.., 0) => Some(UTF_16BE),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unicode_is_the_same_text() {
        let text = "password = \"grün\"\n";
        let utf16 = |mark: &str| {
            let units: Vec<u16> = format!("{mark}{text}").encode_utf16().collect();
            units.into_iter().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()
        };
        for bytes in
            [text.into(), format!("\u{feff}{text}").into_bytes(), utf16("\u{feff}"), utf16("")]
        {
            assert_eq!(decode(bytes).unwrap(), text);
        }
        let wrong = decode(b"[auth]\npassword = \"gr\xfcn\"\n".to_vec()).unwrap_err().to_string();
        assert_eq!(wrong, "line 2 is not valid UTF-8; save the file as UTF-8");
    }
}
