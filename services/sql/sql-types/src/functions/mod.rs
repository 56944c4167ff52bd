//! Operators and scalar functions.
//!
//! Each module has a table of definitions. A definition has two halves: one computes the result
//! type from the arguments' types when a statement is bound, and one computes the value for a row.

mod arithmetic;
mod call;
mod cast;
mod comparison;
#[cfg(test)]
mod cost_tests;
mod date_arithmetic;
mod dates;
mod encoding;
mod encryption;
mod json;
mod json_edit;
mod math;
mod network;
mod operand;
mod output;
mod portable;
mod regexp;
mod regexp_backtrack;
mod regexp_folding;
mod regexp_pattern;
mod regexp_stepwise;
mod regexp_syntax;
mod shortcut;
mod spatial;
mod spatial_relations;
mod strings;
#[cfg(test)]
mod tests;
mod units;

pub(crate) use arithmetic::{bit_pattern, combine_bytes};
pub(crate) use call::{json_name, json_value};
pub use cast::Cast;
pub use encryption::BlockMode;

use crate::work::{LARGE_BYTES, Meter, report, spend};
use crate::{Collation, Comparator, Context, Error, Result, Type, Value};
use call::{Binding, Call};
use portable::Origin;
use resources::compute;
use serde::{Deserialize, Serialize};
use shortcut::Shortcut;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};

const ARGUMENT_WORK: usize = 20;

/// What is known about an argument before any row is read.
#[derive(Clone, Debug)]
pub struct Argument {
    /// Its type.
    pub ty: Type,
    /// Its value, if that is the same for all rows. Some result types depend on it.
    pub constant: Option<Value>,
}

impl From<Type> for Argument {
    fn from(ty: Type) -> Argument {
        Argument { ty, constant: None }
    }
}

/// An operator or function whose argument types are known.
#[derive(Clone, Debug)]
pub struct Function {
    /// The type of the result.
    pub ty: Type,
    /// Whether equal arguments always give equal results. False for NOW, RAND and UUID.
    pub deterministic: bool,
    /// Whether a warning or an error makes the result NULL instead.
    null_on_error: bool,
    site: Arc<Site>,
}

impl Function {
    /// Finds a function by its name in any case, or an operator by its symbol.
    ///
    /// Special syntax becomes plain arguments, and a unit is a constant string:
    /// `date_add(x, n, 'DAY')`, `extract('DAY', x)`, `trim(x, remove)`, `between(x, low, high)`.
    pub fn resolve(name: &str, arguments: &[Argument], cx: &Context) -> Result<Function> {
        let lowercase = name.to_ascii_lowercase();
        let Some((name, definition)) = DEFINITIONS.get_key_value(lowercase.as_str()) else {
            return Err(unknown(name));
        };
        if !(definition.least..=definition.most).contains(&arguments.len()) {
            return Err(Error::wrong_count(name));
        }
        spatial::check_arguments(name, arguments)?;
        Function::bind(name, definition, Origin::Definition, arguments, cx)
    }

    /// Whether there is a function or an operator of this name.
    pub fn exists(name: &str) -> bool {
        DEFINITIONS.contains_key(name) || DEFINITIONS.contains_key(&*name.to_ascii_lowercase())
    }

    /// Computes the result for one row.
    pub fn call(&self, arguments: &[Value], cx: &Context) -> Result<Value> {
        let site = &*self.site;
        if arguments.len() != site.types.len() {
            return Err(Error::wrong_count(site.name));
        }
        if !site.takes_null && arguments.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        let call = Call { arguments, ty: &self.ty, site, cx, meter: &Meter::default() };
        let bytes: usize = arguments.iter().map(Value::string_bytes).sum();
        if bytes >= LARGE_BYTES {
            return self.call_large(&call, bytes);
        }
        spend(ARGUMENT_WORK * (1 + arguments.len()) + bytes)?;
        match self.compute(&call)? {
            result if result.string_bytes() < LARGE_BYTES && !matches!(result, Value::Json(_)) => {
                Ok(result)
            }
            result => call.kept(result),
        }
    }

