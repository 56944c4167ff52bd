//! Streams as Redis writes them, for DUMP and RESTORE.

use super::{Group, Id, Pending, fields, of_group, of_pending, parts, read};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::redis::collection::Side::First;
use crate::redis::{Call, rdb};
use base::Bytes;
use base::codec::{Reader, Writer};

impl Call<'_, '_> {
    /// So many entries of a stream from a place on, for DUMP. Its groups come with the first.
    pub(in crate::redis) fn dump_stream(
        &mut self,
        key: &[u8],
        (from, count): (u64, u64),
    ) -> Result<rdb::Stream, CommandError> {
        let mut stream = self.stream(key)?;
        let plain = |id: Id| (id.0, id.1);
        let bytes = |value| {
            fields(value).into_iter().map(|field| match field {
                Answer::Bytes(field) => field,
                other => panic!("field of a stream: {other:?}"),
            })
        };
        let entries = stream.of.range(self, First, from, count)?.into_iter();
        let entries =
            entries.map(|(id, value)| (plain(Id::of_name(&id)), bytes(value).collect())).collect();
        let mut groups = Vec::new();
        let records = if from == 0 { stream.records(self, b"G")? } else { Vec::new() };
        for (name, value) in records {
            let group = of_group(value);
            let consumers = stream.records(self, &parts(b'C', &[&name], b""))?.into_iter();
            let consumers = consumers.map(|(name, seen)| (name, read(seen, Reader::u64))).collect();
            let pending = stream.records(self, &parts(b'P', &[&name], b""))?.into_iter();
            let pending = pending.map(|(id, value)| {
                let of = of_pending(value);
                (plain(Id::of_name(&id)), of.consumer, of.at_ms, of.times)
            });
            let (last, pending) = (plain(group.last), pending.collect());
            groups.push(rdb::Group { name, last, read: group.read, consumers, pending });
        }
        let (last, deleted) = (plain(stream.last), plain(stream.deleted));
        Ok(rdb::Stream { entries, last, deleted, added: stream.added, groups })
    }

    /// The key, which does not exist, is this stream now.
    pub(in crate::redis) fn restore_stream(
        &mut self,
        key: &[u8],
        from: rdb::Stream,
    ) -> Result<(), CommandError> {
        let mut stream = self.stream(key)?;
        let id = |id: rdb::Id| Id(id.0, id.1);
        for (at, (name, fields)) in from.entries.into_iter().enumerate() {
            let mut value = Writer::new();
            fields.iter().for_each(|field| value.blob(field));
            let name = Bytes::copy_from_slice(&id(name).name());
            if stream.of.find(self, First, &name)? != (at as u64, None) {
                return Err("ERR Bad data format".into());
            }
            stream.of.insert(self, First, at as u64, (name, value.finish()))?;
        }
        (stream.last, stream.deleted, stream.added) = (id(from.last), id(from.deleted), from.added);
        for group in from.groups {
            let name = &group.name;
            stream.keep_group(self, name, Group { last: id(group.last), read: group.read })?;
            for (consumer, seen) in group.consumers {
                let seen = Bytes::copy_from_slice(&seen.to_le_bytes());
                stream.keep(self, parts(b'C', &[name], &consumer), seen)?;
            }
            for (at, consumer, at_ms, times) in group.pending {
                stream.deliver(self, name, id(at), &Pending { consumer, at_ms, times })?;
            }
        }
        self.keep_stream(key, stream);
        Ok(())
    }
}
