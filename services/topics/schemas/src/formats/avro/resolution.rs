//! Whether one schema can read all data of another: the specification's "Schema Resolution".

use super::{Field, Schema, Shape, Type, split_name};
use crate::formats::PROBLEMS_MAX;
use kit::resources::compute;
use std::collections::{BTreeMap, BTreeSet};

/// The most comparisons of types, fields and symbols in one check.
const STEPS_MAX: usize = 2_000_000;
/// The work of a step, in the units of [`compute::spend`].
const STEP_WORK: usize = 100;

pub fn problems(reader: &Schema, writer: &Schema) -> Vec<String> {
    let mut check = Check {
        reader,
        writer,
        seen: BTreeSet::new(),
        pending: Vec::new(),
        problems: Vec::new(),
        steps: 0,
    };
    check.types(&reader.root, &writer.root, "the schema");
    while check.problems.len() < PROBLEMS_MAX
        && let Some((reader, writer)) = check.pending.pop()
    {
        check.named(reader, writer);
    }
    if check.steps > STEPS_MAX {
        return vec![format!("comparing the schemas takes more than {STEPS_MAX} steps")];
    }
    check.problems
}

struct Check<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    /// Each pair of named types is compared once, which also ends recursion.
    seen: BTreeSet<(usize, usize)>,
    pending: Vec<(usize, usize)>,
    problems: Vec<String>,
    steps: usize,
}

impl Check<'_> {
    fn types(&mut self, reader: &Type, writer: &Type, place: &str) {
        let candidates = match reader {
            Type::Union(branches) => branches,
            single => std::slice::from_ref(single),
        };
        let may_go_on = compute::spend(candidates.len() * STEP_WORK).is_ok();
        self.steps += if may_go_on { candidates.len() } else { STEPS_MAX };
        if self.steps > STEPS_MAX {
            return;
        }
        if let Type::Union(branches) = writer {
            return branches.iter().for_each(|branch| self.types(reader, branch, place));
        }
        let written = self.writer.name_of(writer);
        match (choose((self.reader, self.writer), candidates, writer), writer) {
            (Some(Type::Array(reader)), Type::Array(writer))
            | (Some(Type::Map(reader)), Type::Map(writer)) => self.types(reader, writer, place),
            (Some(Type::Named(reader)), Type::Named(writer)) => {
                if self.seen.insert((*reader, *writer)) {
                    self.pending.push((*reader, *writer));
                }
            }
            (Some(_), _) => {}
            (None, _) => {
                let read = self.reader.name_of(reader);
                self.report(format!("{place}: the reader's {read} cannot read {written}"));
            }
        }
    }

    fn named(&mut self, reader: usize, writer: usize) {
        if self.steps > STEPS_MAX {
            return;
        }
        let (reader, writer) = (&self.reader.named[reader], &self.writer.named[writer]);
        let name = &reader.full_name;
        match (&reader.shape, &writer.shape) {
            (Shape::Record(read), Shape::Record(written)) => self.fields(name, read, written),
            (Shape::Enum { indexes, has_default, .. }, Shape::Enum { symbols, .. }) => {
                self.steps += symbols.len();
                let lost = symbols.iter().find(|symbol| !indexes.contains_key(*symbol));
                if let (Some(lost), false) = (lost, has_default) {
                    self.report(format!("{name}: the reader has no symbol {lost} and no default"));
                }
            }
            (Shape::Fixed(read), Shape::Fixed(written)) if read == written => {}
            (Shape::Fixed(read), Shape::Fixed(written)) => {
                self.report(format!("{name}: the reader expects {read} bytes, not {written}"));
            }
            _ => self.report(format!("{name}: it is another kind of type for the reader")),
        }
    }

    fn fields(&mut self, record: &str, read: &[Field], written: &[Field]) {
        self.steps += read.len() + written.len();
        let written: BTreeMap<_, _> = written.iter().map(|field| (&field.name, field)).collect();
        for field in read {
            let place = format!("{record}.{}", field.name);
            let mut names = std::iter::once(&field.name).chain(&field.aliases);
            match names.find_map(|name| written.get(name)) {
                Some(source) => self.types(&field.kind, &source.kind, &place),
                None if field.default.is_some() => {}
                None => self.report(format!("{place}: the data lacks it, so it needs a default")),
            }
        }
    }

    fn report(&mut self, problem: String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(problem);
        }
    }
}

/// The type as which a reader takes a written one. `schemas` are the reader's and the writer's.
pub(super) fn choose<'a>(
    schemas: (&Schema, &Schema),
    candidates: &'a [Type],
    writer: &Type,
) -> Option<&'a Type> {
    let mut matching = candidates.iter().filter(|reader| matches(schemas, reader, writer));
    let written = schemas.1.name_of(writer);
    let exact = matching.clone().find(|reader| schemas.0.name_of(reader) == written);
    exact.or_else(|| matching.next())
}

/// Whether the reader would choose this type for the writer's, whatever is inside them.
fn matches(schemas: (&Schema, &Schema), reader: &Type, writer: &Type) -> bool {
    match (reader, writer) {
        (Type::Named(reader), Type::Named(writer)) => {
            let (reader, writer) = (&schemas.0.named[*reader], &schemas.1.named[*writer]);
            split_name(&reader.full_name).1 == split_name(&writer.full_name).1
                || reader.aliases.contains(&writer.full_name)
        }
        (Type::Array(_), Type::Array(_))
        | (Type::Map(_), Type::Map(_))
        | (Type::Long | Type::Float | Type::Double, Type::Int)
        | (Type::Float | Type::Double, Type::Long)
        | (Type::Double, Type::Float)
        | (Type::String, Type::Bytes)
        | (Type::Bytes, Type::String) => true,
        _ => reader == writer,
    }
}
