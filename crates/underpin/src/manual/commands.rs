//! The reference of the command line.

use super::cell;
use clap::{Arg, Command};

/// The help heading of the options that all client commands share. They are listed once.
const CONNECTION: &str = "Connection";
const LINK: &str = "[connection options](#connection-options)";

/// The whole page, without its title.
pub fn markdown(grammar: Command) -> String {
    let mut grammar = grammar.disable_help_subcommand(true);
    grammar.build();
    let (groups, mut tables) = (crate::help::groups(&grammar), Vec::new());
    for (title, nouns) in &groups {
        let mut table = format!("**{title}**\n\n| command | purpose |\n| --- | --- |\n");
        for noun in nouns {
            let about = noun.get_about().map(ToString::to_string).unwrap_or_default();
            table += &format!("| [`{0}`](#underpin-{0}) | {1} |\n", noun.get_name(), cell(&about));
        }
        tables.push(table);
    }
    let mut page = tables.join("\n");
    if let Some(conventions) = grammar.get_after_help() {
        page += &format!("\n## Output and exit codes\n\n```text\n{conventions}\n```\n");
    }
    let status = grammar.find_subcommand("status").expect("there is a status command");
    let shared: Vec<&Arg> = status.get_arguments().filter(|arg| is_connection(arg)).collect();
    page += "\n## Connection options\n\nCommands that talk to a cluster take these options.\n";
    page += &arguments(&shared);
    for noun in visible(&grammar) {
        page += &section(noun, "##", &shared, &[]);
    }
    page.trim_end().to_owned()
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|command| !command.is_hide_set())
}

fn is_connection(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(CONNECTION)
}

/// A command and its subcommands, without the arguments that are `listed` for its parent.
fn section(command: &Command, heading: &str, shared: &[&Arg], listed: &[&Arg]) -> String {
    let mut text = format!("\n{heading} {}\n", command.get_bin_name().unwrap_or_default());
    if let Some(about) = command.get_long_about().or(command.get_about()) {
        text += &format!("\n{about}\n");
    }
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
    text += &format!("\n```text\n{}\n```\n", usage.join("\n"));
    let aliases: Vec<&str> = command.get_visible_aliases().collect();
    if !aliases.is_empty() {
        text += &format!("\nAliases: `{}`.\n", aliases.join("`, `"));
    }
    let is_new = |arg: &&Arg| !is_among(arg, listed.iter().copied());
    let (connection, own) = split(shown(command).filter(is_new), shared);
    text += &arguments(&own);
    if !connection.is_empty() {
        text += &format!("\nIt also takes the {LINK}.\n");
    }
    let common = common_options(command);
    let (connection, options) = split(common.iter().copied().filter(is_new), shared);
    text += &match (connection.is_empty(), options.is_empty()) {
        (true, true) => String::new(),
        (true, false) => "\nAll its subcommands take these options:\n".to_owned(),
        (false, true) => format!("\nAll its subcommands take the {LINK}.\n"),
        (false, false) => format!("\nAll its subcommands take the {LINK} and these:\n"),
    };
    text += &arguments(&options);
    let listed = [listed, &common].concat();
    visible(command).fold(text, |text, verb| text + &section(verb, "###", shared, &listed))
}

fn shown(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
}

/// Whether one of the others is described in the same words.
fn is_among<'a>(arg: &Arg, mut others: impl Iterator<Item = &'a Arg>) -> bool {
    others.any(|other| other.get_id() == arg.get_id() && row(other) == row(arg))
}

/// Parts the `shared` connection options from the other arguments.
fn split<'a>(args: impl Iterator<Item = &'a Arg>, shared: &[&Arg]) -> (Vec<&'a Arg>, Vec<&'a Arg>) {
    args.partition(|arg| is_connection(arg) && shared.contains(arg))
}

/// The options that all subcommands have, if there are several.
fn common_options(command: &Command) -> Vec<&Arg> {
    let verbs = Vec::from_iter(visible(command));
    let [first, _, ..] = verbs[..] else { return Vec::new() };
    let is_common = |arg: &&Arg| verbs.iter().all(|verb| is_among(arg, shown(verb)));
    shown(first).filter(|arg| !arg.is_positional()).filter(is_common).collect()
}

/// A table of arguments, or nothing if there are none.
fn arguments(args: &[&Arg]) -> String {
    if args.is_empty() {
        return String::new();
    }
    let rows: String = args.iter().map(|arg| row(arg)).collect();
    format!("\n| argument | default | meaning |\n| --- | --- | --- |\n{rows}")
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().filter(|_| arg.get_long().is_some());
    let mut names = short.map(|short| format!("`-{short}`, ")).unwrap_or_default();
    names += &format!("`{arg}`");
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        names += &format!(", `--{alias}`");
    }
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    // A default that clap does not know stands at the end of the help.
    let (mut meaning, mut default) = match help.rsplit_once("[default:") {
        Some((help, default)) => (help.to_owned(), default.trim_end_matches(']').to_owned()),
        None => (help, String::new()),
    };
    if arg.get_action().takes_values() {
        for value in arg.get_default_values() {
            default += &format!(" `{}`", value.to_string_lossy());
        }
        let choices = arg.get_possible_values();
        let choices: Vec<&str> = choices.iter().map(|choice| choice.get_name()).collect();
        if !choices.is_empty() {
            meaning += &format!(" (`{}`)", choices.join("`, `"));
        }
    }
    format!("| {} | {} | {} |\n", cell(&names), cell(&default), cell(&meaning))
}
