//! The lab in a terminal and in a real browser.

use std::process::Command;
use underpin_e2e::cluster::Dev;
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

#[test]
fn every_scene_tells_the_same_story_twice_in_a_terminal() {
    for scene in scenes() {
        let story = lab(&[&scene, "--text"]);
        assert!(story.contains(" ms "), "{scene} has no steps:\n{story}");
        assert_eq!(story, lab(&[&scene, "--text"]));
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_every_scene_is_played_by_keyboard_in_a_browser() {
    let folder = Folder::new("lab");
    let mut command = Command::new(place::underpin());
    let server =
        Process::start(command.args(["lab", "--listen", "127.0.0.1:0"]), &folder.join("log"));
    let address = wait::until("the lab's address", wait::READY, || {
        server.out().strip_suffix("/\n").map(str::to_owned)
    });
    let dev = Dev::start();
    let node = dev.card()["nodes"][0]["http"].as_str().expect("the card has an HTTP address");
    let output = Command::new(place::python())
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/browser/lab.py"))
        .args([address, format!("http://{node}")])
        .args(scenes())
        .output()
        .expect("python runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}\nthis test needs Debian's chromium-driver");
}

fn scenes() -> Vec<String> {
    let list = lab(&["--list"]);
    let names = list.lines().skip(1).filter_map(|line| line.split_whitespace().next());
    let scenes: Vec<String> = names.map(str::to_owned).collect();
    assert_eq!(scenes.len(), 13, "{list}");
    scenes
}

fn lab(arguments: &[&str]) -> String {
    succeed(Command::new(place::underpin()).arg("lab").args(arguments))
}
