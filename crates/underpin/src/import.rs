//! `underpin import`: a MySQL is copied by the SQL service, and everything else by `tools`.

use crate::cli::Done;
use crate::report::{Exit, Failed};
use crate::signals::{self, Hangups};
use cmdline::remote::Remote;
use std::cell::Cell;
use std::sync::mpsc::channel;
use tools::redis::Import;

/// Runs the command.
pub fn run(args: &Import) -> Done {
    match args.from.starts_with("mysql://") {
        true => import_mysql(args),
        false if args.check || !args.only.is_empty() || !args.except.is_empty() => {
            Err(Failed::new(Exit::Usage, "--only, --except and --check are only for MySQL"))
        }
        false => tools::redis::import(args),
    }
}

fn import_mysql(args: &Import) -> Done {
    if args.merge || args.source_certificate.is_some() {
        return Err(Failed::new(
            Exit::Usage,
            "--merge and --source-certificate are only for Redis",
        ));
    }
    let (sender, receiver) = channel::<()>();
    signals::watch(sender, Hangups::StopUnlessIgnored, || ())?;
    let interrupted = Cell::new(false);
    let is_interrupted = &|| {
        interrupted.set(interrupted.get() || receiver.try_recv().is_ok());
        interrupted.get()
    };
    let ca_file = args.source_ca_file.as_deref().and_then(|file| file.to_str());
    let import = sql::Import {
        url: &args.from,
        ca_file,
        follows: args.follow,
        only_checks: args.check,
        only: &args.only,
        except: &args.except,
        is_interrupted,
    };
    import.run(&Remote::new(Some(args.connect.clone())))
}
