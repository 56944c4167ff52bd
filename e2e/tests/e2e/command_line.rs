//! The command line against running nodes: which cluster it reaches, as whom, and what it warns of.

use std::process::Command;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::{place, resp, wait};

/// Runs `underpin` with only this variable set, and returns its exit code, stdout and stderr.
fn underpin(endpoint_variable: &str, line: &str) -> (i32, String, String) {
    let mut command = Command::new(place::underpin());
    command.env_clear().env("UNDERPIN_ENDPOINT", endpoint_variable).args(line.split(' '));
    let output = command.output().expect("it runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    (output.status.code().unwrap(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn commands_reach_the_named_cluster_as_the_named_user() {
    let servers = Servers::start(3);
    let at = servers.address(0);
    let run = |line: &str| underpin(&at.to_string(), &format!("{line} --timeout 60s"));

    let traced = underpin("127.0.0.1:1", &format!("trace rpush q job --endpoint {at}"));
    assert_eq!(traced.0, 0, "{traced:?}");
    assert_eq!(resp::reply(at, &["LLEN", "q"]).number(), Some(1));

    assert_eq!(run("user set ann on >p@ss ~ann:* +@all").0, 0);
    assert_eq!(run("user set guest on nopass ~guest:* +@all").0, 0);
    assert_eq!(run("kv put k v --user ann").0, 4, "she gave no password");
    assert_eq!(run("kv put k v --user guest").0, 4, "the key is not the guest's");
    assert_eq!(run("kv put guest:k v --user guest").0, 0);
    let url = format!("--endpoint redis://ann:p%40ss@{at}");
    assert_eq!(run(&format!("kv put ann:k v {url}")).0, 0);
    assert_eq!(run(&format!("kv put k v {url}")).0, 4);

    wait::until("`health` to find the HTTP port", wait::READY, || {
        (run("health") == (0, "ready".into(), String::new())).then_some(())
    });

    let (_, number, said) = run("bucket create carts");
    assert!(number.parse::<u16>().is_ok() && said.contains("is a leaderless bucket"), "{said}");
    assert_eq!(run("bucket create orders --shards 1").2, "");
    let said = run("bucket create wide --leaderless --copies 5").2;
    assert!(said.starts_with("warning: `wide` asks for 5 copies, but the cluster has 3"), "{said}");
}

#[test]
fn a_node_that_nobody_can_log_in_to_says_so() {
    let mut servers = Servers::formatted(1).set("auth.login=required");
    Cluster::start(&mut servers, 0);
    wait::until("the warning", wait::READY, || {
        servers.process(0)?.log().contains("nobody can log in").then_some(())
    });
}
