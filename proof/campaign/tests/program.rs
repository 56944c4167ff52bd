//! The program, as people call it.

use std::process::Command;

fn campaign(words: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_underpin-campaign")).args(words).output();
    let output = output.expect("it starts");
    let printed = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(printed).expect("it speaks UTF-8"))
}

#[test]
fn the_same_seed_is_the_same_run_in_two_processes() {
    run_twice(2, 20);
}

#[test]
#[ignore = "deep tier"]
fn deep_the_same_seed_is_the_same_run_in_two_processes() {
    run_twice(6, 60);
}

fn run_twice(seeds: u64, raft_seeds: u64) {
    let all = seeds + raft_seeds;
    let (seeds, raft_seeds) = (seeds.to_string(), raft_seeds.to_string());
    let words = [
        "--twice",
        "--seeds",
        seeds.as_str(),
        "--seconds",
        "4",
        "--raft-seeds",
        raft_seeds.as_str(),
        "--from",
        "900",
    ];
    let (succeeded, printed) = campaign(&words);
    assert!(succeeded, "{printed}");
    let ran = format!("{all} of {all} seeds ran in one process, {all} in another");
    assert!(printed.contains(&format!("{ran}; 0 trace hashes differ")), "{printed}");
}

#[test]
fn a_script_is_run_as_it_is_written() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/core/sim/scripts/");
    let script = format!("{folder}a-vote-that-is-not-written.txt");
    let (succeeded, printed) = campaign(&["--quiet", "--script", &script]);
    assert!(
        !succeeded && printed.contains("failed (watch)") && printed.contains("had been durable"),
        "{printed}"
    );
}

#[test]
fn worlds_beyond_the_promise_are_run_and_counted_apart() {
    let (succeeded, printed) = campaign(&["--beyond", "--seeds", "12", "--seconds", "10"]);
    assert!(succeeded, "{printed}");
    assert!(printed.contains("whole nodes beyond the promise: 12 seeds"), "{printed}");
    let count = |name: &str| {
        let begin = printed.find(&format!("{name} ")).expect(name) + name.len() + 1;
        let digits: String = printed[begin..].chars().take_while(char::is_ascii_digit).collect();
        digits.parse::<u64>().expect(name)
    };
    assert!(count("rolled-back") > 0 && count("too-many-lost") > 0, "{printed}");
}
