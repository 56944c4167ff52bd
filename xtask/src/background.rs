//! Runs steps on processors that would otherwise be idle.
//!
//! The end-to-end tests mostly wait for timers and disks. Steps that only compute run meanwhile
//! under Linux's idle scheduling policy, so any other process takes their processor at once.

use crate::steps::Steps;
use std::io;
use std::process::{Command, Output};
use std::sync::mpsc;
use std::thread;

/// Runs `steps` one after the other while `foreground` runs, and then shows and counts them. Without
/// the idle policy, they begin only when `foreground` has ended.
pub fn run(
    counted: &mut Steps,
    steps: Vec<(&'static str, Command)>,
    foreground: impl FnOnce(&mut Steps),
) {
    let (running, ended) = mpsc::channel::<()>();
    let background = thread::spawn(move || {
        if !become_idle() {
            let _ = ended.recv();
        }
        let outputs = steps.into_iter().map(|(name, mut command)| (name, command.output()));
        outputs.collect::<Vec<(&str, io::Result<Output>)>>()
    });
    foreground(counted);
    drop(running);
    let started = std::time::Instant::now();
    for (name, output) in background.join().expect("running programs does not panic") {
        counted.report(name, output);
    }
    eprintln!(
        "   waiting for the steps in the background: {:.1} s",
        started.elapsed().as_secs_f64()
    );
}

/// Gives the idle policy to this thread, and so to the programs that it starts.
fn become_idle() -> bool {
    let Ok(thread) = std::fs::read_link("/proc/thread-self") else { return false };
    let mut chrt = Command::new("chrt");
    chrt.args(["--idle", "--pid", "0"]).args(thread.file_name());
    chrt.output().is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_in_the_background_count_as_others_do() {
        let mut tests = Command::new("echo");
        tests.arg("test result: ok. 5 passed; 0 failed; 0 ignored");
        let steps = vec![
            ("fails", Command::new("false")),
            ("is missing", Command::new("/no/such/program")),
            ("passes", Command::new("true")),
            ("tests", tests),
        ];
        let mut counted = Steps::default();
        run(&mut counted, steps, |steps| assert!(steps.run("first", &mut Command::new("true"))));
        assert_eq!((counted.passed, counted.failed), (7, 2));
        assert_eq!(counted.failures, ["fails", "is missing"]);
    }
}
