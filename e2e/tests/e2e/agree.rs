//! Byzantine agreement among seven `underpin agree` processes, of which `f` and `g` are traitors.
//!
//! A round may last an hour here, so none ends by its timeout. It ends when every party has either
//! spoken or died, which makes the tests independent of the machine's speed.

use serde_json::Value;
use std::fs;
use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
/// Four of the seven values are the same, so the traitors cannot change the decision.
const LOYAL: [(&str, &str); 5] =
    [("a", "blue"), ("b", "blue"), ("c", "green"), ("d", "blue"), ("e", "blue")];

#[test]
fn seven_parties_agree_although_two_lie() {
    for flags in [&[][..], &["--signed", "--session", "first"]] {
        let parties = Parties::new(flags);
        let loyal = parties.start_loyal();
        let _traitors =
            [parties.start_traitor("f", "lying"), parties.start_traitor("g", "two-faced")];
        let values = agreed_values(loyal);
        assert_eq!(values["f"], "RETREAT", "f holds ATTACK, and tells everybody the opposite");
    }
}

#[test]
fn seven_parties_agree_when_one_traitor_is_killed_and_the_other_keeps_lying() {
    let parties = Parties::new(&[]);
    let loyal = parties.start_loyal();
    let liar = parties.start_traitor("f", "two-faced");
    // Everybody waits for the silent traitor, so the kill comes in the middle of the run.
    let mut silent = parties.start_traitor("g", "silent");
    wait_for_line(loyal.iter().chain([&liar]), "g is connected");
    assert!(loyal.iter().all(|party| party.out().is_empty()), "nobody has decided yet");
    silent.kill();
    wait_for_line(&loyal, "round 3 of 3 is over; nothing came from g");
    assert_eq!(agreed_values(loyal)["g"], "RETREAT");
}

#[test]
fn seven_parties_agree_when_a_traitor_is_killed_between_two_rounds() {
    let parties = Parties::new(&[]);
    let loyal = parties.start_loyal();
    let mut first = parties.start_traitor("g", "random");
    wait_for_line(&loyal, "g is connected");
    first.kill();
    // This one never hears from g, so it sends its lies of round 1 and then waits.
    let mut second = parties.start_traitor("f", "two-faced");
    wait_for_line(&loyal, "round 1 of 3 is over");
    second.kill();
    wait_for_line(&loyal, "round 2 of 3 is over; nothing came from f, g");
    agreed_values(loyal);
}

/// The keys and the list of seven parties.
struct Parties {
    folder: Folder,
    flags: &'static [&'static str],
}

impl Parties {
    fn new(flags: &'static [&'static str]) -> Parties {
        let parties = Parties { folder: Folder::new("agree"), flags };
        let mut list = String::new();
        for (name, port) in NAMES.into_iter().zip(place::ports(7)..) {
            let key = succeed(parties.command().args(["--new-key", &format!("{name}.key")]));
            list += &format!("{name} 127.0.0.1:{port} {key}");
        }
        fs::write(parties.folder.join("parties.txt"), list).unwrap();
        parties
    }

    fn start_loyal(&self) -> [Process; 5] {
        LOYAL.map(|(name, value)| self.start(name, &[value]))
    }

    fn start_traitor(&self, name: &str, strategy: &str) -> Process {
        self.start(name, &["ATTACK", "--betray", strategy])
    }

    fn start(&self, name: &str, arguments: &[&str]) -> Process {
        let mut command = self.command();
        command.args(arguments).args(self.flags).args(["--key", &format!("{name}.key")]);
        command.args(["--parties", "parties.txt", "--round", "3600", "--json"]);
        Process::start(&mut command, &self.folder.join(&format!("{name}.log")))
    }

    fn command(&self) -> Command {
        let mut command = Command::new(place::underpin());
        command.current_dir(self.folder.path()).arg("agree");
        command
    }
}

fn wait_for_line<'a>(parties: impl IntoIterator<Item = &'a Process>, line: &str) {
    for party in parties {
        wait::until(line, wait::READY, || party.log().contains(line).then_some(()));
    }
}

/// Checks that the loyal parties print the same result and that it has their own values.
fn agreed_values(loyal: [Process; 5]) -> Value {
    let results = loyal.map(|mut party| {
        assert!(party.wait(wait::READY).success());
        serde_json::from_str::<Value>(&party.out()).expect("the result is JSON")
    });
    let result = &results[0];
    assert!(results.iter().all(|other| other == result), "{results:#?}");
    assert_eq!(result["decision"], "blue");
    for (name, value) in LOYAL {
        assert_eq!(result["values"][name], value);
    }
    result["values"].clone()
}
