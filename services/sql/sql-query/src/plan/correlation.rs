//! Separates the tables of a subquery from the conditions that connect them with the outer row.

use sql_types::Kind;

use super::copy::copy;
use super::plain::{are_alike, are_keys};
use crate::ir::{Expr, Joined};

pub(super) struct Correlation {
    /// The join without the conditions that read the outer row.
    pub alone: Joined,
    pub links: Vec<Link>,
    /// Whether the links are all of those conditions.
    pub is_complete: bool,
}

/// An equality under which a value of the outer row equals at most one distinct key.
pub(super) struct Link {
    /// It reads only the subquery's tables.
    pub key: Expr,
    /// It reads none of them.
    pub value: Expr,
    pub condition: Expr,
}

impl Correlation {
    /// Returns nothing if there is no link, or if the ON of an outer join reads the outer row.
    pub fn of(inner: &Joined) -> Option<Correlation> {
        let (mut alone, mut is_entangled) = (copy(inner)?, false);
        for member in &inner.members {
            member.visit_inputs(&mut |slot| is_entangled |= !inner.owns(slot));
        }
        let connects = |condition: &mut Expr| condition.reads(|slot| !inner.owns(slot));
        let connecting = Vec::from_iter(alone.conditions.extract_if(.., connects));
        let links = Vec::from_iter(connecting.iter().filter_map(|it| Link::of(it, inner)));
        let is_complete = links.len() == connecting.len();
        (!is_entangled && !links.is_empty()).then_some(Correlation { alone, links, is_complete })
    }
}

impl Link {
    fn of(condition: &Expr, inner: &Joined) -> Option<Link> {
        let (key, value) = link_sides(condition, inner).filter(|_| !condition.volatile)?;
        let (key, value, condition) = (key.clone(), value.clone(), condition.clone());
        are_keys(&condition.args[0].ty, &condition.args[1].ty).then_some(Link {
            key,
            value,
            condition,
        })
    }
}

/// Returns the side of an equality that reads only the tables of `inner`, and the one that reads none.
pub(super) fn link_sides<'e>(condition: &'e Expr, inner: &Joined) -> Option<(&'e Expr, &'e Expr)> {
    let Some(("=", [a, b])) = condition.as_call() else { return None };
    let is_inner = |side: &Expr| side.reads(|slot| inner.owns(slot));
    let (key, value) = if is_inner(a) { (a, b) } else { (b, a) };
    let is_key = is_inner(key) && !key.reads(|slot| !inner.owns(slot)) && !is_inner(value);
    // A computed decimal may have more digits than its type shows.
    let is_exact = key.as_slot().is_some() || key.ty.kind != Kind::Decimal;
    (is_key && is_exact && !condition.waits && are_alike(&a.ty, &b.ty)).then_some((key, value))
}
