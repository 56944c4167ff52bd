//! Values as the commands that make them: for those that are too large for one request, and for
//! programs that read commands.

use base::Bytes;
use state::redis::rdb::{Group, Id, Stream, Value};
use std::collections::BTreeSet;

/// Bytes and words of one command, about.
const PIECE_BYTES: usize = 512 << 10;
const PIECE_WORDS: usize = 1_000;

/// A command.
pub type Words = Vec<Bytes>;

/// The commands that create a whole value.
///
/// A consumer group can have a pending entry whose message is gone, but no command creates one. Such a
/// message is therefore added as a placeholder, claimed, and removed again.
pub fn of_whole(key: &Bytes, value: Value) -> Vec<Words> {
    let Value::Stream(mut stream) = value else { return commands(key, value, true) };
    let is_gone = |id: &Id| stream.entries.binary_search_by_key(id, |entry| entry.0).is_err();
    let pending = stream.groups.iter().flat_map(|group| &group.pending).map(|it| it.0);
    let gone: BTreeSet<Id> = pending.filter(is_gone).collect();
    let (first, length) = (stream.entries.first().map(|entry| entry.0), stream.entries.len());
    stream.entries.extend(gone.iter().map(|id| (*id, vec![Bytes::new(), Bytes::new()])));
    stream.entries.sort_by_key(|entry| entry.0);
    let mut found = of_stream(key, *stream, true);
    found.extend(removal(key, gone, first, length));
    found
}

/// The commands that remove the placeholders from a stream with this first real entry and length.
pub fn removal(key: &Bytes, gone: BTreeSet<Id>, first: Option<Id>, length: usize) -> Vec<Words> {
    let mut found = Vec::new();
    // Those at the front are trimmed, since XDEL would change the stream's highest deleted ID.
    let (front, inside): (Vec<Id>, Vec<Id>) =
        gone.into_iter().partition(|id| first.is_none_or(|first| *id < first));
    found.extend(inside.into_iter().map(|id| vec!["XDEL".into(), key.clone(), text(id)]));
    if !front.is_empty() {
        found.push(vec!["XTRIM".into(), key.clone(), "MAXLEN".into(), length.to_string().into()]);
    }
    found
}

/// The commands that add a value, or a slice of one, to what `key` holds. `over`: nothing follows.
pub fn commands(key: &Bytes, value: Value, over: bool) -> Vec<Words> {
    let one = |element: Bytes| vec![element];
    let (name, elements): (_, Vec<Words>) = match value {
        Value::String(text) => return vec![vec!["SET".into(), key.clone(), text]],
        Value::List(all) => ("RPUSH", all.into_iter().map(one).collect()),
        Value::Set(all) => ("SADD", all.into_iter().map(one).collect()),
        Value::Hash(all) => {
            ("HSET", all.into_iter().map(|(name, value)| vec![name, value]).collect())
        }
        Value::SortedSet(all) => {
            let scored = |(member, score): (Bytes, f64)| vec![score.to_string().into(), member];
            ("ZADD", all.into_iter().map(scored).collect())
        }
        Value::ExpiringHash(all) => {
            let pairs = all.iter().map(|(name, value, _)| (name.clone(), value.clone()));
            let mut found = commands(key, Value::Hash(pairs.collect()), over);
            found.extend(all.into_iter().filter_map(|(name, _, expiry_ms)| {
                let (time, one) = (expiry_ms?.to_string().into(), "1".into());
                Some(vec!["HPEXPIREAT".into(), key.clone(), time, "FIELDS".into(), one, name])
            }));
            return found;
        }
        Value::Stream(stream) => return of_stream(key, *stream, over),
    };
    let (mut found, mut bytes): (Vec<Words>, _) = (Vec::new(), 0);
    for element in elements {
        match found.last() {
            Some(last) if bytes < PIECE_BYTES && last.len() < PIECE_WORDS => {}
            _ => {
                found.push(vec![name.into(), key.clone()]);
                bytes = 0;
            }
        }
        bytes += element.iter().map(Bytes::len).sum::<usize>();
        found.last_mut().expect("there is one").extend(element);
    }
    found
}

fn text(id: Id) -> Bytes {
    format!("{}-{}", id.0, id.1).into()
}

