//! A collection in memory, and its encoding in the row of its key.
//!
//! The elements are in [B+ trees](super::btree). A small collection is stored whole in its key's row. One
//! that outgrows the row gets pages in rows of their own, and never becomes small again.
//!
//! ```text
//! small   form u8 | [streams: state blob, second tree blob] | first tree
//! large   form u8 | next orphan check in ms u64 | value ID: slot u64, number u64
//!         | next page varint | count varint | second count varint | state blob
//! ```
//!
//! A bit of the form says whether a large value may have a [journal](super::journal).
//!
//! A hash with fields that expire is stored like a stream, and ends with a [`Trailer`].
//!
//! Page 0 is the root of the first tree, and page 1 that of the second. A large sorted set uses the second
//! tree to find a member's score. There, and in large hashes and sets, names begin with a hash of the
//! element, so that a `SCAN` cursor is a position in the tree. Small collections keep the order that Redis
//! would show.

use super::btree::Tree;
use super::journal::EditJournal;
use super::page::{Entry, Form};
use crate::keyspace::Bucket;
use crate::keyspace::row::trailer::{HAS_TRAILER, Trailer};
use crate::keyspace::row::{Kind, LARGE, LargeValue, MAY_HAVE_JOURNAL, Row};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// Redis would have left its compact encoding.
const WIDE: u8 = 1 << 1;

/// The elements of one key.
pub(crate) struct Collection {
    pub(crate) kind: Kind,
    /// Redis would have left its compact encoding.
    pub(crate) wide: bool,
    /// What a stream knows beside its entries.
    pub(crate) state: Bytes,
    pub(crate) state_before: Bytes,
    /// When the fields of a hash expire, if some do.
    pub(crate) trailer: Option<Trailer>,
    pub(crate) end: Option<u64>,
    pub(crate) large: Option<LargeValue>,
    /// Whether it had a journal when it was last changed.
    pub(crate) may_have_journal: bool,
    /// That journal, once it has been read.
    pub(crate) journal: Option<EditJournal>,
    pub(crate) first: Tree,
    pub(crate) second: Tree,
    /// The key's slot.
    pub(crate) slot: u64,
}

fn forms(kind: Kind) -> (Form, Form) {
    match kind {
        Kind::List | Kind::String => (Form::Values, Form::Both),
        Kind::Set | Kind::SortedSet => (Form::Names, Form::Both),
        Kind::Hash | Kind::Stream => (Form::Both, Form::Both),
    }
}

/// The encoding that Redis would name for a collection.
pub(crate) fn encoding(row: &Row) -> &'static str {
    /// Elements, and bytes of one, up to which Redis keeps a set or a list in one listpack.
    const PACKED_MAX: (u64, usize) = (128, 64);
    let of = Collection::decode(row.clone()).unwrap_or_else(|error| panic!("a value: {error}"));
    let is_short = of.is_small() && of.len() <= PACKED_MAX.0;
    match (of.kind, of.wide) {
        (Kind::String, _) => "raw",
        (Kind::Stream, _) => "stream",
        (Kind::List, _) if is_short => "listpack",
        (Kind::List, _) => "quicklist",
        (Kind::Set, false) => "intset",
        (Kind::Set, true) if is_short && of.names().all(|it| it.len() <= PACKED_MAX.1) => {
            "listpack"
        }
        (Kind::Hash, false) if of.trailer.is_some() => "listpackex",
        (Kind::Hash | Kind::SortedSet, false) => "listpack",
        (Kind::SortedSet, true) => "skiplist",
        (Kind::Hash | Kind::Set, true) => "hashtable",
    }
}

impl Collection {
    pub(crate) fn new(kind: Kind, end: Option<u64>) -> Collection {
        let (first, second) = forms(kind);
        Collection::of(kind, end, Tree::new(first, 0), Tree::new(second, 1))
    }

    fn of(kind: Kind, end: Option<u64>, first: Tree, second: Tree) -> Collection {
        let (state, state_before) = (Bytes::new(), Bytes::new());
        Collection {
            kind,
            wide: false,
            state,
            state_before,
            trailer: None,
            end,
            large: None,
            may_have_journal: false,
            journal: None,
            first,
            second,
            slot: 0,
        }
    }

