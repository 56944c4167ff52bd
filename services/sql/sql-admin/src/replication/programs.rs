//! Puts the source's events and views into service when the cluster is promoted.
//!
//! The changes are not logged, because the binlog has these definitions as the source has them.

use sql_engine::access::Definer;
use sql_engine::catalog::programs::{Detail, ProgramKey, StoredProgram};
use sql_engine::catalog::stored::Record;
use sql_engine::catalog::{Catalog, Object, StoredView};
use sql_engine::session::Session;
use sql_engine::syntax::program::Kind;
use sql_engine::syntax::program::event::Status;
use sql_engine::users::Directory;
use sql_engine::util::now_micros;
use sql_query::schema::{TableName, View};
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Enables the events that the replica has held back, except those that are `disabled` on the source,
/// and gives views to their definers. It can be repeated. Returns a warning if definers are missing.
pub async fn take_over(
    session: &mut Session,
    disabled: &BTreeSet<TableName>,
) -> Result<Option<String>> {
    let engine = Arc::clone(session.engine());
    let Some(source) = engine.replication.replica.control.source().await? else { return Ok(None) };
    let is_followed = |name: &TableName| {
        source.filter.has_database(&name.database)
            && !source.filter.own_databases.contains(&name.database)
    };
    let disabled = BTreeSet::from_iter(disabled.iter().map(|it| ProgramKey::new(Kind::Event, it)));
    let (mut edit, directory) = (session.edit_catalog().await?, engine.users.read());
    let programs = edit.catalog().programs.iter().filter(|it| is_followed(&it.name));
    let events = programs.filter_map(|it| released(it, !disabled.contains(&it.key())));
    let views = views(edit.catalog()).filter(|it| is_followed(&it.view.name));
    let views = views.filter_map(|it| rebound(it, &directory));
    let records = Vec::from_iter(events.map(Record::Program).chain(views.map(Record::View)));
    if records.is_empty() {
        edit.transaction().rollback().await;
    } else {
        records.into_iter().try_for_each(|record| edit.put(record))?;
        edit.commit().await?;
        engine.events.task.announce().await;
    }
    session.refresh().await?;
    let missing = Vec::from_iter(missing_definers(session, is_followed));
    if missing.is_empty() {
        return Ok(None);
    }
    let warning = format!(
        "These definers have no account here, so their triggers, routines, events and views can \
         fail: {:.1000}. Create each with CREATE USER … ACCOUNT LOCK, and grant it its privileges.",
        missing.join(", ")
    );
    tracing::warn!("the SQL replica is being promoted. {warning}");
    Ok(Some(warning))
}

/// An event that was held back, with the status that it has on the source.
fn released(stored: &StoredProgram, is_enabled: bool) -> Option<StoredProgram> {
    let mut event = stored.event().filter(|it| it.status == Status::ReplicaSideDisabled)?.clone();
    event.status = if is_enabled { Status::Enabled } else { Status::Disabled };
    // The source may have run what was due up to this second.
    event.enabled_micros = is_enabled.then(|| now_micros() + 1_000_000);
    Some(StoredProgram { detail: Detail::Event(event), ..stored.clone() })
}

/// A view names a user of the cluster. If it was created before its definer's account, that is the
/// first account of this name, which may be the one for another host.
fn rebound(stored: &StoredView, directory: &Directory) -> Option<StoredView> {
    let account = directory.find(stored.view.definer.as_ref()?, stored.definer_host.as_ref()?)?;
    let definer = account.user.name.clone();
    (stored.view.definer.as_ref() != Some(&definer)).then(|| {
        let view = Arc::new(View { definer: Some(definer.clone()), ..View::clone(&stored.view) });
        StoredView { view, definer, ..stored.clone() }
    })
}

fn missing_definers(
    session: &Session,
    is_followed: impl Fn(&TableName) -> bool,
) -> BTreeSet<String> {
    let (catalog, access) = (session.catalog(), session.access());
    let runs_as_definer = |program: &&Arc<StoredProgram>| match &program.detail {
        Detail::Routine(routine) => !routine.runs_as_invoker,
        Detail::Trigger(_) => true,
        Detail::Event(event) => event.status == Status::Enabled,
    };
    let programs = catalog.programs.iter().filter(runs_as_definer);
    let programs = programs.map(|it| (&it.name, it.definer.clone()));
    let views = views(catalog).filter_map(|it| {
        Some((&it.view.name, it.shown_definer(access.definer_for(it.view.definer.as_ref()?))))
    });
    let all = programs.chain(views).filter(|(name, _)| is_followed(name));
    let missing = all.filter(|(_, definer)| access.of_definer(definer).is_none());
    missing.map(|(_, Definer { user, host })| format!("'{user}'@'{host}'")).collect()
}

fn views(catalog: &Catalog) -> impl Iterator<Item = &Arc<StoredView>> {
    catalog.objects.values().filter_map(|object| match object {
        Object::View(stored) => Some(stored),
        Object::Table(_) => None,
    })
}
