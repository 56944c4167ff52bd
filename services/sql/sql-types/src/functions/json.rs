//! Functions that build, read and search JSON documents.

use super::call::{Binding, Call, boolean, document, json_name, nullable_integer};
use super::{Definition, MANY, define};
use crate::json::Quoted;
use crate::types::common_collation;
use crate::work::{Meter, spend};
use crate::{Coercibility, Collation, Error, Json, JsonPath, Result, Type, Value};
use std::collections::BTreeSet;

/// Two bytes of a path can become a leg with a name.
const PATH_BYTES_PER_BYTE: usize = 32;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("json_array", (0, MANY), document, |c| {
        Json::Array((0..c.count()).map(|at| c.json(at)).collect::<Result<_>>()?).checked()
    })
    .taking_null()
    .joining_from(0),
    define(
        "json_object",
        (0, MANY),
        |b| with_pairs(b, 0),
        |c| {
            let member = |at: usize| {
                let name = json_name(&c[at], c.cx)?;
                c.meter.add(size_of::<String>() + name.len())?;
                Ok((name, c.json(at + 1)?))
            };
            Json::try_object((0..c.count()).step_by(2).map(member).collect::<Result<_>>()?)?
                .checked()
        },
    )
    .taking_null(),
    define("json_extract,->", (2, MANY), document, |c| Ok(extract(c)?.into())),
    define("->>", (2, 2), long_text, |c| Ok(extract(c)?.map(|json| unquoted(&json)).into())),
    define(
        "json_value",
        (2, 3),
        |_| text(512),
        |c| Ok(scalar_text(c)?.filter(|text| text.chars().count() <= 512).into()),
    ),
    // The arguments of the cast that a RETURNING clause becomes.
    define("json_value as text", (2, 3), long_text, |c| Ok(scalar_text(c)?.into())),
    define("json_value as json", (2, 3), document, |c| {
        let default = || match c.own_document(2) {
            Err(invalid) if !invalid.is_interruption() => c.json(2),
            document => document,
        };
        Ok(scalar(c, default)?.into())
    }),
    define("json_unquote", (1, 1), unquoted_type, unquote),
    define(
        "json_quote",
        (1, 1),
        |b| text(b.characters(0) * 6 + 2),
        |c| match &c[0] {
            Value::Text(_) | Value::Enum(..) => c.formatted(format_args!("{}", Quoted(&c.text(0)))),
            Value::Binary(_) => Err(Json::binary_error()),
            _ => Err(wrong_type(c)),
        },
    ),
    define("json_pretty", (1, 1), long_text, |c| c.formatted(format_args!("{:#}", c.document(0)?))),
    define("json_valid", (1, 1), boolean, |c| match c.document(0) {
        Err(error) if error.code == 3157 || error.is_interruption() => Err(error),
        parsed => Ok(parsed.is_ok().into()),
    }),
    define("json_type", (1, 1), |_| text(17), |c| Ok(c.document(0)?.type_name().into())),
    define("json_depth", (1, 1), nullable_integer, |c| {
        Ok(Value::Int(c.document(0)?.depth() as i64))
    }),
    define("json_length", (1, 2), nullable_integer, |c| {
        let length = |json: &Json| match json {
            Json::Array(_) | Json::Object(_) => json.children().count() as i64,
            _ => 1,
        };
        match c.count() {
            1 => Ok(length(&*c.document(0)?).into()),
            _ => Ok(extract(c)?.as_ref().map(length).into()),
        }
    }),
    define("json_keys", (1, 2), document, |c| {
        inspect(c, 1, |json| match json {
            Json::Object(members) => {
                let name = |(name, _): &(String, Json)| {
                    c.meter.add(size_of::<Json>() + name.len()).map(|()| Json::String(name.clone()))
                };
                Ok(Json::Array(members.iter().map(name).collect::<Result<_>>()?).into())
            }
            _ => Ok(Value::Null),
        })
    }),
    define("json_contains", (2, 3), condition, |c| {
        let candidate = c.document(1)?;
        inspect(c, 2, |json| contains(json, &candidate).map(Value::from))
    }),
    define("json_contains_path", (3, MANY), condition, |c| {
        let (document, all) = (c.document(0)?, wants_all(c)?);
        let paths = paths(c, 2)?;
        let mut found = 0;
        for path in &paths {
            found += usize::from(!path.find(&document)?.is_empty());
        }
        Ok(if all { found == paths.len() } else { found > 0 }.into())
    }),
    define("json_overlaps", (2, 2), condition, |c| {
        Ok(overlaps(&*c.document(0)?, &*c.document(1)?)?.into())
    }),
    define("member of", (2, 2), condition, |c| {
        Ok(shares_item(&[c.json(0)?], items(&*c.document(1)?))?.into())
    }),
    define("json_search", (3, MANY), search_type, search).taking_null(),
];

