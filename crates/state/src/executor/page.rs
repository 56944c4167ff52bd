//! One page of a [B+ tree](super::btree), decoded for reading and changing.
//!
//! ```text
//! leaf    00 | entries: length varint, name | length varint, value      one of the two may be left out
//! inner   height u8 | children: page varint, count varint, length varint, first name
//! ```
//!
//! A command usually reads a few entries of a page and changes one. The entries therefore stay in the
//! original bytes, the page stores only their offsets, and new entries are kept separately. Encoding
//! copies each unchanged stretch at once.

use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

/// An element: what it is found by, and what is kept under it.
pub(crate) type Entry = (Bytes, Bytes);

/// Which halves the entries of a tree have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Names,
    Values,
    Both,
}

/// Reads lengths out of bytes without taking them apart.
struct Places<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Places<'_> {
    #[inline(always)]
    fn varint(&mut self) -> Result<u64, DecodeError> {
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
    fn blob(&mut self) -> Result<(u32, u32), DecodeError> {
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

/// An entry of a leaf: where it lies in the page's bytes, or what it is.
#[derive(Clone, Debug)]
struct Piece {
    start: u32,
    name: (u32, u32),
    value: (u32, u32),
    end: u32,
    new: Option<Box<Entry>>,
}

impl Piece {
    fn new(entry: Entry) -> Piece {
        Piece { start: 0, name: (0, 0), value: (0, 0), end: 0, new: Some(Box::new(entry)) }
    }
}

/// Entries in order.
#[derive(Clone, Debug)]
pub(crate) struct Leaf {
    form: Form,
    raw: Bytes,
    pieces: Vec<Piece>,
}

impl Leaf {
    pub(crate) fn new(form: Form) -> Leaf {
        Leaf { form, raw: Bytes::new(), pieces: Vec::new() }
    }

    pub(crate) fn read(form: Form, raw: Bytes, from: usize) -> Result<Leaf, DecodeError> {
        let (mut places, mut pieces) = (Places { bytes: &raw, at: from }, room_for(&raw));
        while places.at < raw.len() {
            let start = places.at as u32;
            let name = if form == Form::Values { (start, start) } else { places.blob()? };
            let value = if form == Form::Names { (name.1, name.1) } else { places.blob()? };
            pieces.push(Piece { start, name, value, end: places.at as u32, new: None });
        }
        Ok(Leaf { form, raw, pieces })
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        let (mut from, mut to) = (0, 0);
        for piece in &self.pieces {
            if piece.new.is_none() && piece.start == to {
                to = piece.end;
                continue;
            }
            out.raw(&self.raw[from as usize..to as usize]);
            (from, to) = (piece.start, piece.end);
            if let Some(entry) = &piece.new {
                if self.form != Form::Values {
                    out.blob(&entry.0);
                }
                if self.form != Form::Names {
                    out.blob(&entry.1);
                }
            }
        }
        out.raw(&self.raw[from as usize..to as usize]);
    }

    pub(crate) fn len(&self) -> usize {
        self.pieces.len()
    }

    pub(crate) fn name(&self, at: usize) -> &[u8] {
        let piece = &self.pieces[at];
        match &piece.new {
            Some(entry) => &entry.0,
            None => &self.raw[piece.name.0 as usize..piece.name.1 as usize],
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|at| self.name(at))
    }

    pub(crate) fn entry(&self, at: usize) -> Entry {
        let piece = &self.pieces[at];
        match &piece.new {
            Some(entry) => (**entry).clone(),
            None => {
                let part = |(from, to): (u32, u32)| match from == to {
                    true => Bytes::new(),
                    false => self.raw.slice(from as usize..to as usize),
                };
                (part(piece.name), part(piece.value))
            }
        }
    }

    /// How many names are less than `name`.
    pub(crate) fn place(&self, name: &[u8]) -> usize {
        let (mut from, mut to) = (0, self.len());
        while from < to {
            let middle = from.midpoint(to);
            match self.name(middle) < name {
                true => from = middle + 1,
                false => to = middle,
            }
        }
        from
    }

    /// About how many bytes an entry takes.
    pub(crate) fn size(&self, at: usize) -> usize {
        match &self.pieces[at] {
            Piece { new: Some(entry), .. } => entry.0.len() + entry.1.len() + 2,
            piece => (piece.end - piece.start) as usize,
        }
    }

    pub(crate) fn size_of_all(&self) -> usize {
        (0..self.len()).map(|at| self.size(at)).sum()
    }

    pub(crate) fn insert(&mut self, at: usize, entry: Entry) {
        self.pieces.insert(at, Piece::new(entry));
    }

    pub(crate) fn set(&mut self, at: usize, entry: Entry) {
        self.pieces[at] = Piece::new(entry);
    }

    pub(crate) fn remove(&mut self, at: usize) -> Entry {
        let entry = self.entry(at);
        self.pieces.remove(at);
        entry
    }

    pub(crate) fn drain(&mut self, from: usize, to: usize) {
        self.pieces.drain(from..to);
    }

    pub(crate) fn split_off(&mut self, at: usize) -> Leaf {
        Leaf { pieces: self.pieces.split_off(at), ..self.empty() }
    }

    fn empty(&self) -> Leaf {
        Leaf { form: self.form, raw: self.raw.clone(), pieces: Vec::new() }
    }

    pub(crate) fn extend(&mut self, other: &Leaf) {
        self.pieces.extend((0..other.len()).map(|at| Piece::new(other.entry(at))));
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
    new: Option<Box<[u8]>>,
}

impl Child {
    /// No name below it is less than `from`, and all before it are; the first child's does not count.
    pub(crate) fn new(page: u32, count: u64, from: &[u8]) -> Child {
        Child { page, count, start: 0, stored_count: 0, from: (0, 0), new: Some(from.into()) }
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
            children.push(Child { page, count, start, stored_count: count, from, new: None });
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
        let (mut from, mut to) = (1, self.children.len());
        while from < to {
            let middle = from.midpoint(to);
            match self.from(middle) <= name {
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

/// What is in a page.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    Leaf(Leaf),
    Inner(Inner),
}

impl Node {
    pub(crate) fn read(page: Bytes, form: Form) -> Result<Node, DecodeError> {
        match Reader::new(page.clone()).u8()? {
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
