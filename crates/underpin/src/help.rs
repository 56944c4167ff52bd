//! The commands in groups, by what the user wants to do: for `underpin --help` and for the reference.

use clap::Command;

/// Each group's title, and its commands in their order.
const GROUPS: [(&str, &[&str]); 9] = [
    ("Start a cluster", &["dev", "init", "format", "server", "config", "apply"]),
    (
        "Use its data",
        &["sql", "kv", "bucket", "topic", "group", "message", "schema", "fs", "mount"],
    ),
    (
        "Coordinate programs",
        &["lock", "id", "tree", "txn", "outbox", "job", "worker", "balance", "service"],
    ),
    ("See how it is doing", &["status", "health", "usage", "top", "slow", "trace", "bench"]),
    (
        "Back up, restore and migrate",
        &["backup", "restore", "resume", "archive", "standby", "import", "export"],
    ),
    ("Grow, upgrade and repair", &["node", "replicas", "shard", "upgrade", "recover"]),
    ("Control access", &["user", "cert", "secrets"]),
    ("Learn how it works", &["lab", "levels", "ring", "rebalance", "multicast", "agree"]),
    // The last group also gets every command that no group names.
    ("Other commands", &[]),
];

/// The titles of the groups, each with its visible commands.
pub fn groups(grammar: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let find = |name: &&str| grammar.find_subcommand(name).expect("a group names a command");
    let mut groups = GROUPS.map(|(title, names)| (title, Vec::from_iter(names.iter().map(find))));
    let is_named = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let others =
        grammar.get_subcommands().filter(|it| !it.is_hide_set() && !is_named(it.get_name()));
    let [.., (_, last)] = &mut groups;
    last.extend(others);
    groups.into()
}

/// The same grammar, whose help lists the commands in their groups.
pub fn grouped(grammar: Command) -> Command {
    let lists = groups(&grammar).into_iter().map(|(title, commands)| list(title, &commands));
    let lists = Vec::from_iter(lists).join("\n");
    let head = "{about-with-newline}\n{usage-heading} {usage}";
    grammar.help_template(format!("{head}\n\n{lists}\nOptions:\n{{options}}{{after-help}}"))
}

/// One group's lines, which clap wraps to the terminal's width.
fn list(title: &str, commands: &[&Command]) -> String {
    let line = |(place, command): (usize, &&Command)| {
        let about = command.get_about().cloned().unwrap_or_default();
        Command::new(command.get_name().to_owned()).about(about).display_order(place)
    };
    let group = Command::new("group").subcommands(commands.iter().enumerate().map(line));
    let group = group.disable_help_subcommand(true).max_term_width(100);
    format!("{title}:\n{}", group.help_template("{subcommands}").render_help())
}
