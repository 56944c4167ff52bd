//! Decides which calls are due, and records what they answered.

use super::{Mode, Operation, State, Status, Transaction, shorten};
use bytes::Bytes;

/// How long after a call's timeout another node may assume that the caller has crashed.
const LEASE_MARGIN_MS: u64 = 2000;
/// How often `retry_limit` retries one action without a pause. A larger limit is no busy loop.
const IMMEDIATE_RETRIES_MAX: u32 = 100;

/// The coordinator's defaults and limits for timing.
#[derive(Clone, Debug)]
pub struct Policy {
    /// How long a transaction may stay prepared.
    pub timeout_ms: u64,
    /// How long one call may take.
    pub request_timeout_ms: u64,
    /// The wait before the first retry.
    pub retry_interval_ms: u64,
    /// The cap on the backoff.
    pub retry_interval_max_ms: u64,
    /// How long a call may go without success before its transaction counts as stuck.
    pub stuck_after_ms: u64,
}

/// What the state machine needs from its surroundings.
pub struct Context<'a> {
    pub now_ms: u64,
    pub policy: &'a Policy,
    /// A source of jitter.
    pub random: &'a dyn Fn() -> u64,
    /// Whether the destination of this address can take a retry now.
    pub admit_retry: &'a dyn Fn(&str) -> bool,
}

/// One operation of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The forward operation of the branch with this index.
    Forward(usize),
    /// The backward operation of the branch with this index.
    Backward(usize),
    Callback,
}

/// A call to make once the transaction is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub target: Target,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    pub url: String,
    pub branch_id: String,
    pub op: String,
    pub payload: Bytes,
    pub timeout_ms: u64,
}

/// What came of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The participant has done it.
    Success,
    /// The participant refuses for a business reason.
    Failure(String),
    /// The participant needs more time.
    Ongoing,
    /// Anything else. The call may or may not have taken effect.
    Error(String),
}

/// Applies timeouts, finishes the transaction if nothing is left, and begins the calls that are
/// due. Afterwards `wake_ms` lies in the future, or the transaction has finished.
pub fn advance(txn: &mut Transaction, context: &Context<'_>) -> Vec<Call> {
    let Context { now_ms, policy, .. } = *context;
    let targets = settle(txn, now_ms, policy);
    let mut calls = Vec::new();
    let mut wake_ms = deadline_ms(txn, policy);
    txn.stuck = false;
    for target in targets {
        if due_ms(txn, target, policy) <= now_ms {
            calls.extend(begin(txn, target, context));
        }
        let mut next_ms = due_ms(txn, target, policy);
        match operation(txn, target).started_ms.map(|started| started + policy.stuck_after_ms) {
            Some(stuck_ms) if stuck_ms <= now_ms => txn.stuck = true,
            Some(stuck_ms) => next_ms = next_ms.min(stuck_ms),
            None => {}
        }
        wake_ms = Some(wake_ms.map_or(next_ms, |wake_ms| wake_ms.min(next_ms)));
    }
    assert_eq!(wake_ms.is_none(), txn.status.is_final(), "{txn:?} would never be woken");
    txn.wake_ms = wake_ms;
    calls
}

/// Records the outcome of a call. The transaction may have changed since the call began.
pub fn record(txn: &mut Transaction, call: &Call, outcome: &Outcome, context: &Context<'_>) {
    let now_ms = context.now_ms;
    if txn.status.is_final() || operation(txn, call.target).is_done() {
        return;
    }
    let may_refuse = matches!(
        (txn.mode, call.target),
        (Mode::Saga, Target::Forward(_)) | (Mode::Msg, Target::Callback)
    );
    let (state, error) = match outcome {
        // A workflow finishes by its own submit, and is resumed until that arrives.
        Outcome::Success if txn.mode == Mode::Workflow => {
            (State::Waiting, "the workflow returned without submitting a result")
        }
        Outcome::Success => (State::Succeeded, ""),
        Outcome::Failure(message) if may_refuse => (State::Refused, message.as_str()),
        Outcome::Failure(message) | Outcome::Error(message) => (State::Waiting, message.as_str()),
        Outcome::Ongoing => (State::Waiting, "the participant needs more time"),
    };
    if state == State::Waiting && operation(txn, call.target).attempts != call.attempt {
        // Another node has begun a later attempt, and will schedule the retry.
        return;
    }
    let interval_ms = retry_interval_ms(txn, context.policy);
    // As in DTM, a saga with a retry limit does not wait between the attempts of an action.
    let retry_at_once = retry_limit(txn).is_some() && call.attempt <= IMMEDIATE_RETRIES_MAX;
    let operation = operation_mut(txn, call.target);
    operation.state = state;
    if !error.is_empty() {
        operation.last_error = shorten(error);
    }
    if state == State::Waiting {
        let ongoing = *outcome == Outcome::Ongoing;
        if retry_at_once {
            // One error is enough to make the retry count against its destination's budget.
            (operation.errors, operation.due_ms) = (u32::from(!ongoing), now_ms);
            return;
        }
        operation.errors = if ongoing { 0 } else { operation.errors.saturating_add(1) };
        operation.due_ms = now_ms + backoff_ms(interval_ms, operation.errors, context);
        return;
    }
    (operation.due_ms, operation.errors, operation.finished_ms) = (0, 0, Some(now_ms));
    match (txn.status, call.target, state) {
        (Status::Submitted, Target::Forward(_), State::Refused) => {
            txn.abort(&format!("branch {} refused: {error}", call.branch_id), now_ms);
        }
        (Status::Prepared, Target::Callback, State::Refused) => {
            txn.abort("the sender's local transaction did not commit", now_ms);
        }
        (Status::Prepared, Target::Callback, _) => txn.set_status(Status::Submitted, now_ms),
        _ => {}
    }
}

