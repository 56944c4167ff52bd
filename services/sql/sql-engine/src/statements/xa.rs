//! XA transactions. As with MySQL's `xa_detach_on_prepare`, a prepared branch belongs to no
//! session, so any connection to any node can finish it.

use crate::access;
use crate::catalog::stored;
use crate::listing::Listing;
use crate::results::{Done, ResultSink};
use crate::session::Session;
use crate::session::transactions::commit_error;
use crate::session::xa::{Attached, State, wrong_state};
use crate::syntax::xa::{Xa, Xid};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_query::{Outcome, store_error};
use sql_store::Branch;
use sql_types::{Error, Result, Value};

/// What is stored with a prepared branch.
#[derive(Serialize, Deserialize)]
struct Note {
    format: u64,
    user: String,
}

pub async fn run(session: &mut Session, statement: &Xa, sink: &mut dyn ResultSink) -> Result<Done> {
    let is_attached = session.transactions.xa.is_some();
    match statement {
        Xa::Recover { as_hex } => {
            return recover(session, *as_hex).await?.send(session, sink).await;
        }
        Xa::Start { xid, resume: false } => start(session, xid).await?,
        Xa::Start { xid, resume: true } => {
            attached(session, xid, State::Idle)?.state = State::Active;
        }
        Xa::End(xid) => attached(session, xid, State::Active)?.state = State::Idle,
        Xa::Prepare(xid) => prepare(session, xid).await?,
        Xa::Commit { xid, .. } if !is_attached => finish(session, xid, true).await?,
        Xa::Rollback(xid) if !is_attached => finish(session, xid, false).await?,
        Xa::Commit { xid, one_phase: true } => {
            attached(session, xid, State::Idle)?;
            session.transactions.xa = None;
            session.transactions.commit().await.map_err(rolled_back)?;
        }
        Xa::Rollback(xid) if may_roll_back(session, xid) => {
            session.transactions.xa = None;
            session.transactions.rollback().await;
        }
        Xa::Commit { .. } | Xa::Rollback(_) => session.transactions.check_no_branch()?,
    }
    Ok(Done::Ok(Outcome::default()))
}

async fn start(session: &mut Session, xid: &Xid) -> Result<()> {
    session.transactions.check_no_branch()?;
    if session.transactions.open().is_some() || session.locks.has_tables() {
        return Err(Error::new(1400, "XAER_OUTSIDE: Some work is done outside global transaction"));
    }
    let txn = session.transactions.begin_branch(&session.variables);
    let begun = Branch::begin(&txn, name(xid)).await.map_err(store_error);
    let taken = || Error::new(1440, "XAER_DUPID: The XID already exists");
    match begun.and_then(|branch| branch.ok_or_else(taken)) {
        Ok(branch) => {
            let attached = Attached { xid: xid.clone(), branch, state: State::Active };
            session.transactions.xa = Some(Box::new(attached));
            Ok(())
        }
        Err(error) => {
            session.transactions.rollback().await;
            Err(error)
        }
    }
}

async fn prepare(session: &mut Session, xid: &Xid) -> Result<()> {
    attached(session, xid, State::Idle)?;
    let Attached { branch, .. } = *session.transactions.xa.take().ok_or_else(unknown)?;
    let note = Note { format: xid.format, user: session.access().account_name() };
    let prepared = branch.prepare(stored::encode(&note)).await;
    session.transactions.rollback().await;
    session.transactions.has_prepared = prepared.is_ok();
    prepared.map_err(commit_error).map_err(rolled_back)
}

async fn finish(session: &mut Session, xid: &Xid, commit: bool) -> Result<()> {
    if session.transactions.open().is_some() {
        return Err(wrong_state(None));
    }
    session.transactions.has_prepared = false;
    let session = &*session;
    let accepts = |note: &[u8]| {
        stored::decode(note)
            .is_ok_and(|note: Note| note.format == xid.format && sees(session, &note))
    };
    match Branch::finish(session.store(), name(xid), commit, accepts).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(unknown()),
        // This must not look like a deadlock, after which a coordinator would give the branch up.
        Err(error) => Err(Error::new(1399, format!("XAER_RMFAIL: {error}; repeat the statement"))),
    }
}

async fn recover(session: &Session, as_hex: bool) -> Result<Listing> {
    let mut listing = Listing::new("formatID:int,gtrid_length:int,bqual_length:int,data");
    for (name, note) in Branch::list(&session.engine().store).await.map_err(store_error)? {
        let (note, global, data) = (stored::decode(&note)?, i64::from(name[0]), name.slice(1..));
        if sees(session, &note) {
            let branch = data.len() as i64 - global;
            let data = if as_hex { crate::text::hex(&data).into() } else { Value::Binary(data) };
            listing.rows.push(vec![
                (note.format as i64).into(),
                global.into(),
                branch.into(),
                data,
            ]);
        }
    }
    Ok(listing)
}

/// The session's branch, which must have this id and be in this state.
fn attached<'a>(session: &'a mut Session, xid: &Xid, state: State) -> Result<&'a mut Attached> {
    let attached = session.transactions.xa.as_deref_mut().ok_or_else(|| wrong_state(None))?;
    match attached.state {
        State::RollbackOnly => Err(rolled_back(Error::deadlock())),
        other if other != state => Err(wrong_state(Some(other))),
        _ if attached.xid != *xid => Err(unknown()),
        _ => Ok(attached),
    }
}

fn may_roll_back(session: &Session, xid: &Xid) -> bool {
    session.transactions.xa.as_ref().is_some_and(|it| it.xid == *xid && it.state != State::Active)
}

fn sees(session: &Session, note: &Note) -> bool {
    let access = session.access();
    note.user == access.account_name() && !access.is_deleted()
        || access.may_on_server(&access::RECOVER)
}

/// As in MySQL, two ids that differ only in their format cannot be used at once.
fn name(xid: &Xid) -> Bytes {
    [&[xid.global.len() as u8], &xid.global[..], &xid.branch].concat().into()
}

fn unknown() -> Error {
    Error::new(1397, "XAER_NOTA: Unknown XID")
}

fn rolled_back(error: Error) -> Error {
    let message = "XA_RBDEADLOCK: Transaction branch was rolled back: deadlock was detected";
    if error.code == 1213 { Error::new(1614, message) } else { error }
}