    pub(crate) fn decode(row: Row) -> Result<Collection, DecodeError> {
        let (first, second) = forms(row.kind);
        let unread = (Tree::kept(first, 0, 0), Tree::kept(second, 1, 0));
        let mut of = Collection::of(row.kind, row.key_expiry(), unread.0, unread.1);
        of.trailer = Trailer::of(row.kind, &row.value);
        let body_bytes = row.value.len() - of.trailer.map_or(0, |_| Trailer::BYTES);
        let mut value = row.value;
        value.truncate(body_bytes);
        let mut reader = Reader::new(value);
        let form = reader.u8()?;
        of.wide = form & WIDE != 0;
        of.may_have_journal = form & MAY_HAVE_JOURNAL != 0;
        if form & LARGE == 0 {
            of.second = if of.kind == Kind::Stream || of.trailer.is_some() {
                of.state = reader.blob()?;
                Tree::read_whole(second, 1, reader.blob()?)?
            } else {
                Tree::new(second, 1)
            };
            of.first = Tree::read_whole(first, 0, reader.rest())?;
        } else {
            of.large = Some(LargeValue::read(&mut reader)?);
            of.first = Tree::kept(first, 0, reader.varint()?);
            of.second = Tree::kept(second, 1, reader.varint()?);
            of.state = reader.blob()?;
        }
        of.state_before = of.state.clone();
        Ok(of)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(64 + self.first.bytes());
        let wide = if self.wide { WIDE } else { 0 };
        let form = wide | self.trailer.map_or(0, |_| HAS_TRAILER);
        if let Some(large) = &self.large {
            out.u8(form | LARGE | if self.may_have_journal { MAY_HAVE_JOURNAL } else { 0 });
            large.write(&mut out);
            out.varint(self.first.len());
            out.varint(self.second.len());
            out.blob(&self.state);
        } else {
            out.u8(form);
            if self.kind == Kind::Stream || self.trailer.is_some() {
                out.blob(&self.state);
                let mut second = Writer::new();
                self.second.write_whole(&mut second);
                out.blob(&second.finish());
            }
            self.first.write_whole(&mut out);
        }
        if let Some(trailer) = self.trailer {
            out.raw(&trailer.encode());
        }
        out.finish()
    }

    /// The expiry that was set for the key.
    pub(crate) fn key_expiry(&self) -> Option<u64> {
        self.end
    }

    /// How many entries the second tree has.
    pub(crate) fn second_len(&self) -> u64 {
        self.second.len()
    }

    pub(crate) fn len(&self) -> u64 {
        self.first.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.first.len() == 0
    }

    pub(crate) fn is_small(&self) -> bool {
        self.large.is_none()
    }

    /// All elements of a small value.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        self.first.entries()
    }

    /// The names of a small value's elements.
    pub(crate) fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.first.names()
    }
}

/// Values that commands of a batch have left open. The next one on the same key need not read it again, and
/// what many of them change is written once.
#[derive(Default)]
pub(crate) struct OpenCollections {
    pub(crate) used: bool,
    pub(crate) values: Vec<(Bucket, Bytes, Collection)>,
    /// A command has one in its hands that others have changed.
    pub(crate) taken: bool,
    /// One was taken and never came back.
    lost: bool,
}

impl OpenCollections {
    /// For a batch whose events nobody wants to hear: those would be told of each command.
    pub(crate) fn new(used: bool) -> OpenCollections {
        OpenCollections { used, ..OpenCollections::default() }
    }

    pub(crate) fn take(&mut self, bucket: Bucket, key: &[u8]) -> Option<Collection> {
        let is_it = |(of, known, _): &(Bucket, Bytes, Collection)| *of == bucket && known == key;
        let at = self.values.iter().position(is_it)?;
        Some(self.values.swap_remove(at).2)
    }

    /// A command has ended. One that met an error has dropped what it had taken.
    pub(crate) fn end_command(&mut self) {
        self.lost |= std::mem::take(&mut self.taken);
    }

    /// Whether the batch has to run again without open collections.
    pub(crate) fn has_lost(&self) -> bool {
        self.lost
    }
}
