//! What an attempt does in each phase.

use super::{Options, shuffle};
use crate::engine::{Control, Emit, Endings, Environment, FAN_IN, Sorter, merge_all, write_line};
use crate::job::Phase;
use crate::messages::{Assignment, TaskOutput};
use crate::plan::{FORMAT, FORMAT_WITH_HADOOP_LINES, PLAN_NAME, Piece, Plan, digest};
use crate::warnings::LINES_WITH_CR_OR_BOM;
use files_client::{Client, Reader, Writer};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

const SUCCESS: &str = "_SUCCESS";

/// Runs an attempt, and returns the size of the object that it wrote.
pub fn run(
    client: &Client,
    assignment: &Assignment,
    control: &Control,
    options: &Options,
) -> io::Result<u64> {
    control.check()?;
    match assignment.attempt.phase {
        Phase::Map | Phase::Reduce => compute(client, assignment, control, options),
        Phase::Publish => publish(client, assignment).map(|()| 0),
        Phase::Cleanup => Ok(clean_up(client, assignment).map(|()| 0)?),
        Phase::Setup => Err(io::Error::other("only the submitter can set a job up")),
    }
}

/// Deletes the job's temporary folder.
pub fn clean_up(client: &Client, assignment: &Assignment) -> files_client::client::Result<()> {
    let folder = assignment.temporary("");
    let result = client.abort_uploads(&folder).and_then(|()| {
        client.objects(&folder).try_for_each(|object| client.delete(&folder.with_key(object?.key)))
    });
    result.or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
}

/// Renames the parts and `_SUCCESS` into the output folder, in one transaction.
fn publish(client: &Client, assignment: &Assignment) -> io::Result<()> {
    let output = &assignment.output;
    let rename = |part: &TaskOutput| {
        let source = assignment.location(part.phase, part.task, part.attempt);
        (source.key, output.join(&format!("part-{:05}", part.task)).key)
    };
    let mut renames: Vec<_> = assignment.inputs.iter().map(rename).collect();
    let first_source = renames.first().map(|(source, _)| output.with_key(source));
    // The marker is staged under this attempt's name, so that it cannot be published twice.
    client.put(&assignment.own_location(), Vec::new())?;
    renames.push((assignment.own_location().key, output.join(SUCCESS).key));
    let Err(error) = client.rename(output, &renames, false) else { return Ok(()) };
    // An earlier attempt may have succeeded without getting to report it.
    let moved = first_source.map_or(Ok(None), |source| client.head(&source))?.is_none();
    if moved && client.head(&output.join(SUCCESS))?.is_some() { Ok(()) } else { Err(error.into()) }
}

struct Task<'a> {
    client: &'a Client,
    assignment: &'a Assignment,
    plan: &'a Plan,
    environment: Environment<'a>,
}

fn compute(
    client: &Client,
    assignment: &Assignment,
    control: &Control,
    options: &Options,
) -> io::Result<u64> {
    let plan = &read_plan(client, assignment)?;
    control.limit_silence(Duration::from_secs(plan.silence_s));
    let (attempt, parent) = (&assignment.attempt, &options.temporary_directory);
    let folder = tempfile::Builder::new().prefix("underpin-task-").tempdir_in(parent)?;
    let is_map = attempt.phase == Phase::Map;
    let mut variables = vec![
        ("mapreduce_job_id".into(), assignment.job.to_string()),
        ("mapreduce_job_maps".into(), plan.splits.len().to_string()),
        ("mapreduce_job_reduces".into(), plan.reducers.to_string()),
        ("mapreduce_task_ismap".into(), is_map.to_string()),
        ("mapreduce_task_partition".into(), attempt.task.to_string()),
        ("mapreduce_task_attempt_id".into(), attempt.number.to_string()),
    ];
    variables.extend(plan.variables.iter().cloned());
    let environment = Environment {
        control,
        memory_bytes: options.memory_bytes / if is_map { plan.program.map_buffers() } else { 1 },
        spill_directory: parent.clone(),
        work_directory: folder.path().to_owned(),
        variables,
    };
    let task = Task { client, assignment, plan, environment };
    task.fetch_files()?;
    let mut out = Writer::new(client, assignment.own_location());
    match is_map {
        true if plan.reducers > 0 => task.map_for_reducers(&mut out)?,
        true => task.write_part(&mut out, |emit| task.map(emit))?,
        false => task.write_part(&mut out, |emit| task.reduce(emit))?,
    }
    control.check()?;
    Ok(out.finish()?)
}

fn read_plan(client: &Client, assignment: &Assignment) -> io::Result<Plan> {
    let bytes = fetch_verified(client, assignment, PLAN_NAME, &assignment.plan_digest)?;
    let is_known = |plan: &Plan| [FORMAT, FORMAT_WITH_HADOOP_LINES].contains(&plan.format);
    let plan = serde_json::from_slice::<Plan>(&bytes).ok().filter(is_known);
    plan.ok_or_else(|| io::Error::other("the plan has an unknown format; upgrade this worker"))
}

