use crate::scenes::{ALL, Listing, Request};
use crate::trace::{Trace, Verdict};
use base::Random;

fn request(query: &str) -> Result<Request, String> {
    let pair = |it: &str| it.split_once('=').map(|(name, value)| (name.into(), value.into()));
    Request::parse(&query.split('&').filter_map(pair).collect::<Vec<_>>())
}

fn run(query: &str) -> Trace {
    request(query).and_then(|request| request.run()).unwrap_or_else(|why| panic!("{query}: {why}"))
}

/// The checks that are violated or not reached at the end.
fn failing(query: &str) -> Vec<&'static str> {
    let trace = run(query);
    let fails = |verdict: &Verdict| matches!(verdict, Verdict::Violated(_) | Verdict::Pending);
    trace.checks().iter().filter(|check| fails(&check.verdict)).map(|check| check.name).collect()
}

fn random_faults(scene: &Listing, random: &mut Random) -> String {
    let trace = run(&format!("scene={}&faults=", scene.id));
    let names = trace.names();
    let fault = |_| {
        let (at, a) = (random.below(trace.duration), random.below(names.len() as u64) as usize);
        let b = (a + 1 + random.below(names.len() as u64 - 1) as usize) % names.len();
        let (a, b) = (names[a], names[b]);
        let later = random.between(at, trace.duration);
        match random.below(6) {
            0 => format!("{at}.kill.{a},{later}.restart.{a}"),
            1 => format!("{at}.pause.{a},{later}.resume.{a}"),
            2 => format!("{at}.cut.{a}.{b},{later}.heal.{b}.{a}"),
            3 => format!("{at}.partition.{a},{later}.heal"),
            4 => format!("{at}.clock.{a}.{}", random.below(1_000)),
            _ => format!("{at}.drop.{}", trace.messages.partition_point(|it| it.arrives <= at)),
        }
    };
    (0..5).map(fault).collect::<Vec<_>>().join(",")
}

#[test]
fn every_story_ends_as_its_summary_says() {
    let stories: &[(&str, &[&str])] = &[
        ("raft", &[]),
        ("paxos", &[]),
        ("generals", &[]),
        ("generals&generals=7&traitor=commander&strategy=two-faced", &[]),
        ("generals&generals=3", &["They obey a loyal commander"]),
        ("generals&generals=3&signatures=on", &[]),
        ("clocks", &[]),
        ("quorum", &[]),
        ("quorum&w=1", &["A read sees the last successful write"]),
        ("quorum&w=3", &["Both writes and both reads get a quorum"]),
        ("cap", &["CP accepts every write", "AP has a single value"]),
        ("cap&faults=", &[]),
        ("two-phase", &[]),
        ("two-phase&faults=150.kill.coordinator", &["No account is locked"]),
        ("two-phase&faults=150.kill.coordinator&record=replicated", &[]),
        ("tcc", &[]),
        ("tcc&try=prompt&barrier=off", &[]),
        ("tcc&barrier=off", &["Nothing is reserved after its cancel"]),
        ("fence", &[]),
        ("fence&fence=off", &["No accepted addition is lost"]),
        ("snowflake", &["The naive worker's ids are unique"]),
        ("ring", &["Modulo N moves only the keys that must move"]),
        ("balance", &[]),
        ("multicast", &[]),
    ];
    for (query, expected) in stories {
        assert_eq!(failing(&format!("scene={query}")), *expected, "{query}");
    }
}

#[test]
fn reads_are_stale_exactly_if_the_quorums_do_not_overlap() {
    for n in [3, 5] {
        for (r, w) in (1..=n).flat_map(|r| (1..=n).map(move |w| (r, w))) {
            let failing = failing(&format!("scene=quorum&faults=&n={n}&r={r}&w={w}"));
            assert_eq!(!failing.is_empty(), r + w <= n, "N={n} R={r} W={w}: {failing:?}");
        }
    }
}

#[test]
fn a_story_replays_from_its_list_of_faults_and_a_later_fault_leaves_the_past_alone() {
    for scene in ALL {
        let query = format!("scene={}&seed=7", scene.id);
        let story = run(&query);
        let names = story.names();
        let faults: Vec<String> = story.faults.iter().map(|fault| fault.text(&names)).collect();
        let query = format!("{query}&faults={}", faults.join(","));
        assert!(run(&query) == story, "{query}");
        let changed = run(&format!("{query},500.kill.{}", names[0]));
        let past = story.steps.partition_point(|step| step.at <= 500);
        assert_eq!(changed.steps[..past], story.steps[..past], "{query}");
        assert_ne!(changed.steps[past], story.steps[past], "{query}");
    }
}

