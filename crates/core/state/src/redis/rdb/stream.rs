//! Streams: nodes of up to a hundred entries, each a listpack under its first id, then the groups.

use super::packed::{Pack, listpack};
use super::source::{Source, many};
use super::{Broken, Group, Id, Read, Stream, write_length, write_string};
use crate::keyspace::number::parse_integer;
use base::Bytes;

/// An entry was deleted; an entry has the fields of the first one of its node.
const DELETED: i64 = 1;
const SAME_FIELDS: i64 = 2;

/// The consumer of pending entries that have none.
const NOBODY: Bytes = Bytes::from_static(b"nacked");

fn id_of(name: &[u8]) -> Read<Id> {
    let name: [u8; 16] = name.try_into().map_err(|_| Broken("an id that is not 16 bytes long"))?;
    let bits = u128::from_be_bytes(name);
    Ok(((bits >> 64) as u64, bits as u64))
}

fn id(source: &mut impl Source) -> Read<Id> {
    Ok((source.length()?, source.length()?))
}

/// The entries of the next node.
pub(super) fn node(source: &mut impl Source, entries: &mut Vec<(Id, Vec<Bytes>)>) -> Read<()> {
    let first = id_of(&source.string()?)?;
    read_node(first, listpack(source.string()?)?, entries)
}

/// What stands behind the nodes; so many entries were in them.
pub(super) fn rest(kind: u8, entries: u64, source: &mut impl Source) -> Read<Stream> {
    let length = source.length()?;
    if length != entries {
        return Err(Broken("a stream with a wrong length"));
    }
    let last = id(source)?;
    let (deleted, added) = match kind {
        15 => ((0, 0), length),
        _ => {
            id(source)?;
            (id(source)?, source.length()?)
        }
    };
    let groups = many(source, |it| group(kind, it))?;
    if kind >= 26 {
        skip_producers(source)?;
    }
    Ok(Stream { entries: Vec::new(), last, deleted, added, groups })
}

/// Reads past the ids by which Redis 8.6 recognises an XADD that is repeated.
fn skip_producers(source: &mut impl Source) -> Read<()> {
    let _duration_and_size = (source.length()?, source.length()?);
    many(source, |it| {
        it.string()?;
        many(it, |it| it.string().and_then(|_| id(it).map(drop))).map(drop)
    })?;
    let _added_and_duplicates = (source.length()?, source.length()?);
    Ok(())
}

/// The entries of a node: its first id, then a listpack of counts, common fields and entries.
fn read_node(first: Id, elements: Vec<Bytes>, entries: &mut Vec<(Id, Vec<Bytes>)>) -> Read<()> {
    const SHORT: Broken = Broken("a part of a stream ends too early");
    let mut rest = elements.into_iter();
    let number = |rest: &mut std::vec::IntoIter<Bytes>| -> Read<i64> {
        let text = rest.next().ok_or(SHORT)?;
        parse_integer(&text).ok_or(Broken("a part of a stream is not a number"))
    };
    let all = number(&mut rest)?.checked_add(number(&mut rest)?).ok_or(SHORT)?;
    let common = usize::try_from(number(&mut rest)?).map_err(|_| SHORT)?;
    let common: Vec<Bytes> = rest.by_ref().take(common).collect();
    number(&mut rest)?;
    for _ in 0..all {
        let flags = number(&mut rest)?;
        let id = (
            first.0.wrapping_add(number(&mut rest)? as u64),
            first.1.wrapping_add(number(&mut rest)? as u64),
        );
        let mut fields = Vec::new();
        if flags & SAME_FIELDS != 0 {
            for field in &common {
                fields.extend([field.clone(), rest.next().ok_or(SHORT)?]);
            }
        } else {
            for _ in 0..number(&mut rest)? {
                fields.extend([rest.next().ok_or(SHORT)?, rest.next().ok_or(SHORT)?]);
            }
        }
        number(&mut rest)?;
        if flags & DELETED == 0 {
            entries.push((id, fields));
        }
    }
    Ok(())
}

