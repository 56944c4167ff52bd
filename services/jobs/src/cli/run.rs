//! `underpin job run`: checks the request, submits the job, and works on it until it has finished.

use super::external::{self, Engine, External};
use super::inputs::{self, Input};
use super::setup::Setup;
use super::{Done, Resources, random_token, signals, usage, views};
use crate::client::{Client, persist};
use crate::engine::{Program, Side};
use crate::job::{Outcome, Submission, TASKS_MAX};
use crate::messages::Assignment;
use crate::warnings;
use crate::worker::Worker;
use files_client::Url;
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Remote, units};
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A built-in job. Without one, give --mapper, --reducer or both
    #[arg(value_name = "JOB", conflicts_with_all = ["mapper", "combiner", "reducer", "file"])]
    builtin: Option<Builtin>,
    /// For grep: a regular expression over bytes
    pattern: Option<String>,
    /// s3://BUCKET/KEY for an object or a folder, kv://BUCKET/PREFIX, sql://DATABASE/TABLE, or
    /// topic://NAME?partition=N&from=OFFSET&to=OFFSET&keys&nulls=mark. It may be given
    /// several times
    #[arg(long, value_name = "URL", required = true)]
    input: Vec<Input>,
    /// For join: the other input
    #[arg(long, value_name = "URL")]
    right: Vec<Input>,
    /// Read the inputs as lines also if they seem to be archives or other binary files
    #[arg(long)]
    pub(super) binary: bool,
    /// Read objects as Hadoop does: a carriage return ends a line, alone or before a newline, and a
    /// byte-order mark is dropped
    #[arg(long)]
    pub(super) hadoop_lines: bool,
    /// Double the backslashes of kv:// and topic:// inputs, so that \n always stands for a newline
    #[arg(long)]
    escape: bool,
    /// The folder for the result, which must be empty
    #[arg(long, value_name = "s3://BUCKET/FOLDER/")]
    output: Url,
    /// A shell command that turns input lines into lines of KEY, a tab and VALUE
    #[arg(long, value_name = "COMMAND")]
    mapper: Option<String>,
    /// A shell command that shrinks the sorted output of each map task
    #[arg(long, value_name = "COMMAND")]
    combiner: Option<String>,
    /// A shell command that gets all lines of its keys, sorted
    #[arg(long, value_name = "COMMAND")]
    reducer: Option<String>,
    /// Put this local file into the working directory of each command
    #[arg(long, value_name = "PATH")]
    pub(super) file: Vec<PathBuf>,
    /// Set a variable for the commands
    #[arg(long, value_name = "NAME=VALUE", value_parser = variable)]
    pub(super) env: Vec<(String, String)>,
    /// The number of parts; with 0, each map task writes one [default: 1 for commands, by the size
    /// of the input for built-in jobs]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=i64::from(TASKS_MAX)))]
    pub(super) reducers: Option<u32>,
    /// How much input a map task gets [default: 4MiB to 32MiB, by the size of the input]
    #[arg(long, value_name = "SIZE", value_parser = split_size)]
    pub(super) split_size: Option<u64>,
    /// How often a task may fail before the job does
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    attempts: u32,
    /// Fail an attempt that neither reads, writes nor reports for so many seconds; 0 never does
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(super) task_timeout: u64,
    /// Who runs the tasks
    #[arg(long, value_enum, default_value_t = Engine::Builtin, conflicts_with = "detach")]
    engine: Engine,
    /// The address of Dask's scheduler or of Spark's master [default: one on this machine]
    #[arg(long, value_name = "ADDRESS")]
    scheduler: Option<String>,
    /// Print the job's number and leave its tasks to the workers
    #[arg(long)]
    detach: bool,
    /// Print the finished job as JSON
    #[arg(long, conflicts_with = "detach")]
    json: bool,
    #[command(flatten)]
    resources: Resources,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Builtin {
    /// Each word with how often it occurs
    Wordcount,
    /// The lines that match PATTERN
    Grep,
    /// All lines in the order of their bytes
    Sort,
    /// The same, each line once
    Distinct,
    /// The inner join of --input and --right on the text before the first tab
    Join,
}

fn variable(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    pair.map(|(name, value)| (name.into(), value.into()))
        .ok_or_else(|| "expected NAME=VALUE".into())
}

fn split_size(text: &str) -> Result<u64, String> {
    let bytes = units::parse_size(text).filter(|bytes| (1 << 10..=1 << 40).contains(bytes));
    bytes.ok_or_else(|| "expected a size from 1KiB to 1024GiB".into())
}

impl Args {
    fn external(&self, client: &Client) -> Result<Option<External>, Failed> {
        match (self.engine, self.scheduler.clone()) {
            (Engine::Builtin, None) => Ok(None),
            (Engine::Builtin, _) => Err(usage("--scheduler needs --engine dask or --engine spark")),
            (engine, scheduler) => {
                let (attempts, access) = (self.attempts, client.session.access()?);
                Ok(Some(External { engine, scheduler, attempts, access }))
            }
        }
    }