fn fetch_verified(
    client: &Client,
    assignment: &Assignment,
    name: &str,
    expected: &str,
) -> io::Result<base::Bytes> {
    let url = assignment.temporary(name);
    let changed = || io::Error::other(format!("{url} was changed after the job was submitted"));
    Some(client.get(&url)?).filter(|bytes| digest(bytes) == expected).ok_or_else(changed)
}

impl Task<'_> {
    fn fetch_files(&self) -> io::Result<()> {
        for file in &self.plan.files {
            let name = format!("files/{}", file.name);
            let bytes = fetch_verified(self.client, self.assignment, &name, &file.digest)?;
            let _no_fork = crate::engine::pause_commands();
            let mut options = std::fs::File::options();
            options.write(true).create_new(true).mode(if file.executable { 0o700 } else { 0o600 });
            options.open(self.environment.work_directory.join(&file.name))?.write_all(&bytes)?;
        }
        Ok(())
    }

    fn write_part(
        &self,
        out: &mut Writer,
        produce: impl FnOnce(Emit) -> io::Result<()>,
    ) -> io::Result<()> {
        let (control, mut lines) = (self.environment.control, 0);
        produce(&mut |line| {
            lines += 1;
            control.check().and_then(|()| write_line(out, line))
        })?;
        control.count("job.output_lines", lines);
        control.count("job.output_bytes", out.written() as i64);
        Ok(())
    }

    fn map_for_reducers(&self, out: &mut Writer) -> io::Result<()> {
        let (program, environment) = (&self.plan.program, &self.environment);
        let mut sorter = Sorter::new(program.order(), self.plan.partitioner(), environment);
        program.combine(&mut |emit| self.map(emit), environment, &mut |line| sorter.push(line))?;
        let sorted = sorter.finish();
        let partitions = (0..self.plan.reducers).map(|partition| sorted.partition(partition));
        shuffle::write(out, partitions, environment.control)?;
        environment.control.count("job.shuffle_bytes", out.written() as i64);
        Ok(())
    }

    fn map(&self, emit: Emit) -> io::Result<()> {
        let split = self.plan.splits.get(self.assignment.attempt.task as usize);
        let split = split.ok_or_else(|| io::Error::other("the plan has no such task"))?;
        self.environment.control.expect(split.iter().map(Piece::bytes).sum());
        split.iter().try_for_each(|piece| self.map_piece(piece, emit))
    }

    fn map_piece(&self, piece: &Piece, emit: Emit) -> io::Result<()> {
        let mut environment = self.environment.clone();
        environment.variables.extend([
            ("mapreduce_map_input_file".into(), piece.url.to_string()),
            ("mapreduce_map_input_start".into(), piece.start.to_string()),
            ("mapreduce_map_input_length".into(), piece.bytes().to_string()),
        ]);
        let mut lines = piece.open(self.client, environment.control, self.plan.binary)?;
        let (program, first) = (&self.plan.program, lines.offset());
        // In an exported bucket, topic or table, a carriage return is part of a value.
        let is_object = !piece.url.key.starts_with(&self.assignment.temporary("").key);
        let as_hadoop = self.plan.hadoop_lines && is_object;
        let mut endings = Endings::new(&mut lines, piece.start == 0, as_hadoop);
        let mapped = program.map(&mut endings, piece.side, &environment, emit);
        let Endings { kept, added, .. } = endings;
        if kept > 0 && is_object && !self.plan.binary {
            environment.control.count(LINES_WITH_CR_OR_BOM, kept as i64);
        }
        mapped.map_err(|error| {
            let (url, last) = (&piece.url, lines.offset());
            let unpacked = if piece.is_compressed() { " of its unpacked text" } else { "" };
            io::Error::other(format!("{error}; input: {url}, bytes {first} to {last}{unpacked}"))
        })?;
        environment.control.count("job.input_bytes", (lines.offset() - first) as i64);
        environment.control.count("job.input_lines", (lines.count() + added) as i64);
        Ok(())
    }

    fn reduce(&self, emit: Emit) -> io::Result<()> {
        let Task { client, assignment, plan, environment } = self;
        let mut segments = Vec::new();
        for map in &assignment.inputs {
            environment.control.check()?;
            let url = assignment.location(map.phase, map.task, map.attempt);
            let range =
                shuffle::locate(client, &url, map.bytes, assignment.attempt.task, plan.reducers)?;
            segments.extend((!range.is_empty()).then_some((url, range)));
        }
        environment.control.expect(segments.iter().map(|(_, range)| range.end - range.start).sum());
        // The streams that are open at once share a quarter of the memory.
        let share = environment.memory_bytes / 4 / segments.len().clamp(1, FAN_IN);
        let piece_bytes = share.clamp(64 << 10, 4 << 20) as u64;
        let sources = segments.into_iter().map(|(url, range)| {
            let reader = Reader::new(client, url, range, None).piece_bytes(piece_bytes);
            shuffle::open(reader, environment.control)
        });
        let mut lines = merge_all(sources, plan.program.order(), environment)?;
        plan.program.reduce(&mut *lines, environment, emit)
    }
}
