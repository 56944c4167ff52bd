//! Transactions as JSON: in DTM's shape, and in ours. Branch headers often hold credentials, so no
//! view shows them.

use crate::topics::Subscriber;
use crate::transaction::progress::{self, Target};
use crate::transaction::{Mode, Operation, State, Status, Transaction};
use bytes::Bytes;
use serde_json::{Value, json};
use time::OffsetDateTime;

/// One operation, with what identifies it.
struct Row<'a> {
    target: Target,
    branch_id: &'a str,
    op: &'a str,
    payload: &'a Bytes,
    operation: &'a Operation,
}

/// A transaction as DTM shows it.
pub fn dtm(txn: &Transaction) -> Value {
    let finished = |status| txn.finished_ms().filter(|_| txn.status == status).map(timestamp);
    json!({
        "gid": txn.gid,
        "trans_type": txn.mode,
        "status": txn.status,
        "protocol": txn.options.protocol,
        "query_prepared": txn.callback.as_ref().map_or("", |callback| &callback.operation.url),
        "rollback_reason": txn.rollback_reason,
        "result": txn.result,
        "create_time": timestamp(txn.created_ms),
        "update_time": txn.history.last().map(|event| timestamp(event.at_ms)),
        "finish_time": finished(Status::Succeed),
        "rollback_time": finished(Status::Failed),
        "next_cron_time": txn.wake_ms.map(timestamp),
    })
}

/// A transaction's branches as DTM shows them: one for each operation, the backward one first.
pub fn dtm_branches(txn: &Transaction) -> Vec<Value> {
    let branch = |id: &str, op: &str, status: &str, url: &str, data: &[u8], at: Option<u64>| {
        json!({
            "gid": txn.gid, "branch_id": id, "op": op, "status": status, "url": url,
            "bin_data": base::base64::encode(data), "finish_time": at.map(timestamp),
        })
    };
    let operations =
        rows(txn).into_iter().filter(|row| row.target != Target::Callback).map(|row| {
            let Operation { url, state, finished_ms, .. } = row.operation;
            let status = match state {
                State::Waiting | State::Calling => "prepared",
                State::Succeeded => "succeed",
                State::Refused => "failed",
            };
            branch(row.branch_id, row.op, status, url, row.payload, *finished_ms)
        });
    let steps = txn.progress.iter().map(|step| {
        let status = if step.succeeded { "succeed" } else { "failed" };
        branch(&step.branch_id, &step.op, status, "", &step.data, Some(step.at_ms))
    });
    operations.chain(steps).collect()
}

/// A topic as an entry of DTM's key-value table.
pub fn dtm_topic(name: &str, subscribers: &[Subscriber]) -> Value {
    json!({"cat": "topics", "k": name, "v": json!(subscribers).to_string()})
}

/// A transaction in a list.
pub fn summary(txn: &Transaction) -> Value {
    let pending = progress::pending(txn).into_iter().map(|t| progress::operation(txn, t));
    let error = pending.map(|operation| &operation.last_error).find(|error| !error.is_empty());
    json!({
        "gid": txn.gid,
        "type": txn.mode,
        "status": txn.status,
        "stuck": txn.stuck,
        "created_ms": txn.created_ms,
        "finished_ms": txn.finished_ms(),
        "wake_ms": txn.wake_ms,
        "rollback_reason": txn.rollback_reason,
        "last_error": error,
    })
}

/// A transaction with its steps, in the order in which they began, and its history.
pub fn detail(txn: &Transaction, now_ms: u64) -> Value {
    let pending = progress::pending(txn);
    let mut steps = Vec::new();
    for Row { target, branch_id, op, payload, operation } in rows(txn) {
        let is_pending = pending.contains(&target);
        if operation.attempts == 0 && !is_pending && !matches!(target, Target::Forward(_)) {
            continue;
        }
        let retries = is_pending && operation.state == State::Waiting && operation.attempts > 0;
        let state = match operation.state {
            State::Succeeded => "succeeded",
            State::Refused => "refused",
            State::Calling if is_pending => "calling",
            _ if retries => "retrying",
            _ if operation.attempts > 0 => "abandoned",
            _ => "not called",
        };
        steps.push(json!({
            "branch_id": branch_id, "op": op, "url": operation.url, "state": state,
            "attempts": operation.attempts, "last_error": operation.last_error,
            "started_ms": operation.started_ms, "finished_ms": operation.finished_ms,
            "retry_ms": retries.then_some(operation.due_ms),
            "payload": String::from_utf8_lossy(payload),
        }));
    }
    steps.extend(txn.progress.iter().map(|step| {
        json!({
            "branch_id": step.branch_id, "op": step.op, "url": "",
            "state": if step.succeeded { "succeeded" } else { "refused" },
            "attempts": 1, "last_error": "", "started_ms": step.at_ms, "finished_ms": step.at_ms,
            "retry_ms": null, "payload": String::from_utf8_lossy(&step.data),
        })
    }));
    steps.sort_by_key(|step| step["started_ms"].as_u64().unwrap_or(u64::MAX));
    let mut view = summary(txn);
    view["now_ms"] = now_ms.into();
    view["steps"] = steps.into();
    view["history"] = json!(txn.history);
    view
}

/// A time in the format of RFC 3339, in UTC.
pub fn timestamp(ms: u64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000);
    let at = at.unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (hour, minute, second, milli) = at.to_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z", at.date())
}

fn rows(txn: &Transaction) -> Vec<Row<'_>> {
    let (forward, backward) = txn.mode.ops();
    let mut rows = Vec::new();
    for (index, branch) in txn.branches.iter().enumerate() {
        let (branch_id, payload) = (branch.id.as_str(), &branch.payload);
        let row = |target, op, operation| Row { target, branch_id, op, payload, operation };
        if txn.mode != Mode::Msg {
            rows.push(row(Target::Backward(index), backward, &branch.backward));
        }
        rows.push(row(Target::Forward(index), forward, &branch.forward));
    }
    rows.extend(txn.callback.iter().map(|callback| Row {
        target: Target::Callback,
        branch_id: "00",
        op: &callback.op,
        payload: &callback.payload,
        operation: &callback.operation,
    }));
    rows
}
