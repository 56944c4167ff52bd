//! Which of this node's connections have subscribed to what.

use crate::core::subscribers::Count;
use api::channel::{Ask, Counts, Heard, Kind, Message, Subscribed, Told};
use base::{Bytes, ConnId};
use state::keyspace::glob;
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of names that one node lists.
const NAMES_BYTES_MAX: usize = 4 << 20;

/// Which connection subscribed to what.
#[derive(Debug, Default)]
pub struct Channels {
    /// By kind and name.
    wanted: BTreeMap<(Kind, Bytes), BTreeSet<ConnId>>,
    conns: BTreeMap<ConnId, Conn>,
    /// The names whose number of subscribers has changed since [`Channels::take_changes`].
    changed: BTreeSet<(Kind, Bytes)>,
}

#[derive(Debug, Default)]
struct Conn {
    names: BTreeSet<(Kind, Bytes)>,
    counts: Counts,
    /// The request by which it subscribed last: what it hears comes after the answer to it.
    after: u64,
}

impl Channels {
    /// A connection subscribes, by its request number `seq`.
    pub fn subscribe(&mut self, id: ConnId, seq: u64, kind: Kind, names: Vec<Bytes>) -> Subscribed {
        let conn = self.conns.entry(id).or_default();
        conn.after = seq;
        let mut steps = Vec::with_capacity(names.len());
        for name in names {
            // A copy: a short name must not keep its request's bytes.
            let place = (kind, Bytes::copy_from_slice(&name));
            if conn.names.insert(place.clone()) {
                self.changed.insert(place.clone());
                self.wanted.entry(place).or_default().insert(id);
                *conn.counts.of(kind) += 1;
            }
            steps.push((Some(name), conn.counts.told(kind)));
        }
        Subscribed { steps, all: conn.counts }
    }

    /// A connection does not want to hear these any more, or, without names, none of this kind.
    pub fn unsubscribe(&mut self, id: ConnId, kind: Kind, names: Vec<Bytes>) -> Subscribed {
        let names = match names.is_empty() {
            true => self.names_of(id, kind),
            false => names,
        };
        let mut steps = Vec::with_capacity(names.len().max(1));
        if names.is_empty() {
            steps.push((None, self.counts(id).told(kind)));
        }
        for name in names {
            self.forget(id, (kind, name.clone()));
            steps.push((Some(name), self.counts(id).told(kind)));
        }
        Subscribed { steps, all: self.counts(id) }
    }

    fn counts(&self, id: ConnId) -> Counts {
        self.conns.get(&id).map(|conn| conn.counts).unwrap_or_default()
    }

    fn names_of(&self, id: ConnId, kind: Kind) -> Vec<Bytes> {
        let names = self.conns.get(&id).into_iter().flat_map(|conn| &conn.names);
        names.filter(|(of, _)| *of == kind).map(|(_, name)| name.clone()).collect()
    }

