//! One page of a [B+ tree](super::btree), decoded for reading and changing.
//!
//! ```text
//! leaf    00 | entries: length varint, name | length varint, value      one of the two may be left out
//! inner   height u8 | children: page varint, count varint, length varint, first name
//! ```
//!
//! A [journal](super::journal) holds the edits of a page like this:
//!
//! ```text
//! edit    place * 8 + kind varint | if it inserts or sets an entry: name blob, value blob
//! ```
//!
//! A command usually reads a few entries of a page and changes one. The entries therefore stay in the
//! original bytes, the page stores only their offsets, and new entries are kept separately. Encoding
//! copies each unchanged stretch at once. A leaf of a large value is seldom in the processor's cache,
//! so it has few pointers to follow, and none for each entry.

use base::Bytes;
use base::codec::{DecodeError, Writer};
use std::ops::Range;

/// An element: what it is found by, and what is kept under it.
pub(crate) type Entry = (Bytes, Bytes);

/// Which halves the entries of a tree have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Names = 0,
    Values = 1,
    Both = 2,
}

/// Reads lengths out of bytes without taking them apart.
pub(super) struct Places<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Places<'_> {
    pub(super) fn new(bytes: &[u8], at: usize) -> Places<'_> {
        Places { bytes, at }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.at == self.bytes.len()
    }

    #[inline(always)]
    pub(super) fn varint(&mut self) -> Result<u64, DecodeError> {
        let (value, bytes) = match self.bytes[self.at..] {
            [low @ ..128, ..] => (u64::from(low), 1),
            [low, high @ ..128, ..] => (u64::from(low & 127) | u64::from(high) << 7, 2),
            _ => return self.long_varint(),
        };
        self.at += bytes;
        Ok(value)
    }

    fn long_varint(&mut self) -> Result<u64, DecodeError> {
        let (mut value, mut shift) = (0, 0);
        loop {
            let byte = *self.bytes.get(self.at).ok_or(DecodeError::Short { wanted: 1, left: 0 })?;
            self.at += 1;
            value |= u64::from(byte & 127) << shift;
            if byte < 128 {
                return Ok(value);
            }
            shift += 7;
            if shift > 63 {
                return Err(DecodeError::Invalid("a length of a page"));
            }
        }
    }

    /// Where the next byte string lies.
    #[inline(always)]
    pub(super) fn blob(&mut self) -> Result<(u32, u32), DecodeError> {
        let length = self.varint()? as usize;
        let (start, left) = (self.at, self.bytes.len() - self.at);
        if length > left {
            return Err(DecodeError::Short { wanted: length, left });
        }
        self.at += length;
        Ok((start as u32, self.at as u32))
    }
}

/// A list that seldom has to grow while a page's entries are read into it.
fn room_for<T>(page: &[u8]) -> Vec<T> {
    Vec::with_capacity((4 + page.len() / 16).min(128))
}

/// The first eight bytes of a name, followed by zeros. Names whose prefixes differ order as those do.
#[inline(always)]
fn prefix_of(name: &[u8]) -> u64 {
    let short =
        || (name.iter().zip(1..)).fold(0, |all, (it, at)| all | u64::from(*it) << (64 - 8 * at));
    name.first_chunk().map_or_else(short, |bytes| u64::from_be_bytes(*bytes))
}

/// Marks an offset among a leaf's added bytes.
const ADDED: u32 = 1 << 31;
/// From this many added bytes on, a leaf drops those of replaced entries when they are the most.
const ADDED_BYTES_MAX: usize = 16 << 10;
const CACHE_LINE_BYTES: usize = 64;
/// As much as a page has, unless it holds a large element.
const WARM_BYTES_MAX: usize = 1536;

/// Entries in order.
#[derive(Clone, Debug)]
pub(crate) struct Leaf {
    form: Form,
    raw: Bytes,
    /// The entries that were put since it was read, encoded likewise.
    added: Vec<u8>,
    /// Where each entry begins.
    starts: Vec<u32>,
}

/// An entry in the bytes that hold it.
struct Parts<'a> {
    bytes: &'a [u8],
    name: Range<usize>,
    value: Range<usize>,
}

impl Parts<'_> {
    #[inline(always)]
    fn read(form: Form, bytes: &[u8], start: usize) -> Result<Parts<'_>, DecodeError> {
        let mut places = Places { bytes, at: start };
        let mut next = |is_there: bool| match is_there {
            true => places.blob().map(|(from, to)| from as usize..to as usize),
            false => Ok(places.at..places.at),
        };
        Ok(Parts { bytes, name: next(form != Form::Values)?, value: next(form != Form::Names)? })
    }
}

impl Leaf {
    pub(crate) fn new(form: Form) -> Leaf {
        Leaf { form, raw: Bytes::new(), added: Vec::new(), starts: Vec::new() }
    }

