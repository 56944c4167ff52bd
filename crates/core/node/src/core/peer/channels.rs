//! What nodes ask each other about channels, as bytes.

use crate::core::subscribers::Count;
use api::channel::{Ask, Heard, Kind, Message};
use api::recover::{Copy, TakeOver};
use api::trace::Span;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use state::keyspace::events::Events;

fn encode_kind(kind: Kind, out: &mut Writer) {
    out.u8(match kind {
        Kind::Channel => 0,
        Kind::Pattern => 1,
        Kind::Sharded => 2,
    });
}

fn decode_kind(r: &mut Reader) -> Result<Kind, DecodeError> {
    Ok(match r.u8()? {
        0 => Kind::Channel,
        1 => Kind::Pattern,
        2 => Kind::Sharded,
        seen => return Err(DecodeError::unknown("kind of a channel", seen)),
    })
}

pub(super) fn encode_counts(counts: &[Count], out: &mut Writer) {
    out.u32(counts.len() as u32);
    for (kind, name, count) in counts {
        encode_kind(*kind, out);
        out.bytes(name);
        out.varint(*count);
    }
}

pub(super) fn decode_counts(r: &mut Reader) -> Result<Vec<Count>, DecodeError> {
    (0..r.count(6)?).map(|_| Ok((decode_kind(r)?, r.bytes()?, r.varint()?))).collect()
}

fn encode_names<'a>(names: impl ExactSizeIterator<Item = &'a Bytes>, out: &mut Writer) {
    out.u32(names.len() as u32);
    names.for_each(|name| out.bytes(name));
}

fn decode_names<T: FromIterator<Bytes>>(r: &mut Reader) -> Result<T, DecodeError> {
    let count = r.count(4)?;
    (0..count).map(|_| r.bytes()).collect()
}

/// Writes a question.
pub(crate) fn encode_ask(ask: &Ask, out: &mut Writer) {
    match ask {
        Ask::Publish(message) => {
            out.u8(1);
            out.bool(message.sharded);
            out.bytes(&message.channel);
            out.bytes(&message.text);
        }
        Ask::Names(kind, pattern) => {
            out.u8(2);
            encode_kind(*kind, out);
            out.option(pattern.as_ref(), |out, pattern| out.bytes(pattern));
        }
        Ask::Counts(kind, names) => {
            out.u8(3);
            encode_kind(*kind, out);
            encode_names(names.iter(), out);
        }
        Ask::Events(events, at_ms) => {
            out.u8(4);
            out.u16(events.0);
            out.u64(*at_ms);
        }
        Ask::Trace(trace) => {
            out.u8(5);
            out.u128(*trace);
        }
        Ask::Leaderless => out.u8(6),
        Ask::TakeOver(order) => {
            out.u8(7);
            order.encode(out);
        }
    }
}

/// The inverse of [`encode_ask`].
pub(crate) fn decode_ask(r: &mut Reader) -> Result<Ask, DecodeError> {
    Ok(match r.u8()? {
        1 => Ask::Publish(Message { sharded: r.bool()?, channel: r.bytes()?, text: r.bytes()? }),
        2 => Ask::Names(decode_kind(r)?, r.option(Reader::bytes)?),
        3 => Ask::Counts(decode_kind(r)?, decode_names(r)?),
        4 => Ask::Events(Events(r.u16()?), r.u64()?),
        5 => Ask::Trace(r.u128()?),
        6 => Ask::Leaderless,
        7 => Ask::TakeOver(TakeOver::decode(r)?),
        seen => return Err(DecodeError::unknown("question about channels", seen)),
    })
}

/// Writes an answer.
pub(crate) fn encode_heard(heard: &Heard, out: &mut Writer) {
    match heard {
        Heard::By(count) => {
            out.u8(1);
            out.u64(*count);
        }
        Heard::Names(names) => {
            out.u8(2);
            encode_names(names.iter(), out);
        }
        Heard::Counts(counts) => {
            out.u8(3);
            out.u32(counts.len() as u32);
            counts.iter().for_each(|count| out.u64(*count));
        }
        Heard::Spans(spans) => {
            out.u8(4);
            out.u32(spans.len() as u32);
            spans.iter().for_each(|span| span.encode(out));
        }
        Heard::Leaderless(copies) => {
            out.u8(5);
            out.u32(copies.len() as u32);
            copies.iter().for_each(|copy| copy.encode(out));
        }
    }
}

/// The inverse of [`encode_heard`].
pub(crate) fn decode_heard(r: &mut Reader) -> Result<Heard, DecodeError> {
    Ok(match r.u8()? {
        1 => Heard::By(r.u64()?),
        2 => Heard::Names(decode_names(r)?),
        3 => {
            let count = r.count(8)?;
            Heard::Counts((0..count).map(|_| r.u64()).collect::<Result<_, _>>()?)
        }
        4 => {
            let count = r.count(Span::BYTES_MIN)?;
            Heard::Spans((0..count).map(|_| Span::decode(r)).collect::<Result<_, _>>()?)
        }
        5 => {
            let count = r.count(Copy::BYTES_MIN)?;
            Heard::Leaderless((0..count).map(|_| Copy::decode(r)).collect::<Result<_, _>>()?)
        }
        seen => return Err(DecodeError::unknown("answer about channels", seen)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::recover::Survivor;
    use base::{Index, Membership, NodeId, ReplicaId, ShardId, Stamp, Term};
    use state::ShardKind;

    #[test]
    fn questions_and_answers_are_read_back() {
        let name = Bytes::from_static(b"n");
        let (shard, replica, others) = (ShardId(1), ReplicaId(2), vec![ReplicaId(5)]);
        let heir = Survivor { shard, replica, term: Term(3), last: Index(4), others };
        let message = Message { sharded: true, channel: name.clone(), text: Bytes::new() };
        let asks = [
            Ask::Publish(message),
            Ask::Names(Kind::Pattern, None),
            Ask::Names(Kind::Channel, Some(name.clone())),
            Ask::Counts(Kind::Sharded, vec![name.clone(), Bytes::new()]),
            Ask::Events(Events(5), 7),
            Ask::Trace(u128::MAX - 3),
            Ask::Leaderless,
            Ask::TakeOver(TakeOver { lost: vec![NodeId(2)], heirs: vec![heir] }),
        ];
        for ask in asks {
            let mut out = Writer::new();
            encode_ask(&ask, &mut out);
            assert_eq!(decode_ask(&mut Reader::new(out.finish())), Ok(ask));
        }
        let spans = Heard::Spans(Vec::new());
        let copy = Copy {
            shard,
            kind: ShardKind::Tree,
            node: NodeId(1),
            replica,
            leads: true,
            term: Term(3),
            last: Index(4),
            stamp: Stamp(5),
            membership: Membership::default(),
        };
        let copies = Heard::Leaderless(vec![copy]);
        let names = Heard::Names([name].into());
        for heard in [Heard::By(7), names, Heard::Counts(vec![0, 9]), spans, copies] {
            let mut out = Writer::new();
            encode_heard(&heard, &mut out);
            assert_eq!(decode_heard(&mut Reader::new(out.finish())), Ok(heard));
        }
    }
}