/// A document from arguments that come in pairs after the first `leading`.
pub(super) fn with_pairs(b: &mut Binding, leading: usize) -> Result<Type> {
    if b.arguments.len() % 2 == leading {
        document(b)
    } else {
        Err(Error::wrong_count(b.site.name))
    }
}

/// An argument as a path without wildcards.
pub(super) fn single_path(c: &Call, at: usize) -> Result<JsonPath> {
    let path = path(c, at)?;
    if path.is_multiple() {
        let message = "In this situation, path expressions may not contain the * and ** tokens \
                       or an array range.";
        return Err(Error::new(3149, message));
    }
    Ok(path)
}

fn condition(_: &mut Binding) -> Result<Type> {
    Ok(Type::boolean())
}

fn text(characters: u64) -> Result<Type> {
    Ok(Type {
        coercibility: Coercibility::Literal,
        ..Type::string(characters, Collation::Utf8mb4Bin)
    })
}

fn long_text(_: &mut Binding) -> Result<Type> {
    text(u32::MAX.into())
}

fn unquoted_type(b: &mut Binding) -> Result<Type> {
    text(b.characters(0))
}

fn wrong_type(c: &Call) -> Error {
    Error::new(3064, format!("Incorrect type for argument 1 in function {}.", c.site.name))
}

fn paths(c: &Call, from: usize) -> Result<Vec<JsonPath>> {
    (from..c.count()).map(|at| path(c, at)).collect()
}

fn path(c: &Call, at: usize) -> Result<JsonPath> {
    let text = c.text(at);
    c.meter.add(PATH_BYTES_PER_BYTE * text.len())?;
    JsonPath::parse(&text)
}

/// JSON_VALUE. A third argument is the result if nothing matches. Several matches give NULL.
fn scalar(c: &Call, default: impl Fn() -> Result<Json>) -> Result<Option<Json>> {
    let (document, path) = (c.document(0)?, path(c, 1)?);
    Ok(match path.find(&document)?[..] {
        [] if c.count() == 3 => Some(default()?),
        [only] if *only != Json::Null => Some(only.copy(c.meter)?),
        _ => None,
    })
}

fn scalar_text(c: &Call) -> Result<Option<String>> {
    Ok(scalar(c, || Ok(Json::String(c.text(2))))?.map(|json| unquoted(&json)))
}

fn extract(c: &Call) -> Result<Option<Json>> {
    let (document, paths) = (c.document(0)?, paths(c, 1)?);
    if let [path] = &paths[..]
        && !path.is_multiple()
    {
        return path.find(&document)?.first().map(|json| json.copy(c.meter)).transpose();
    }
    // Wildcards can repeat a subtree once for each of its ancestors.
    let (mut copies, mut size, mut document_size) = (Vec::new(), 0, None);
    for path in &paths {
        for json in path.find(&document)? {
            size += json.size();
            let surplus = size.saturating_sub(c.cx.max_allowed_packet);
            if surplus > 0 && surplus > *document_size.get_or_insert_with(|| document.size()) {
                return c.too_long().map(|_| None);
            }
            copies.push(json.copy(c.meter)?);
        }
    }
    Ok((!copies.is_empty()).then_some(Json::Array(copies)))
}

/// Looks at the document, or at its part under the optional path.
fn inspect(c: &Call, path: usize, look: impl Fn(&Json) -> Result<Value>) -> Result<Value> {
    let document = c.document(0)?;
    if path >= c.count() {
        return look(&document);
    }
    single_path(c, path)?.find(&document)?.first().map_or(Ok(Value::Null), |json| look(json))
}

fn unquoted(json: &Json) -> String {
    match json {
        Json::String(text) => text.clone(),
        _ => json.to_string().trim_matches('"').to_owned(),
    }
}

fn unquote(c: &Call) -> Result<Value> {
    match &c[0] {
        Value::Text(text) | Value::Enum(_, text) if !matches!(text[..], [b'"', .., b'"']) => {
            c.string(text.clone())
        }
        Value::Text(_) | Value::Enum(..) | Value::Json(_) | Value::Binary(_) => {
            Ok(unquoted(&*c.document(0)?).into())
        }
        _ => Err(wrong_type(c)),
    }
}

/// A value that is not an array counts as an array of itself.
fn items(json: &Json) -> &[Json] {
    if let Json::Array(items) = json { items } else { std::slice::from_ref(json) }
}

fn is_container(json: &Json) -> bool {
    matches!(json, Json::Array(_) | Json::Object(_))
}

fn keys<'a>(values: impl Iterator<Item = &'a Json>, meter: &Meter) -> Result<BTreeSet<Vec<u8>>> {
    let mut keys = BTreeSet::new();
    for value in values {
        if keys.insert(value.key(meter)?) {
            meter.add(2 * size_of::<Vec<u8>>())?;
        }
    }
    Ok(keys)
}

