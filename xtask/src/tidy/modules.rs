//! Reads from the text of a crate which of its modules use which.
//!
//! A module uses another if it names one of its items, also through a re-export. A re-export alone
//! is no use. And a type uses each module that adds methods to it, since whoever has the type can
//! call those. Tests are left out.

use super::Source;
use std::collections::{BTreeMap, BTreeSet};

/// The path of a module below its crate's root, or a path in the code.
pub type Path<'a> = Vec<&'a str>;

/// What one file names.
#[derive(Default)]
struct Names<'a> {
    imported: BTreeMap<&'a str, Path<'a>>,
    used: Vec<Path<'a>>,
    /// The types of its `impl` blocks that are for no trait.
    extended: Vec<&'a str>,
}

/// The uses among the modules of one crate, whose files are given by their modules.
pub fn uses<'a>(files: &BTreeMap<Path<'a>, &'a Source>) -> BTreeSet<(Path<'a>, Path<'a>)> {
    let all = BTreeMap::from_iter(files.iter().map(|(module, it)| (module.clone(), names(it))));
    let mut uses = BTreeSet::new();
    for (module, names) in &all {
        let home = |path: &[&'a str]| home(&all, module.clone(), path, 0);
        uses.extend(names.used.iter().filter_map(|it| Some((module.clone(), home(it)?))));
        let extended = names.extended.iter().filter_map(|name| home(&[name]));
        uses.extend(extended.map(|owner| (owner, module.clone())));
    }
    uses
}

/// The module that defines the item at a path, unless it is another crate's or a module itself.
fn home<'a>(
    all: &BTreeMap<Path<'a>, Names<'a>>,
    mut module: Path<'a>,
    path: &[&'a str],
    imports_followed: usize,
) -> Option<Path<'a>> {
    for (at, &name) in path.iter().enumerate() {
        match name {
            "crate" => module.clear(),
            "super" => drop(module.pop()),
            "self" => {}
            _ if all.contains_key(&[&module[..], &[name]].concat()) => module.push(name),
            _ => {
                // `use hex::hex` would lead to itself.
                let imported = all.get(&module)?.imported.get(name);
                let Some(start) = imported.filter(|_| imports_followed < 8) else {
                    return (at > 0).then_some(module);
                };
                let path = [start, &path[at + 1..]].concat();
                return home(all, module, &path, imports_followed + 1);
            }
        }
    }
    None
}

fn names(source: &Source) -> Names<'_> {
    let code = source.text.split("\nmod tests {").next().unwrap_or_default();
    let tokens = tokens(code.split("\n#[test]").next().unwrap_or_default());
    let (mut names, mut rest, mut previous) = (Names::default(), &tokens[..], "");
    while let [token, after @ ..] = rest {
        if *token == "use" && after.first() != Some(&"<") {
            let mut found = Vec::new();
            rest = use_tree(after, Vec::new(), &mut found);
            if !matches!(previous, "pub" | ")") {
                names.used.extend(found.iter().map(|(_, path)| path.clone()));
            }
            names.imported.extend(found);
        } else if *token == "impl" && matches!(previous, "" | "}" | ";" | "]") {
            let head = after.split(|it| matches!(*it, "{" | "where")).next().unwrap_or_default();
            let mut depth = 0;
            let outside_brackets = head.iter().filter(|it| {
                depth += i32::from(**it == "<") - i32::from(**it == ">");
                depth == 0 && **it != ">"
            });
            if let [name] = Vec::from_iter(outside_brackets)[..] {
                names.extended.push(name);
            }
            rest = after;
        } else {
            let mut path = vec![*token];
            rest = after;
            while let ["::", name, after @ ..] = rest {
                path.push(name);
                rest = after;
            }
            // A name alone may be one that a `pub use` has imported.
            if path.len() > 1 || token.starts_with(char::is_uppercase) {
                names.used.push(path);
            }
        }
        previous = token;
    }
    names
}

/// Adds the names and paths of one `use` tree to `found`, and returns the tokens after it.
fn use_tree<'a, 't>(
    mut tokens: &'t [&'a str],
    mut path: Path<'a>,
    found: &mut Vec<(&'a str, Path<'a>)>,
) -> &'t [&'a str] {
    loop {
        tokens = match tokens {
            ["{" | ",", "}", rest @ ..] | ["}", rest @ ..] => return rest,
            ["{" | ",", rest @ ..] => use_tree(rest, path.clone(), found),
            [name, "::", rest @ ..] => {
                path.push(name);
                rest
            }
            [name, "as", alias, rest @ ..] | [name @ alias, rest @ ..] => {
                path.extend(Some(*name).filter(|it| *it != "self"));
                let known_as = if *alias == "self" { path.last().unwrap_or(alias) } else { alias };
                found.push((known_as, path.clone()));
                return rest;
            }
            [] => return tokens,
        };
    }
}

/// The words and signs of some code, without its comments and literals.
fn tokens(mut code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = code.chars().next() {
        let word = code.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(code.len());
        let after_hashes = code[word..].trim_start_matches('#');
        let end_of = |from: usize, end: &str| {
            code[from..].find(end).map_or(code.len(), |at| from + at + end.len())
        };
        let (length, is_token) = match code.as_bytes() {
            [b'/', b'/', ..] => (end_of(2, "\n"), false),
            [b'/', b'*', ..] => (end_of(2, "*/"), false),
            [b'\'', b'\\', ..] => (end_of(3, "'"), false),
            [b'\'', _, b'\'', ..] => (3, false),
            [b'"', rest @ ..] => {
                let mut is_escaped = false;
                let end = rest.iter().position(|byte| {
                    let was_escaped = is_escaped;
                    is_escaped = !was_escaped && *byte == b'\\';
                    !was_escaped && *byte == b'"'
                });
                (end.map_or(code.len(), |at| at + 2), false)
            }
            _ if matches!(&code[..word], "r" | "br") && after_hashes.starts_with('"') => {
                let quote = code.len() - after_hashes.len();
                (end_of(quote + 1, &format!("\"{}", &code[word..quote])), false)
            }
            [b':', b':', ..] | [b'-', b'>', ..] => (2, true),
            _ => (word.max(first.len_utf8()), !first.is_whitespace()),
        };
        tokens.extend(is_token.then_some(&code[..length]));
        code = &code[length..];
    }
    tokens
}
