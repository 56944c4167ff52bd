//! The aggregates and the windows that the expressions of one query have called.

use sql_types::{Error, Result};

use crate::ir::{
    AggregateCall, Expr, Slot, SortKey, WindowCall, WindowCalls, all_same, begins_with,
};
use crate::plan::Slots;
use crate::schema::same_name;
use crate::syntax::tree::{Frame, Window};
use crate::syntax::{too_deep, tree as ast};

/// The aggregates of one query.
#[derive(Default)]
pub(crate) struct Aggregates {
    pub calls: Vec<AggregateCall>,
    /// Whether the arguments of one are being bound.
    pub is_inside: bool,
}

impl Aggregates {
    pub fn has(&self, slot: Slot) -> bool {
        self.calls.iter().any(|call| call.slot == slot)
    }

    /// Returns the slot of a call's result. Equal calls share one.
    pub(super) fn add(&mut self, call: AggregateCall, slots: &mut Slots) -> Slot {
        let same = self.calls.iter().find(|known| {
            (&known.name, known.distinct) == (&call.name, call.distinct)
                && known.order.is_empty()
                && call.order.is_empty()
                && !call.args.iter().any(|arg| arg.volatile)
                && all_same(&known.args, &call.args)
        });
        same.map(|known| known.slot).unwrap_or_else(|| {
            let slot = slots.allocate_used();
            self.calls.push(AggregateCall { slot, ..call });
            slot
        })
    }
}

const WINDOWS_MAX: usize = 32;

/// The windows of one query.
#[derive(Default)]
pub(crate) struct Windows<'a> {
    /// Its WINDOW clause.
    pub named: &'a [(String, Window)],
    pub groups: Vec<WindowCalls>,
    /// Whether a call of a window function is being bound.
    pub is_inside: bool,
}

/// A window with what it inherits from named windows.
#[derive(Default)]
pub(super) struct Specification<'a> {
    pub(super) partition: &'a [ast::Expr],
    pub(super) order: &'a [ast::OrderKey],
    pub(super) frame: Option<&'a Frame>,
}

impl<'a> Windows<'a> {
    pub fn has(&self, slot: Slot) -> bool {
        self.groups.iter().flat_map(|window| &window.calls).any(|call| call.slot == slot)
    }

    pub(super) fn add(
        &mut self,
        call: WindowCall,
        partition: Vec<Expr>,
        order: Vec<SortKey>,
    ) -> Result<()> {
        let same = self.groups.iter_mut().find(|known| {
            all_same(&known.partition, &partition)
                && known.order.len() == order.len()
                && begins_with(&known.order, &order)
        });
        match same {
            Some(known) => known.calls.push(call),
            None => self.groups.push(WindowCalls { partition, order, calls: vec![call] }),
        }
        if self.groups.len() > WINDOWS_MAX {
            return Err(too_deep("different windows in one query", WINDOWS_MAX));
        }
        Ok(())
    }

    pub(super) fn named_window(&self, name: &str, depth: usize) -> Result<Specification<'a>> {
        if depth > WINDOWS_MAX {
            return Err(Error::new(3580, "There is a circularity in the window dependency graph."));
        }
        match self.named.iter().find(|(known, _)| same_name(known, name)) {
            Some((_, spec)) => self.specification(spec, depth + 1),
            None => Err(Error::new(3579, format!("Window name '{name}' is not defined."))),
        }
    }

    pub(super) fn specification(
        &self,
        spec: &'a Window,
        depth: usize,
    ) -> Result<Specification<'a>> {
        let mut window = Specification { partition: &spec.partition, ..Specification::default() };
        if let Some(base) = &spec.base {
            window = self.named_window(base, depth)?;
            if !spec.partition.is_empty() {
                let message = "A window which depends on another cannot define partitioning.";
                return Err(Error::new(3581, message));
            }
            if window.frame.is_some() {
                let message = format!(
                    "Window '{base}' has a frame definition, so cannot be referenced by another \
                     window."
                );
                return Err(Error::new(3582, message));
            }
            if !window.order.is_empty() && !spec.order.is_empty() {
                let message = format!(
                    "A window cannot inherit '{base}' since both contain an ORDER BY clause."
                );
                return Err(Error::new(3583, message));
            }
        }
        if !spec.order.is_empty() {
            window.order = &spec.order;
        }
        window.frame = spec.frame.as_ref();
        Ok(window)
    }
}
