//! What clients and operators do to a transaction that exists. Every client request is idempotent.

use super::plan::{self, BRANCHES_MAX, Request};
use super::{Branch, Event, Mode, State, Status, Transaction, WorkflowStep, shorten};
use crate::error::{Error, Result};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The most steps that one workflow may record.
const WORKFLOW_STEPS_MAX: usize = 1024;

/// What `registerBranch` adds to a transaction.
#[derive(Clone, Debug)]
pub enum Registration {
    /// A branch of a TCC or XA transaction.
    Branch(Mode, Box<Branch>),
    /// The result of a workflow's step.
    Step(WorkflowStep),
}

/// What an operator can do to a transaction that has not finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intervention {
    /// Make the waiting calls now, and reset their backoff.
    Retry,
    /// Roll the transaction back, with its compensations.
    Abort,
    /// End it with this final status and make no more calls. The operator repairs the data.
    Close(Status),
}

/// A repeated `prepare`.
pub fn prepare(txn: &Transaction, request: &Request) -> Result<()> {
    check_same(txn, request)?;
    match txn.status {
        Status::Prepared => Ok(()),
        // The caller learns the result of a finished workflow from the reply.
        _ if txn.mode == Mode::Workflow => Ok(()),
        _ => Err(cannot(txn, "prepared")),
    }
}

/// `submit`, for the first time or again.
pub fn submit(txn: &mut Transaction, request: &Request, now_ms: u64) -> Result<()> {
    check_same(txn, request)?;
    if txn.mode == Mode::Workflow {
        return finish_workflow(txn, &request.req_extra, now_ms);
    }
    match txn.status {
        Status::Prepared => {
            if txn.mode == Mode::Msg {
                // DTM's Go client sends the delay with the submit only.
                txn.options.delay_ms = txn.options.delay_ms.max(request.delay_ms()?);
            }
            txn.set_status(Status::Submitted, now_ms);
            Ok(())
        }
        Status::Submitted | Status::Succeed => Ok(()),
        // The caller waits for the result, and learns of the failure once all is compensated.
        Status::Aborting if txn.mode == Mode::Saga && request.wait_result => Ok(()),
        Status::Aborting | Status::Failed => Err(rolled_back(txn)),
    }
}

/// A client's `abort`, which is possible only before the transaction is submitted.
pub fn abort(txn: &mut Transaction, request: &Request, now_ms: u64) -> Result<()> {
    check_mode(txn, request.mode()?)?;
    match txn.status {
        Status::Prepared if txn.mode != Mode::Workflow => {
            let reason = request.rollback_reason.as_str();
            txn.abort(if reason.is_empty() { "the client aborted it" } else { reason }, now_ms);
            Ok(())
        }
        Status::Aborting | Status::Failed => Ok(()),
        Status::Prepared | Status::Submitted | Status::Succeed => Err(cannot(txn, "aborted")),
    }
}

/// `registerBranch`.
pub fn register(txn: &mut Transaction, registration: &Registration, now_ms: u64) -> Result<()> {
    check_mode(txn, registration.mode())?;
    if txn.status != Status::Prepared {
        return Err(cannot(txn, "given another branch"));
    }
    let (id, same) = match registration {
        Registration::Branch(_, new) => match txn.branches.iter().find(|old| old.id == new.id) {
            Some(old) => (&new.id, old == &**new),
            None if txn.branches.len() == BRANCHES_MAX => return Err(too_many(BRANCHES_MAX)),
            None => {
                txn.branches.push((**new).clone());
                return Ok(());
            }
        },
        Registration::Step(new) => {
            match txn.progress.iter().find(|old| old.branch_id == new.branch_id && old.op == new.op)
            {
                Some(old) => {
                    (&new.branch_id, old.succeeded == new.succeeded && old.data == new.data)
                }
                None if txn.progress.len() == WORKFLOW_STEPS_MAX => {
                    return Err(too_many(WORKFLOW_STEPS_MAX));
                }
                None => {
                    txn.progress.push(WorkflowStep { at_ms: now_ms, ..new.clone() });
                    return Ok(());
                }
            }
        }
    };
    let message = format!("branch {id:?} of {:?} is registered with other contents", txn.gid);
    match (same, txn.mode) {
        (true, _) => Ok(()),
        // Two runs of one workflow overlap. FAILURE would make this one roll back, so it is told
        // to try again instead, and then finds the result that the other run recorded.
        (false, Mode::Workflow) => Err(Error::Ongoing(message)),
        (false, _) => Err(Error::Conflict(message)),
    }
}

/// An operator's intervention. It is recorded in the transaction's history.
pub fn intervene(
    txn: &mut Transaction,
    action: Intervention,
    user: &str,
    reason: &str,
    now_ms: u64,
) -> Result<()> {
    if txn.status.is_final() {
        return Err(cannot(txn, "changed"));
    }
    if action == Intervention::Abort {
        check_reversible(txn)?;
    }
    let (what, user) = (action.name().to_owned(), Some(user.to_owned()));
    txn.log(Event { at_ms: now_ms, what, user, reason: shorten(reason) });
    match action {
        Intervention::Abort if txn.status != Status::Aborting => {
            txn.abort("an operator aborted it", now_ms);
        }
        Intervention::Abort | Intervention::Retry => retry_now(txn),
        Intervention::Close(status) => {
            assert!(status.is_final(), "a transaction cannot be closed as {status:?}");
            if status == Status::Failed && txn.rollback_reason.is_empty() {
                txn.rollback_reason = "an operator closed it".into();
            }
            txn.set_status(status, now_ms);
        }
    }
    Ok(())
}

