//! A B+ tree whose inner pages count the entries below each child.
//!
//! Every Redis collection keeps its elements in such trees. An entry has a name and a value. Entries of
//! lists have no names and are found by position. All others are ordered by name, and can be found by
//! name or by position:
//!
//! ```text
//! page 0            inner 1   [ page 3: 40 entries | page 7: 38, from "m" | page 4: 41, from "tr" ]
//! pages 3, 7, 4     leaf      [ name value, name value, ... ]
//! ```
//!
//! So entry 60 is the 20th of page 7, and a search for "moon" goes to page 7 too. A parent stores only as
//! much of a child's first name as is needed to separate it from the previous child.
//!
//! The root keeps its page number; when it overflows, its content moves to a new page. Pages stay decoded
//! until the tree is [saved](Tree::save), so a command that adds a thousand elements writes each page
//! once. If a page is not in memory the command ends, and runs again once the node has fetched it.

use super::CommandError;
use super::cache::Decoded;
use super::page::{Child, Edit, Entry, Form, Inner, Leaf, Node};
use crate::id_map::IdMap;
use base::Bytes;
use base::codec::{DecodeError, Writer};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Bytes and entries from which on a leaf is split.
const LEAF_MAX: (usize, usize) = (1280, 128);
/// The same of an inner page and its children, all of which are looked through for each change below.
const INNER_MAX: (usize, usize) = (640, 64);
/// How full a page may be, in thousandths; with less than a quarter it looks for a neighbour to join,
/// if three quarters are enough for both.
const FULL: usize = 1000;

pub(crate) const MISSING: CommandError = CommandError::of("ERR a part of this value is missing");

/// Where a tree's pages are kept.
pub(crate) trait Pages {
    fn page(&mut self, number: u32, form: Form) -> Option<Decoded>;
    /// This page is about to be changed, so whoever shares it should let it go.
    fn release(&mut self, number: u32);
    /// These are about to be looked at.
    fn ask(&mut self, numbers: &[u32]);
    /// A number that no page had.
    fn fresh(&mut self) -> u32;
}

#[derive(Debug)]
pub(crate) struct Tree {
    form: Form,
    root: u32,
    count: u64,
    /// All is in the root, however large it is.
    pub(crate) whole: bool,
    /// Whether its pages note their edits, for a journal.
    pub(crate) notes_edits: bool,
    /// How many entries it has put or removed one by one.
    pub(crate) edits: usize,
    pages: IdMap<u32, Page>,
    /// Pages that are no more.
    gone: BTreeSet<u32>,
    /// Pages that are no more with all below them.
    released: Vec<u32>,
}

#[derive(Debug)]
struct Page {
    /// The cache may share it.
    node: Arc<Node>,
    /// About how long its encoding is.
    bytes: usize,
    change: Option<Change>,
}

/// How a page differs from the one that was read.
#[derive(Debug)]
pub(crate) enum Change {
    /// By these [edits](Edit::write) alone.
    Edits(Writer),
    Whole,
}

/// What a tree has changed.
pub(crate) struct Saved {
    pub(crate) form: Form,
    pub(crate) changed: Vec<(u32, Change, Decoded)>,
    /// Pages that are to be deleted.
    pub(crate) gone: BTreeSet<u32>,
    /// The same, with all below them.
    pub(crate) released: Vec<u32>,
}

/// Where a page is split. Whoever adds at one end leaves full pages behind.
#[derive(Clone, Copy)]
enum Cut {
    First,
    Half,
    Last,
}

impl Page {
    /// How full it is, in thousandths.
    fn fullness(&self) -> usize {
        let (count, (bytes_max, count_max)) = match &*self.node {
            Node::Leaf(leaf) => (leaf.len(), LEAF_MAX),
            Node::Inner(inner) => (inner.children.len(), INNER_MAX),
        };
        (self.bytes * FULL / bytes_max).max(count * FULL / count_max)
    }

    fn new(node: Node) -> Page {
        Page { bytes: node.size(), node: Arc::new(node), change: Some(Change::Whole) }
    }

