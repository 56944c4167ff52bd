//! Jobs as text for people.

use super::Done;
use crate::client::Client;
use crate::job::{Attempt, End, Job, Phase};
use crate::messages::Detail;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::table::Table;
use std::io::IsTerminal;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// Other people's text, without what a terminal would take for a command or a new line.
pub fn plain(text: &str) -> String {
    let one = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.into() };
    text.chars().map(one).collect()
}

pub fn json(value: &impl serde::Serialize) -> Done {
    report::put(&serde_json::json!(value).to_string())
}

pub fn list(jobs: &[Detail]) -> Done {
    let mut table = Table::new(["JOB", "STATE", "USER", "AGE", "TOOK", "OUTPUT", "NAME"]);
    for detail @ Detail { job, now_ms, .. } in jobs {
        table.row([
            job.id.to_string(),
            state(job),
            plain(&job.owner),
            duration(job.created_ms, *now_ms),
            took(detail),
            plain(&job.submission.output.to_string()),
            plain(&job.submission.name),
        ]);
    }
    report::put(table.text().trim_end())
}

pub fn show(detail: &Detail) -> Done {
    let Detail { job, ended, now_ms, .. } = detail;
    crate::warnings::print(&job.counters);
    let mut text = format!(
        "job {} of {}: {}\nstate    {}, {}\noutput   {}\n\
         map      {} of {} tasks\nreduce   {} of {} tasks\n",
        job.id,
        plain(&job.owner),
        plain(&job.submission.name),
        state(job),
        took(detail),
        plain(&job.submission.output.to_string()),
        job.maps_done,
        job.shape.maps,
        job.reducers_done,
        job.shape.reducers,
    );
    if !job.error.is_empty() {
        text += &format!("error    {}\n", plain(&job.error));
    }
    let mut table = Table::new(["ATTEMPT", "TASK", "WORKER", "START", "TOOK", "RESULT", "STATUS"]);
    let mut row = |attempt: &Attempt, end_ms, result| {
        table.row([
            attempt.number.to_string(),
            format!("{} {}", attempt.phase.name(), attempt.task),
            plain(&attempt.worker),
            duration(job.created_ms, attempt.started_ms),
            duration(attempt.started_ms, end_ms),
            result,
            plain(&attempt.status),
        ]);
    };
    ended.iter().for_each(|it| row(&it.attempt, it.ended_ms, end_name(it.end).into()));
    job.running.iter().for_each(|it| row(it, *now_ms, format!("running, {} %", it.percent)));
    report::put(format!("{text}\n{}\n{}", table.text(), counters(job)).trim_end())
}

pub fn logs(detail: &Detail) -> Done {
    let with_text = detail.ended.iter().filter(|it| !it.error.is_empty() || !it.stderr.is_empty());
    if with_text.clone().next().is_none() {
        report::say("no attempt that has ended has failed or written to its standard error");
    }
    for ended in with_text {
        let Attempt { number, phase, task, worker, .. } = &ended.attempt;
        let (phase, worker, end) = (phase.name(), plain(worker), end_name(ended.end));
        report::list(&format!("== attempt {number}, {phase} task {task} on {worker}: {end}"))?;
        let lines = ended.stderr.lines().chain(ended.error.lines());
        lines.into_iter().try_for_each(|line| report::list(&plain(line)))?;
    }
    Ok(())
}

/// The last words about a job that has ended as the user wanted.
pub fn outcome(detail: &Detail) -> Done {
    let Detail { job, state, .. } = detail;
    if !job.error.is_empty() {
        report::say(&format!("warning: {}", plain(&job.error)));
    }
    let (id, took) = (job.id, took(detail));
    report::put(&match &**state {
        "succeeded" => {
            let output = plain(&job.submission.output.to_string());
            format!("job {id} succeeded in {took}: {output}\n{}", counters(job)).trim_end().into()
        }
        _ => format!("job {id} is {state}"),
    })
}

/// The error of a job that has failed or was cancelled.
pub fn failure(job: &Job) -> Failed {
    if job.error.is_empty() {
        return Failed::new(Exit::No, format!("job {} was cancelled", job.id));
    }
    let failed = Failed::new(Exit::No, format!("job {}: {}", job.id, plain(&job.error)));
    let last = job.stderr.lines().skip(job.stderr.lines().count().saturating_sub(20));
    last.fold(failed, |failed, line| failed.line("stderr", plain(line)))
        .help(format!("`underpin job logs {}` shows all attempts", job.id))
}

/// Runs `work`, and shows the job's progress meanwhile if the standard error is a terminal.
pub fn with_progress<T>(client: &Client, id: u64, work: impl FnOnce() -> T) -> T {
    if !std::io::stderr().is_terminal() {
        return work();
    }
    let style = ProgressStyle::with_template("{prefix:8}{wide_bar} {percent:>3} % {msg:18}");
    let (style, all) = (style.expect("the template is valid"), MultiProgress::new());
    let bar = |name| all.add(ProgressBar::new(1).with_style(style.clone()).with_prefix(name));
    let bars = ["map", "shuffle", "reduce"].map(bar);
    let (working, over) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while over.recv_timeout(Duration::from_millis(250)) == Err(RecvTimeoutError::Timeout) {
                if let Ok(Detail { job, .. }) = client.show(id, false) {
                    draw(&bars, &job);
                }
            }
            bars.iter().for_each(ProgressBar::finish_and_clear);
        });
        let result = work();
        drop(working);
        result
    })
}

fn draw([map, shuffle, reduce]: &[ProgressBar; 3], job: &Job) {
    let (maps, reducers) = (job.shape.maps, job.shape.reducers);
    for (bar, hundredths, tasks) in [
        (map, job.hundredths_read(Phase::Map), maps),
        (shuffle, job.hundredths_read(Phase::Reduce), reducers),
        (reduce, u64::from(job.reducers_done) * 100, reducers),
    ] {
        bar.set_length(u64::from(tasks) * 100);
        bar.set_position(hundredths);
    }
    map.set_message(format!("{} of {maps} tasks", job.maps_done));
    reduce.set_message(format!("{} of {reducers} tasks", job.reducers_done));
}

fn state(job: &Job) -> String {
    match job.finished_ms {
        None => format!("running ({})", job.phase.name()),
        Some(_) => job.state().into(),
    }
}

fn end_name(end: End) -> &'static str {
    match end {
        End::Done => "done",
        End::Failed => "failed",
        End::Lost => "lost",
        End::Superseded => "superseded",
    }
}

fn counters(job: &Job) -> String {
    job.counters.iter().map(|(name, value)| format!("{value:>14}  {}\n", plain(name))).collect()
}

fn took(detail: &Detail) -> String {
    duration(detail.job.created_ms, detail.job.finished_ms.unwrap_or(detail.now_ms))
}

fn duration(from_ms: u64, to_ms: u64) -> String {
    match to_ms.saturating_sub(from_ms) {
        ms @ ..120_000 => format!("{:.1} s", ms as f64 / 1e3),
        ms @ 120_000..7_200_000 => format!("{} min", ms / 60_000),
        ms => format!("{} h", ms / 3_600_000),
    }
}
