//! `underpin apply`: makes the cluster match files. [`kit::apply`] has the model.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `file` | reads and checks the files, with their secrets |
//! | `plan` | compares them with the cluster |
//! | `text` | prints a plan, and a cluster as a file |
//! | `settings`, `users`, `keys` | the sections that belong to no service |

mod file;
mod keys;
mod plan;
mod settings;
mod text;
mod users;

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use client::{Client, Command, Options, Value};
use cmdline::remote::Remote;
use kit::apply::{Section, Sections};
use plan::Step;
use std::path::PathBuf;

/// Make the cluster match a file of settings, users, databases, topics, buckets and caches
///
/// The command checks the whole file, prints a plan, and carries it out. Each value in the file is
/// set exactly, and what the file does not name is left alone. Nothing that holds data is ever
/// deleted. If the command is interrupted, run it again.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The TOML files, which count as one
    #[arg(value_name = "FILE", required_unless_present = "print")]
    files: Vec<PathBuf>,
    /// Only print the plan, and exit with 1 if the cluster differs
    #[arg(long)]
    check: bool,
    /// Also remove the users, rules, caches and settings that the file does not name, in the
    /// sections that it has
    #[arg(long)]
    prune: bool,
    /// Print the file for the cluster as it is, without secrets
    #[arg(long, conflicts_with_all = ["files", "check", "prune"])]
    print: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let options = args.connect.options(0)?;
    let (remote, redis) = (Remote::with_options(options.clone()), Redis(options));
    let (buckets, caches, users) =
        (keys::Buckets(&redis), keys::Caches(&redis), users::Users(&redis));
    let of_services = crate::services::ALL.iter().flat_map(|it| it.sections).copied();
    // Users come last, because this command's own login may change.
    let mut sections: Vec<&dyn Section> = vec![&settings::ClusterSettings];
    of_services.for_each(|section| sections.push(section));
    sections.extend([&buckets as &dyn Section, &caches, &users]);
    if args.print {
        let print = |it: &&dyn Section| it.read(&remote, None).map(|all| text::section(*it, &all));
        return put(sections.iter().map(print).collect::<Result<String, Failed>>()?.trim_end());
    }
    let wanted = file::read(&args.files, &sections)?;
    // A cache may be about a key bucket that the files do not name.
    let is_needed = |name: &str| {
        wanted.contains_key(name) || name == buckets.name() && wanted.contains_key(caches.name())
    };
    let mut found = Sections::new();
    for section in sections.iter().filter(|it| is_needed(it.name())) {
        found.insert(section.name(), section.read(&remote, wanted.get(section.name()))?);
    }
    let own = redis.0.user.as_deref().unwrap_or("default");
    let plan = |prune| plan::steps(&sections, (&wanted, &found), prune, own);
    let steps = plan(args.prune);
    steps.iter().try_for_each(|step| put(&text::step(step)))?;
    if !args.prune {
        note_extras(&plan(true), &wanted);
    }
    let problems = plan::problems(&steps, found.clone());
    if !problems.is_empty() {
        let exit = if args.check { Exit::No } else { Exit::Conflict };
        return Err(
            Failed { exit, ..Failed::config(&problems) }.line("note", "nothing was changed")
        );
    }
    let count = format!("{} {}", steps.len(), if steps.len() == 1 { "change" } else { "changes" });
    if steps.is_empty() {
        say("the cluster matches; nothing to do");
    } else if args.check {
        say(&format!("the cluster differs: {count} to make"));
        return Err(Failed::silent(Exit::No));
    } else {
        steps.iter().try_for_each(|step| write(step, &remote))?;
        say(&format!("{count} made"));
    }
    Ok(())
}

fn write(step: &Step, remote: &Remote) -> Done {
    step.section.write(remote, &step.change).map_err(|failed| {
        let what = format!("{}: {}", step.title(), failed.what);
        Failed { what, ..failed }
            .line("note", "the changes before this one were made; run it again")
    })
}

/// Names what only `--prune` would remove.
fn note_extras(pruning: &[Step], wanted: &Sections) {
    let mut extras = Vec::new();
    for step in pruning {
        let Some(named) = wanted[step.section.name()].get(&step.change.name) else {
            extras.push(step.title());
            continue;
        };
        let keys = step.change.before.iter().flat_map(|it| it.keys());
        let keys = keys.filter(|key| !named.contains_key(*key) && step.change.value(key).is_null());
        extras.extend(keys.map(|key| format!("{}.{key}", step.title())));
    }
    if !extras.is_empty() {
        say(&format!("note: --prune would remove {}", extras.join(", ")));
    }
}

/// The cluster's Redis port.
#[derive(Debug)]
struct Redis(Options);

impl Redis {
    /// Sends a command that is safe to repeat.
    fn call(&self, words: &[impl AsRef<str>]) -> Result<Value, Failed> {
        let command = Command::repeatable(words.iter().map(|word| word.as_ref().to_owned()));
        Client::new(self.0.clone()).call(&command).map_err(Failed::call)
    }
}