/// The operations that the transaction is waiting for, whether or not they are due.
pub fn pending(txn: &Transaction) -> Vec<Target> {
    let branches = &txn.branches;
    let (target, order): (fn(usize) -> Target, Vec<usize>) = match (txn.status, txn.mode) {
        (Status::Prepared, Mode::Msg | Mode::Workflow) => return vec![Target::Callback],
        (Status::Prepared | Status::Succeed | Status::Failed, _)
        | (Status::Aborting, Mode::Msg | Mode::Workflow) => return Vec::new(),
        (Status::Submitted, Mode::Tcc | Mode::Xa) => {
            (Target::Forward, (0..branches.len()).rev().collect())
        }
        (Status::Submitted, _) => (Target::Forward, (0..branches.len()).collect()),
        (Status::Aborting, Mode::Tcc | Mode::Xa) => {
            (Target::Backward, (0..branches.len()).rev().collect())
        }
        (Status::Aborting, Mode::Saga) => {
            let started = |&index: &usize| branches[index].forward.attempts > 0;
            (Target::Backward, (0..branches.len()).rev().filter(started).collect())
        }
    };
    let open: Vec<usize> =
        order.into_iter().filter(|&index| !operation(txn, target(index)).is_done()).collect();
    if !txn.options.concurrent {
        return open.first().map(|&index| target(index)).into_iter().collect();
    }
    // Compensations run against the order of the actions.
    let mut blocked = vec![false; branches.len()];
    for &index in &open {
        for &earlier in &branches[index].after {
            match txn.status {
                Status::Aborting => blocked[earlier] = true,
                _ => blocked[index] |= !branches[earlier].forward.is_done(),
            }
        }
    }
    open.into_iter().filter(|&index| !blocked[index]).map(target).collect()
}

/// The operation that a target names.
pub fn operation(txn: &Transaction, target: Target) -> &Operation {
    match target {
        Target::Forward(index) => &txn.branches[index].forward,
        Target::Backward(index) => &txn.branches[index].backward,
        Target::Callback => &txn.callback.as_ref().expect("a callback").operation,
    }
}

fn operation_mut(txn: &mut Transaction, target: Target) -> &mut Operation {
    match target {
        Target::Forward(index) => &mut txn.branches[index].forward,
        Target::Backward(index) => &mut txn.branches[index].backward,
        Target::Callback => &mut txn.callback.as_mut().expect("a callback").operation,
    }
}

/// Makes every change that needs no call, and returns the operations that are left to wait for.
fn settle(txn: &mut Transaction, now_ms: u64, policy: &Policy) -> Vec<Target> {
    loop {
        let targets = pending(txn);
        let empty = targets.iter().find(|&&target| operation(txn, target).url.is_empty());
        if targets.is_empty() && txn.status == Status::Submitted {
            txn.set_status(Status::Succeed, now_ms);
        } else if targets.is_empty() && txn.status == Status::Aborting {
            txn.set_status(Status::Failed, now_ms);
        } else if deadline_ms(txn, policy).is_some_and(|deadline| deadline <= now_ms) {
            txn.abort("it timed out", now_ms);
        } else if is_out_of_retries(txn, now_ms) {
            txn.abort("an action reached the retry limit", now_ms);
        } else if let Some(&target) = empty {
            let operation = operation_mut(txn, target);
            (operation.state, operation.attempts) = (State::Succeeded, 1);
            (operation.started_ms, operation.finished_ms) = (Some(now_ms), Some(now_ms));
        } else {
            return targets;
        }
    }
}