    fn forget(&mut self, id: ConnId, place: (Kind, Bytes)) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        if !conn.names.remove(&place) {
            return;
        }
        *conn.counts.of(place.0) -= 1;
        if conn.names.is_empty() {
            self.conns.remove(&id);
        }
        if let Some(conns) = self.wanted.get_mut(&place) {
            conns.remove(&id);
            if conns.is_empty() {
                self.wanted.remove(&place);
            }
        }
        self.changed.insert(place);
    }

    /// The numbers of subscribers that have changed since the last call.
    pub(super) fn take_changes(&mut self) -> Vec<Count> {
        let count = |place: (Kind, Bytes)| {
            let count = self.wanted.get(&place).map_or(0, BTreeSet::len);
            (place.0, place.1, count as u64)
        };
        std::mem::take(&mut self.changed).into_iter().map(count).collect()
    }

    /// A connection hears nothing any more.
    pub fn leave(&mut self, id: ConnId) {
        let names = self.conns.get(&id).map(|conn| conn.names.clone()).unwrap_or_default();
        for place in names {
            self.forget(id, place);
        }
    }

    /// Answers for the connections here. Who hears something is handed to `tell`, with the number of the
    /// request after whose answer it comes.
    pub fn ask(&self, ask: &Ask, tell: impl FnMut(ConnId, u64, Told)) -> Heard {
        match ask {
            Ask::Publish(message) => Heard::By(self.publish(message, tell)),
            Ask::Names(kind, pattern) => Heard::Names(self.names(*kind, pattern.as_ref())),
            Ask::Counts(kind, names) => {
                let count = |name: &Bytes| {
                    self.wanted.get(&(*kind, name.clone())).map_or(0, |conns| conns.len() as u64)
                };
                Heard::Counts(names.iter().map(count).collect())
            }
            // The node itself has heard.
            Ask::Events(..) | Ask::Trace(_) | Ask::Leaderless | Ask::TakeOver(_) => Heard::By(0),
        }
    }

    fn publish(&self, message: &Message, mut tell: impl FnMut(ConnId, u64, Told)) -> u64 {
        let mut heard = 0;
        let mut tell_all = |conns: &BTreeSet<ConnId>, pattern: Option<&Bytes>| {
            for conn in conns {
                let told = Told { pattern: pattern.cloned(), message: message.clone() };
                tell(*conn, self.conns[conn].after, told);
            }
            heard += conns.len() as u64;
        };
        let kind = if message.sharded { Kind::Sharded } else { Kind::Channel };
        if let Some(conns) = self.wanted.get(&(kind, message.channel.clone())) {
            tell_all(conns, None);
        }
        if !message.sharded {
            for ((_, pattern), conns) in self.of_kind(Kind::Pattern) {
                if glob::matches(pattern, &message.channel) {
                    tell_all(conns, Some(pattern));
                }
            }
        }
        heard
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (&(Kind, Bytes), &BTreeSet<ConnId>)> {
        self.wanted.range((kind, Bytes::new())..).take_while(move |((of, _), _)| *of == kind)
    }

    fn names(&self, kind: Kind, pattern: Option<&Bytes>) -> BTreeSet<Bytes> {
        let names = self.of_kind(kind).map(|((_, name), _)| name);
        let fits = |name: &&Bytes| pattern.is_none_or(|pattern| glob::matches(pattern, name));
        let mut bytes = 0;
        let room = |name: &&Bytes| {
            bytes += 16 + name.len();
            bytes <= NAMES_BYTES_MAX
        };
        names.filter(fits).take_while(room).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ConnId = ConnId(1);
    const B: ConnId = ConnId(2);

    fn text(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn names(names: &[&str]) -> Vec<Bytes> {
        names.iter().map(|name| text(name)).collect()
    }

    /// Who hears a message, after which request, by which pattern.
    fn said(channels: &Channels, sharded: bool, channel: &str) -> Vec<(ConnId, u64, String)> {
        let message = Message { sharded, channel: text(channel), text: text("x") };
        let mut told = Vec::new();
        let heard = channels.ask(&Ask::Publish(message), |conn, after, it| {
            let pattern = it.pattern.unwrap_or_default();
            told.push((conn, after, String::from_utf8_lossy(&pattern).into_owned()));
        });
        assert_eq!(heard, Heard::By(told.len() as u64));
        told
    }

    fn counts(subscribed: Subscribed) -> Vec<usize> {
        subscribed.steps.into_iter().map(|(_, count)| count).collect()
    }

    #[test]
    fn a_message_reaches_channels_first_and_then_the_patterns_that_match() {
        let mut channels = Channels::default();
        assert_eq!(counts(channels.subscribe(A, 3, Kind::Channel, names(&["n.1", "n.1"]))), [1, 1]);
        assert_eq!(counts(channels.subscribe(A, 4, Kind::Pattern, names(&["n.*", "x*"]))), [2, 3]);
        channels.subscribe(B, 9, Kind::Pattern, names(&["*"]));
        let pattern = |pattern: &str| pattern.to_owned();
        let told = [(A, 4, pattern("")), (B, 9, pattern("*")), (A, 4, pattern("n.*"))];
        assert_eq!(said(&channels, false, "n.1"), told);
        assert_eq!(said(&channels, false, "m"), [(B, 9, pattern("*"))]);
        assert_eq!(said(&channels, true, "n.1"), []);
    }

    #[test]
    fn sharded_channels_are_others_and_counted_by_themselves() {
        let mut channels = Channels::default();
        channels.subscribe(A, 1, Kind::Channel, names(&["c"]));
        let subscribed = channels.subscribe(A, 2, Kind::Sharded, names(&["c"]));
        assert_eq!(subscribed.all, Counts { channels: 1, patterns: 0, sharded: 1 });
        assert_eq!(counts(subscribed), [1]);
        assert_eq!(said(&channels, true, "c").len(), 1);
        let ask = Ask::Names(Kind::Sharded, None);
        let listed = channels.ask(&ask, |_, _, _| {});
        assert_eq!(listed, Heard::Names(names(&["c"]).into_iter().collect()));
    }

    #[test]
    fn whoever_unsubscribes_or_leaves_is_forgotten() {
        let mut channels = Channels::default();
        assert_eq!(counts(channels.unsubscribe(A, Kind::Channel, Vec::new())), [0]);
        channels.subscribe(A, 1, Kind::Channel, names(&["a", "b"]));
        channels.subscribe(A, 2, Kind::Pattern, names(&["p"]));
        assert_eq!(counts(channels.unsubscribe(A, Kind::Channel, names(&["z", "a"]))), [3, 2]);
        let left = channels.unsubscribe(A, Kind::Channel, Vec::new());
        assert_eq!(left.all, Counts { patterns: 1, ..Counts::default() });
        assert_eq!(left.steps, [(Some(text("b")), 1)]);
        channels.subscribe(B, 1, Kind::Pattern, names(&["p"]));
        channels.leave(A);
        assert_eq!(said(&channels, false, "p").len(), 1);
        channels.leave(B);
        assert!(channels.conns.is_empty() && channels.wanted.is_empty());
    }
}
