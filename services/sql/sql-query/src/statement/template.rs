//! Templates: statements whose tree and plan also serve texts that have other literals.
//!
//! Three things stand between such a text and a wrong result. Its [`Outline`] must have the same key.
//! The literals that the parser has built into the tree must be typed alike, which a [`Pattern`]
//! checks. And the plan must [accept](super::Plan::accepts) the values of the others.

use sql_types::{Result, SqlMode};

use super::{Role, Statement};
use crate::syntax::statement::parse_statement;
use crate::syntax::{Grammar, Outline};

/// Says which texts of the same key a template stands for.
pub struct Pattern {
    /// The literals that cannot vary, each with its number.
    fixed: Vec<(usize, Box<[u8]>)>,
    /// The memory of the template's tree. No request is charged for it.
    pub bytes: usize,
}

impl Pattern {
    /// Returns the pattern that only the text of this outline matches.
    pub fn exactly(outline: &Outline) -> Pattern {
        let fixed = (0..outline.values.len()).map(|at| (at, outline.typed(at).into()));
        Pattern { fixed: fixed.collect(), bytes: 0 }
    }

    /// Returns whether the template stands for the text of this outline.
    pub fn matches(&self, outline: &Outline) -> bool {
        self.fixed.iter().all(|(at, typed)| outline.typed(*at) == &**typed)
    }
}

impl Statement {
    /// Parses a text into a template. That is planned and run with the values of an outline that it
    /// stands for. Returns `None` if the text has a `?`.
    pub fn template(outline: &Outline, mode: SqlMode) -> Result<Option<(Statement, Pattern)>> {
        let mut syntax = parse_statement(outline.text, (mode, Grammar::MySql), &outline.places)?;
        let found = &mut syntax.found;
        found.is_template = true;
        let fixed = found.literals.iter().enumerate().filter(|(_, (_, varies))| !varies);
        let fixed = fixed.map(|(at, _)| (at, outline.typed(at).into())).collect();
        let pattern = Pattern { fixed, bytes: found.charge.take().map_or(0, |it| it.bytes()) };
        Ok((found.parameter_count == 0).then(|| (Statement(syntax, None, Role::Whole), pattern)))
    }

    /// Returns whether it is a template.
    pub fn is_template(&self) -> bool {
        self.0.found.is_template
    }
}
