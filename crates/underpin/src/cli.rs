//! The grammar: `underpin <noun> <verb>`.

use crate::grammar::{grammar, in_order};
use crate::report::Exit;
use crate::services::hooks::{WithBackupHooks, all_backup_hooks};
use crate::{
    apply, bench, bucket, certificates, completions, config_command, dev, format, health, id,
    import, init, kv, levels, lock, manual, node_command, rebalance, recover, replicas, report,
    ring, secrets, server, shard, status, traces, tree, upgrade, usage, users,
};
use clap::{FromArgMatches, Parser, Subcommand};
use data_tools::{archive, backup, redis};
use sql::saved_binlog;
use std::process::ExitCode;

pub use cmdline::Done;

/// The distributed foundation of a backend, in one binary.
#[derive(Debug, Parser)]
#[command(name = "underpin", version, max_term_width = 100, after_help = EXIT_CODES)]
#[command(long_version = crate::version::long())]
pub struct Cli {
    #[command(subcommand)]
    noun: Noun,
}

#[derive(Debug, Subcommand)]
enum Noun {
    Dev(dev::Args),
    Init(init::Args),
    Format(format::Args),
    Server(server::Args),
    #[command(subcommand)]
    Config(config_command::Verb),
    Apply(apply::Args),
    Status(status::Args),
    Usage(usage::Args),
    Trace(traces::Args),
    Health(health::Args),
    Bench(bench::Args),
    /// Write all data of the cluster to one file
    ///
    /// The cluster keeps serving clients meanwhile. The backup is one snapshot of keys, tables,
    /// topics, files and the coordination tree, and also has the users and the ID namespaces. An
    /// existing file is replaced only when the new backup is complete. The file contains password
    /// hashes and access keys, so only its owner may read it, and --key-file encrypts it. `underpin
    /// restore FILE --check` verifies a backup.
    Backup(WithBackupHooks<backup::Args>),
    /// Restore a backup into an empty cluster, or one part of it into a cluster in use
    ///
    /// The command verifies the whole file before it writes anything. If the restore is
    /// interrupted, run the same command again to continue it. Use --only to restore one table,
    /// topic or other part, and --merge to restore everything into a cluster that has data.
    Restore(WithBackupHooks<backup::Restore>),
    Resume(backup::Resume),
    #[command(subcommand)]
    Archive(ArchiveVerb),
    #[command(subcommand)]
    Standby(archive::standby::Verb),
    Import(redis::Import),
    Export(redis::Export),
    #[command(subcommand)]
    Node(node_command::Verb),
    #[command(subcommand)]
    Upgrade(upgrade::Verb),
    Recover(recover::Args),
    #[command(subcommand)]
    Kv(kv::Verb),
    #[command(subcommand)]
    Bucket(bucket::Verb),
    #[command(subcommand)]
    Shard(shard::Verb),
    Replicas(replicas::Args),
    Lock(lock::Args),
    #[command(subcommand)]
    Id(id::Verb),
    #[command(subcommand)]
    Tree(tree::Verb),
    #[command(subcommand)]
    User(users::Verb),
    #[command(subcommand)]
    Cert(certificates::Verb),
    Secrets(secrets::Args),
    Ring(ring::Args),
    Rebalance(rebalance::Args),
    Levels(levels::Args),
    Completions(completions::Args),
    #[command(hide = true)]
    Manual(manual::Args),
}

/// Copy the cluster continuously to a directory or to S3, and restore an earlier point
#[derive(Debug, Subcommand)]
enum ArchiveVerb {
    Run(WithBackupHooks<archive::Run>),
    Restore(WithBackupHooks<archive::Restore>),
    List(archive::List),
    Verify(archive::Verify),
    Forget(archive::Forget),
}

/// How an archive's commands read the transactions of SQL.
const BINLOG: archive::TransactionLog = archive::TransactionLog {
    kind: saved_binlog::KIND,
    bucket: saved_binlog::BUCKET,
    last: saved_binlog::last,
    list: saved_binlog::list,
    is_continued_by: saved_binlog::is_continued_by,
    unlogged: saved_binlog::unlogged,
    replay_bucket: saved_binlog::REPLAY_BUCKET,
    replay: saved_binlog::replay,
    await_replay: saved_binlog::await_replay,
};

