//! Bytes in pieces, so that large batches reach the socket without being copied.

use bytes::Bytes;
use std::io::{self, IoSlice};
use tokio::io::{AsyncWrite, AsyncWriteExt};

/// Copying fewer bytes than this is cheaper than writing them as a piece of their own.
const PIECE_BYTES_MIN: usize = 4 << 10;

/// A byte string whose large parts stay in the buffers that they came in.
#[derive(Clone, Debug, Default)]
pub struct Rope {
    copied: Vec<u8>,
    /// Each piece stands before the byte of `copied` with that index.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
}

impl Rope {
    pub fn len(&self) -> usize {
        self.copied.len() + self.shared_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes that were copied. What is appended to them is appended to the rope.
    pub fn copied(&mut self) -> &mut Vec<u8> {
        &mut self.copied
    }

    /// Appends bytes, and keeps their buffer alive instead of copying them if they are many.
    pub fn push(&mut self, bytes: Bytes) {
        if bytes.len() < PIECE_BYTES_MIN {
            self.copied.extend_from_slice(&bytes);
        } else {
            self.shared_bytes += bytes.len();
            self.shared.push((self.copied.len(), bytes));
        }
    }

    /// Moves all of `other` to the end.
    pub fn append(&mut self, other: Rope) {
        let (copied, mut from) = (Bytes::from(other.copied), 0);
        for (at, piece) in other.shared {
            self.push(copied.slice(from..at));
            self.push(piece);
            from = at;
        }
        self.push(copied.slice(from..));
    }

    pub fn into_vec(self) -> Vec<u8> {
        if self.shared.is_empty() { self.copied } else { Vec::from_iter(self.pieces()).concat() }
    }

    /// All in one buffer. A single piece is not copied.
    pub fn into_bytes(self) -> Bytes {
        match &self.shared[..] {
            [(_, piece)] if self.copied.is_empty() => piece.clone(),
            _ => self.into_vec().into(),
        }
    }

    pub async fn write_to(&self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        if self.shared.is_empty() {
            return stream.write_all(&self.copied).await;
        }
        let mut slices = Vec::from_iter(self.pieces().map(IoSlice::new));
        let mut left = &mut slices[..];
        while !left.is_empty() {
            match stream.write_vectored(left).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut left, written),
            }
        }
        Ok(())
    }

    /// Its bytes in order. No piece is empty.
    fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let mut from = 0;
        let pairs = self.shared.iter().flat_map(move |(at, piece)| {
            [&self.copied[std::mem::replace(&mut from, *at)..*at], &piece[..]]
        });
        let last = &self.copied[self.shared.last().map_or(0, |(at, _)| *at)..];
        pairs.chain([last]).filter(|piece| !piece.is_empty())
    }
}

impl From<Vec<u8>> for Rope {
    fn from(copied: Vec<u8>) -> Rope {
        Rope { copied, ..Rope::default() }
    }
}

impl PartialEq for Rope {
    fn eq(&self, other: &Rope) -> bool {
        self.pieces().flatten().eq(other.pieces().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn pieces_arrive_in_order_however_little_a_write_takes() {
        let mut random = Random::new(1);
        for _ in 0..100 {
            let (mut rope, mut expected) = (Rope::default(), Vec::new());
            for _ in 0..random.below(4) {
                let mut part = Rope::default();
                for _ in 0..random.below(5) {
                    let length = [0, 1, 3_000, PIECE_BYTES_MIN][random.below(4) as usize];
                    let bytes = vec![random.below(256) as u8; length];
                    expected.extend_from_slice(&bytes);
                    part.push(bytes.into());
                }
                rope.append(part);
            }
            let (mut near, mut far) = tokio::io::duplex(1 + random.below(9_000) as usize);
            let (sent, mut arrived) = (&rope, Vec::new());
            let write = async move { sent.write_to(&mut near).await };
            tokio::try_join!(write, far.read_to_end(&mut arrived)).unwrap();
            assert!(arrived == expected && rope.len() == expected.len());
            assert!(rope.into_bytes() == expected);
        }
    }

    #[test]
    fn a_large_piece_is_never_copied() {
        let large = Bytes::from(vec![7; PIECE_BYTES_MIN]);
        let (mut inner, mut outer) = (Rope::from(vec![1]), Rope::from(vec![2]));
        inner.push(large.clone());
        outer.append(inner);
        assert_eq!(outer.pieces().last().map(<[u8]>::as_ptr), Some(large.as_ptr()));
    }
}
