//! The XA branch that a session works on, and its states.

use crate::syntax::xa::Xid;
use sql_store::Branch;
use sql_types::Error;

/// The branch that a session works on.
pub struct Attached {
    pub xid: Xid,
    pub branch: Branch,
    pub state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    Active,
    /// After XA END.
    Idle,
    /// It lost a deadlock or its locks.
    RollbackOnly,
}

/// The error for a statement that a branch in this state does not allow.
pub fn wrong_state(state: Option<State>) -> Error {
    let name = match state {
        None => "NON-EXISTING",
        Some(State::Active) => "ACTIVE",
        Some(State::Idle) => "IDLE",
        Some(State::RollbackOnly) => "ROLLBACK ONLY",
    };
    let text = "XAER_RMFAIL: The command cannot be executed when global transaction is in the";
    Error::new(1399, format!("{text}  {name} state"))
}
