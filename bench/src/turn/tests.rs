//! The tests of this module, and the helpers that other tests share.

use super::*;

/// A turn with so many operations a second, for other tests too.
pub fn turn(subject: Subject, round: usize, ops: u64) -> Turn {
    Turn {
        part: "kv".into(),
        round,
        subject,
        case: Case::default(),
        rate: None,
        ops: ops * 2,
        errors: 0,
        unsent: 0,
        seconds: 2.0,
        latency_us: [100, 200, 250, 900, 1_500, 2_000, 2_500],
        late_us: 9,
        server_cpu: 0.5,
        stages: [0.25, 0.125, 0.0625, 0.0, 0.0625],
        generator_cpu: 0.25,
        memory: 3 << 20,
        memory_of_one: 1 << 20,
        memory_idle: 1 << 19,
    }
}

#[test]
fn a_line_is_read_as_it_was_written() {
    let mut turn = turn(Subject::RedisEverysec, 3, 500);
    turn.case.pace = Pace::Half;
    turn.rate = Some(250.0);
    assert_eq!(Turn::parse(&turn.json()), Some(turn));
}

#[test]
fn older_lines_are_read_and_nonsense_is_not() {
    let line = "{\"round\":1,\"subject\":\"redis\",\"workload\":\"get\",\"ops\":1000,\
                \"errors\":0,\"seconds\":2.0,\"ops_per_second\":500.0,\"p50_us\":1,\
                \"p99_us\":2,\"p999_us\":3,\"max_us\":4,\"server_cpu_seconds\":0.5,\
                \"generator_cpu_seconds\":0.25,\"peak_memory_bytes\":7}";
    let turn = Turn::parse(line).unwrap();
    assert_eq!((turn.throughput(), turn.latency_ms(99.0)), (500.0, 0.002));
    assert_eq!(turn.case, Case { workload: Workload::Get, ..Case::default() });
    assert_eq!(Turn::parse("{}"), None);
    assert_eq!(Turn::parse(&line.replace("redis", "kafka")), None);
}

#[test]
fn ratios_are_taken_within_a_round() {
    let turns = [
        turn(Subject::Underpin, 1, 200),
        turn(Subject::Redis, 1, 100),
        turn(Subject::Redis, 2, 100),
        turn(Subject::Underpin, 2, 400),
        turn(Subject::Underpin, 3, 900),
    ];
    let pair = [Subject::Underpin, Subject::Redis];
    let ratio = |case: &Case| ratio(&turns, "kv", case, pair, &Turn::throughput);
    assert_eq!(
        ratio(&Case::default()),
        Some(Spread { median: 3.0, low: 2.0, high: 4.0 }),
        "round 3 has no pair"
    );
    assert_eq!(ratio(&Case { pipeline: 2, ..Case::default() }), None);
}