    fn program(&self) -> Result<Program, Failed> {
        let program = match (self.builtin, self.pattern.clone()) {
            (Some(Builtin::Grep), Some(pattern)) => Program::Grep { pattern },
            (Some(Builtin::Grep), None) => return Err(usage("grep needs a PATTERN")),
            (_, Some(pattern)) => {
                return Err(usage(format!("only grep takes a pattern: `{pattern}`")));
            }
            (Some(Builtin::Wordcount), _) => Program::WordCount,
            (Some(Builtin::Sort), _) => Program::Sort,
            (Some(Builtin::Distinct), _) => Program::Distinct,
            (Some(Builtin::Join), _) => Program::Join,
            (None, _) if self.mapper.is_none() && self.reducer.is_none() => {
                let help = "the built-in jobs are wordcount, grep, sort, distinct and join";
                return Err(usage("give a built-in job, a --mapper or a --reducer").help(help));
            }
            (None, _) => Program::Streaming {
                mapper: self.mapper.clone(),
                combiner: self.combiner.clone(),
                reducer: self.reducer.clone(),
            },
        };
        let is_map_only = matches!(
            program,
            Program::Grep { .. } | Program::Streaming { reducer: None, combiner: None, .. }
        );
        if self.reducers == Some(0) && !is_map_only {
            return Err(usage("this job has a reduce step, so --reducers must be at least 1"));
        }
        if (program == Program::Join) == self.right.is_empty() {
            return Err(usage("join needs --right, and other jobs do not take it"));
        }
        program.check().map_err(usage)?;
        if self.engine != Engine::Builtin {
            external::translate(&program).map_err(usage)?;
        }
        Ok(program)
    }
}

pub fn run(args: &Args, client: &Client, remote: &dyn Remote) -> Done {
    let (program, output) = (args.program()?, args.output.join(""));
    let options = args.resources.options(false)?;
    let sides = [(&args.input, Side::Left), (&args.right, Side::Right)];
    let inputs = sides.iter().flat_map(|(inputs, side)| inputs.iter().map(|input| (input, *side)));
    let inputs =
        inputs.map(|(input, side)| inputs::resolve(input, side, args.escape, client, remote));
    let setup = Setup::new(
        args,
        &program,
        options.clone(),
        inputs.collect::<Result<_, _>>()?,
        args.external(client)?,
    )?;
    check_output(client, &output)?;

    let submission = Submission {
        name: program.describe(),
        output,
        token: random_token(),
        attempts_max: args.attempts,
        worker: options.name.clone(),
    };
    let job = client.submit(&submission)?;
    let id = job.id;
    let worker = Arc::new(Worker::new(client.clone(), options));
    let (canceller, interrupted) = (client.clone(), Arc::clone(&worker));
    signals::on_first(move || {
        report::say(&format!("cancelling job {id}; another signal leaves it to the workers"));
        match persist(|| canceller.cancel(id)) {
            Ok(_) => interrupted.interrupt("the job was cancelled"),
            Err(failed) => report::say(&failed.what),
        }
    })?;
    report::say(&format!("job {id} is submitted"));

    let detached = worker.with_heartbeats(|| {
        let mut is_set_up = false;
        if let Some(attempt) = job.running.first() {
            let assignment = Assignment::new(&job, attempt.clone(), Vec::new());
            let control = worker.begin(&assignment);
            let report = setup.run(&client.files, &assignment, &control);
            is_set_up = report.is_ok();
            worker.end(&assignment, &control, report);
            if args.detach {
                warnings::print(&control.counters());
            }
        }
        if args.detach && is_set_up {
            return Ok(true);
        }
        let served = views::with_progress(client, id, || worker.serve(Some(id)));
        served.map(|()| false).map_err(|failed| {
            failed.line("note", format!("job {id} has not finished; see `underpin job show {id}`"))
        })
    })?;
    if detached {
        return report::put(&id.to_string());
    }
    let detail = persist(|| client.show(id, args.json))?;
    warnings::print(&detail.job.counters);
    if args.json {
        views::json(&detail)?;
    }
    match detail.job.outcome {
        Some(Outcome::Succeeded) if args.json => Ok(()),
        Some(Outcome::Succeeded) => views::outcome(&detail),
        _ => Err(views::failure(&detail.job)),
    }
}

fn check_output(client: &Client, output: &Url) -> Done {
    let Some(object) = client.files.objects(output).next().transpose()? else { return Ok(()) };
    let help = match object.key.contains("_temporary/") {
        true => "a job is writing there, or has lost its workers: see `underpin job list`".into(),
        false => {
            let folder = report::shell_word(&output.to_string());
            format!("choose another folder, or delete this one: underpin fs rm -r {folder}")
        }
    };
    let what = format!("the output {output} is not empty");
    Err(Failed::new(Exit::Conflict, what).line("found", views::plain(&object.key)).help(help))
}
