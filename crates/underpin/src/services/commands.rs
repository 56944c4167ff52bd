//! The services' commands on the command line.

use super::ALL;
use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed};
use clap::{ArgMatches, Args, Command, FromArgMatches};
use cmdline::remote::Remote;

fn all() -> impl Iterator<Item = &'static kit::cli::Command> {
    ALL.iter().flat_map(|service| service.commands)
}

/// The grammar of each, with the connection flags.
pub fn grammars() -> impl Iterator<Item = Command> {
    all().map(|command| {
        let grammar = (command.grammar)();
        if command.connects { with_connection_flags(grammar) } else { grammar }
    })
}

/// Runs the command that the matches name, if it is a service's.
pub fn run(matches: &ArgMatches) -> Option<Done> {
    let (name, matches) = matches.subcommand()?;
    let command = all().find(|command| (command.grammar)().get_name() == name)?;
    // The others include the balancer, which is a server and keeps the allocator's default.
    if command.connects {
        host::memory::give_back_soon();
    }
    let mut verb = matches;
    while let Some((_, below)) = verb.subcommand() {
        verb = below;
    }
    let connect = command.connects.then(|| Connect::from_arg_matches(verb)).transpose();
    let connect = connect.map_err(|error| Failed::new(Exit::Usage, error.to_string()));
    Some(connect.and_then(|connect| (command.run)(matches, &Remote::new(connect))))
}

fn with_connection_flags(grammar: Command) -> Command {
    if grammar.has_subcommands() {
        return grammar.mut_subcommands(with_connection_flags);
    }
    // Only the flags: augmenting the verb itself would replace its description too.
    let flags = Connect::augment_args(Command::new("flags"));
    grammar.args(flags.get_arguments().cloned())
}
