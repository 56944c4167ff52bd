//! An interval tree: finds the ranges that overlap a key or a range in logarithmic time.
//!
//! It is a treap that is ordered by the starts of the ranges. Each node knows the latest end in its
//! subtree, so a search leaves out the subtrees that end too early (Cormen et al., "Introduction to
//! Algorithms", on augmenting data structures).

use crate::lock::Target;
use crate::range_set::{ends_after, later_end};
use base::KeyRange;
use bytes::Bytes;
use std::cmp::Ordering;

/// Ranges with values. No two have both the same start and the same value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Intervals<T> {
    root: Tree<T>,
    insertions: u64,
}

type Tree<T> = Option<Box<Node<T>>>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node<T> {
    range: KeyRange,
    value: T,
    /// No node below this one has a greater priority.
    priority: u64,
    latest_end: Option<Bytes>,
    left: Tree<T>,
    right: Tree<T>,
}

enum Visit<'a, T> {
    Subtree(&'a Node<T>),
    Entry(&'a Node<T>),
}

impl<T> Default for Intervals<T> {
    fn default() -> Self {
        Intervals { root: None, insertions: 0 }
    }
}

impl<T: Copy + Ord> Intervals<T> {
    pub fn insert(&mut self, range: KeyRange, value: T) {
        self.insertions += 1;
        let priority = xxhash_rust::xxh3::xxh3_64(&self.insertions.to_le_bytes());
        let (before, same, after) = split(self.root.take(), &range.start, value);
        assert!(same.is_none(), "{range:?} is inserted twice");
        let latest_end = range.end.clone();
        let node = Node { range, value, priority, latest_end, left: None, right: None };
        self.root = join(join(before, Some(Box::new(node))), after);
    }

    pub fn remove(&mut self, range: &KeyRange, value: T) {
        let (before, same, after) = split(self.root.take(), &range.start, value);
        assert!(same.is_some_and(|node| node.range == *range), "{range:?} was not inserted");
        self.root = join(before, after);
    }

    /// The entries that overlap a target which is not empty, ordered by their starts.
    pub fn overlapping(
        &self,
        target: Target,
        backward: bool,
    ) -> impl Iterator<Item = (&KeyRange, T)> {
        let mut stack = Vec::from_iter(self.root.as_deref().map(Visit::Subtree));
        std::iter::from_fn(move || {
            loop {
                match stack.pop()? {
                    Visit::Entry(node) if ends_after(&node.range.end, target.start()) => {
                        return Some((&node.range, node.value));
                    }
                    Visit::Subtree(node) if ends_after(&node.latest_end, target.start()) => {
                        let is_reached = target.reaches(&node.range.start);
                        let mut next = [
                            node.right.as_deref().filter(|_| is_reached).map(Visit::Subtree),
                            is_reached.then_some(Visit::Entry(node)),
                            node.left.as_deref().map(Visit::Subtree),
                        ];
                        if backward {
                            next.reverse();
                        }
                        stack.extend(next.into_iter().flatten());
                    }
                    _ => {}
                }
            }
        })
    }
}

/// The entries before a start and a value, the one that has them, and those after them.
fn split<T: Copy + Ord>(tree: Tree<T>, start: &Bytes, value: T) -> (Tree<T>, Tree<T>, Tree<T>) {
    let Some(mut node) = tree else { return (None, None, None) };
    match (&node.range.start, node.value).cmp(&(start, value)) {
        Ordering::Equal => {
            let (before, after) = (node.left.take(), node.right.take());
            (before, Some(node), after)
        }
        Ordering::Less => {
            let (before, same, after) = split(node.right.take(), start, value);
            node.right = before;
            (updated(node), same, after)
        }
        Ordering::Greater => {
            let (before, same, after) = split(node.left.take(), start, value);
            node.left = after;
            (before, same, updated(node))
        }
    }
}

/// All entries of `left` must come before those of `right`.
fn join<T>(left: Tree<T>, right: Tree<T>) -> Tree<T> {
    match (left, right) {
        (None, tree) | (tree, None) => tree,
        (Some(mut left), Some(right)) if left.priority >= right.priority => {
            left.right = join(left.right.take(), Some(right));
            updated(left)
        }
        (left, Some(mut right)) => {
            right.left = join(left, right.left.take());
            updated(right)
        }
    }
}

fn updated<T>(mut node: Box<Node<T>>) -> Tree<T> {
    let below = [&node.left, &node.right].into_iter().flatten().map(|it| &it.latest_end);
    node.latest_end = below.fold(&node.range.end, later_end).clone();
    Some(node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range_set::tests::random_range;

    #[test]
    fn it_finds_what_a_search_of_a_list_finds() {
        let (random, mut tree) = (&mut base::Random::new(1), Intervals::default());
        let mut list: Vec<(KeyRange, u32)> = Vec::new();
        for value in 0..2_000 {
            if list.len() > 40 {
                let (range, value) = list.remove(random.below(40) as usize);
                tree.remove(&range, value);
            }
            let range = random_range(random);
            tree.insert(range.clone(), value);
            list.push((range, value));
            list.sort_by_key(|(range, value)| (range.start.clone(), *value));

            let range = random_range(random);
            for target in [Target::Point(range.start.clone()), Target::Range(range)] {
                let expected = list.iter().filter(|(it, _)| match &target {
                    Target::Point(point) => it.contains(point),
                    Target::Range(range) => !it.and(range).is_empty(),
                });
                let expected: Vec<_> = expected.map(|(range, value)| (range, *value)).collect();
                assert!(tree.overlapping(target.clone(), false).eq(expected.iter().copied()));
                assert!(tree.overlapping(target, true).eq(expected.into_iter().rev()));
            }
        }
    }
}
