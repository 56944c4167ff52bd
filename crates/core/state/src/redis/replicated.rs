//! Commands as Redis 8 and Valkey send them to their replicas.

use super::args::is;
use base::Bytes;

/// Removes options that Underpin lacks and that only decide whether a command takes effect. A
/// primary replicates a command only if it did take effect, so the result is the same without them.
pub fn drop_conditions(words: &mut Vec<Bytes>) {
    // Each option with the number of words that it has, itself included.
    let (mut at, dropped, kept): (_, &[_], &[_]) = match words.first() {
        Some(name) if is(name, "set") => (
            3,
            &[("ifeq", 2), ("ifne", 2), ("ifdeq", 2), ("ifdne", 2)],
            &[("nx", 1), ("xx", 1), ("get", 1), ("keepttl", 1), ("pxat", 2)],
        ),
        Some(name) if is(name, "xadd") => (
            2,
            &[("idmp", 3), ("idmpauto", 2)],
            &[("nomkstream", 1), ("keepref", 1), ("delref", 1), ("acked", 1), ("limit", 2)],
        ),
        _ => return,
    };
    while let Some(word) = words.get(at) {
        let length = |of: &[(&str, usize)]| of.iter().find(|it| is(word, it.0)).map(|it| it.1);
        if let Some(length) = length(dropped) {
            words.drain(at..words.len().min(at + length));
        } else if let Some(length) = length(kept) {
            at += length;
        } else if is(word, "maxlen") || is(word, "minid") {
            at += 2 + usize::from(words.get(at + 1).is_some_and(|sign| sign == "=" || sign == "~"));
        } else {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conditions_are_dropped() {
        for (sent, applied) in [
            ("SET k 2 IFEQ 1", "SET k 2"),
            ("SET ifeq ifeq KEEPTTL IFDNE abc", "SET ifeq ifeq KEEPTTL"),
            ("XADD x IDMP p i 1-0 idmp 1", "XADD x 1-0 idmp 1"),
            ("XADD x MAXLEN = 2 IDMPAUTO p 1-0 a 1", "XADD x MAXLEN = 2 1-0 a 1"),
            ("HSET h ifeq 1", "HSET h ifeq 1"),
        ] {
            let mut words: Vec<Bytes> = sent.split(' ').map(Bytes::from).collect();
            drop_conditions(&mut words);
            assert_eq!(words, applied.split(' ').collect::<Vec<_>>());
        }
    }
}
