//! The submitter's own task: it stores the plan, and whatever the plan needs.

use super::external::External;
use super::inputs::Resolved;
use super::run::Args;
use super::usage;
use crate::engine::{Control, Order, Program};
use crate::job::{Report, Shape, TASKS_MAX};
use crate::locality::Locations;
use crate::messages::Assignment;
use crate::plan::{
    self, FORMAT, FORMAT_WITH_HADOOP_LINES, PLAN_NAME, Piece, Plan, ShippedFile, digest,
};
use crate::worker::Options;
use files_client::Client;
use kit::cli::report::Failed;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Each task fetches the shipped files into memory.
const FILE_BYTES_MAX: u64 = 256 << 20;
/// How much input a reducer of a built-in job gets by default. It is less if slots would be idle.
const REDUCER_BYTES: u64 = 128 << 20;
const REDUCER_BYTES_MIN: u64 = 8 << 20;

pub struct Setup<'a> {
    args: &'a Args,
    program: &'a Program,
    options: Options,
    external: Option<External>,
    inputs: Vec<Resolved>,
    files: Vec<(ShippedFile, Vec<u8>)>,
}

impl<'a> Setup<'a> {
    /// Reads the files to ship, so that a wrong path is refused before the job exists.
    pub fn new(
        args: &'a Args,
        program: &'a Program,
        options: Options,
        inputs: Vec<Resolved>,
        external: Option<External>,
    ) -> Result<Setup<'a>, Failed> {
        let mut files: Vec<(ShippedFile, Vec<u8>)> = Vec::new();
        for path in &args.file {
            let (file, bytes) = read_file(path).map_err(|it| Failed::file("read", path, &it))?;
            if files.iter().any(|(other, _)| other.name == file.name) {
                return Err(usage(format!("two files are named `{}`", file.name)));
            }
            files.push((file, bytes));
        }
        Ok(Setup { args, program, options, external, inputs, files })
    }

    pub fn run(
        self,
        client: &Client,
        assignment: &Assignment,
        control: &Control,
    ) -> io::Result<Report> {
        let Setup { args, program, options, external, inputs, files } = self;
        let mut objects = Vec::new();
        for (number, input) in inputs.into_iter().enumerate() {
            let staging = assignment.temporary(&format!("input-{number}"));
            objects.extend(input.into_objects(client, staging, control)?);
        }
        let total: u64 = objects.iter().map(Piece::bytes).sum();
        let split_bytes = (total / (2 * options.slots as u64)).clamp(4 << 20, 32 << 20);
        let reducers = args.reducers.unwrap_or(match program {
            Program::Grep { .. } => 0,
            Program::Streaming { .. } => 1,
            _ => {
                let busy = (total / REDUCER_BYTES_MIN).min(options.slots as u64);
                total.div_ceil(REDUCER_BYTES).max(busy).clamp(1, TASKS_MAX.into()) as u32
            }
        });
        let is_ranged = program.order() == Order::Line && reducers > 1;
        let bounds =
            if is_ranged { plan::sample_bounds(client, &objects, reducers)? } else { vec![] };
        let mut shipped = Vec::new();
        for (file, bytes) in files {
            client.put(&assignment.temporary(&format!("files/{}", file.name)), bytes)?;
            shipped.push(file);
        }
        let plan = Plan {
            format: if args.hadoop_lines { FORMAT_WITH_HADOOP_LINES } else { FORMAT },
            program: program.clone(),
            splits: plan::split(&objects, args.split_size.unwrap_or(split_bytes)),
            reducers,
            bounds,
            files: shipped,
            variables: args.env.clone(),
            silence_s: args.task_timeout,
            binary: args.binary,
            hadoop_lines: args.hadoop_lines,
        };
        if let Some(external) = external {
            let ready_parts = external.run(&plan, assignment, control, &options)?;
            let shape = Some(Shape { ready_parts, ..Shape::default() });
            return Ok(Report { shape, ..Report::default() });
        }
        let bytes = serde_json::to_vec(&plan)?;
        let (maps, plan_digest) = (plan.splits.len() as u32, digest(&bytes));
        client.put(&assignment.temporary(PLAN_NAME), bytes)?;
        let shape = Some(Shape { maps, reducers, ready_parts: 0, plan_digest });
        Ok(Report { shape, locations: Locations::find(client, &plan.splits)?, ..Report::default() })
    }
}

fn read_file(path: &Path) -> io::Result<(ShippedFile, Vec<u8>)> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        let mib = FILE_BYTES_MAX >> 20;
        return Err(io::Error::other(format!("expected a regular file of at most {mib} MiB")));
    }
    let name = path.file_name().and_then(|name| name.to_str());
    let name = name.ok_or_else(|| io::Error::other("its name is not UTF-8"))?.to_owned();
    let (bytes, executable) = (std::fs::read(path)?, metadata.permissions().mode() & 0o111 != 0);
    Ok((ShippedFile { name, digest: digest(&bytes), executable }, bytes))
}
