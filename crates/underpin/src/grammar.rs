//! What people type beside what the grammar says: flags before the verb, other tools' verbs, values that
//! begin with a minus.
//!
//! ```text
//! underpin --endpoint db1:6379 kv get hello     underpin kv get --endpoint db1:6379 hello
//! underpin trace get k --endpoint db1:6379      underpin trace --endpoint db1:6379 get k
//! underpin kv set balance -5                    underpin kv put balance -- -5
//! ```

use crate::cli::Cli;
use clap::{Arg, ArgAction, Command, CommandFactory};
use std::ffi::OsString;

/// The names under which verbs are known elsewhere: noun, verb, others.
const ALIASES: [(&str, &str, &[&str]); 8] = [
    ("kv", "put", &["set"]),
    ("kv", "del", &["rm", "delete"]),
    ("kv", "scan", &["ls", "keys"]),
    ("tree", "ls", &["children"]),
    ("tree", "set", &["put"]),
    ("tree", "rm", &["del", "delete"]),
    ("config", "show", &["get"]),
    ("id", "namespaces", &["ls"]),
];

/// Arguments that may be anything, also what looks like a flag.
const ANYTHING: [&str; 2] = ["value", "data"];

/// The whole grammar.
pub fn grammar() -> Command {
    let mut grammar = Cli::command().subcommands(crate::services::commands::grammars());
    for (noun, verb, others) in ALIASES {
        grammar = grammar.mut_subcommand(noun, |noun| {
            noun.mut_subcommand(verb, |verb| verb.visible_aliases(others.iter().copied()))
        });
    }
    grammar.mut_subcommands(|noun| noun.mut_subcommands(|verb| verb.mut_args(lenient)))
}

fn lenient(arg: Arg) -> Arg {
    match arg.is_positional() {
        true if ANYTHING.contains(&arg.get_id().as_str()) => arg.allow_hyphen_values(true),
        true => arg.allow_negative_numbers(true),
        false => arg,
    }
}

/// The same words with flags that stand before the verb put behind it, and `--json` as it is said here.
pub fn in_order(words: Vec<OsString>, grammar: &Command) -> Vec<OsString> {
    let (mut words, verb) = sorted(words, grammar);
    let has = |name: &str| verb.get_arguments().any(|arg| arg.get_long() == Some(name));
    if has("output") && !has("json") {
        // What follows `--` is nobody's flag.
        let flags = words.iter_mut().take_while(|word| word.as_os_str() != "--");
        flags.filter(|word| word.as_os_str() == "--json").for_each(|word| {
            *word = "--output=json".into();
        });
    }
    words
}

/// The words in order, and the verb that they name.
fn sorted(words: Vec<OsString>, grammar: &Command) -> (Vec<OsString>, &Command) {
    let (mut path, mut flags) = (Vec::new(), Vec::new());
    let mut command = grammar;
    let mut rest = words.iter();
    path.extend(rest.next().cloned());
    while command.has_subcommands() {
        let Some(word) = rest.next() else { return (words, command) };
        if let Some(below) = command.find_subcommand(word) {
            path.push(word.clone());
            command = below;
            continue;
        }
        let text = word.to_string_lossy();
        let Some(flag) = text.strip_prefix('-').and_then(|name| find(command, name)) else {
            return (words, command);
        };
        flags.push(word.clone());
        if flag.get_action().takes_values() && !text.contains('=') {
            flags.extend(rest.next().cloned());
        }
    }
    let rest = flags_first(rest.as_slice(), command);
    (path.into_iter().chain(flags).chain(rest).collect(), command)
}

/// Moves a verb's own flags in front of a list that accepts any word, such as the command of
/// `trace`. The parser would otherwise take `--endpoint` for data and use the default cluster.
/// Words after `--` stay data.
fn flags_first(words: &[OsString], verb: &Command) -> Vec<OsString> {
    let takes_any_words = |arg: &Arg| {
        arg.is_allow_hyphen_values_set() && matches!(arg.get_action(), ArgAction::Append)
    };
    if !verb.get_positionals().any(takes_any_words) {
        return words.to_vec();
    }
    let (mut flags, mut data) = (Vec::new(), Vec::new());
    let mut words = words.iter().cloned();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        let name = text.strip_prefix("--").and_then(|name| name.split('=').next());
        match verb.get_arguments().find(|arg| name.is_some() && arg.get_long() == name) {
            Some(flag) if flag.get_action().takes_values() && !text.contains('=') => {
                // Without a value it must not take a word of the data.
                let Some(value) = words.next() else { return vec![word] };
                flags.extend([word, value]);
            }
            Some(_) => flags.push(word),
            None => {
                data.push(word);
                if text == "--" {
                    data.extend(words.by_ref());
                }
            }
        }
    }
    [flags, data].concat()
}

/// The flag of some command below this one; `name` is what follows the first minus.
fn find<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let long = name.strip_prefix('-').map(|name| name.split('=').next().unwrap_or(name));
    let is = |arg: &&Arg| match long {
        Some(_) => arg.get_long() == long,
        None => name.chars().eq(arg.get_short()),
    };
    let mut below = command.get_subcommands();
    below.find_map(|below| below.get_arguments().find(is).or_else(|| find(below, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ordered(line: &str) -> String {
        let words = line.split(' ').map(OsString::from).collect();
        let words = in_order(words, &grammar());
        words.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn flags_may_stand_before_the_verb() {
        for (typed, meant) in [
            ("underpin --endpoint a:1 kv get k", "underpin kv get --endpoint a:1 k"),
            (
                "underpin kv --endpoint=a:1 --once put k v",
                "underpin kv put --endpoint=a:1 --once k v",
            ),
            ("underpin -o json status", "underpin status -o json"),
            ("underpin kv get k --bucket 3", "underpin kv get k --bucket 3"),
            ("underpin kv get k --json", "underpin kv get k --output=json"),
            ("underpin --json status", "underpin status --output=json"),
            ("underpin dev --json", "underpin dev --json"),
            ("underpin --version", "underpin --version"),
            ("underpin --nonsense kv get k", "underpin --nonsense kv get k"),
            ("underpin --endpoint a:1", "underpin --endpoint a:1"),
        ] {
            assert_eq!(ordered(typed), meant);
        }
    }

    #[test]
    fn flags_after_a_list_of_any_words_are_still_flags() {
        for (typed, meant) in [
            ("u trace rpush q job --endpoint a:1", "u trace --endpoint a:1 rpush q job"),
            ("u trace incrby --user=ann k -5", "u trace --user=ann incrby k -5"),
            ("u trace -- rpush q --endpoint a:1", "u trace -- rpush q --endpoint a:1"),
            ("u trace get k --endpoint", "u trace --endpoint"),
            (
                "u user set ann -@all +get --generate --endpoint a:1",
                "u user set --generate --endpoint a:1 ann -@all +get",
            ),
        ] {
            assert_eq!(ordered(typed), meant);
        }
    }

    #[test]
    fn the_grammar_is_consistent() {
        grammar().debug_assert();
    }
}
