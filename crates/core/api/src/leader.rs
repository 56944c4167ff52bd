//! What a gateway may ask of its own node while it parses a request, without sending one.

use base::ConnId;
use state::kv::{Answer, Bucket, Op};

/// The node as the leader of the sixteen databases, which it need not be.
pub trait Leader {
    /// The answer to a strong read, if it is small and needs no disk, no log and no other node. The
    /// connection must have no request whose outcome is open.
    fn read(&mut self, conn: ConnId, bucket: Bucket, op: &Op) -> Option<Answer>;

    /// Whether this node leads, and no blocked command waits for the key.
    fn is_unawaited(&self, bucket: Bucket, key: &[u8]) -> bool;
}

/// Stands in where there is no node to ask.
#[derive(Debug)]
pub struct Absent;

impl Leader for Absent {
    fn read(&mut self, _: ConnId, _: Bucket, _: &Op) -> Option<Answer> {
        None
    }

    fn is_unawaited(&self, _: Bucket, _: &[u8]) -> bool {
        false
    }
}
