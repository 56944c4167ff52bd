//! `underpin dev` with a command, and with `--init`.

use crate::support::{Folder, script};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
fn init_files_run_once_and_a_failure_names_its_line() {
    script("dev.txt", &[]);
}

#[test]
fn a_signal_reaches_the_command_and_nothing_is_left() {
    for (signal, code) in [(Signal::TERM, 15), (Signal::INT, 2)] {
        let folder = Folder::new("dev-signal");
        let shell = "trap 'exit 15' TERM; trap 'exit 2' INT; sleep 600 & echo $!; wait";
        let mut dev = Command::new(env!("CARGO_BIN_EXE_underpin"));
        dev.args(["dev", "--nodes", "1", "--", "sh", "-c", shell]).env("TMPDIR", &folder.0);
        let mut dev = dev.stdout(Stdio::piped()).spawn().unwrap();
        let mut orphan = String::new();
        BufReader::new(dev.stdout.take().unwrap()).read_line(&mut orphan).unwrap();
        kill_process(Pid::from_child(&dev), signal).unwrap();
        assert_eq!(dev.wait().unwrap().code(), Some(code));
        let orphan = Pid::from_raw(orphan.trim().parse().unwrap()).unwrap();
        assert!(test_kill_process(orphan).is_err(), "the command's child still runs");
        assert_eq!(std::fs::read_dir(&folder.0).unwrap().count(), 0);
    }
}