    /// Its content, for a change after which the page must be written.
    fn rewrite(&mut self) -> &mut Node {
        self.change = Some(Change::Whole);
        Arc::make_mut(&mut self.node)
    }

    fn edit(
        &mut self,
        pages: &mut dyn Pages,
        (number, at): (u32, usize),
        edit: Edit,
        is_noted: bool,
    ) {
        if Arc::strong_count(&self.node) > 1 {
            pages.release(number);
        }
        let size = |node: &Node| if let Node::Leaf(leaf) = node { leaf.size(at) } else { 0 };
        let put_bytes = match edit {
            Edit::Insert(name, value) | Edit::Set(name, value) => Some(name.len() + value.len()),
            Edit::Remove | Edit::Grow | Edit::Shrink => None,
        };
        match self.change.get_or_insert_with(|| Change::Edits(Writer::new())) {
            Change::Edits(out) if is_noted && out.len() + put_bytes.unwrap_or(0) < LEAF_MAX.0 => {
                out.buffer().reserve(put_bytes.unwrap_or(0) + 16);
                edit.write(at, out);
            }
            change => *change = Change::Whole,
        }
        if matches!(edit, Edit::Set(..) | Edit::Remove) {
            self.bytes -= size(&self.node);
        }
        Arc::make_mut(&mut self.node).edit(at, edit);
        self.bytes += put_bytes.map_or(0, |_| size(&self.node));
    }
}

/// The shortest bytes that are greater than `before` and not greater than `after`.
fn between<'a>(before: &[u8], after: &'a [u8]) -> &'a [u8] {
    let same = before.iter().zip(after).take_while(|(a, b)| a == b).count();
    &after[..after.len().min(same + 1)]
}

impl Tree {
    /// Nothing yet, all in one page.
    pub(crate) fn new(form: Form, root: u32) -> Tree {
        Tree::of(form, root, Leaf::new(form))
    }

    /// These entries, all in one page.
    fn of(form: Form, root: u32, leaf: Leaf) -> Tree {
        let (count, mut page) = (leaf.len() as u64, Page::new(Node::Leaf(leaf)));
        page.change = None;
        let mut tree = Tree { whole: true, ..Tree::kept(form, root, count) };
        tree.pages.insert(root, page);
        tree
    }

    /// A tree whose pages are kept elsewhere.
    pub(crate) fn kept(form: Form, root: u32, count: u64) -> Tree {
        let (pages, gone, released) = Default::default();
        Tree {
            form,
            root,
            count,
            whole: false,
            notes_edits: false,
            edits: 0,
            pages,
            gone,
            released,
        }
    }

    /// The inverse of [`Tree::write_whole`].
    pub(crate) fn read_whole(form: Form, root: u32, bytes: Bytes) -> Result<Tree, DecodeError> {
        Ok(Tree::of(form, root, Leaf::read(form, bytes, 0)?))
    }

    /// From now on its pages are kept elsewhere. Its entries must be put into it again.
    pub(crate) fn spread(&mut self) {
        *self = Tree { whole: false, ..Tree::new(self.form, self.root) };
        self.pages.values_mut().for_each(|page| page.change = Some(Change::Whole));
    }

    /// Appends all entries of a tree that is in one page.
    pub(crate) fn write_whole(&self, out: &mut Writer) {
        if let Some(leaf) = self.leaf() {
            leaf.write(out);
        }
    }

    fn leaf(&self) -> Option<&Leaf> {
        match self.pages.get(&self.root).map(|page| &*page.node) {
            Some(Node::Leaf(leaf)) if self.whole => Some(leaf),
            _ => None,
        }
    }

