//! Scheduling, step by step.

use super::*;

const LEASE_MS: u64 = 15_000;

fn job(maps: u32, reducers: u32) -> Job {
    let (name, token, worker) = (String::new(), String::new(), "submitter".into());
    let submission = Submission { name, output: Url::default(), token, attempts_max: 2, worker };
    let mut job = Job::new(1, "alice".into(), submission, 0);
    let shape = Some(Shape { maps, reducers, ..Shape::default() });
    job.finish(0, Report { shape, ..Report::default() }, 0);
    job
}

fn succeed(job: &mut Job, attempt: &Attempt, now_ms: u64) -> Option<End> {
    let report = Report { counters: [("n".into(), 1)].into(), ..Report::default() };
    Some(job.finish(attempt.number, report, now_ms)?.end)
}

fn run_to_the_end(job: &mut Job) -> Vec<Phase> {
    let step = || job.lease("w", &[], 0).inspect(|it| assert!(succeed(job, it, 0).is_some()));
    std::iter::from_fn(step).map(|attempt| attempt.phase).collect()
}

#[test]
fn phases_follow_each_other_and_an_empty_one_is_skipped() {
    use Phase::*;
    let (mut full, mut map_only) = (job(2, 1), job(1, 0));
    assert_eq!(run_to_the_end(&mut full), [Map, Map, Reduce, Publish, Cleanup]);
    assert_eq!(run_to_the_end(&mut map_only), [Map, Publish, Cleanup]);
    assert_eq!((full.state(), map_only.state()), ("succeeded", "succeeded"));
}

#[test]
fn a_lost_attempt_is_repeated_and_its_late_report_counts_for_nothing() {
    let mut job = job(1, 1);
    let first = job.lease("a", &[], 0).unwrap();
    assert!(job.renew(first.number, 50, "", 10_000));
    assert!(job.expire(20_000, LEASE_MS).is_empty() && job.lease("b", &[], 20_000).is_none());
    assert_eq!(job.expire(30_000, LEASE_MS)[0].end, End::Lost);
    let second = job.lease("b", &[], 30_000).unwrap();
    assert_eq!(second.task, first.task);
    assert_eq!(succeed(&mut job, &first, 31_000), None);
    assert_eq!(succeed(&mut job, &second, 31_000), Some(End::Done));
    assert_eq!(job.counters["n"], 1);
}

#[test]
fn a_slow_attempt_gets_one_backup_on_another_worker_and_the_first_to_finish_wins() {
    let mut job = job(2, 1);
    let (quick, slow) = (job.lease("a", &[], 0).unwrap(), job.lease("b", &[], 0).unwrap());
    succeed(&mut job, &quick, 4_000);
    assert_eq!((job.lease("a", &[], 7_000), job.lease("b", &[], 9_000)), (None, None));
    let backup = job.lease("a", &[], 9_000).unwrap();
    assert_eq!((backup.task, job.lease("c", &[], 99_000)), (slow.task, None));
    assert_eq!(succeed(&mut job, &backup, 10_000), Some(End::Done));
    assert!(!job.renew(slow.number, 0, "", 10_000));
    assert_eq!(succeed(&mut job, &slow, 11_000), Some(End::Superseded));
    assert_eq!((job.phase, job.counters["n"]), (Phase::Reduce, 2));
}

#[test]
fn a_failed_job_is_cleaned_up_after_its_other_attempts_have_stopped() {
    let mut job = job(2, 1);
    let other = job.lease("a", &[], 0).unwrap();
    for _ in 0..2 {
        let attempt = job.lease("b", &[], 0).unwrap();
        job.finish(attempt.number, Report { error: Some("boom".into()), ..Report::default() }, 0);
    }
    assert_eq!((job.lease("b", &[], 0), job.state()), (None, "running"));
    assert_eq!(succeed(&mut job, &other, 0), Some(End::Superseded));
    assert_eq!(run_to_the_end(&mut job), [Phase::Cleanup]);
    assert_eq!((job.state(), &*job.error), ("failed", "map task 1 failed: boom"));
}

#[test]
fn a_job_cannot_be_cancelled_once_it_publishes() {
    let (mut early, mut late) = (job(1, 0), job(0, 0));
    assert!(early.cancel() && !late.cancel());
    run_to_the_end(&mut early);
    run_to_the_end(&mut late);
    assert_eq!((early.state(), late.state()), ("cancelled", "succeeded"));
}

#[test]
fn a_worker_takes_the_nearest_task_and_each_task_is_started_once() {
    let (mut job, maps) = (job(300, 2), 0..300);
    let near = |worker| Vec::from_iter(maps.clone().map(|task| (u8::from(task % 3 == worker), 0)));
    let mut started = Vec::new();
    // No worker is near the third of the tasks that begins with task 0.
    for worker in [1, 2].into_iter().cycle().take(maps.len()) {
        let attempt = job.lease("w", &near(worker), 0).unwrap();
        assert_eq!((attempt.phase, succeed(&mut job, &attempt, 0)), (Phase::Map, Some(End::Done)));
        started.push(attempt.task);
    }
    assert_eq!(started[..4], [1, 2, 4, 5]);
    started.sort_unstable();
    assert!(started.into_iter().eq(maps.clone()));
    let reducer = job.lease("w", &near(1), 0).unwrap();
    assert_eq!((reducer.phase, reducer.task), (Phase::Reduce, 0));
}
