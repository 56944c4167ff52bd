//! Notices a RENAME TABLE of MariaDB's that was about a temporary table.
//!
//! MariaDB logs the whole statement if it renames a stored table too, and does not mark it. The
//! source then still has the stored table that the temporary one was hiding.

use sql_engine::session::Session;
use sql_engine::syntax::cursor::Name;
use sql_query::schema::TableName;
use sql_replication::replica;
use sql_types::{Error, Result};

/// The source has moved on since, so this goes by its present tables.
pub async fn check(session: &mut Session, pairs: &[(Name, Name)]) -> Result<()> {
    let mut names = Vec::new();
    for (old, new) in pairs {
        names.push((session.resolve(old)?, session.resolve(new)?));
    }
    for (at, (old, new)) in names.iter().enumerate() {
        let is_refilled = names[at..].iter().any(|it| it.1 == *old);
        if !is_refilled
            && is_on_source(session, old).await == Some(true)
            && is_on_source(session, new).await == Some(false)
        {
            return Err(Error::unsupported(format!(
                "renaming {}.{}, which the source still has under that name, so it may have \
                 renamed a temporary table",
                old.database, old.name
            )));
        }
    }
    Ok(())
}

async fn is_on_source(session: &mut Session, name: &TableName) -> Option<bool> {
    match replica::source_definition(&session.engine().replication.replica, name).await {
        Ok(_) => Some(true),
        Err(error) if error.code == 1146 => Some(false),
        Err(error) => {
            tracing::warn!(%error, "the source cannot confirm which tables it has renamed");
            None
        }
    }
}