/// Told wherever help is, since scripts rely on them.
const EXIT_CODES: &str = "\
Data goes to stdout, everything else to stderr.

Exit codes:
  0  done
  1  not found, or the answer is no; also a failure on this machine (a file, a disk)
  2  wrong usage or configuration, or the request cannot succeed as asked
  3  not done: the cluster was not reached, has no quorum, no room, or no time was left
  4  the password is missing or wrong, or the user may not do this
  5  conflict: something was not as the request wanted it
  6  outcome unknown: it may or may not have been done";

/// Reads the command line and carries it out.
pub fn main() -> ExitCode {
    let grammar = crate::help::grouped(grammar());
    let words = in_order(std::env::args_os().collect(), &grammar);
    let matches = grammar.try_get_matches_from(words);
    let done = match matches.and_then(|matches| dispatch(&matches)) {
        Ok(done) => done,
        Err(error) => {
            // Help and version arrive here too; a reader that went away early is no failure.
            let text = error.to_string();
            match report::without_passwords(&text) {
                safe if error.use_stderr() && safe != text => report::say(safe.trim_end()),
                _ => drop(error.print()),
            }
            return ExitCode::from(if error.use_stderr() { Exit::Usage.code() } else { 0 });
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failed) => {
            report::print(&failed);
            ExitCode::from(failed.exit.code())
        }
    }
}

fn dispatch(matches: &clap::ArgMatches) -> Result<Done, clap::Error> {
    match crate::services::commands::run(matches) {
        Some(done) => Ok(done),
        None => Cli::from_arg_matches(matches).map(|cli| run(cli.noun)),
    }
}

fn run(noun: Noun) -> Done {
    match noun {
        Noun::Dev(args) => dev::run(&args),
        Noun::Init(args) => init::run(&args),
        Noun::Format(args) => format::run(&args),
        Noun::Server(args) => server::run(&args),
        Noun::Config(verb) => config_command::run(&verb),
        Noun::Apply(args) => apply::run(&args),
        Noun::Status(args) => status::run(&args),
        Noun::Usage(args) => usage::run(&args),
        Noun::Trace(args) => traces::run(&args),
        Noun::Health(args) => health::run(&args),
        Noun::Bench(args) => bench::run(&args),
        Noun::Backup(WithBackupHooks { args, hooks }) => backup::run(&args, &hooks),
        Noun::Restore(WithBackupHooks { args, hooks }) => {
            backup::restore(&args, &hooks, dev::with_temporary_node)
        }
        Noun::Resume(args) => backup::resume(&args),
        Noun::Archive(verb) => match verb {
            ArchiveVerb::Run(WithBackupHooks { args, hooks }) => archive::run(&args, &hooks),
            ArchiveVerb::Restore(WithBackupHooks { args, hooks }) => {
                archive::restore(&args, &hooks, dev::with_temporary_node, &BINLOG)
            }
            ArchiveVerb::List(args) => archive::list(&args, &all_backup_hooks(), &BINLOG),
            ArchiveVerb::Forget(args) => archive::forget(&args),
            ArchiveVerb::Verify(args) => archive::verify(&args, &all_backup_hooks()),
        },
        Noun::Standby(verb) => archive::standby::run(&verb, &all_backup_hooks()),
        Noun::Import(args) => import::run(&args),
        Noun::Export(args) => redis::export(&args),
        Noun::Node(verb) => node_command::run(&verb),
        Noun::Upgrade(verb) => upgrade::run(&verb),
        Noun::Recover(args) => recover::run(&args),
        Noun::Kv(verb) => kv::run(&verb),
        Noun::Bucket(verb) => bucket::run(&verb),
        Noun::Shard(verb) => shard::run(&verb),
        Noun::Replicas(args) => replicas::run(&args),
        Noun::Lock(args) => lock::run(&args),
        Noun::Id(verb) => id::run(&verb),
        Noun::Tree(verb) => tree::run(&verb),
        Noun::Cert(verb) => certificates::run(&verb),
        Noun::User(verb) => users::run(&verb),
        Noun::Secrets(args) => secrets::run(&args),
        Noun::Ring(args) => ring::run(&args),
        Noun::Rebalance(args) => rebalance::run(&args),
        Noun::Levels(args) => levels::run(&args),
        Noun::Completions(args) => completions::run(&args),
        Noun::Manual(args) => manual::run(&args),
    }
}
