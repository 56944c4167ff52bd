//! Compares a table's definition with the source's, before the table gets its first rows.
//!
//! A table map does not tell all that gives a value its meaning, such as labels or the order of
//! columns. A table that was not created by a replicated statement may differ in these, so the
//! source is asked. Its answer counts only if no later statement of its binlog changes the table.

use crate::binlog::metadata::Mismatches;
use crate::replica::client::position::{Mark, place};
use crate::replica::client::{catalog, columns, login};
use crate::replica::sql_text::subject::Subject;
use crate::replica::store::handle::Replica;
use crate::replica::store::relay::{self, Relayed};
use crate::replica::store::state::{self, RECEIVED, Received, no_source};
use sql_query::schema::{Table, TableName};
use sql_types::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a source that could not be reached is not asked again.
const PAUSE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);
const SEGMENTS_AT_ONCE: usize = 16;

#[derive(Default)]
pub struct Verifier {
    tables: BTreeMap<TableName, State>,
    unreachable_at: Option<Duration>,
}

enum State {
    /// Replicated statements have made it the source's.
    Replicated,
    /// This definition differs in these columns.
    Compared(Arc<Table>, Arc<Mismatches>),
    /// The source has another one by now, or hides it.
    Unknown,
}

impl Verifier {
    /// One that takes these tables for the source's.
    pub fn trusting(tables: &BTreeSet<TableName>) -> Verifier {
        let tables = tables.iter().map(|name| (name.clone(), State::Replicated)).collect();
        Verifier { tables, unreachable_at: None }
    }

    /// How a table differs from the source's, as far as is known. `at` is the transaction that
    /// changes it, with the number of its segment.
    pub async fn mismatches(
        &mut self,
        replica: &Replica,
        table: &Arc<Table>,
        at: (&Relayed, u64),
    ) -> Result<Arc<Mismatches>> {
        let found = match self.tables.get(&table.name) {
            Some(State::Compared(known, found)) if is_same(known, table) => Arc::clone(found),
            Some(State::Replicated) => Arc::default(),
            Some(State::Unknown) => return Ok(Arc::default()),
            _ if self.unreachable_at.is_some_and(|it| replica.db.now() < it + PAUSE) => {
                return Ok(Arc::default());
            }
            _ => match self.compare(replica, table, at).await? {
                Some(found) => Arc::new(found),
                None => return Ok(Arc::default()),
            },
        };
        let state = State::Compared(Arc::clone(table), Arc::clone(&found));
        self.tables.insert(table.name.clone(), state);
        Ok(found)
    }

    /// Call this after a replicated definition.
    pub fn note(&mut self, subject: &Subject) {
        match subject {
            Subject::Tables(tables) | Subject::Dropped(tables) => {
                let is_altered = matches!(subject, Subject::Tables(_)) && tables.names.len() == 1;
                for name in &tables.names {
                    let was_equal = self.tables.remove(name).is_some_and(|state| match state {
                        State::Replicated => true,
                        State::Compared(_, found) => found.is_empty(),
                        State::Unknown => false,
                    });
                    if tables.is_new || is_altered && was_equal {
                        self.tables.insert(name.clone(), State::Replicated);
                    }
                }
            }
            Subject::Database(_) => self.tables.retain(|name, _| !subject.concerns(name)),
            _ => {}
        }
    }

    async fn compare(
        &mut self,
        replica: &Replica,
        table: &Table,
        at: (&Relayed, u64),
    ) -> Result<Option<Mismatches>> {
        let TableName { database, name } = &table.name;
        let (found, mark) = match ask(replica, table).await {
            Ok(answer) => answer,
            Err(error) => {
                if (2000..3000).contains(&error.code) || matches!(error.code, 1040 | 1045) {
                    self.unreachable_at = Some(replica.db.now());
                } else {
                    self.tables.insert(table.name.clone(), State::Unknown);
                }
                // A table that is gone by now is no cause for concern.
                if !matches!(error.code, 1049 | 1146) {
                    let why = error.message;
                    tracing::warn!(
                        "the columns of {database}.{name} cannot be compared with the SQL \
                         source's: {why}"
                    );
                }
                return Ok(None);
            }
        };
        let start = ((&*at.0.file, at.0.offset), at.1);
        if let Some(mark) = mark
            && has_definition(replica, start, &mark, |it| it.concerns(&table.name)).await?
        {
            self.tables.insert(table.name.clone(), State::Unknown);
            return Ok(None);
        }
        Ok(Some(found))
    }
}

/// The mismatches with the source's present definition and, if there are any, its position.
async fn ask(replica: &Replica, table: &Table) -> Result<(Mismatches, Option<Mark>)> {
    let source = replica.control.source().await?.ok_or_else(no_source)?;
    let connected = replica.db.within(CONNECT_TIMEOUT, catalog::connect(&source)).await;
    let mut connection = connected.ok_or_else(|| Error::new(2003, "it does not answer"))??;
    connection.timeout = login::TIMEOUT;
    let asked = async {
        let mut theirs = columns::list(&mut connection, &table.name).await?;
        for column in &mut theirs {
            column.reveal_labels(&mut connection, &table.name).await?;
        }
        let found = columns::mismatches(&theirs, table);
        let mark = if found.is_empty() { None } else { Some(Mark::read(&mut connection).await?) };
        Ok((found, mark))
    };
    let answer = asked.await;
    connection.quit().await;
    answer
}

/// Whether the relay log may have such a definition between a position and a mark. It looks at the
/// segments from this one on that the applier has not finished.
pub async fn has_definition(
    replica: &Replica,
    ((file, offset), mut segment): ((&str, u64), u64),
    mark: &Mark,
    is_such: impl Fn(&Subject) -> bool,
) -> Result<bool> {
    let is_later = |it: &&Relayed| place(&it.file, it.offset) > place(file, offset);
    // The segment after the one that has the mark, once that has been received.
    let mut end = None;
    loop {
        let config = replica.control.config().await?.ok_or_else(no_source)?;
        segment = segment.max(replica.control.applied().await?.within(&config).segment);
        let received: Option<Received> = state::read(&replica.db, RECEIVED).await?;
        let segments = relay::read(&replica.db, config.epoch, segment, SEGMENTS_AT_ONCE).await?;
        let subjects =
            segments.iter().flatten().filter(is_later).map(|it| Subject::of_definition(&it.events));
        if subjects.flatten().any(|subject| is_such(&subject)) {
            return Ok(true);
        }
        segment += segments.len() as u64;
        let reached = received.filter(|it| mark.is_reached(&it.coordinates));
        end = end.or(reached.map(|it| it.next_segment));
        if end.is_some_and(|end| end <= segment) {
            return Ok(false);
        } else if !segments.is_empty() {
            continue;
        } else if config.receiver.run.is_none() {
            return Ok(true);
        }
        replica.db.sleep(POLL).await;
    }
}

fn is_same(a: &Arc<Table>, b: &Arc<Table>) -> bool {
    let columns = |table: &Table| {
        let all = table.columns.iter();
        Vec::from_iter(all.map(|it| (it.name.clone(), it.ty.clone(), format!("{:?}", it.default))))
    };
    Arc::ptr_eq(a, b) || columns(a) == columns(b)
}
