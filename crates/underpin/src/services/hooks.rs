//! The services' hooks in the binary's own commands: `backup`, `restore` and `node remove`.

use super::ALL;
use crate::cli::Done;
use crate::connect::Connect;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use cmdline::remote::Remote;
use data_tools::backup::Hooks;

/// Waits until no service needs a draining node any more.
pub fn wait_until_drained(connect: &Connect, node: u64) -> Done {
    let cluster = Remote::new(Some(connect.clone()));
    ALL.iter().filter_map(|service| service.drain).try_for_each(|drain| drain(&cluster, node))
}

/// The hooks of a command that has no flags to leave parts out.
pub fn all_backup_hooks() -> Hooks {
    Hooks::all(ALL)
}

/// The arguments of `backup` or `restore`, with the flags that leave services' parts out.
#[derive(Debug)]
pub struct WithBackupHooks<T> {
    pub args: T,
    pub hooks: Hooks,
}

impl<T: Args> Args for WithBackupHooks<T> {
    fn augment_args(command: Command) -> Command {
        T::augment_args(command.args(Hooks::flags(ALL)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        T::augment_args_for_update(command.args(Hooks::flags(ALL)))
    }
}

impl<T: Args> FromArgMatches for WithBackupHooks<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self { args: T::from_arg_matches(matches)?, hooks: Hooks::from_flags(ALL, matches) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.hooks = Hooks::from_flags(ALL, matches);
        self.args.update_from_arg_matches(matches)
    }
}
