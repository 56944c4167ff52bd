//! `--engine dask` and `--engine spark`. The submitter makes the plan as always, and the Python
//! package has the engine write the parts. The job then publishes them as it would its own.

use super::python_regex;
use crate::engine::{Control, Environment, LineReader, Program, pipe, script};
use crate::messages::Assignment;
use crate::plan::Plan;
use crate::worker::Options;
use kit::cli::HttpAccess;
use kit::cli::report::shell_word;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::io;

/// Who schedules and shuffles a job's tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    /// This command and the cluster's workers
    Builtin,
    /// Dask, through the Python package
    Dask,
    /// Spark, through the Python package
    Spark,
}

pub struct External {
    pub engine: Engine,
    pub scheduler: Option<String>,
    /// How often a task may fail before the job does.
    pub attempts: u32,
    pub access: HttpAccess,
}

/// The program that gives the same result in Python.
pub fn translate(program: &Program) -> io::Result<Program> {
    Ok(match program {
        Program::Grep { pattern } => Program::Grep { pattern: python_regex::translate(pattern)? },
        other => other.clone(),
    })
}

/// What the shell is to run for each of a program's commands.
fn scripts(program: &Program) -> BTreeMap<&String, String> {
    let Program::Streaming { mapper, combiner, reducer } = program else { return BTreeMap::new() };
    [mapper, combiner, reducer].into_iter().flatten().map(|it| (it, script(it))).collect()
}

impl External {
    /// Runs the plan, and returns the number of parts.
    pub fn run(
        &self,
        plan: &Plan,
        assignment: &Assignment,
        control: &Control,
        options: &Options,
    ) -> io::Result<u32> {
        let HttpAccess { urls, user, password, ca_file, certificate } = &self.access;
        let request = json!({
            "engine": self.engine,
            "scheduler": self.scheduler,
            "attempts": self.attempts,
            "slots": options.slots,
            "connection": {
                "urls": urls,
                "user": user,
                "password": password,
                "ca_file": ca_file,
                "certificate": certificate,
            },
            "job": assignment.job,
            "temporary": assignment.temporary(""),
            "plan": Plan { program: translate(&plan.program)?, ..plan.clone() },
            "scripts": scripts(&plan.program),
        });
        // Whatever the engine leaves behind goes with this folder.
        let scratch = tempfile::tempdir_in(&options.temporary_directory)?;
        let folder = scratch.path().to_string_lossy().into_owned();
        let environment = Environment {
            control,
            memory_bytes: options.memory_bytes,
            spill_directory: scratch.path().to_owned(),
            work_directory: ".".into(),
            variables: ["TMPDIR", "SPARK_LOCAL_DIRS"].map(|it| (it.into(), folder.clone())).into(),
        };
        let python = std::env::var("UNDERPIN_PYTHON").unwrap_or_else(|_| "python3".into());
        let command = format!("{} -m underpin.jobs", shell_word(&python));
        let request = request.to_string();
        pipe(
            "engine",
            &command,
            &mut LineReader::new(request.as_bytes()),
            &environment,
            &mut |_| Ok(()),
        )?;
        Ok(if plan.reducers > 0 { plan.reducers } else { plan.splits.len() as u32 })
    }
}
