//! Copies parts of a query that have not been planned yet, so that they can get a second plan.
//!
//! A copy writes the same slots as its original, so only one of the two may run at a time.

use crate::ir::{Block, Branch, Joined, Member, SetOperation, Source, SourceKind};
use crate::schema::TableKind;
use crate::stack::with_stack;

/// A query with more tables and derived tables than this is not worth planning twice.
const SOURCES_MAX: usize = 64;

/// Copies a join of ordinary tables.
pub(super) fn copy(joined: &Joined) -> Option<Joined> {
    copy_with(joined, &mut stored)
}

/// Copies a query of ordinary tables, with the queries in its FROM clause. The copy gets no second
/// plans of its own.
pub(super) fn copy_query(block: &Block) -> Option<Block> {
    Copier { sources_left: SOURCES_MAX }.block(block)
}

struct Copier {
    sources_left: usize,
}

impl Copier {
    fn block(&mut self, block: &Block) -> Option<Block> {
        Some(Block {
            from: with_stack(|| copy_with(&block.from, &mut |kind| self.source(kind)))?,
            early: block.early.clone(),
            grouping: block.grouping.clone(),
            late: block.late.clone(),
            having: block.having.clone(),
            windows: block.windows.clone(),
            distinct: block.distinct,
            order: block.order.clone(),
            limit: block.limit.clone(),
            items: block.items.clone(),
            ..Block::default()
        })
    }

    fn source(&mut self, kind: &SourceKind) -> Option<SourceKind> {
        self.sources_left = self.sources_left.checked_sub(1)?;
        match kind {
            SourceKind::Derived(block) => Some(SourceKind::Derived(Box::new(self.block(block)?))),
            SourceKind::Set(set) if set.branches.len() <= SOURCES_MAX => {
                let branch = |it: &Branch| Some(Branch { block: self.block(&it.block)?, ..*it });
                let branches = set.branches.iter().map(branch).collect::<Option<_>>()?;
                Some(SourceKind::Set(Box::new(SetOperation { branches, keys: set.keys.clone() })))
            }
            _ => stored(kind),
        }
    }
}

fn stored(kind: &SourceKind) -> Option<SourceKind> {
    let SourceKind::Stored(table) = kind else { return None };
    (table.layout.table.kind == TableKind::Stored).then(|| SourceKind::Stored(table.clone()))
}

fn copy_with(
    joined: &Joined,
    copy_kind: &mut dyn FnMut(&SourceKind) -> Option<SourceKind>,
) -> Option<Joined> {
    let member = |member: &Member| match member {
        Member::Outer { inner, matched } => {
            Some(Member::Outer { inner: copy_with(inner, copy_kind)?, matched: *matched })
        }
        Member::Source(source) => {
            let Source { alias, slots, outer, keys, kind } = &**source;
            let (alias, slots, outer) = (alias.clone(), slots.clone(), outer.clone());
            let (keys, kind) = (keys.clone(), copy_kind(kind)?);
            Some(Member::Source(Box::new(Source { alias, slots, outer, keys, kind })))
        }
    };
    let members = joined.members.iter().map(member).collect::<Option<_>>()?;
    Some(Joined { members, conditions: joined.conditions.clone(), straight: joined.straight })
}
