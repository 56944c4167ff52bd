//! What precedes each run of a planned statement: the check of EXPLAIN, and the audit log.

use crate::access;
use crate::catalog::Object;
use crate::session::Session;
use sql_query::schema::TableName;
use sql_query::{Plan, Privilege, Statement};
use sql_types::{Error, Result};

/// The privileges that the planner has checked, each with the definer that needs it.
type Checked = [(Privilege, TableName, Option<String>)];

/// A plan shows what its views do. So EXPLAIN needs SHOW VIEW on them, and SELECT on their tables.
pub fn check_explain(session: &Session, statement: &Statement, checked: &Checked) -> Result<()> {
    if !statement.explains() || !session.access().is_strict() {
        return Ok(());
    }
    let is_hidden = |(_, name, definer): &(_, TableName, Option<String>)| {
        let is_view = matches!(session.catalog().objects.get(name), Some(Object::View(_)));
        let may_read = name.database == access::INFORMATION_SCHEMA
            || session.access().may(&access::SELECT, name);
        is_view && !session.access().may(&access::SHOW_VIEW, name) || definer.is_some() && !may_read
    };
    if checked.iter().any(is_hidden) {
        let message = "EXPLAIN/SHOW can not be issued; lacking privileges for underlying table";
        return Err(Error::new(1345, message));
    }
    Ok(())
}

/// Writes a line for each kind of change that a statement makes, if such writes are audited.
pub fn audit_writes(session: &Session, plan: &Plan, checked: &Checked) {
    if !plan.writes() || !session.engine().context.audits_writes() {
        return;
    }
    for (privilege, action) in [
        (Privilege::Insert, access::INSERT),
        (Privilege::Update, access::UPDATE),
        (Privilege::Delete, access::DELETE),
    ] {
        let names = checked.iter().filter(|it| it.0 == privilege).map(|(_, name, _)| name);
        session.access().audit_write(&action, names.filter(|it| !session.tables.is_temporary(it)));
    }
}