    pub(crate) fn read(form: Form, raw: Bytes, mut at: usize) -> Result<Leaf, DecodeError> {
        let mut starts = room_for(&raw);
        while at < raw.len() {
            starts.push(at as u32);
            at = Parts::read(form, &raw, at)?.value.end;
        }
        Ok(Leaf { form, raw, added: Vec::new(), starts })
    }

    #[inline(always)]
    fn parts(&self, start: u32) -> Parts<'_> {
        let bytes = if start & ADDED == 0 { &self.raw[..] } else { &self.added };
        Parts::read(self.form, bytes, (start & !ADDED) as usize).expect("it was read before")
    }

    fn encoded(&self, start: u32) -> &[u8] {
        let Parts { bytes, value, .. } = self.parts(start);
        &bytes[(start & !ADDED) as usize..value.end]
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        let mut unchanged = 0..0;
        for &start in &self.starts {
            let entry = self.encoded(start);
            if start as usize == unchanged.end {
                unchanged.end += entry.len();
                continue;
            }
            out.raw(&self.raw[unchanged]);
            unchanged = match start & ADDED {
                0 => start as usize..start as usize + entry.len(),
                _ => {
                    out.raw(entry);
                    0..0
                }
            };
        }
        out.raw(&self.raw[unchanged]);
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len()
    }

    pub(crate) fn name(&self, at: usize) -> &[u8] {
        let Parts { bytes, name, .. } = self.parts(self.starts[at]);
        &bytes[name]
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|at| self.name(at))
    }

    pub(crate) fn entry(&self, at: usize) -> Entry {
        let Parts { name, value, .. } = self.parts(self.starts[at]);
        (self.share(at, name), self.share(at, value))
    }

    pub(crate) fn value(&self, at: usize) -> Bytes {
        self.share(at, self.parts(self.starts[at]).value)
    }

    fn share(&self, at: usize, part: Range<usize>) -> Bytes {
        match self.starts[at] & ADDED {
            _ if part.is_empty() => Bytes::new(),
            0 => self.raw.slice(part),
            _ => Bytes::copy_from_slice(&self.added[part]),
        }
    }

    /// How many names are less than `name`.
    pub(crate) fn place(&self, name: &[u8]) -> usize {
        // Each step of the search would wait for memory by itself. These reads wait together.
        let bytes = [&self.raw[..], &self.added].map(|it| &it[..it.len().min(WARM_BYTES_MAX)]);
        let lines = bytes.into_iter().flat_map(|it| it.iter().step_by(CACHE_LINE_BYTES));
        std::hint::black_box(lines.fold(0, |all, byte| all ^ byte));
        let prefix = prefix_of(name);
        self.starts.partition_point(|start| {
            let Parts { bytes, name: other, .. } = self.parts(*start);
            let other = &bytes[other];
            prefix_of(other).cmp(&prefix).then_with(|| other.cmp(name)).is_lt()
        })
    }

    /// How many bytes an entry takes.
    pub(crate) fn size(&self, at: usize) -> usize {
        self.encoded(self.starts[at]).len()
    }

    pub(crate) fn size_of_all(&self) -> usize {
        (0..self.len()).map(|at| self.size(at)).sum()
    }

    /// Adds an entry's bytes, and returns where they begin.
    fn add(&mut self, (name, value): (&[u8], &[u8])) -> u32 {
        if self.added.len() > ADDED_BYTES_MAX && self.added.len() > 2 * self.size_of_all() {
            let mut out = Writer::new();
            self.write(&mut out);
            *self = Leaf::read(self.form, out.finish(), 0).expect("it was just written");
        }
        let (start, mut out) = (self.added.len() as u32, Writer::new());
        std::mem::swap(out.buffer(), &mut self.added);
        out.buffer().reserve(name.len() + value.len() + 8);
        if self.form != Form::Values {
            out.blob(name);
        }
        if self.form != Form::Names {
            out.blob(value);
        }
        std::mem::swap(out.buffer(), &mut self.added);
        start | ADDED
    }

    pub(crate) fn drain(&mut self, from: usize, to: usize) {
        self.starts.drain(from..to);
    }

    pub(crate) fn split_off(&mut self, at: usize) -> Leaf {
        let (starts, raw) = (self.starts.split_off(at), self.raw.clone());
        let mut right = Leaf { form: self.form, raw, added: Vec::new(), starts };
        for start in right.starts.iter_mut().filter(|start| **start & ADDED != 0) {
            let entry = self.encoded(*start);
            *start = right.added.len() as u32 | ADDED;
            right.added.extend_from_slice(entry);
        }
        right
    }

    pub(crate) fn extend(&mut self, other: &Leaf) {
        for &start in &other.starts {
            self.starts.push(self.added.len() as u32 | ADDED);
            self.added.extend_from_slice(other.encoded(start));
        }
    }
}