/// When the transaction is rolled back unless it has moved on.
fn deadline_ms(txn: &Transaction, policy: &Policy) -> Option<u64> {
    let timeout_ms = match (txn.status, txn.mode) {
        (Status::Prepared, Mode::Tcc | Mode::Xa) => {
            txn.options.timeout_ms.unwrap_or(policy.timeout_ms)
        }
        (Status::Submitted, Mode::Saga) => txn.options.timeout_ms?,
        _ => return None,
    };
    Some(txn.created_ms + timeout_ms)
}

/// The retry limit, while it applies: only to the actions of a saga.
fn retry_limit(txn: &Transaction) -> Option<u32> {
    txn.options.retry_limit.filter(|_| (txn.mode, txn.status) == (Mode::Saga, Status::Submitted))
}

/// Whether the retries that are needed now would exceed the limit, which all actions share.
fn is_out_of_retries(txn: &Transaction, now_ms: u64) -> bool {
    let Some(limit) = retry_limit(txn) else { return false };
    let (mut used, mut needed) = (0, 0);
    for action in txn.branches.iter().map(|branch| &branch.forward) {
        let in_flight = action.state == State::Calling && now_ms < action.due_ms;
        used += u64::from(action.attempts.saturating_sub(1));
        needed += u64::from(action.attempts > 0 && !action.is_done() && !in_flight);
    }
    needed > 0 && used + needed > u64::from(limit)
}

/// The earliest time for the next call of an operation.
fn due_ms(txn: &Transaction, target: Target, policy: &Policy) -> u64 {
    let not_before_ms = match target {
        Target::Forward(_) => match txn.options.delay_ms {
            0 => 0,
            delay_ms => txn.created_ms + delay_ms,
        },
        // A compensation does not race an action that is known to be on its way.
        Target::Backward(index) => match &txn.branches[index].forward {
            forward if forward.state == State::Calling => forward.due_ms,
            _ => 0,
        },
        Target::Callback if txn.mode == Mode::Workflow => {
            txn.created_ms + retry_interval_ms(txn, policy)
        }
        Target::Callback => txn.created_ms + txn.options.timeout_ms.unwrap_or(policy.timeout_ms),
    };
    operation(txn, target).due_ms.max(not_before_ms)
}

/// Marks an operation as being called, or postpones it if its destination has had enough retries.
fn begin(txn: &mut Transaction, target: Target, context: &Context<'_>) -> Option<Call> {
    let timeout_ms = txn.options.request_timeout_ms.unwrap_or(context.policy.request_timeout_ms);
    let interval_ms = retry_interval_ms(txn, context.policy);
    let operation = operation_mut(txn, target);
    if operation.errors > 0 && !(context.admit_retry)(&operation.url) {
        operation.state = State::Waiting;
        operation.errors = operation.errors.saturating_add(1);
        operation.due_ms = context.now_ms + backoff_ms(interval_ms, operation.errors, context);
        return None;
    }
    operation.state = State::Calling;
    operation.attempts = operation.attempts.saturating_add(1);
    operation.started_ms.get_or_insert(context.now_ms);
    operation.due_ms = context.now_ms + timeout_ms + LEASE_MARGIN_MS;
    let (attempt, url) = (operation.attempts, operation.url.clone());
    let (branch_id, op, payload) = match (target, &txn.callback) {
        (Target::Forward(index), _) => {
            (txn.branches[index].id.as_str(), txn.mode.ops().0, &txn.branches[index].payload)
        }
        (Target::Backward(index), _) => {
            (txn.branches[index].id.as_str(), txn.mode.ops().1, &txn.branches[index].payload)
        }
        (Target::Callback, callback) => {
            let callback = callback.as_ref().expect("a callback");
            ("00", callback.op.as_str(), &callback.payload)
        }
    };
    let (branch_id, op, payload) = (branch_id.to_owned(), op.to_owned(), payload.clone());
    Some(Call { target, attempt, url, branch_id, op, payload, timeout_ms })
}

fn retry_interval_ms(txn: &Transaction, policy: &Policy) -> u64 {
    // As in DTM, a short timeout also shortens the default interval.
    let default_ms = policy.retry_interval_ms.min(txn.options.timeout_ms.unwrap_or(u64::MAX));
    txn.options.retry_interval_ms.unwrap_or(default_ms)
}

/// The interval, doubled for each error after the first and capped, less up to a quarter of jitter.
fn backoff_ms(interval_ms: u64, errors: u32, context: &Context<'_>) -> u64 {
    let pauses =
        base::Backoff::millis(interval_ms, context.policy.retry_interval_max_ms.max(interval_ms));
    let capped = pauses.millis_after(errors.saturating_sub(1)).max(1);
    capped - (context.random)() % (capped / 4 + 1)
}
