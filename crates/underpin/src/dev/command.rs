//! `underpin dev -- COMMAND`: the cluster lives as long as one command.

use super::Event;
use super::programs::{self, POLL, Programs};
use crate::report::{self, say};
use rustix::process::{Signal, kill_process};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

/// How long the command has to end after a signal, before it is killed.
const GRACE: Duration = Duration::from_secs(10);

/// Runs the command, and returns its exit code.
pub fn run(words: &[OsString], programs: &Programs, events: &Receiver<Event>) -> i32 {
    let mut command = programs.command(&words[0]);
    let child = match programs::spawn(command.args(&words[1..])) {
        Ok(child) => child,
        Err(error) => {
            report::print(&programs::not_started(&command, &error));
            // The codes of a shell.
            return if error.kind() == ErrorKind::NotFound { 127 } else { 126 };
        }
    };
    let mut deadline = None;
    loop {
        if let Some(code) = programs::reap(Some(child)) {
            return code;
        }
        // The command has had its own Ctrl-C from the terminal, and a shell goes on after that.
        if let Ok(Event::Signal(signal)) = events.recv_timeout(POLL) {
            let _ = kill_process(child, signal);
            deadline.get_or_insert(Instant::now() + GRACE);
        }
        if deadline.take_if(|it| *it < Instant::now()).is_some() {
            say(&format!("killing the command, which has not ended within {} s", GRACE.as_secs()));
            let _ = kill_process(child, Signal::KILL);
        }
    }
}