/// A page below another one.
#[derive(Clone, Debug)]
pub(crate) struct Child {
    pub(crate) page: u32,
    pub(crate) count: u64,
    /// Where it begins in the page's bytes, and its count there.
    start: u32,
    stored_count: u64,
    from: (u32, u32),
    /// That of its first name, which spares a search most reads of the page's bytes.
    prefix: u64,
    new: Option<Box<[u8]>>,
}

impl Child {
    /// No name below it is less than `from`, and all before it are; the first child's does not count.
    pub(crate) fn new(page: u32, count: u64, from: &[u8]) -> Child {
        let (prefix, new) = (prefix_of(from), Some(from.into()));
        Child { page, count, start: 0, stored_count: 0, from: (0, 0), prefix, new }
    }
}

/// Children in order.
#[derive(Clone, Debug)]
pub(crate) struct Inner {
    /// Over the leaves.
    pub(crate) height: u8,
    raw: Bytes,
    pub(crate) children: Vec<Child>,
}

impl Inner {
    pub(crate) fn new(height: u8, children: Vec<Child>) -> Inner {
        Inner { height, raw: Bytes::new(), children }
    }

    fn read(height: u8, raw: Bytes) -> Result<Inner, DecodeError> {
        let (mut places, mut children) = (Places { bytes: &raw, at: 1 }, room_for(&raw));
        while places.at < raw.len() {
            let (start, page) = (places.at as u32, places.varint()?);
            let page = u32::try_from(page).map_err(|_| DecodeError::Invalid("number of a page"))?;
            let (count, from) = (places.varint()?, places.blob()?);
            let prefix = prefix_of(&raw[from.0 as usize..from.1 as usize]);
            children.push(Child {
                page,
                count,
                start,
                stored_count: count,
                from,
                prefix,
                new: None,
            });
        }
        Ok(Inner { height, raw, children })
    }

    fn write(&self, out: &mut Writer) {
        let mut unchanged = 0..0;
        for (at, child) in self.children.iter().enumerate() {
            let is_stored = child.new.is_none() && child.count == child.stored_count;
            if is_stored && child.start as usize == unchanged.end {
                unchanged.end = child.from.1 as usize;
                continue;
            }
            out.raw(&self.raw[unchanged]);
            unchanged = child.from.1 as usize..child.from.1 as usize;
            out.varint(u64::from(child.page));
            out.varint(child.count);
            out.blob(self.from(at));
        }
        out.raw(&self.raw[unchanged]);
    }

    pub(crate) fn from(&self, at: usize) -> &[u8] {
        let child = &self.children[at];
        match &child.new {
            Some(from) => from,
            None => &self.raw[child.from.0 as usize..child.from.1 as usize],
        }
    }

    /// The child in which a name lies, or would.
    pub(crate) fn of_name(&self, name: &[u8]) -> usize {
        let (mut from, mut to, prefix) = (1, self.children.len(), prefix_of(name));
        while from < to {
            let middle = from.midpoint(to);
            let order = self.children[middle].prefix.cmp(&prefix);
            match order.then_with(|| self.from(middle).cmp(name)).is_le() {
                true => from = middle + 1,
                false => to = middle,
            }
        }
        from - 1
    }

    /// The child that has place `at`, and its place there.
    pub(crate) fn of_place(&self, mut at: u64) -> (usize, u64) {
        for (number, child) in self.children.iter().enumerate() {
            if at < child.count {
                return (number, at);
            }
            at -= child.count;
        }
        let last = self.children.len() - 1;
        (last, self.children[last].count)
    }

    /// About how many bytes a child takes.
    pub(crate) fn size(&self, at: usize) -> usize {
        self.from(at).len() + 8
    }

    pub(crate) fn split_off(&mut self, at: usize) -> Inner {
        let children = self.children.split_off(at);
        Inner { height: self.height, raw: self.raw.clone(), children }
    }

    /// Takes over the children of what was behind it, and began at `from`.
    pub(crate) fn extend(&mut self, other: &Inner, from: &[u8]) {
        for (at, child) in other.children.iter().enumerate() {
            let from = if at == 0 { from } else { other.from(at) };
            self.children.push(Child::new(child.page, child.count, from));
        }
    }
}

/// A change of a page that leaves the tree's structure as it is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Edit<'a> {
    /// Puts a name and a value before the entry that is there.
    Insert(&'a [u8], &'a [u8]),
    Set(&'a [u8], &'a [u8]),
    Remove,
    /// A child has one entry more below it.
    Grow,
    /// One less.
    Shrink,
}