fn group(kind: u8, source: &mut impl Source) -> Read<Group> {
    let (name, last) = (source.string()?, id(source)?);
    let read = if kind == 15 { None } else { Some(source.length()?) };
    let all = many(source, |it| Ok((id_of(&it.take(16)?)?, it.little(8)?, it.length()?)))?;
    let mut owners = std::collections::BTreeMap::new();
    let mut consumers = many(source, |it| {
        let (name, seen) = (it.string()?, it.little(8)?);
        if kind >= 21 {
            it.little(8)?;
        }
        for id in many(it, |it| id_of(&it.take(16)?))? {
            owners.insert(id, name.clone());
        }
        Ok((name, seen))
    })?;
    // Redis 8.8 has pending entries that XNACK took from their consumers. Here every pending entry
    // has a consumer, so they get one, from which XAUTOCLAIM takes them as it would in Redis.
    let released = if kind >= 27 { many(source, |it| id_of(&it.take(16)?))? } else { Vec::new() };
    if !released.is_empty() && consumers.iter().all(|(name, _)| *name != NOBODY) {
        consumers.push((NOBODY, 0));
    }
    owners.extend(released.into_iter().map(|id| (id, NOBODY)));
    let owner = |(id, at_ms, times): (Id, u64, u64)| {
        let owner = owners.get(&id).ok_or(Broken("a pending entry without a consumer"))?;
        Ok((id, owner.clone(), at_ms, times))
    };
    let pending = all.into_iter().map(owner).collect::<Read<_>>()?;
    Ok(Group { name, last, read: read.filter(|read| *read <= i64::MAX as u64), consumers, pending })
}

fn write_id(id: Id, out: &mut Vec<u8>) {
    write_length(id.0, out);
    write_length(id.1, out);
}

fn raw_id(id: Id) -> [u8; 16] {
    (u128::from(id.0) << 64 | u128::from(id.1)).to_be_bytes()
}

/// Writes a stream as Redis 7.0 does.
pub(super) fn write(stream: &Stream, out: &mut Vec<u8>) {
    // Nodes as Redis makes them: up to 100 entries and about 4 KiB.
    let mut nodes: Vec<&[(Id, Vec<Bytes>)]> = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (at, (_, fields)) in stream.entries.iter().enumerate() {
        let size: usize = fields.iter().map(|field| 2 + field.len()).sum();
        if at > start && (at - start >= 100 || bytes + size > 4000) {
            nodes.push(&stream.entries[start..at]);
            (start, bytes) = (at, 0);
        }
        bytes += size;
    }
    if start < stream.entries.len() {
        nodes.push(&stream.entries[start..]);
    }
    write_length(nodes.len() as u64, out);
    for node in nodes {
        let (first, fields) = &node[0];
        let names: Vec<&Bytes> = fields.iter().step_by(2).collect();
        let mut pack = Pack::default();
        pack.number(node.len() as i64);
        pack.number(0);
        pack.number(names.len() as i64);
        names.iter().for_each(|name| pack.text(name));
        pack.number(0);
        for (id, fields) in node {
            let same = fields.iter().step_by(2).eq(names.iter().copied());
            pack.number(if same { SAME_FIELDS } else { 0 });
            pack.number(id.0.wrapping_sub(first.0) as i64);
            pack.number(id.1.wrapping_sub(first.1) as i64);
            let before = pack.count;
            if same {
                fields.iter().skip(1).step_by(2).for_each(|value| pack.text(value));
            } else {
                pack.number(fields.len() as i64 / 2);
                fields.iter().for_each(|part| pack.text(part));
            }
            pack.number((pack.count - before + 3) as i64);
        }
        write_length(16, out);
        out.extend(raw_id(*first));
        let pack = pack.finish();
        write_length(pack.len() as u64, out);
        out.extend(pack);
    }
    write_length(stream.entries.len() as u64, out);
    write_id(stream.last, out);
    write_id(stream.entries.first().map_or((0, 0), |(id, _)| *id), out);
    write_id(stream.deleted, out);
    write_length(stream.added, out);
    write_length(stream.groups.len() as u64, out);
    for group in &stream.groups {
        write_group(group, out);
    }
}

fn write_group(group: &Group, out: &mut Vec<u8>) {
    write_string(&group.name, out);
    write_id(group.last, out);
    write_length(group.read.unwrap_or(u64::MAX), out);
    write_length(group.pending.len() as u64, out);
    for (id, _, at_ms, times) in &group.pending {
        out.extend(raw_id(*id));
        out.extend(at_ms.to_le_bytes());
        write_length(*times, out);
    }
    write_length(group.consumers.len() as u64, out);
    for (name, seen_ms) in &group.consumers {
        write_string(name, out);
        out.extend(seen_ms.to_le_bytes());
        let own = group.pending.iter().filter(|(_, owner, ..)| owner == name);
        let own: Vec<Id> = own.map(|(id, ..)| *id).collect();
        write_length(own.len() as u64, out);
        own.into_iter().for_each(|id| out.extend(raw_id(id)));
    }
}