    /// The result, if the first arguments already make it longer than `max_allowed_packet`. As in
    /// MySQL, the other arguments need not be evaluated then.
    pub fn overflow(&self, first: &[Value], cx: &Context) -> Option<Result<Value>> {
        let site = &*self.site;
        let (others, joined) = first.split_at_checked(site.joins_from?)?;
        report(joined.len());
        // Text that is held in UTF-8 can be up to three times as long as in latin1.
        let length = |(value, ty): (&Value, &Type)| match ty.charset() {
            own if own.is_recoded() && site.collation == Collation::Binary => {
                value.string_bytes() / 3
            }
            _ => value.string_bytes(),
        };
        let length: usize = joined.iter().zip(&site.types[others.len()..]).map(length).sum();
        let least = if self.ty.kind == crate::Kind::Json { output::DOCUMENT_TEXT_BYTES } else { 0 };
        if length <= cx.max_allowed_packet.max(least) {
            return None;
        }
        let is_null = if site.takes_null { others } else { first }.iter().any(Value::is_null);
        let call = Call { arguments: first, ty: &self.ty, site, cx, meter: &Meter::default() };
        Some(if is_null { Ok(Value::Null) } else { call.too_long() })
    }

    /// Every function may read its strings a few times, and hold two copies of one, without
    /// reporting that itself.
    #[cold]
    fn call_large(&self, call: &Call, bytes: usize) -> Result<Value> {
        if let Some(result) = self.overflow(call.arguments, call.cx) {
            return result;
        }
        let longest = call.arguments.iter().map(Value::string_bytes).max().unwrap_or(0);
        let copies = Meter::holding(2 * longest)?;
        let work = ARGUMENT_WORK * call.count() + bytes;
        let result = compute::run(work, || self.compute(call))??;
        drop(copies);
        call.kept(result)
    }

    fn compute(&self, call: &Call) -> Result<Value> {
        if self.null_on_error { cast::or_null(call) } else { (self.site.body)(call) }
    }

    /// The same call of ELT without the conversion of its result to text.
    pub fn unconverted_elt(&self) -> Function {
        let body: Body = |c| match usize::try_from(c.integer(0)?) {
            Ok(at @ 1..) if at < c.count() => Ok(c[at].clone()),
            _ => Ok(Value::Null),
        };
        let (origin, memory) = (Origin::UnconvertedElt, Mutex::default());
        let (types, comparators) = (self.site.types.clone(), Vec::new());
        let site = Site { origin, body, types, comparators, memory, ..*self.site };
        Function { site: Arc::new(site), ..self.clone() }
    }

    /// Whether it is one of the date and time functions, which may read any argument as a date.
    pub fn works_on_dates(&self) -> bool {
        Function::is_about_dates(self.site.name)
    }

    /// The same for a function's name in lower case.
    pub fn is_about_dates(name: &str) -> bool {
        let definitions = dates::FUNCTIONS.iter().chain(date_arithmetic::FUNCTIONS);
        definitions.flat_map(|it| it.names.split(',')).any(|known| known == name)
    }

    fn bind(
        name: &'static str,
        definition: &Definition,
        origin: Origin,
        arguments: &[Argument],
        cx: &Context,
    ) -> Result<Function> {
        let site = Site {
            name,
            origin,
            body: definition.body,
            shortcut: Shortcut::of(name),
            takes_null: definition.takes_null,
            joins_from: definition.joins_from,
            types: arguments.iter().map(|argument| argument.ty.clone()).collect(),
            collation: cx.collation,
            div_precision_increment: cx.div_precision_increment,
            block_mode: cx.block_mode,
            comparators: Vec::new(),
            memory: Mutex::default(),
        };
        let mut binding = Binding { arguments, site, cx };
        let mut ty = (definition.result)(&mut binding)?;
        ty.nullable |= !definition.takes_null && binding.any_nullable();
        let ty = ty.computed();
        let deterministic = definition.volatile_up_to.is_none_or(|count| arguments.len() > count);
        Ok(Function { ty, deterministic, null_on_error: false, site: Arc::new(binding.site) })
    }
}

