//! Encodes the replies of commands that iterate over keys: SCAN, KEYS, DBSIZE, RANDOMKEY and
//! UNDERPIN.RANGE.

use super::errors::CommandError;
use super::output::Output;
use api::Reply;
use bytes::BytesMut;
use state::kv::scan::WalkReply;
use std::collections::VecDeque;
use wire::resp::Out;

/// Bytes from which on a piece of a long reply is not grown any more.
const PIECE_BYTES: usize = 64 << 10;

/// The reply to KEYS as it comes in, in pieces: as one buffer it would be copied as it grows, and
/// again when it is sent, in one turn of the node.
#[derive(Debug, Default)]
pub struct Keys {
    count: usize,
    full_bytes: usize,
    full: VecDeque<BytesMut>,
    last: BytesMut,
}

impl Keys {
    /// Adds a chunk of the answer to what was written of it so far.
    pub fn collect(&mut self, reply: &Reply, allowed: usize) -> Result<(), CommandError> {
        let Reply::Walk(WalkReply::Page { found, .. }) = reply else { return Ok(()) };
        for found in found {
            if self.bytes() + found.key.len() > allowed {
                return Err(format!(
                    "ERR the keys that match take more than the {allowed} bytes that one answer \
                     may have; use SCAN"
                )
                .into());
            }
            if self.last.is_empty() {
                self.last.reserve(PIECE_BYTES + 256);
            }
            Out::new(&mut self.last, false).bulk(&found.key);
            self.count += 1;
            if self.last.len() >= PIECE_BYTES {
                self.close_piece();
            }
        }
        Ok(())
    }

    /// Bytes of all pieces.
    pub fn bytes(&self) -> usize {
        self.full_bytes + self.last.len()
    }

    fn close_piece(&mut self) {
        self.full_bytes += self.last.len();
        self.full.push_back(std::mem::take(&mut self.last));
    }

    /// Writes the reply.
    pub fn write(mut self, resp3: bool, output: &mut Output) {
        output.write(|buffer| Out::new(buffer, resp3).array(self.count));
        self.close_piece();
        output.append(self.full);
    }
}

pub fn write_page(reply: WalkReply, keys: bool, out: &mut Out) {
    let WalkReply::Page { next, found } = reply else { return out.null() };
    out.array(2);
    out.bulk(next.number().to_string().as_bytes());
    let shown = if keys { &found[..] } else { &[] };
    out.array(shown.len());
    shown.iter().for_each(|found| out.bulk(&found.key));
}

pub fn write_count(reply: WalkReply, out: &mut Out) {
    match reply {
        WalkReply::Count(count) => out.integer(count as i64),
        _ => out.null(),
    }
}

pub fn write_any(reply: WalkReply, out: &mut Out) {
    match reply {
        WalkReply::Page { found, .. } => match found.first() {
            Some(found) => out.bulk(&found.key),
            None => out.null(),
        },
        _ => out.null(),
    }
}

pub fn write_range(reply: WalkReply, values: bool, out: &mut Out) {
    let WalkReply::Range { next, found } = reply else { return out.null() };
    out.array(2);
    match next {
        Some(next) => out.bulk(&[b"[", &next[..]].concat()),
        None => out.null(),
    }
    out.array(found.len() * if values { 2 } else { 1 });
    for found in found {
        out.bulk(&found.key);
        match found.value {
            Some(value) if values => out.bulk(&value),
            None if values => out.null(),
            _ => {}
        }
    }
}
