//! The records of the two-level index as bytes.

use super::index::{Boundary, Entry, Flush, FlushedBucket, Index};
use super::{ClusterMap, SpanRecord};
use base::ShardId;
use base::codec::{DecodeError, Reader, Writer};

impl Entry {
    /// Appends the entry to `out`.
    pub fn encode(&self, out: &mut Writer) {
        self.span.encode(out);
        out.option(self.end.as_ref(), |out, end| out.blob(end));
    }

    /// The inverse of [`Entry::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Entry, DecodeError> {
        Ok(Entry { span: SpanRecord::decode(reader)?, end: reader.option(Reader::blob)? })
    }

    /// Appends several entries to `out`.
    pub fn encode_all(entries: &[Entry], out: &mut Writer) {
        out.u32(entries.len() as u32);
        entries.iter().for_each(|entry| entry.encode(out));
    }

    /// The inverse of [`Entry::encode_all`].
    pub fn decode_all(reader: &mut Reader) -> Result<Vec<Entry>, DecodeError> {
        (0..reader.count(20)?).map(|_| Entry::decode(reader)).collect()
    }
}

impl Flush {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u64(self.version);
        out.u32(self.shards.len() as u32);
        self.shards.iter().for_each(|shard| out.u64(shard.0));
        out.u32(self.retired.len() as u32);
        self.retired.iter().for_each(|boundary| encode_boundary(boundary, out));
        out.option(self.purged, Writer::u16);
    }

    pub(super) fn decode(r: &mut Reader) -> Result<Flush, DecodeError> {
        Ok(Flush {
            version: r.u64()?,
            shards: (0..r.count(8)?).map(|_| r.u64().map(ShardId)).collect::<Result<_, _>>()?,
            retired: (0..r.count(3)?).map(|_| decode_boundary(r)).collect::<Result<_, _>>()?,
            purged: r.option(Reader::u16)?,
        })
    }
}

impl FlushedBucket {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u16(self.created_with);
        out.u64(self.entries);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<FlushedBucket, DecodeError> {
        Ok(FlushedBucket { created_with: reader.u16()?, entries: reader.u64()? })
    }
}

impl Index {
    pub(super) fn encode_counters(&self, out: &mut Writer) {
        [self.version, self.flushed, self.flushes].into_iter().for_each(|it| out.u64(it));
    }

    pub(super) fn decode_counters(&mut self, reader: &mut Reader) -> Result<(), DecodeError> {
        (self.version, self.flushed, self.flushes) = (reader.u64()?, reader.u64()?, reader.u64()?);
        Ok(())
    }
}

impl ClusterMap {
    pub(super) fn encode_index(&self, out: &mut Writer) {
        let Index { changed, retired, buckets, gaps, .. } = &self.index;
        self.index.encode_counters(out);
        out.u32(changed.len() as u32);
        for (shard, version) in changed {
            out.u64(shard.0);
            out.u64(*version);
        }
        out.u32(retired.len() as u32);
        for (boundary, version) in retired {
            encode_boundary(boundary, out);
            out.u64(*version);
        }
        out.u32(buckets.len() as u32);
        for (number, bucket) in buckets {
            out.u16(*number);
            bucket.encode(out);
        }
        out.u32(gaps.len() as u32);
        gaps.iter().for_each(|boundary| encode_boundary(boundary, out));
    }

    pub(super) fn decode_index(&mut self, r: &mut Reader) -> Result<(), DecodeError> {
        self.index.decode_counters(r)?;
        for _ in 0..r.count(16)? {
            self.index.changed.insert(ShardId(r.u64()?), r.u64()?);
        }
        for _ in 0..r.count(11)? {
            self.index.retired.insert(decode_boundary(r)?, r.u64()?);
        }
        for _ in 0..r.count(12)? {
            self.index.buckets.insert(r.u16()?, FlushedBucket::decode(r)?);
        }
        for _ in 0..r.count(3)? {
            self.begin_gap(decode_boundary(r)?);
        }
        // An index with one level is empty, and is only written to make way for what follows it.
        if !self.has_meta_shards() && self.index != Index::default() {
            return Err(DecodeError::Invalid("version of the index"));
        }
        Ok(())
    }
}

fn encode_boundary((bucket, position): &Boundary, out: &mut Writer) {
    out.u16(*bucket);
    out.blob(position);
}

fn decode_boundary(reader: &mut Reader) -> Result<Boundary, DecodeError> {
    Ok((reader.u16()?, reader.blob()?))
}
