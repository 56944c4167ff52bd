//! `underpin trace`: one request and where its time went.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put};
use crate::table::Table;
use client::{Client, Command, Value};
use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Run a Redis command and show its steps on every node
///
/// `underpin trace set k v` sets k. A step contains those below it. If a word of the command
/// looks like one of the flags below, write `--` before the command.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The command
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// How long to wait for steps that go on after the answer: on the slowest disk, say.
const PATIENCE: Duration = Duration::from_secs(1);
const LOOK: Duration = Duration::from_millis(10);

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let id = client.call(&Command::read(["UNDERPIN.TRACE", "NEXT"])).map_err(Failed::call)?;
    let id = id.text().unwrap_or_default().to_owned();
    let answer = client.call(&Command::write(args.command.clone()));
    let steps = steps(&mut client, &id)?;
    if steps.is_empty() {
        answer.map_err(Failed::call)?;
        return Err(Failed::new(
            Exit::No,
            "there are no steps: the connection answered that request itself",
        ));
    }
    put(tree(&steps).trim_end())?;
    answer.map(drop).map_err(Failed::call)
}

/// What a node noted.
#[derive(Debug)]
struct Step {
    id: String,
    parent: String,
    name: String,
    node: i64,
    with: Option<i64>,
    start_us: i64,
    took_us: Option<i64>,
    failed: bool,
}

/// The steps, once all are over or it takes too long.
fn steps(client: &mut Client, id: &str) -> Result<Vec<Step>, Failed> {
    let until = Instant::now() + PATIENCE;
    loop {
        let answer = client.call(&Command::read(["UNDERPIN.TRACE", "GET", id]));
        let Value::Array(items) = answer.map_err(Failed::call)? else { return Ok(Vec::new()) };
        let steps: Option<Vec<Step>> = items.iter().map(Step::read).collect();
        let steps = steps.ok_or_else(|| {
            Failed::new(Exit::No, "the node's answer made no sense; is it of another version?")
        })?;
        if steps.iter().all(|step| step.took_us.is_some()) || Instant::now() >= until {
            return Ok(steps);
        }
        sleep(LOOK);
    }
}

impl Step {
    fn read(value: &Value) -> Option<Step> {
        let Value::Array(parts) = value else { return None };
        let [id, parent, name, node, with, start, took, failed, ..] = &parts[..] else {
            return None;
        };
        let text = |value: &Value| value.text().map(str::to_owned);
        Some(Step {
            id: text(id)?,
            parent: text(parent)?,
            name: text(name)?,
            node: node.integer()?,
            with: with.integer(),
            start_us: start.integer()?,
            took_us: took.integer(),
            failed: failed.integer()? != 0,
        })
    }

    /// What it is, in words.
    fn words(&self) -> String {
        let with = self.with.map(|node| format!(" to node {node}")).unwrap_or_default();
        let failed = if self.failed { ", failed" } else { "" };
        format!("{}{with}{failed}", self.name)
    }
}

/// The steps as a tree, each below what caused it.
fn tree(steps: &[Step]) -> String {
    let mut table = Table::new(["STEP", "NODE", "MICROSECONDS"]);
    let known: BTreeSet<&str> = steps.iter().map(|step| step.id.as_str()).collect();
    let first = in_order(steps, |step| !known.contains(step.parent.as_str()));
    first.into_iter().for_each(|step| add(&mut table, steps, step, ("", "")));
    table.text()
}

fn in_order(steps: &[Step], which: impl Fn(&Step) -> bool) -> Vec<&Step> {
    let mut some: Vec<&Step> = steps.iter().filter(|step| which(step)).collect();
    some.sort_by_key(|step| step.start_us);
    some
}

/// Adds a step with those below it; `before` stands before its name, and before theirs.
fn add(table: &mut Table, steps: &[Step], step: &Step, before: (&str, &str)) {
    let took = step.took_us.map_or_else(|| "not over".to_owned(), |us| us.to_string());
    table.row([format!("{}{}", before.0, step.words()), step.node.to_string(), took]);
    let below = in_order(steps, |it| it.parent == step.id);
    for (at, it) in below.iter().enumerate() {
        let (branch, rest) = if at + 1 == below.len() { ("└ ", "  ") } else { ("├ ", "│ ") };
        add(table, steps, it, (&format!("{}{branch}", before.1), &format!("{}{rest}", before.1)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_stand_below_what_caused_them_in_the_order_in_which_they_began() {
        let step = |id: &str, parent: &str, name: &str, with, start_us| Step {
            id: id.into(),
            parent: parent.into(),
            name: name.into(),
            node: 1,
            with,
            start_us,
            took_us: (name != "copy").then_some(5),
            failed: name == "log",
        };
        let steps = [
            step("4", "2", "copy", Some(3), 4),
            step("3", "2", "log", None, 3),
            step("2", "1", "forward", Some(1), 2),
            step("5", "1", "apply", None, 9),
            step("1", "0", "SET", None, 1),
        ];
        let expected = "\
STEP                 NODE  MICROSECONDS
SET                  1     5
├ forward to node 1  1     5
│ ├ log, failed      1     5
│ └ copy to node 3   1     not over
└ apply              1     5
";
        assert_eq!(tree(&steps), expected);
    }
}