fn any<T>(
    values: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool>,
) -> Result<bool> {
    for value in values {
        spend(10)?;
        if test(value)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Each array or object of the candidate is compared with all those of the target.
fn contains(target: &Json, candidate: &Json) -> Result<bool> {
    let lacks_something = match (target, candidate) {
        (Json::Object(_), Json::Object(members)) => any(members, |(name, member)| {
            spend(name.len() / 8)?;
            Ok(!target.get(name).map_or(Ok(false), |own| contains(own, member))?)
        })?,
        (Json::Array(own), _) => {
            spend(own.len())?;
            let meter = Meter::default();
            let scalars = keys(own.iter().filter(|item| !is_container(item)), &meter)?;
            any(items(candidate), |wanted| {
                if !is_container(wanted) && scalars.contains(&wanted.key(&Meter::default())?) {
                    return Ok(false);
                }
                // A nested array can contain anything, also a scalar.
                let holds = |item| Ok(is_container(item) && contains(item, wanted)?);
                any(own, holds).map(|is_found| !is_found)
            })?
        }
        _ => is_container(target) || is_container(candidate) || target.compare(candidate)?.is_ne(),
    };
    Ok(!lacks_something)
}

fn overlaps(a: &Json, b: &Json) -> Result<bool> {
    let (Json::Object(members), Json::Object(_)) = (a, b) else {
        return shares_item(items(a), items(b));
    };
    any(members, |(name, x)| b.get(name).map_or(Ok(false), |y| Ok(x.compare(y)?.is_eq())))
}

fn shares_item(a: &[Json], b: &[Json]) -> Result<bool> {
    let meter = Meter::default();
    let keys = keys(a.iter(), &meter)?;
    any(b, |item| Ok(keys.contains(&item.key(&Meter::default())?)))
}

fn wants_all(c: &Call) -> Result<bool> {
    match c.text(1).to_ascii_lowercase().as_str() {
        "one" => Ok(false),
        "all" => Ok(true),
        _ => {
            let name = c.site.name;
            let message =
                format!("The oneOrAll argument to {name} may take these values: 'one' or 'all'.");
            Err(Error::new(3154, message))
        }
    }
}

/// The strings of a document have a binary collation, which only COLLATE overrules.
fn search_type(b: &mut Binding) -> Result<Type> {
    let types = [&Type::json(), b.ty(2)];
    b.site.collation = common_collation(&types, b.cx.collation, b.site.name)?.0;
    document(b)
}

fn search(c: &Call) -> Result<Value> {
    if (0..c.count()).any(|at| at != 3 && c[at].is_null()) {
        return Ok(Value::Null);
    }
    let (document, all, pattern) = (c.document(0)?, wants_all(c)?, c.bytes(2));
    let escape = c.arguments.get(3).and_then(|escape| escape.as_str()?.chars().next());
    let (escape, path) = (escape.or(Some('\\')), "$".to_owned());
    let (roots, matched, found) = Default::default();
    let mut search = Search { c, pattern: &pattern, escape, all, roots, matched, path, found };
    let paths = paths(c, 4)?;
    if paths.is_empty() {
        search.visit(&document, true)?;
    }
    // The results are in the order of the paths.
    for path in paths {
        if all || search.found.is_empty() {
            search.roots = path.find(&document)?.into_iter().map(std::ptr::from_ref).collect();
            c.meter.add(2 * size_of::<usize>() * search.roots.len())?;
            search.visit(&document, false)?;
        }
    }
    let mut found = search.found;
    Ok(if found.len() > 1 { Json::Array(found).into() } else { found.pop().into() })
}

struct Search<'a> {
    c: &'a Call<'a>,
    pattern: &'a [u8],
    escape: Option<char>,
    all: bool,
    /// The values in which it searches.
    roots: BTreeSet<*const Json>,
    /// The strings that an earlier path has led to.
    matched: BTreeSet<*const Json>,
    /// The path of the value that is being visited.
    path: String,
    found: Vec<Json>,
}

impl Search<'_> {
    fn visit(&mut self, json: &Json, is_inside: bool) -> Result<()> {
        let is_inside = is_inside || self.roots.contains(&std::ptr::from_ref(json));
        if let Json::String(text) = json
            && is_inside
            && self.c.site.collation.like(text.as_bytes(), self.pattern, self.escape)?
            && self.matched.insert(std::ptr::from_ref(json))
        {
            self.c.meter.add(size_of::<Json>() + self.path.len())?;
            self.found.push(Json::String(self.path.clone()));
        }
        let length = self.path.len();
        for (at, child) in json.children().enumerate() {
            if !self.all && !self.found.is_empty() {
                break;
            }
            self.path += &match json {
                Json::Object(members) => JsonPath::member_text(&members[at].0),
                _ => format!("[{at}]"),
            };
            spend(50 + self.path.len() - length)?;
            self.visit(child, is_inside)?;
            self.path.truncate(length);
        }
        Ok(())
    }
}
