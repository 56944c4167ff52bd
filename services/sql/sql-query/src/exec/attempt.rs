//! Counts what the plans for single outer rows have cost, and undoes the attempts of `adaptive`.

use std::collections::{HashMap, HashSet};

use sql_types::{Context, Result};

use super::run::Run;
use crate::ir::CacheId;
use crate::programs::is_about_one_row;

#[derive(Default)]
pub(super) struct Adaptive {
    /// What the plans for single outer rows have cost, in rows.
    spent: HashMap<CacheId, f64>,
    given_up: HashSet<CacheId>,
}

pub(super) struct Attempt {
    id: CacheId,
    /// The statement's own context.
    own: Context,
    /// The results that were kept before.
    known: HashSet<CacheId>,
}

impl Run<'_> {
    pub(super) fn has_spent(&self, id: CacheId, budget: f64) -> bool {
        self.adaptive.spent.get(&id).copied().unwrap_or(0.0) >= budget
    }

    /// Counts one run, which began when the statement had examined `rows_before` rows.
    pub(super) fn count_run(&mut self, id: CacheId, estimate: f64, rows_before: u64) {
        let cost = estimate.max((self.rows_examined - rows_before) as f64);
        *self.adaptive.spent.entry(id).or_default() += cost;
    }

    /// Returns nothing if this has been attempted in vain before.
    pub(super) fn begin_attempt(&mut self, id: CacheId) -> Option<Attempt> {
        if self.adaptive.given_up.contains(&id) {
            return None;
        }
        let known = self.results.0.keys().chain(self.sets.0.keys()).chain(self.tables.0.keys());
        let (known, mut fork) = (known.copied().collect(), self.cx.fork());
        fork.strict = true;
        Some(Attempt { id, own: std::mem::replace(self.cx, fork), known })
    }

    /// Returns nothing if the attempt is given up. Errors of locks and of the store are passed on.
    pub(super) fn end_attempt<T>(&mut self, it: Attempt, result: Result<T>) -> Result<Option<T>> {
        let fork = std::mem::replace(self.cx, it.own);
        match result {
            Ok(value) if fork.warning_count() == 0 => return Ok(Some(value)),
            Err(error) if !is_about_one_row(&error) => return Err(error),
            _ => {}
        }
        // Whatever needs one of its results must raise that result's warnings.
        self.results.0.retain(|id, _| it.known.contains(id));
        self.sets.0.retain(|id, _| it.known.contains(id));
        self.tables.0.retain(|id, _| it.known.contains(id));
        self.partial = None;
        self.adaptive.given_up.insert(it.id);
        Ok(None)
    }
}