#[test]
fn every_choice_of_every_setting_runs() {
    for scene in ALL {
        for setting in scene.settings {
            assert!(setting.choices.contains(&setting.default));
            let replicas = if scene.id == "quorum" { "&n=5" } else { "" };
            for choice in setting.choices {
                let query = format!("scene={}{replicas}&{}={choice}", scene.id, setting.name);
                assert_eq!(run(&query).steps.last().unwrap().text, "The scene ends.", "{query}");
            }
        }
    }
    let algorithms = request("scene=balance").unwrap().scene.settings[0].choices;
    assert_eq!(algorithms, algorithms::balance::Algorithm::ALL.map(|it| it.name()));
}

#[test]
fn no_faults_break_an_invariant_that_the_protocol_guarantees() {
    // These are meant to fail, and the generals assume that no message is lost.
    let may_fail = ["CP accepts", "AP has", "The naive", "Modulo N", "Loyal", "They obey"];
    let mut random = Random::new(1);
    for (scene, seed) in ALL.into_iter().flat_map(|scene| (0..25).map(move |seed| (scene, seed))) {
        let faults = random_faults(scene, &mut random);
        let query = format!("scene={}&seed={seed}&faults={faults}", scene.id);
        for check in run(&query).steps.iter().flat_map(|step| step.checks.iter().flatten()) {
            let excused = may_fail.iter().any(|it| check.name.starts_with(it));
            assert!(excused || !matches!(check.verdict, Verdict::Violated(_)), "{query} {check:?}");
        }
    }
}

#[test]
fn the_story_of_raft_says_when_the_majority_goes_and_returns() {
    let faults = "100.kill.n1,200.pause.n2,300.partition.n3,400.kill.n3,500.resume.n2";
    let steps = run(&format!("scene=raft&faults={faults}")).steps;
    let times =
        |text| Vec::from_iter(steps.iter().filter(|it| it.text.contains(text)).map(|it| it.at));
    assert_eq!(times("The majority is gone"), [300]);
    assert_eq!(times("A majority can work together again"), [500]);
}

#[test]
fn the_story_of_paxos_says_when_the_majority_goes_and_returns() {
    let faults = "5.kill.A1,10.cut.P1.A2,15.pause.A3,1000.restart.A1";
    let steps = run(&format!("scene=paxos&faults={faults}")).steps;
    let times =
        |text| Vec::from_iter(steps.iter().filter(|it| it.text.contains(text)).map(|it| it.at));
    assert_eq!(times("The majority is gone"), [15]);
    assert_eq!(times("P1 reaches no majority, and gives up ballot 1.1.").len(), 1);
    assert_eq!(times("A proposer can reach a majority again"), [1000]);
    let steps = run("scene=paxos&faults=1200.kill.A1,1210.kill.A2").steps;
    assert!(steps.iter().any(|it| it.at == 1210 && it.text.ends_with("stays chosen.")));
}

#[test]
fn a_dropped_message_never_arrives() {
    let trace = run("scene=tcc&try=prompt&faults=40.drop.0");
    assert_eq!(trace.messages[0].lost, Some(40));
    assert!(trace.steps.iter().any(|step| step.text.starts_with("stock gets a cancel without")));
}

#[test]
fn a_malformed_request_says_what_is_wrong() {
    let many = format!("faults={}", "1.heal,".repeat(65));
    for (query, expected) in [
        ("scene=rafts", "there is no scene \"rafts\"; the scenes are raft, paxos"),
        ("seed=-1", "the seed is \"-1\"; use a number from 0 to"),
        ("nodes=9", "the scene raft has no setting \"nodes\"; it has none"),
        ("scene=fence&fence=maybe", "the setting fence is \"maybe\"; use one of on, off"),
        ("scene=quorum&w=5", "W is 5 and R is 2; both must be at most N, which is 3"),
        ("faults=5.kill.n9", "names an unknown node; the nodes are n1, n2"),
        ("faults=99999.heal", "needs a time in milliseconds from 0 to 4600"),
        ("faults=5.cut.n1.n1", "needs two different nodes"),
        ("faults=.", "is not one of TIME.kill.NODE"),
        (&many, "there are 65 faults; the limit is 64"),
    ] {
        let error = request(query).and_then(|request| request.run()).unwrap_err();
        assert!(error.contains(expected), "{query}: {error}");
    }
}
