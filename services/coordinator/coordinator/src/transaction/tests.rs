use super::plan::{Request, Step, Subscribers};
use super::progress::{self, Call, Context, Outcome, Policy};
use super::requests::{self, Intervention, Registration};
use super::*;
use crate::error::{Error, Result};

const POLICY: Policy = Policy {
    timeout_ms: 35_000,
    request_timeout_ms: 3_000,
    retry_interval_ms: 10_000,
    retry_interval_max_ms: 120_000,
    stuck_after_ms: 600_000,
};

/// A transaction with a clock. It is stored and read back at every step, as after a crash.
struct Run {
    txn: Transaction,
    now_ms: u64,
    random: u64,
    admit: bool,
    in_flight: Vec<Call>,
}

impl Run {
    fn new(request: &Request, status: Status) -> Run {
        let txn = request.build(status, &Subscribers::new(), 0).unwrap();
        Run { txn, now_ms: 0, random: 0, admit: true, in_flight: Vec::new() }
    }

    fn with<T>(&mut self, work: impl FnOnce(&mut Transaction, &Context<'_>) -> T) -> T {
        let (random, admit) = (self.random, self.admit);
        let context = Context {
            now_ms: self.now_ms,
            policy: &POLICY,
            random: &|| random,
            admit_retry: &|_| admit,
        };
        self.txn = serde_json::from_slice(&serde_json::to_vec(&self.txn).unwrap()).unwrap();
        work(&mut self.txn, &context)
    }

    /// Advances, and names the calls that begin.
    fn calls(&mut self) -> Vec<String> {
        let calls = self.with(progress::advance);
        self.in_flight.extend(calls.clone());
        calls.iter().map(|call| format!("{} {}", call.op, call.branch_id)).collect()
    }

    /// Answers the oldest call in flight, and advances.
    fn answer(&mut self, outcome: Outcome) -> Vec<String> {
        let call = self.in_flight.remove(0);
        self.with(|txn, context| progress::record(txn, &call, &outcome, context));
        self.calls()
    }

    /// Goes to the time of the timer, and advances.
    fn wake(&mut self) -> Vec<String> {
        self.now_ms = self.txn.wake_ms.unwrap();
        self.calls()
    }

    fn register(&mut self, id: &str, confirm: &str) -> Result<()> {
        let urls = [("confirm", confirm), ("cancel", "http://a/cancel")];
        let urls = urls.map(|(name, url)| (name.to_owned(), url.to_owned())).into();
        requests::register(&mut self.txn, &Registration::parse("tcc", id, &Bytes::new(), &urls)?, 0)
    }

    fn intervene(&mut self, action: Intervention) -> Result<()> {
        requests::intervene(&mut self.txn, action, "ada", "ticket 7", self.now_ms)
    }
}

fn request(mode: &str, steps: usize) -> Request {
    let step =
        |n| Step { action: format!("http://a/{n}"), compensate: Some("http://a/undo".into()) };
    Request {
        gid: "g".into(),
        trans_type: mode.into(),
        steps: (0..steps).map(step).collect(),
        payloads: vec![Bytes::from_static(b"\xff{}"); steps],
        query_prepared: "http://a/check".into(),
        ..Request::default()
    }
}

fn saga(steps: usize) -> Run {
    Run::new(&request("saga", steps), Status::Submitted)
}

fn tcc() -> Run {
    let mut run = Run::new(&request("tcc", 0), Status::Prepared);
    run.register("01", "http://a/confirm").unwrap();
    run.register("02", "http://a/confirm").unwrap();
    assert_eq!(run.calls(), NONE);
    run
}

fn error() -> Outcome {
    Outcome::Error("connection refused".into())
}

fn failure() -> Outcome {
    Outcome::Failure("no money".into())
}

const NONE: [&str; 0] = [];

#[test]
fn a_saga_compensates_in_reverse_beginning_with_the_step_that_refused() {
    let mut run = saga(3);
    assert_eq!(run.calls(), ["action 01"]);
    assert_eq!(run.answer(Outcome::Success), ["action 02"]);
    assert_eq!(run.answer(failure()), ["compensate 02"]);
    assert_eq!(run.answer(Outcome::Success), ["compensate 01"]);
    assert_eq!(run.answer(Outcome::Success), NONE);
    assert_eq!((run.txn.status, run.txn.wake_ms), (Status::Failed, None));
    assert_eq!(run.txn.rollback_reason, "branch 02 refused: no money");
}

#[test]
fn a_concurrent_saga_keeps_its_orders_in_both_directions() {
    let custom_data = r#"{"concurrent": true, "orders": {"2": [0, 1]}}"#.into();
    let mut run = Run::new(&Request { custom_data, ..request("saga", 3) }, Status::Submitted);
    assert_eq!(run.calls(), ["action 01", "action 02"]);
    assert_eq!(run.answer(Outcome::Success), NONE);
    assert_eq!(run.answer(Outcome::Success), ["action 03"]);
    assert_eq!(run.answer(failure()), ["compensate 03"]);
    assert_eq!(run.answer(Outcome::Success), ["compensate 02", "compensate 01"]);
}

#[test]
fn a_saga_that_times_out_compensates_the_action_whose_caller_crashed() {
    let mut run =
        Run::new(&Request { timeout_to_fail: 2, ..request("saga", 3) }, Status::Submitted);
    run.calls();
    assert_eq!(run.answer(Outcome::Success), ["action 02"]);
    assert_eq!((run.wake(), run.txn.status), (vec![], Status::Aborting));
    assert_eq!(run.wake(), ["compensate 02"]);
    // The action's answer arrives after the deadline.
    assert_eq!((run.answer(Outcome::Success), run.txn.status), (vec![], Status::Aborting));
}

#[test]
fn backoff_doubles_up_to_the_cap_and_has_jitter() {
    let waits = |random| {
        let mut run = Run { random, ..saga(1) };
        let wait = |_| {
            run.wake();
            run.answer(error());
            run.txn.wake_ms.unwrap() - run.now_ms
        };
        (0..6).map(wait).collect::<Vec<_>>()
    };
    assert_eq!(waits(0), [10_000, 20_000, 40_000, 80_000, 120_000, 120_000]);
    assert_eq!(waits(777), [9_223, 19_223, 39_223, 79_223, 119_223, 119_223]);
}

#[test]
fn ongoing_is_retried_at_an_unchanged_interval_and_becomes_stuck() {
    let mut run = saga(1);
    for round in 0..=60 {
        assert_eq!((run.wake(), run.now_ms), (vec!["action 01".into()], round * 10_000));
        run.answer(Outcome::Ongoing);
        assert_eq!(run.txn.stuck, round == 60);
    }
    run.wake();
    run.answer(Outcome::Success);
    assert_eq!((run.txn.status, run.txn.stuck), (Status::Succeed, false));
}

#[test]
fn the_retry_limit_counts_calls_whose_node_crashed() {
    let mut run = Run::new(&Request { retry_limit: 2, ..request("saga", 2) }, Status::Submitted);
    for _ in 0..3 {
        assert_eq!(run.wake(), ["action 01"]);
    }
    assert_eq!(run.wake(), ["compensate 01"]);
}

#[test]
fn a_sagas_actions_share_the_retry_limit_and_are_retried_at_once() {
    let mut run = Run::new(&Request { retry_limit: 2, ..request("saga", 2) }, Status::Submitted);
    assert_eq!(run.calls(), ["action 01"]);
    assert_eq!(run.answer(Outcome::Ongoing), ["action 01"]);
    assert_eq!(run.answer(Outcome::Success), ["action 02"]);
    assert_eq!(run.answer(error()), ["action 02"]);
    assert_eq!(run.answer(error()), ["compensate 02"]);
    // A compensation has no limit, and backs off.
    assert_eq!(run.answer(error()), NONE);
    assert_eq!((run.wake(), run.now_ms), (vec!["compensate 02".into()], 10_000));
}

#[test]
fn a_large_retry_limit_is_no_busy_loop() {
    let request = Request { retry_limit: 1_000_000, ..request("saga", 1) };
    let mut run = Run::new(&request, Status::Submitted);
    run.calls();
    assert_eq!((0..1000).take_while(|_| !run.answer(Outcome::Ongoing).is_empty()).count(), 100);
    assert_eq!((run.wake(), run.now_ms), (vec!["action 01".into()], 10_000));
}

#[test]
fn a_retry_that_its_destination_cannot_take_is_postponed_and_not_counted() {
    let mut run = Run { admit: false, ..saga(1) };
    assert_eq!(run.calls(), ["action 01"]);
    run.answer(error());
    assert_eq!((run.wake(), run.txn.branches[0].forward.attempts), (vec![], 1));
    run.admit = true;
    assert_eq!(run.wake(), ["action 01"]);
}

#[test]
fn a_compensation_cannot_refuse_and_an_operator_can_close_it() {
    let mut run = saga(1);
    run.calls();
    run.answer(failure());
    while !run.txn.stuck {
        run.answer(failure());
        run.wake();
    }
    assert_eq!(run.txn.status, Status::Aborting);
    run.intervene(Intervention::Close(Status::Failed)).unwrap();
    assert_eq!((run.calls(), run.txn.stuck, run.txn.wake_ms), (vec![], false, None));
    let event = &run.txn.history[2];
    assert_eq!(
        (&*event.what, event.user.as_deref(), &*event.reason),
        ("close", Some("ada"), "ticket 7")
    );
}

#[test]
fn an_operators_abort_compensates_but_cannot_reverse_a_decision() {
    let mut run = saga(2);
    run.calls();
    run.answer(error());
    run.intervene(Intervention::Retry).unwrap();
    assert_eq!(run.calls(), ["action 01"]);
    run.answer(error());
    run.intervene(Intervention::Abort).unwrap();
    assert_eq!(run.calls(), ["compensate 01"]);

    let mut run = tcc();
    requests::submit(&mut run.txn, &request("tcc", 0), 0).unwrap();
    assert!(matches!(run.intervene(Intervention::Abort), Err(Error::Conflict(_))));
}

#[test]
fn tcc_confirms_last_first_and_refuses_an_abort_after_the_submit() {
    let mut run = tcc();
    assert_eq!(run.register("02", "http://a/confirm"), Ok(()));
    assert!(run.register("02", "http://a/other").is_err());
    requests::submit(&mut run.txn, &request("tcc", 0), 0).unwrap();
    assert!(requests::abort(&mut run.txn, &request("tcc", 0), 0).is_err());
    assert!(run.register("03", "http://a/confirm").is_err());
    assert_eq!(run.calls(), ["confirm 02"]);
    assert_eq!(run.answer(Outcome::Success), ["confirm 01"]);
    run.answer(Outcome::Success);
    assert_eq!(requests::submit(&mut run.txn, &request("tcc", 0), 0), Ok(()));
}

#[test]
fn a_submit_that_loses_against_the_timeout_is_refused() {
    let mut run = tcc();
    assert_eq!((run.wake(), run.now_ms), (vec!["cancel 02".into()], 35_000));
    assert!(matches!(
        requests::submit(&mut run.txn, &request("tcc", 0), 0),
        Err(Error::Conflict(_))
    ));
}

#[test]
fn the_check_back_decides_whether_a_message_is_sent() {
    for (outcome, calls, status) in [
        (Outcome::Success, &["action 01"][..], Status::Submitted),
        (failure(), &[], Status::Failed),
        (error(), &[], Status::Prepared),
    ] {
        let mut run = Run::new(&request("msg", 1), Status::Prepared);
        assert_eq!(run.calls(), NONE);
        assert_eq!((run.wake(), run.now_ms), (vec!["msg 00".into()], 35_000));
        assert_eq!(run.answer(outcome), calls);
        assert_eq!(run.txn.status, status);
    }
}

#[test]
fn a_delayed_message_waits() {
    let request = Request { custom_data: r#"{"delay": 5}"#.into(), ..request("msg", 1) };
    let mut run = Run::new(&request, Status::Submitted);
    assert_eq!(run.calls(), NONE);
    assert_eq!((run.wake(), run.now_ms), (vec!["action 01".into()], 5_000));
}

#[test]
fn a_gid_that_is_used_again_with_other_steps_is_refused() {
    let mut run = saga(2);
    assert_eq!(requests::submit(&mut run.txn, &request("saga", 2), 0), Ok(()));
    let other_payloads = Request { payloads: vec![Bytes::new(); 2], ..request("saga", 2) };
    for other in [request("saga", 3), request("msg", 2), other_payloads] {
        assert!(matches!(requests::submit(&mut run.txn, &other, 0), Err(Error::Conflict(_))));
    }
    assert_eq!(run.txn, saga(2).txn);
}

#[test]
fn a_clock_that_steps_back_only_delays() {
    let mut run = Run { now_ms: 50_000, ..saga(2) };
    run.calls();
    run.now_ms = 0;
    assert_eq!(run.answer(Outcome::Success), ["action 02"]);
    run.answer(Outcome::Success);
    assert_eq!(run.txn.status, Status::Succeed);
}
