//! Applies the definitions of stored programs.
//!
//! They change no rows, and nothing runs them while the cluster is a replica. So one that cannot
//! exist here, such as a body in MariaDB's own dialect, is left out, and the replica's status
//! names it.

use super::settings;
use sql_engine::session::Session;
use sql_engine::syntax::account::User;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::program::Header;
use sql_engine::syntax::{self, Statement};
use sql_engine::variables::Dialect;
use sql_replication::Query;
use sql_replication::replica::program_name;
use sql_types::{Collation, Context, Error, Result};

/// The errors about a program, its table or its neighbor that was left out before, and about what
/// a definition uses and this server lacks.
const LEFT_OUT: [u16; 8] = [1054, 1146, 1193, 1235, 1305, 1360, 1539, 3011];
/// The errors about a routine or an event that was left out before.
const MISSING: [u16; 2] = [1305, 1539];

pub async fn apply(
    session: &mut Session,
    cx: &mut Context,
    (query, text): (&Query, &[u8]),
    header: Header,
) -> Result<()> {
    let mut definition =
        match settings::check_text(query).and_then(|()| syntax::parse(text, query.mode)) {
            Ok(Statement::Definition(definition)) => definition,
            Ok(_) => return Err(Error::internal("the statement defines no program")),
            Err(error) if error.is_interruption() => return Err(error),
            Err(error) => return leave_out(session, (query, text), &header, error).await,
        };
    // A source logs ALTER EVENT as it was typed, and names its user beside the text.
    if let Definition::Program(change) = &mut definition
        && change.header.definer.as_ref().is_none_or(|it| it.name.is_none())
        && let Some((name, host)) = query.invoker.as_deref()
    {
        change.header.definer = Some(User { name: Some(name.clone()), host: Some(host.clone()) });
    }
    let client = Collation::from_id(query.client_collation).unwrap_or_default();
    let own = session.variables.adopt(Dialect { client, ..session.variables.dialect() });
    let result = sql_ddl::execute(session, cx, &definition, text).await;
    session.variables.adopt(own);
    let tolerated: &[u16] = if header.verb == "ALTER" { &MISSING } else { &LEFT_OUT };
    match result {
        Err(error) if tolerated.contains(&error.code) => {
            leave_out(session, (query, text), &header, error).await
        }
        result => result.map(drop),
    }
}

async fn leave_out(
    session: &mut Session,
    (query, text): (&Query, &[u8]),
    header: &Header,
    error: Error,
) -> Result<()> {
    // A program that exists here must not keep its old definition.
    session.refresh().await?;
    if program_name(query)
        .is_none_or(|it| session.catalog().programs.get(header.kind, &it).is_some())
    {
        let advice = "drop the program here, and the replica goes on without it";
        return Err(Error::new(error.code, format!("{}; {advice}", error.message)));
    }
    let statement =
        String::from_utf8_lossy(&sql_engine::redaction::masked(&text[..text.len().min(200)]))
            .into_owned();
    tracing::warn!(
        statement,
        %error,
        "the SQL source has run {} {}, which is left out here; its changes of rows are replicated, \
         but it will not run after a promotion",
        header.verb,
        header.kind.name()
    );
    session.engine().replication.replica.control.note_missing(query, &error.message).await
}
