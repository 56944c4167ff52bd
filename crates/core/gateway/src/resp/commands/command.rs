//! COMMAND and the HELP subcommands: they show the command table.

use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::table::{self, Spec};
use base::Bytes;
use state::redis::args::{is, matches};
use state::users::Category;
use wire::resp::Out;

fn write_info(spec: &Spec, out: &mut Out) {
    out.array(10);
    out.bulk(spec.name.as_bytes());
    out.integer(i64::from(spec.arity));
    let flags: Vec<&str> = spec.flag_names().collect();
    out.set(flags.len());
    flags.iter().for_each(|flag| out.simple(flag));
    let (first, last, step) = spec.keys;
    out.integer(i64::from(first));
    out.integer(i64::from(last));
    out.integer(i64::from(step));
    let categories = Category::of(spec.name);
    out.set(categories.len());
    categories.iter().for_each(|category| out.simple(&format!("@{}", category.name())));
    // Tips and key specifications, which clients of clusters of Redis use.
    out.array(0);
    out.array(0);
    let children = table::children(spec);
    out.array(children.len());
    children.iter().for_each(|child| write_info(child, out));
}

fn write_docs(spec: &Spec, out: &mut Out) {
    out.bulk(spec.name.as_bytes());
    let children = table::children(spec);
    out.map(3 + usize::from(!children.is_empty()));
    out.bulk(b"summary");
    out.bulk(spec.summary.as_bytes());
    out.bulk(b"since");
    out.bulk(spec.since.as_bytes());
    out.bulk(b"group");
    out.bulk(spec.group.name().as_bytes());
    if !children.is_empty() {
        out.bulk(b"subcommands");
        out.map(children.len());
        children.iter().for_each(|child| write_docs(child, out));
    }
}

/// The command or subcommand (`client|list`) of that name.
fn named(name: &[u8]) -> Option<&'static Spec> {
    let mut parts = name.split(|&byte| byte == b'|');
    let family = table::command(parts.next()?)?;
    match (parts.next(), parts.next()) {
        (None, _) => Some(family),
        (Some(child), None) => table::child(family, child),
        (Some(_), Some(_)) => None,
    }
}

fn write_all(out: &mut Out) {
    out.array(table::families().count());
    table::families().for_each(|spec| write_info(spec, out));
}

/// COMMAND
pub fn all(out: &mut Out) {
    write_all(out);
}

/// COMMAND COUNT
pub fn count(out: &mut Out) {
    out.integer(table::families().count() as i64);
}

/// COMMAND INFO [name ...]
pub fn info(args: &[Bytes], out: &mut Out) {
    if args.len() == 2 {
        return write_all(out);
    }
    out.array(args.len() - 2);
    for name in &args[2..] {
        match named(name) {
            Some(spec) => write_info(spec, out),
            None => out.null(),
        }
    }
}

/// COMMAND DOCS [name ...]
pub fn docs(args: &[Bytes], out: &mut Out) {
    let shown: Vec<&Spec> = match &args[2..] {
        [] => table::families().collect(),
        names => names.iter().filter_map(|name| named(name)).collect(),
    };
    out.map(shown.len());
    shown.iter().for_each(|spec| write_docs(spec, out));
}

/// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]
pub fn list(args: &[Bytes], out: &mut Out) {
    match listed(&args[2..]) {
        Ok(names) => {
            out.array(names.len());
            names.iter().for_each(|name| out.bulk(name.as_bytes()));
        }
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

fn listed(filter: &[Bytes]) -> Result<Vec<&'static str>, CommandError> {
    let fits: Box<dyn Fn(&Spec) -> bool> = match filter {
        [] => Box::new(|_| true),
        [word, kind, _] if is(word, "filterby") && is(kind, "module") => Box::new(|_| false),
        [word, kind, wanted] if is(word, "filterby") && is(kind, "aclcat") => {
            let wanted = Category::named(wanted);
            Box::new(move |spec| wanted.is_some_and(|it| Category::of(spec.name).contains(&it)))
        }
        [word, kind, pattern] if is(word, "filterby") && is(kind, "pattern") => {
            let pattern = pattern.clone();
            Box::new(move |spec| matches(&pattern, spec.name))
        }
        _ => return Err(SYNTAX),
    };
    Ok(table::COMMANDS.iter().filter(|spec| fits(spec)).map(|spec| spec.name).collect())
}

/// COMMAND GETKEYS command [argument ...]
pub fn getkeys(args: &[Bytes], out: &mut Out) {
    match keys(&args[2..]) {
        Ok(keys) => {
            out.array(keys.len());
            keys.iter().for_each(|key| out.bulk(key));
        }
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

fn keys(args: &[Bytes]) -> Result<Vec<&Bytes>, CommandError> {
    let spec = table::find(args).map_err(|_| "ERR Invalid command specified")?;
    if spec.keys.0 == 0 && !spec.has(state::keyspace::spec::MOVABLE) {
        return Err("ERR The command has no key arguments".into());
    }
    if !spec.takes(args.len()) {
        return Err("ERR Invalid number of arguments specified for command".into());
    }
    Ok(spec.keys_of(args).collect())
}

/// The HELP of any command that has subcommands.
pub fn help(args: &[Bytes], out: &mut Out) {
    match table::find(&args[..1]) {
        Ok(family) => write_help(family, out),
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

/// The answer to `HELP` of a command with subcommands.
fn write_help(family: &Spec, out: &mut Out) {
    let children = table::children(family);
    out.array(1 + 2 * children.len());
    out.simple(&format!(
        "{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        family.name.to_ascii_uppercase()
    ));
    for child in children {
        let name = child.name.split('|').nth(1).unwrap_or(child.name);
        out.simple(&name.to_ascii_uppercase());
        out.simple(&format!("    {}", child.summary));
    }
}