/// The error that tells a client that its transaction was rolled back.
pub fn rolled_back(txn: &Transaction) -> Error {
    Error::Conflict(format!("transaction {:?} was rolled back: {}", txn.gid, txn.rollback_reason))
}

impl Registration {
    /// Checks the fields of `registerBranch`. `fields` holds the addresses, `op` and `status`.
    pub fn parse(
        trans_type: &str,
        branch_id: &str,
        payload: &Bytes,
        fields: &BTreeMap<String, String>,
    ) -> Result<Registration> {
        let mode = plan::parse_mode(trans_type)?;
        plan::check_id("branch_id", branch_id)?;
        let field =
            |name| fields.get(name).cloned().ok_or_else(|| Error::invalid(name, "is missing"));
        let (forward, backward) = match mode {
            Mode::Tcc => (field("confirm")?, field("cancel")?),
            Mode::Xa => (field("url")?, field("url")?),
            Mode::Workflow => {
                let op = field("op")?;
                plan::check_id("op", &op)?;
                let succeeded = final_status("status", &field("status")?)? == Status::Succeed;
                let (branch_id, data) = (branch_id.to_owned(), payload.clone());
                let step = WorkflowStep { branch_id, op, succeeded, data, at_ms: 0 };
                return Ok(Registration::Step(step));
            }
            Mode::Saga | Mode::Msg => {
                let problem = format!("got {trans_type:?}, expected tcc, xa or workflow");
                return Err(Error::invalid("trans_type", problem));
            }
        };
        let branch = plan::branch(branch_id.to_owned(), payload, forward, backward);
        Ok(Registration::Branch(mode, Box::new(branch)))
    }

    fn mode(&self) -> Mode {
        match self {
            Registration::Branch(mode, _) => *mode,
            Registration::Step(_) => Mode::Workflow,
        }
    }
}

impl Intervention {
    /// Its name in histories and in the audit log.
    pub fn name(self) -> &'static str {
        match self {
            Intervention::Retry => "retry",
            Intervention::Abort => "abort",
            Intervention::Close(_) => "close",
        }
    }
}

/// Reads a status that must be `succeed` or `failed`.
pub fn final_status(field: &str, name: &str) -> Result<Status> {
    let status = Status::named(name).filter(|status| status.is_final());
    status.ok_or_else(|| Error::invalid(field, format!("got {name:?}, expected succeed or failed")))
}

fn finish_workflow(
    txn: &mut Transaction,
    extra: &BTreeMap<String, String>,
    now_ms: u64,
) -> Result<()> {
    let field = |name| extra.get(name).map_or("", String::as_str);
    let status = final_status("req_extra.status", field("status"))?;
    if txn.status == Status::Prepared {
        txn.rollback_reason = shorten(field("rollback_reason"));
        txn.result = field("result").to_owned();
        txn.set_status(status, now_ms);
    }
    if txn.status == status { Ok(()) } else { Err(cannot(txn, "given another result")) }
}

fn retry_now(txn: &mut Transaction) {
    let branches = txn.branches.iter_mut().flat_map(|b| [&mut b.forward, &mut b.backward]);
    let operations = branches.chain(txn.callback.iter_mut().map(|c| &mut c.operation));
    for operation in operations.filter(|operation| operation.state == State::Waiting) {
        operation.due_ms = 0;
        operation.errors = 0;
    }
}

fn check_reversible(txn: &Transaction) -> Result<()> {
    let problem = match (txn.mode, txn.status) {
        (Mode::Workflow, _) => "is a workflow, whose compensations only its own code can run",
        (Mode::Tcc | Mode::Xa | Mode::Msg, Status::Submitted) => {
            "is decided, and some of its branches may have committed"
        }
        _ => return Ok(()),
    };
    Err(Error::Conflict(format!("transaction {:?} {problem}; retry it or close it", txn.gid)))
}

/// Refuses a gid that is used again for other work. A request without steps names the stored ones.
fn check_same(txn: &Transaction, request: &Request) -> Result<()> {
    check_mode(txn, request.mode()?)?;
    if request.steps.is_empty() || request.fingerprint() == txn.fingerprint {
        return Ok(());
    }
    let gid = &txn.gid;
    Err(Error::Conflict(format!("gid {gid:?} is in use with other steps; choose a new gid")))
}

fn check_mode(txn: &Transaction, mode: Mode) -> Result<()> {
    if txn.mode == mode {
        return Ok(());
    }
    let (gid, is, asked) = (&txn.gid, txn.mode.name(), mode.name());
    Err(Error::Conflict(format!("gid {gid:?} is in use with trans_type {is}, not {asked}")))
}

fn cannot(txn: &Transaction, verb: &str) -> Error {
    let (mode, gid, status) = (txn.mode.name(), &txn.gid, txn.status.name());
    Error::Conflict(format!("{mode} transaction {gid:?} has status {status} and cannot be {verb}"))
}

fn too_many(limit: usize) -> Error {
    Error::invalid("branch_id", format!("the transaction has reached its limit of {limit}"))
}
