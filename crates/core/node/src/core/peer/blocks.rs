//! Messages by which the replicas of a log fetch blocks of their segment files from each other.

use base::codec::{DecodeError, Reader, Writer};
use topic_log::{Batch, Codec, Extent, frame};

/// No block is larger.
const EXTENT_BYTES_MAX: u64 = topic_log::BODY_BYTES_MAX as u64 + (3 << 19);

/// What replicas of a log say to each other about their files.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BlockMessage {
    Request(Extent),
    /// `None` means that the sender does not have it.
    Response(Extent, Option<Vec<Batch>>),
}

impl BlockMessage {
    pub fn encode(&self, out: &mut Writer) {
        let (BlockMessage::Request(extent) | BlockMessage::Response(extent, _)) = self;
        extent.encode(out);
        out.bool(matches!(self, BlockMessage::Response(..)));
        if let BlockMessage::Response(_, batches) = self {
            batches.encode(out);
        }
    }

    pub fn decode(r: &mut Reader) -> Result<BlockMessage, DecodeError> {
        let extent = Extent::decode(r)?;
        if extent.length > EXTENT_BYTES_MAX {
            return Err(DecodeError::Invalid("length of a block"));
        }
        if !r.bool()? {
            return Ok(BlockMessage::Request(extent));
        }
        let batches: Option<Vec<Batch>> = Codec::decode(r)?;
        match batches.as_ref().is_none_or(|it| frame::length_of(it) == extent.length) {
            true => Ok(BlockMessage::Response(extent, batches)),
            false => Err(DecodeError::Invalid("batches of a block")),
        }
    }
}
