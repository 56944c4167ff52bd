//! Writing requests.

/// Appends a request of these words.
pub fn write_request<W: AsRef<[u8]>>(words: impl Iterator<Item = W> + Clone, out: &mut Vec<u8>) {
    out.extend_from_slice(format!("*{}\r\n", words.clone().count()).as_bytes());
    for word in words {
        let word = word.as_ref();
        out.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Limits, Parser, Step};
    use super::*;

    #[test]
    fn what_is_written_is_read_back() {
        let (words, mut out) = ([&b"SET"[..], b"", b"\r\n\xff"], Vec::new());
        write_request(words.iter(), &mut out);
        assert_eq!(out, b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$3\r\n\r\n\xff\r\n");
        let (mut parser, mut rest) = (Parser::default(), &out[..]);
        assert!(matches!(parser.next(&mut rest, true, &Limits::default()), Step::Request(_)));
        assert_eq!(parser.args(), &words);
    }
}