/// One use of a function in a statement.
#[derive(Debug, Serialize, Deserialize)]
struct Site {
    #[serde(skip)]
    name: &'static str,
    origin: Origin,
    #[serde(skip, default = "portable::no_body")]
    body: Body,
    #[serde(skip)]
    shortcut: Option<Shortcut>,
    takes_null: bool,
    joins_from: Option<usize>,
    types: Vec<Type>,
    /// The collation in which the function works on strings.
    collation: Collation,
    /// The setting for which the type of a quotient was computed.
    div_precision_increment: u8,
    block_mode: BlockMode,
    /// For comparing the first argument with each of the others.
    comparators: Vec<Comparator>,
    #[serde(skip)]
    memory: Mutex<Memory>,
}

/// What a function keeps from one row to the next.
#[derive(Debug, Default)]
enum Memory {
    #[default]
    Empty,
    /// The last pattern, with its flags, and its compiled form.
    Pattern((String, Option<String>), Arc<regexp_pattern::Pattern>),
    /// When the statement began, and the state of the generator of `RAND(seed)`.
    Sequence(Option<(i64, [u64; 2])>),
}

type Body = fn(&Call) -> Result<Value>;
type ResultType = fn(&mut Binding) -> Result<Type>;

struct Definition {
    /// The names, separated by commas.
    names: &'static str,
    least: usize,
    most: usize,
    result: ResultType,
    body: Body,
    /// Unless this is set, a NULL argument makes the result NULL.
    takes_null: bool,
    /// The result is at least as long as the arguments from this position on.
    joins_from: Option<usize>,
    /// With at most this many arguments, the function is not deterministic.
    volatile_up_to: Option<usize>,
}

/// No limit on the number of arguments.
const MANY: usize = usize::MAX;

const fn define(
    names: &'static str,
    (least, most): (usize, usize),
    result: ResultType,
    body: Body,
) -> Definition {
    Definition {
        names,
        least,
        most,
        result,
        body,
        takes_null: false,
        joins_from: None,
        volatile_up_to: None,
    }
}

impl Definition {
    const fn taking_null(self) -> Definition {
        Definition { takes_null: true, ..self }
    }

    const fn joining_from(self, first: usize) -> Definition {
        Definition { joins_from: Some(first), ..self }
    }

    const fn volatile(self) -> Definition {
        Definition { volatile_up_to: Some(MANY), ..self }
    }
}

static DEFINITIONS: LazyLock<BTreeMap<&str, &Definition>> = LazyLock::new(|| {
    let tables = [
        arithmetic::FUNCTIONS,
        comparison::FUNCTIONS,
        date_arithmetic::FUNCTIONS,
        dates::FUNCTIONS,
        encoding::FUNCTIONS,
        encryption::FUNCTIONS,
        json::FUNCTIONS,
        json_edit::FUNCTIONS,
        math::FUNCTIONS,
        network::FUNCTIONS,
        operand::FUNCTIONS,
        regexp::FUNCTIONS,
        spatial::FUNCTIONS,
        spatial_relations::FUNCTIONS,
        strings::FUNCTIONS,
        units::FUNCTIONS,
    ];
    let all = tables.into_iter().flatten();
    all.flat_map(|function| function.names.split(',').map(move |name| (name, function))).collect()
});

/// MySQL's functions that are missing here, besides most spatial ones.
const MISSING: &str = "benchmark compress extractvalue \
    json_schema_valid json_schema_validation_report json_storage_free \
    json_storage_size load_file name_const icu_version \
    statement_digest statement_digest_text uncompress uncompressed_length updatexml \
    validate_password_strength";

fn unknown(name: &str) -> Error {
    let lowercase = name.to_ascii_lowercase();
    let is_spatial = lowercase.starts_with("st_") || lowercase.starts_with("mbr");
    if is_spatial || MISSING.split(' ').any(|missing| missing == lowercase) {
        return Error::unsupported(format!("the function {name}"));
    }
    Error::new(1305, format!("FUNCTION {name} does not exist"))
}
