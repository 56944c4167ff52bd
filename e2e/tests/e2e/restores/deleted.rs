//! Restores that bring back a topic which the cluster has deleted or replaced.

use super::{backup, redis, run, tell};
use std::fs;
use underpin_e2e::cluster::Servers;
use underpin_e2e::wait;

#[test]
#[ignore = "deep tier"]
fn deep_a_deleted_topic_comes_back_with_the_messages_and_queues_of_its_backup() {
    let servers = Servers::start(1);
    let tell = |line: &str| tell(&servers, line).trim().to_owned();
    let receive = |topic| tell(&format!("message receive {topic} workers --wait-ms 30000"));
    let saved = [("delay", " --delay-ms 3600000"), ("transaction", "")].map(|(topic, flag)| {
        tell(&format!("topic create {topic} --type {topic}"));
        (topic, tell(&format!("message send {topic} saved{flag}")))
    });
    tell("topic create work");
    redis(&servers, "FLUSHALL");
    let file = backup(&servers, "all");
    let use_and_delete = |body: &str| {
        for (topic, id) in &saved {
            tell(&format!("message commit {topic} {id}"));
            assert_eq!(receive(*topic), "saved");
        }
        tell(&format!("topic produce work {body}"));
        assert_eq!(receive("work"), body);
        for topic in ["delay", "transaction", "work"] {
            tell(&format!("topic delete {topic}"));
        }
    };
    tell("topic produce work lost");
    assert_eq!(receive("work"), "lost");
    use_and_delete("first");
    let leftovers = backup(&servers, "leftovers");
    // A cluster whose topics are all deleted counts as empty.
    for (arguments, body) in [(format!("{file} --merge"), "second"), ("-".into(), "third")] {
        let line = format!("restore {arguments} --without-tree");
        let (code, said) = run(&servers, &line, &fs::read(&file).unwrap());
        assert!(code == 0 && !said.contains("warning"), "{said}");
        tell(&format!("restore {leftovers} --without-tree --merge"));
        use_and_delete(body);
    }
}

#[test]
fn a_message_that_follows_a_merge_does_not_go_to_the_replaced_topic() {
    let [old, new] = [(); 2].map(|()| Servers::start(1));
    for servers in [&old, &new] {
        tell(servers, "topic create later --type delay");
    }
    let file = backup(&old, "all");
    tell(&new, "message send later replaced --delay-ms 3600000");
    tell(&new, &format!("restore {file} --without-tree --merge"));
    tell(&new, "message send later new --delay-ms 1");
    let has_arrived = || (tell(&new, "topic consume later") == "new\n").then_some(());
    wait::until("the message", wait::READY, has_arrived);
}