    /// All names of a tree that is in one page.
    pub(crate) fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.leaf().into_iter().flat_map(Leaf::names)
    }

    /// An entry of a tree that is in one page.
    pub(crate) fn entry(&self, at: usize) -> Option<Entry> {
        self.leaf().filter(|leaf| at < leaf.len()).map(|leaf| leaf.entry(at))
    }

    /// All entries of a tree that is in one page.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let Some(leaf) = self.leaf() else { return Vec::new() };
        (0..leaf.len()).map(|at| leaf.entry(at)).collect()
    }

    pub(crate) fn len(&self) -> u64 {
        self.count
    }

    /// Bytes of a tree that is in one page.
    pub(crate) fn bytes(&self) -> usize {
        self.pages.get(&self.root).map_or(0, |page| page.bytes)
    }

    pub(crate) fn changed(&self) -> bool {
        !self.gone.is_empty()
            || !self.released.is_empty()
            || self.pages.values().any(|page| page.change.is_some())
    }

    /// Gives up its pages, and returns what has changed.
    pub(crate) fn save(&mut self) -> Saved {
        let changed = std::mem::take(&mut self.pages).into_iter().filter_map(|(number, page)| {
            crate::progress::note();
            let Page { node, bytes, change } = page;
            Some((number, change?, Decoded { node, bytes }))
        });
        let (gone, released) = (std::mem::take(&mut self.gone), std::mem::take(&mut self.released));
        Saved { form: self.form, changed: changed.collect(), gone, released }
    }

    fn load(&mut self, pages: &mut dyn Pages, number: u32) -> Result<&mut Page, CommandError> {
        crate::progress::note();
        let place = match self.pages.entry(number) {
            indexmap::map::Entry::Occupied(page) => return Ok(page.into_mut()),
            indexmap::map::Entry::Vacant(place) => place,
        };
        let Decoded { node, bytes } = pages.page(number, self.form).ok_or(MISSING)?;
        Ok(place.insert(Page { node, bytes, change: None }))
    }

    /// The entry at this place, which must be there.
    pub(crate) fn get(
        &mut self,
        pages: &mut dyn Pages,
        mut at: u64,
    ) -> Result<Entry, CommandError> {
        let mut number = self.root;
        loop {
            match &*self.load(pages, number)?.node {
                Node::Leaf(leaf) if at as usize >= leaf.len() => return Err(MISSING),
                Node::Leaf(leaf) => return Ok(leaf.entry(at as usize)),
                Node::Inner(inner) => {
                    let (child, inside) = inner.of_place(at);
                    (number, at) = (inner.children[child].page, inside);
                }
            }
        }
    }

    /// How many names are less than `name`, and the value under that name.
    pub(crate) fn find(
        &mut self,
        pages: &mut dyn Pages,
        name: &[u8],
    ) -> Result<(u64, Option<Bytes>), CommandError> {
        let (mut number, mut before) = (self.root, 0);
        loop {
            match &*self.load(pages, number)?.node {
                Node::Leaf(leaf) => {
                    let at = leaf.place(name);
                    let found = at < leaf.len() && leaf.name(at) == name;
                    return Ok((before + at as u64, found.then(|| leaf.value(at))));
                }
                Node::Inner(inner) => {
                    let child = inner.of_name(name);
                    let skipped = inner.children[..child].iter().map(|child| child.count);
                    before += skipped.sum::<u64>();
                    number = inner.children[child].page;
                }
            }
        }
    }

    /// Up to `count` entries from this place on.
    pub(crate) fn range(
        &mut self,
        pages: &mut dyn Pages,
        from: u64,
        count: u64,
    ) -> Result<Vec<Entry>, CommandError> {
        let count = count.min(self.count.saturating_sub(from));
        let mut found = Vec::with_capacity(count as usize);
        // Level by level: a command runs again for what was not in memory, so it asks for all that it can.
        let mut level = Vec::new();
        if count > 0 {
            self.collect(pages, (self.root, from..from + count), &mut level, &mut found)?;
        }
        while !level.is_empty() {
            let numbers = level.iter().map(|(page, _)| *page);
            let asked: Vec<u32> = numbers.filter(|page| !self.pages.contains_key(page)).collect();
            if asked.len() > 1 {
                pages.ask(&asked);
            }
            for part in std::mem::take(&mut level) {
                self.collect(pages, part, &mut level, &mut found)?;
            }
        }
        Ok(found)
    }

    /// What lies at these places of a page: entries, or places of the pages below it.
    fn collect(
        &mut self,
        pages: &mut dyn Pages,
        (number, Range { start: from, end: to }): (u32, Range<u64>),
        below: &mut Vec<(u32, Range<u64>)>,
        found: &mut Vec<Entry>,
    ) -> Result<(), CommandError> {
        match &*self.load(pages, number)?.node {
            Node::Leaf(leaf) => {
                let to = leaf.len().min(to as usize);
                let places = (from as usize..to).inspect(|_| crate::progress::note());
                found.extend(places.map(|at| leaf.entry(at)));
            }
            Node::Inner(inner) => {
                let mut start = 0;
                for child in &inner.children {
                    let end = start + child.count;
                    if end > from && start < to {
                        below.push((child.page, from.saturating_sub(start)..to.min(end) - start));
                    }
                    start = end;
                }
            }
        }
        Ok(())
    }

    /// Puts an entry at this place; those behind it move on.
    pub(crate) fn insert(
        &mut self,
        pages: &mut dyn Pages,
        at: u64,
        entry: Entry,
    ) -> Result<(), CommandError> {
        self.count += 1;
        self.put(pages, at, entry, true)
    }

    /// Puts another entry in place of the one that is there; its name must be the same or in order.
    pub(crate) fn replace(
        &mut self,
        pages: &mut dyn Pages,
        at: u64,
        entry: Entry,
    ) -> Result<(), CommandError> {
        self.put(pages, at, entry, false)
    }

    fn put(
        &mut self,
        pages: &mut dyn Pages,
        at: u64,
        entry: Entry,
        new: bool,
    ) -> Result<(), CommandError> {
        self.edits += 1;
        let Some(right) = self.put_below(pages, (self.root, true, true), at, &entry, new)? else {
            return Ok(());
        };
        // The root stays where it is; its content moves.
        let left = pages.fresh();
        let root = self.load(pages, self.root)?;
        let child = Child::new(left, root.node.count(), &[]);
        let above = Inner::new(root.node.height() + 1, vec![child, right]);
        let above = Page::new(Node::Inner(above));
        let mut below = std::mem::replace(root, above);
        below.change = Some(Change::Whole);
        self.pages.insert(left, below);
        Ok(())
    }

    /// Puts an entry below a page, which may be the tree's first or last of its height. If that page
    /// had to be split: what is behind it now.
    fn put_below(
        &mut self,
        pages: &mut dyn Pages,
        (number, first, last): (u32, bool, bool),
        at: u64,
        entry: &Entry,
        new: bool,
    ) -> Result<Option<Child>, CommandError> {
        let (nameless, is_noted) = (self.form == Form::Values, self.notes_edits);
        let page = self.load(pages, number)?;
        let (child, inside) = match &*page.node {
            Node::Leaf(leaf) => {
                let at = at as usize;
                let cut = match new {
                    true if last && at == leaf.len() => Cut::Last,
                    true if first && at == 0 => Cut::First,
                    _ => Cut::Half,
                };
                let edit = if new { Edit::Insert } else { Edit::Set };
                page.edit(pages, (number, at), edit(&entry.0, &entry.1), is_noted);
                let is_full = page.fullness() > FULL;
                return Ok(if is_full { self.split(pages, number, cut) } else { None });
            }
            Node::Inner(inner) => {
                let (mut child, mut inside) = inner.of_place(at);
                // Between two children the name decides; without names, the one before gets it.
                let first = new && inside == 0 && child > 0;
                if first && (nameless || inner.from(child) > &entry.0[..]) {
                    child -= 1;
                    inside = inner.children[child].count;
                }
                (child, inside)
            }
        };
        let Node::Inner(inner) = &*page.node else { return Err(MISSING) };
        let (first, last) = (first && child == 0, last && child + 1 == inner.children.len());
        let below = (inner.children[child].page, first, last);
        if new {
            page.edit(pages, (number, child), Edit::Grow, is_noted);
        }
        if let Some(right) = self.put_below(pages, below, inside, entry, new)? {
            let page = self.load(pages, number)?;
            let Node::Inner(inner) = page.rewrite() else { return Err(MISSING) };
            inner.children[child].count -= right.count;
            inner.children.insert(child + 1, right);
            page.bytes += inner.size(child + 1);
            let cut = match (first, last) {
                (_, true) => Cut::Last,
                (true, _) => Cut::First,
                _ => Cut::Half,
            };
            return Ok(self.split(pages, number, cut));
        }
        Ok(None)
    }

    /// Splits a page that is too large.
    fn split(&mut self, pages: &mut dyn Pages, number: u32, cut: Cut) -> Option<Child> {
        if self.whole {
            return None;
        }
        let page = self.pages.get_mut(&number)?;
        if page.fullness() <= FULL {
            return None;
        }
        let (half, mut sum) = (page.bytes / 2, 0);
        let mut place = |size: &dyn Fn(usize) -> usize, count: usize| {
            let fits = |at: &usize| {
                sum += size(*at);
                sum <= half
            };
            match cut {
                Cut::First => 1,
                Cut::Half => (0..count).take_while(fits).count().clamp(1, count - 1),
                Cut::Last => count - 1,
            }
        };
        let (from, right) = match page.rewrite() {
            Node::Leaf(leaf) if leaf.len() < 2 => return None,
            Node::Inner(inner) if inner.children.len() < 4 => return None,
            Node::Leaf(leaf) => {
                let at = place(&|at| leaf.size(at), leaf.len());
                let right = leaf.split_off(at);
                (between(leaf.name(at - 1), right.name(0)).to_vec(), Node::Leaf(right))
            }
            Node::Inner(inner) => {
                let at = place(&|at| inner.size(at), inner.children.len());
                let right = inner.split_off(at);
                (right.from(0).to_vec(), Node::Inner(right))
            }
        };
        let right = Page::new(right);
        page.bytes = page.node.size();
        let child = Child::new(pages.fresh(), right.node.count(), &from);
        self.pages.insert(child.page, right);
        Some(child)
    }

    /// Takes the entry at this place out.
    pub(crate) fn remove(&mut self, pages: &mut dyn Pages, at: u64) -> Result<Entry, CommandError> {
        let entry = self.remove_below(pages, self.root, at)?;
        (self.count, self.edits) = (self.count - 1, self.edits + 1);
        self.lower(pages)?;
        Ok(entry)
    }

    /// A root with one child takes over what is in it.
    fn lower(&mut self, pages: &mut dyn Pages) -> Result<(), CommandError> {
        let form = self.form;
        loop {
            let root = self.load(pages, self.root)?;
            let only = match &*root.node {
                Node::Inner(inner) if inner.children.is_empty() => {
                    *root = Page::new(Node::Leaf(Leaf::new(form)));
                    return Ok(());
                }
                Node::Inner(inner) if inner.children.len() == 1 => inner.children[0].page,
                _ => return Ok(()),
            };
            self.load(pages, only)?;
            let Some(mut page) = self.drop_page(only) else { return Err(MISSING) };
            page.change = Some(Change::Whole);
            self.pages.insert(self.root, page);
        }
    }

    fn drop_page(&mut self, number: u32) -> Option<Page> {
        self.gone.insert(number);
        self.pages.swap_remove(&number)
    }

    fn remove_below(
        &mut self,
        pages: &mut dyn Pages,
        number: u32,
        at: u64,
    ) -> Result<Entry, CommandError> {
        let is_noted = self.notes_edits;
        let page = self.load(pages, number)?;
        let (child, inside, below, left) = match &*page.node {
            Node::Leaf(leaf) if at as usize >= leaf.len() => return Err(MISSING),
            Node::Leaf(leaf) => {
                let entry = leaf.entry(at as usize);
                page.edit(pages, (number, at as usize), Edit::Remove, is_noted);
                return Ok(entry);
            }
            Node::Inner(inner) => {
                let (child, inside) = inner.of_place(at);
                (child, inside, inner.children[child].page, inner.children[child].count - 1)
            }
        };
        page.edit(pages, (number, child), Edit::Shrink, is_noted);
        let entry = self.remove_below(pages, below, inside)?;
        if left == 0 {
            self.drop_page(below);
            self.forget_child(number, child);
        } else if self.pages.get(&below).is_some_and(|page| page.fullness() < FULL / 4) {
            self.join(pages, number, child)?;
        }
        Ok(entry)
    }

    fn forget_child(&mut self, number: u32, child: usize) {
        let Some(page) = self.pages.get_mut(&number) else { return };
        if let Node::Inner(inner) = page.rewrite() {
            let bytes = inner.size(child);
            inner.children.remove(child);
            page.bytes -= bytes;
        }
    }

    /// Makes one page of a small child and its neighbour, if they are small enough.
    fn join(
        &mut self,
        pages: &mut dyn Pages,
        number: u32,
        child: usize,
    ) -> Result<(), CommandError> {
        let Node::Inner(inner) = &*self.load(pages, number)?.node else { return Ok(()) };
        if inner.children.len() < 2 {
            return Ok(());
        }
        let right = (child + 1).min(inner.children.len() - 1).max(1);
        let (a, b) = (inner.children[right - 1].page, inner.children[right].page);
        let (from, count) = (inner.from(right).to_vec(), inner.children[right].count);
        // A neighbour that is not in memory has now been asked for. Going on without it lets this
        // run ask for all the others too.
        let [Ok(fullness_a), Ok(fullness_b)] =
            [a, b].map(|number| self.load(pages, number).map(|page| page.fullness()))
        else {
            return Ok(());
        };
        let fullness = fullness_a + fullness_b;
        if fullness > FULL / 4 * 3 {
            return Ok(());
        }
        let Some(taken) = self.drop_page(b) else { return Ok(()) };
        let into = self.load(pages, a)?;
        match (into.rewrite(), &*taken.node) {
            (Node::Leaf(leaf), Node::Leaf(more)) => leaf.extend(more),
            (Node::Inner(inner), Node::Inner(more)) => inner.extend(more, &from),
            _ => return Err(MISSING),
        }
        into.bytes = into.node.size();
        self.forget_child(number, right);
        if let Some(Node::Inner(inner)) = self.pages.get_mut(&number).map(Page::rewrite) {
            inner.children[right - 1].count += count;
        }
        Ok(())
    }

    /// Takes `count` entries out from this place on, whole pages at once.
    pub(crate) fn remove_range(
        &mut self,
        pages: &mut dyn Pages,
        from: u64,
        count: u64,
    ) -> Result<(), CommandError> {
        let count = count.min(self.count.saturating_sub(from));
        if count == 0 {
            return Ok(());
        }
        self.cut_below(pages, self.root, from, from + count)?;
        self.count -= count;
        self.lower(pages)
    }

    fn cut_below(
        &mut self,
        pages: &mut dyn Pages,
        number: u32,
        from: u64,
        to: u64,
    ) -> Result<(), CommandError> {
        let page = self.load(pages, number)?;
        let (mut cut, mut whole) = (Vec::new(), Vec::new());
        match page.rewrite() {
            Node::Leaf(leaf) => leaf.drain(from as usize, to as usize),
            Node::Inner(inner) => {
                let (mut start, leaves) = (0, inner.height == 1);
                inner.children.retain_mut(|child| {
                    let end = start + child.count;
                    let part = (from.max(start), to.min(end));
                    let inside = part.1.saturating_sub(part.0);
                    let all = inside == child.count;
                    if all {
                        whole.push((child.page, leaves));
                    } else if inside > 0 {
                        cut.push((child.page, part.0 - start, part.1 - start));
                        child.count -= inside;
                    }
                    start = end;
                    !all
                });
            }
        }
        page.bytes = page.node.size();
        for (page, leaf) in whole {
            match leaf {
                true => drop(self.drop_page(page)),
                false => self.released.push(page),
            }
        }
        for (page, from, to) in cut {
            self.cut_below(pages, page, from, to)?;
        }
        Ok(())
    }
}
