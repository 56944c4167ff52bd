//! A connection's output buffer: encoded replies that the socket has not taken yet.
//!
//! A client may write a long pipeline before it reads the first answer. As one buffer, the hundreds of
//! megabytes that wait for it would be copied each time the buffer grows, in one turn of the node. So
//! it is a queue of pieces: replies are written onto the last one, and the socket takes the first.

use crate::resp::table::Spec;
use bytes::BytesMut;
use state::keyspace::spec::Group;
use std::collections::VecDeque;

/// A piece that has so many bytes gets no further reply.
const PIECE_BYTES: usize = 256 << 10;
/// Memory that the first piece keeps while nothing is in it.
const KEPT_BYTES: usize = 64 << 10;

/// What a connection's socket has yet to take.
#[derive(Debug, Default)]
pub struct Output {
    /// What the socket takes next.
    first: BytesMut,
    /// What follows; none of them is empty.
    behind: VecDeque<BytesMut>,
    behind_bytes: usize,
    /// The most that was in the first piece since its memory was last given back.
    most: usize,
    /// First words of errors that nobody has counted yet.
    errors: Vec<Vec<u8>>,
}

impl Output {
    /// Bytes that wait.
    pub fn len(&self) -> usize {
        self.first.len() + self.behind_bytes
    }

    /// Whether the socket has taken everything.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// What the socket takes next: empty only if nothing waits.
    pub fn first(&mut self) -> &mut BytesMut {
        self.most = self.most.max(self.first.len());
        if self.first.is_empty() {
            if let Some(next) = self.behind.pop_front() {
                self.behind_bytes -= next.len();
                (self.most, self.first) = (next.len(), next);
            } else if self.most > KEPT_BYTES {
                (self.most, self.first) = (0, BytesMut::new());
            }
        }
        &mut self.first
    }

    /// Takes out the piece that the next reply is written onto; [`Output::close`] puts it back.
    pub fn open(&mut self) -> BytesMut {
        match self.behind.back_mut() {
            None if self.first.len() < PIECE_BYTES => std::mem::take(&mut self.first),
            Some(last) if last.len() < PIECE_BYTES => {
                self.behind_bytes -= last.len();
                std::mem::take(last)
            }
            _ => {
                self.behind.push_back(BytesMut::new());
                BytesMut::new()
            }
        }
    }

    /// Puts back what [`Output::open`] took out.
    pub fn close(&mut self, piece: BytesMut) {
        match self.behind.back_mut() {
            None => self.first = piece,
            Some(_) if piece.is_empty() => drop(self.behind.pop_back()),
            Some(last) => {
                self.behind_bytes += piece.len();
                *last = piece;
            }
        }
    }

    /// Has something written behind all that waits.
    pub fn write(&mut self, write: impl FnOnce(&mut BytesMut)) {
        if self.behind.is_empty() && self.first.len() < PIECE_BYTES {
            let before = self.first.len();
            write(&mut self.first);
            if let Some(code) = error_code(&self.first[before..]) {
                self.errors.push(code);
            }
            return;
        }
        let mut piece = self.open();
        let before = piece.len();
        write(&mut piece);
        self.errors.extend(error_code(&piece[before..]));
        self.close(piece);
    }

    /// The same for the whole reply to a command.
    #[inline]
    pub fn write_reply(&mut self, spec: &Spec, write: impl FnOnce(&mut BytesMut)) {
        if !may_nest_errors(spec) {
            return self.write(write);
        }
        let mut piece = self.open();
        let before = piece.len();
        write(&mut piece);
        self.note_errors(spec, &piece[before..]);
        self.close(piece);
    }

    /// Remembers the first word of each error in the reply to a command.
    pub fn note_errors(&mut self, spec: &Spec, mut reply: &[u8]) {
        loop {
            self.errors.extend(error_code(reply));
            match may_nest_errors(spec).then(|| after_element(reply)).flatten() {
                Some(rest) => reply = rest,
                None => return,
            }
        }
    }

    /// One of these words.
    pub fn take_error(&mut self) -> Option<Vec<u8>> {
        self.errors.pop()
    }

    /// Adds pieces that are written already.
    pub fn append(&mut self, pieces: VecDeque<BytesMut>) {
        for piece in pieces.into_iter().filter(|piece| !piece.is_empty()) {
            self.behind_bytes += piece.len();
            self.behind.push_back(piece);
        }
    }
}

/// Whether a command's reply may be a list that has errors. As in Redis, each of them counts.
fn may_nest_errors(spec: &Spec) -> bool {
    matches!(spec.group, Group::Transactions | Group::Scripting)
}

/// What follows the first string, number, error or head of a list in encoded replies.
fn after_element(replies: &[u8]) -> Option<&[u8]> {
    let (line, rest) = replies.split_at(replies.iter().position(|byte| *byte == b'\n')? + 1);
    let [b'$' | b'=', length @ .., b'\r', b'\n'] = line else { return Some(rest) };
    // A null string has the length -1, and no further line.
    let length = str::from_utf8(length).ok().and_then(|digits| digits.parse::<usize>().ok());
    rest.get(length.map_or(0, |bytes| bytes + 2)..)
}

/// The first word of a reply that is an error. As in Redis, one without a short first word is `ERR`.
fn error_code(reply: &[u8]) -> Option<Vec<u8>> {
    let [b'-', text @ ..] = reply else { return None };
    let mut line = text.iter().take(32).take_while(|byte| **byte != b'\r');
    Some(line.position(|byte| *byte == b' ').map_or(&b"ERR"[..], |end| &text[..end]).to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use bytes::Buf;

    #[test]
    fn bytes_leave_in_the_order_in_which_they_were_written() {
        for seed in 0..5 {
            let (mut random, mut output) = (Random::new(seed), Output::default());
            let (mut written, mut taken) = (0_usize, 0_usize);
            let next = |at: &mut usize| {
                *at += 1;
                (*at % 251) as u8
            };
            for _ in 0..200 {
                match random.below(4) {
                    0 => {
                        let pieces = (0..random.below(3)).map(|_| {
                            let length = random.below(2 * PIECE_BYTES as u64 / 50);
                            (0..length).map(|_| next(&mut written)).collect::<BytesMut>()
                        });
                        output.append(pieces.collect());
                    }
                    1 => output.write(|buffer| {
                        buffer.extend((0..random.below(90_000)).map(|_| next(&mut written)));
                    }),
                    _ => {
                        let first = output.first();
                        let some = random.below(first.len() as u64 + 1) as usize;
                        assert!(first[..some].iter().all(|byte| *byte == next(&mut taken)));
                        first.advance(some);
                    }
                }
                assert_eq!(output.len(), written - taken);
            }
            while !output.is_empty() {
                let first = output.first();
                assert!(!first.is_empty(), "something waits, and nothing is handed out");
                assert!(first.iter().all(|byte| *byte == next(&mut taken)));
                first.clear();
            }
            assert_eq!(written, taken, "seed {seed}");
        }
    }
}