impl<'a> Edit<'a> {
    pub(crate) fn write(self, at: usize, out: &mut Writer) {
        let (kind, entry) = match self {
            Edit::Insert(name, value) => (0, Some((name, value))),
            Edit::Set(name, value) => (1, Some((name, value))),
            Edit::Remove => (2, None),
            Edit::Grow => (3, None),
            Edit::Shrink => (4, None),
        };
        out.varint((at as u64) << 3 | kind);
        if let Some((name, value)) = entry {
            out.blob(name);
            out.blob(value);
        }
    }

    fn read(places: &mut Places<'a>) -> Result<(usize, Edit<'a>), DecodeError> {
        let (place_and_kind, bytes) = (places.varint()?, places.bytes);
        let mut blob = || places.blob().map(|(from, to)| &bytes[from as usize..to as usize]);
        let edit = match place_and_kind & 7 {
            0 => Edit::Insert(blob()?, blob()?),
            1 => Edit::Set(blob()?, blob()?),
            2 => Edit::Remove,
            3 => Edit::Grow,
            4 => Edit::Shrink,
            seen => return Err(DecodeError::unknown("edit of a page", seen)),
        };
        Ok(((place_and_kind >> 3) as usize, edit))
    }
}

/// What is in a page.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    Leaf(Leaf),
    Inner(Inner),
}

impl Node {
    pub(crate) fn read(page: Bytes, form: Form) -> Result<Node, DecodeError> {
        match *page.first().ok_or(DecodeError::Short { wanted: 1, left: 0 })? {
            0 => Leaf::read(form, page, 1).map(Node::Leaf),
            height => Inner::read(height, page).map(Node::Inner),
        }
    }

    pub(crate) fn write(&self, size: usize) -> Bytes {
        let mut out = Writer::with_capacity(size + 16);
        match self {
            Node::Leaf(leaf) => {
                out.u8(0);
                leaf.write(&mut out);
            }
            Node::Inner(inner) => {
                out.u8(inner.height);
                inner.write(&mut out);
            }
        }
        out.finish()
    }

    /// Changes the entry or the child at a place.
    pub(crate) fn edit(&mut self, at: usize, edit: Edit) {
        match (self, edit) {
            (Node::Leaf(leaf), Edit::Insert(name, value)) => {
                let start = leaf.add((name, value));
                leaf.starts.insert(at, start);
            }
            (Node::Leaf(leaf), Edit::Set(name, value)) => leaf.starts[at] = leaf.add((name, value)),
            (Node::Leaf(leaf), Edit::Remove) => _ = leaf.starts.remove(at),
            (Node::Inner(inner), Edit::Grow) => inner.children[at].count += 1,
            (Node::Inner(inner), Edit::Shrink) => inner.children[at].count -= 1,
            (node, _) => panic!("an edit does not fit a page of height {}", node.height()),
        }
    }

    /// Makes the edits that were [written](Edit::write) one after the other.
    pub(crate) fn replay(&mut self, edits: &[u8]) -> Result<(), DecodeError> {
        let mut places = Places::new(edits, 0);
        while !places.is_at_end() {
            let (at, edit) = Edit::read(&mut places)?;
            self.edit(at, edit);
        }
        Ok(())
    }

    /// The row that it was read from.
    pub(crate) fn stored(&self) -> &[u8] {
        match self {
            Node::Leaf(leaf) => &leaf.raw,
            Node::Inner(inner) => &inner.raw,
        }
    }

    pub(crate) fn height(&self) -> u8 {
        match self {
            Node::Leaf(_) => 0,
            Node::Inner(inner) => inner.height,
        }
    }

    pub(crate) fn count(&self) -> u64 {
        match self {
            Node::Leaf(leaf) => leaf.len() as u64,
            Node::Inner(inner) => inner.children.iter().map(|child| child.count).sum(),
        }
    }

    /// About how many bytes it takes.
    pub(crate) fn size(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.size_of_all(),
            Node::Inner(inner) => (0..inner.children.len()).map(|at| inner.size(at)).sum(),
        }
    }
}

/// The pages directly below an encoded one, and whether they are leaves; `None` for a leaf.
pub(crate) fn below(page: Bytes) -> Option<(Vec<u32>, bool)> {
    let height = *page.first().filter(|height| **height > 0)?;
    let inner = Inner::read(height, page).ok()?;
    Some((inner.children.iter().map(|child| child.page).collect(), height == 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_never_contradicts_the_order_of_names() {
        let names: [&[u8]; _] = [
            b"",
            b"\0",
            b"a",
            b"a\0",
            b"a\x01",
            b"abcdefg",
            b"abcdefgh",
            b"abcdefghi",
            b"b",
            b"\xff",
        ];
        assert!(names.is_sorted() && names.map(prefix_of).is_sorted());
        assert!(prefix_of(b"abcdefg") < prefix_of(b"abcdefgh"));
    }
}