/// Entries, and for the last slice of a stream what it knows beside them.
fn of_stream(key: &Bytes, stream: Stream, over: bool) -> Vec<Words> {
    let Stream { entries, last, deleted, added, groups } = stream;
    let command = |name: &'static str| vec![Bytes::from(name), key.clone()];
    let mut found = Vec::new();
    let empty = entries.is_empty();
    for (id, fields) in entries {
        found.push([command("XADD"), vec![text(id)], fields].concat());
    }
    if !over {
        return found;
    }
    if empty {
        // A group that comes and goes leaves the stream behind.
        let made = ["XGROUP", "CREATE"].map(Bytes::from).to_vec();
        let name = Bytes::from("underpin:import");
        found.push([made, vec![key.clone(), name.clone(), "0".into(), "MKSTREAM".into()]].concat());
        found.push(vec!["XGROUP".into(), "DESTROY".into(), key.clone(), name]);
    }
    let facts = ["ENTRIESADDED".into(), added.to_string().into(), "MAXDELETEDID".into()];
    found.push([command("XSETID"), vec![text(last)], facts.to_vec(), vec![text(deleted)]].concat());
    groups.into_iter().for_each(|group| of_group(key, group, &mut found));
    found
}

fn of_group(key: &Bytes, group: Group, found: &mut Vec<Words>) {
    let Group { name, last, read, consumers, pending } = group;
    let about = |verb: &'static str| vec!["XGROUP".into(), verb.into(), key.clone(), name.clone()];
    let read = read.map(|read| vec!["ENTRIESREAD".into(), read.to_string().into()]);
    found.push([about("CREATE"), vec![text(last)], read.unwrap_or_default()].concat());
    for (consumer, _) in consumers {
        found.push([about("CREATECONSUMER"), vec![consumer]].concat());
    }
    for (id, consumer, at_ms, times) in pending {
        let claim =
            vec!["XCLAIM".into(), key.clone(), name.clone(), consumer, "0".into(), text(id)];
        let (at_ms, times) = (at_ms.to_string().into(), times.to_string().into());
        let how = ["TIME".into(), at_ms, "RETRYCOUNT".into(), times, "FORCE".into()];
        found.push([claim, how.to_vec(), vec!["JUSTID".into()]].concat());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_stay_whole_and_in_order() {
        let pair = |n: usize| (Bytes::from(n.to_string()), Bytes::from(vec![0; 10_000]));
        let all: Vec<(Bytes, Bytes)> = (0..200).map(pair).collect();
        let commands = commands(&"k".into(), Value::Hash(all.clone()), true);
        assert!(commands.len() == 4 && commands.iter().all(|words| words.len() % 2 == 0));
        let words = commands.iter().flat_map(|words| words[2..].to_vec());
        let expected = all.into_iter().flat_map(|(name, value)| [name, value]);
        assert!(words.eq(expected));
    }

    #[test]
    fn a_stream_is_made_with_all_that_it_knows() {
        let group = Group {
            name: "g".into(),
            last: (5, 1),
            read: Some(2),
            consumers: vec![("ann".into(), 77)],
            pending: vec![((5, 1), "ann".into(), 76, 3)],
        };
        let entries = vec![((5, 1), vec!["a".into(), "1".into()])];
        let stream = |entries, groups| {
            let (last, deleted) = ((9, 0), (1, 0));
            Value::Stream(Box::new(Stream { entries, last, deleted, added: 4, groups }))
        };
        let shown = |value| {
            let line = |words: &Words| {
                let words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
                words.collect::<Vec<_>>().join(" ")
            };
            commands(&"k".into(), value, true).iter().map(line).collect::<Vec<_>>()
        };
        assert_eq!(
            shown(stream(entries, vec![group])),
            [
                "XADD k 5-1 a 1",
                "XSETID k 9-0 ENTRIESADDED 4 MAXDELETEDID 1-0",
                "XGROUP CREATE k g 5-1 ENTRIESREAD 2",
                "XGROUP CREATECONSUMER k g ann",
                "XCLAIM k g ann 0 5-1 TIME 76 RETRYCOUNT 3 FORCE JUSTID",
            ]
        );
        assert_eq!(
            shown(stream(Vec::new(), Vec::new())),
            [
                "XGROUP CREATE k underpin:import 0 MKSTREAM",
                "XGROUP DESTROY k underpin:import",
                "XSETID k 9-0 ENTRIESADDED 4 MAXDELETEDID 1-0",
            ]
        );
    }
}
