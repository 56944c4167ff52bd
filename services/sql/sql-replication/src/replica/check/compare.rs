//! Compares the tables of another server with ours.

use crate::is_transient;
use crate::replica::check::definitions;
use crate::replica::check::digest::{Digest, Layout, Suspects};
use crate::replica::client::catalog::{self, Object, SETTINGS, answered, path, quote};
use crate::replica::client::connection::Connection;
use crate::replica::client::filter::Filter;
use crate::replica::client::{columns, coverage, snapshot};
use crate::replica::import::copy::Copier;
use crate::replica::import::plan;
use crate::replica::import::semantics::{self, Caveat};
use crate::replica::import::target::{RowVisitor, Target, texts};
use crate::replica::store::catch_up::{at_snapshot, release};
use crate::replica::store::state::Config;
use sql_query::schema::{TableName, same_name};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};

/// One table on both sides, or a view, a stored program or a setting that is not the same.
#[derive(Default)]
pub struct Comparison {
    /// Its quoted name, which follows its kind unless it is a table.
    pub table: String,
    /// The number of its rows on the other server.
    pub theirs: Option<u64>,
    /// The same here.
    pub ours: Option<u64>,
    /// Why it could not be compared.
    pub error: Option<String>,
    /// What differs, if anything does.
    pub differences: Option<String>,
    /// Why it may be another or give other results, although nothing was found to differ.
    pub caveat: Option<String>,
}

/// Two snapshots of the same state.
pub struct Sides<'a> {
    pub connection: &'a mut Connection,
    pub target: &'a mut dyn Target,
    /// What the other server is called.
    pub other: &'static str,
}

impl Comparison {
    /// `same`, `different`, `uncertain`, or the error.
    pub fn result(&self) -> &str {
        let verdict = match (&self.differences, &self.caveat) {
            (Some(_), _) => "different",
            (None, Some(_)) => "uncertain",
            (None, None) => "same",
        };
        self.error.as_deref().unwrap_or(verdict)
    }
}

impl Copier<'_> {
    /// Compares the tables of the source's databases with ours. While the replica runs, both are
    /// read at the same position of the binlog, so the source may be written meanwhile.
    pub async fn compare(&mut self, target: &mut dyn Target) -> Result<Vec<Comparison>> {
        let (replica, connection) = (self.replica, &mut self.connection);
        target.execute(SETTINGS.as_bytes()).await?;
        let config = replica.control.config().await?;
        if config.as_ref().is_some_and(Config::is_running) {
            target.report("waiting for the replica to catch up".into());
            let (barrier, _) = at_snapshot(replica, connection, false).await?;
            begin_snapshot(target).await?;
            release(replica, barrier).await?;
        } else {
            snapshot::start(connection).await?;
            begin_snapshot(target).await?;
        }
        let databases = catalog::databases(connection, &self.source.filter).await?;
        let filter = &self.source.filter;
        let unseen = unseen_databases(connection, target, filter, &databases).await?;
        let found =
            Sides { connection, target, other: "source" }.compare(filter, &databases).await?;
        let mut caveats = semantics::of_source(connection, target, filter).await?;
        caveats.extend(left_out(connection, filter).await?);
        caveats.extend(config.as_ref().and_then(failed_role));
        Ok(with_caveats(found.into_iter().chain(unseen).collect(), caveats))
    }
}

/// The tables and views that the source still has, and that nobody has asked to leave out.
async fn left_out(connection: &mut Connection, filter: &Filter) -> Result<Vec<Caveat>> {
    if filter.left_out.is_empty() {
        return Ok(Vec::new());
    }
    let all = catalog::objects(connection, &Filter::default()).await?;
    let caveat = |it: &Object| Caveat {
        name: format!("{}{}", if it.is_view { "VIEW " } else { "" }, path(&it.name)),
        why: "it is only on the source, because the import has left it out".into(),
    };
    Ok(all.iter().filter(|it| filter.left_out.contains(&it.name)).map(caveat).collect())
}

/// Rows may differ only because the replica has not applied them.
fn failed_role(config: &Config) -> Option<Caveat> {
    let roles = [("applier", &config.applier), ("receiver", &config.receiver)].into_iter();
    let mut stopped = roles.filter(|(_, role)| role.run.is_none());
    let (name, fault) = stopped.find_map(|(name, role)| Some((name, role.fault.as_ref()?)))?;
    let why = format!(
        "the {name} has stopped, so later changes of the source are missing here; error {}: {:.200}",
        fault.code, fault.message
    );
    Some(Caveat { name: "REPLICA".into(), why })
}

/// Adds each caveat to the row of what it is about.
fn with_caveats(mut found: Vec<Comparison>, caveats: Vec<Caveat>) -> Vec<Comparison> {
    let mut places = BTreeMap::from_iter(found.iter().map(|it| it.table.clone()).zip(0..));
    for Caveat { name, why } in caveats {
        let at = *places.entry(name.clone()).or_insert_with(|| {
            found.push(Comparison { table: name, ..Comparison::default() });
            found.len() - 1
        });
        match &mut found[at].caveat {
            Some(caveat) => *caveat += &format!("; {why}"),
            none => *none = Some(why),
        }
    }
    found
}

/// The databases with tables here that the source does not show. The cluster may have some of its
/// own, but the source may also hide them from the replica's user.
async fn unseen_databases(
    connection: &mut Connection,
    target: &mut dyn Target,
    filter: &Filter,
    shown: &[String],
) -> Result<Vec<Comparison>> {
    let ours = catalog::read_objects(texts(target, &catalog::objects_query()).await?, filter);
    let mut names = BTreeSet::from_iter(ours.into_iter().map(|it| it.name.database));
    names.retain(|name| !shown.contains(name) && !filter.own_databases.contains(name));
    let may_hide = coverage::may_hide_tables(connection).await?;
    let hidden = "the source may hide it; grant SELECT to the user";
    let mut found = Vec::from_iter(names.iter().map(|name| Comparison {
        table: format!("DATABASE {}", quote(name)),
        error: may_hide.then(|| hidden.into()),
        caveat: Some("it is only here".into()),
        ..Comparison::default()
    }));
    if may_hide && !filter.is_selective() {
        let caveat = Some("the source may hide some; grant SELECT on *.* to the user".into());
        found.push(Comparison { table: "DATABASES".into(), caveat, ..Comparison::default() });
    }
    Ok(found)
}

pub async fn begin_snapshot(target: &mut dyn Target) -> Result<()> {
    for statement in snapshot::BEGIN {
        target.execute(statement.as_bytes()).await?;
    }
    Ok(())
}

impl Sides<'_> {
    /// Compares the tables of some databases that pass a filter, and ends both snapshots.
    pub async fn compare(
        mut self,
        filter: &Filter,
        databases: &[String],
    ) -> Result<Vec<Comparison>> {
        let databases = BTreeSet::from_iter(databases);
        let is_wanted = |it: &Object| !it.is_view && databases.contains(&it.name.database);
        let ours =
            catalog::read_objects(texts(self.target, &catalog::objects_query()).await?, filter);
        let mut ours = BTreeSet::from_iter(ours.into_iter().filter(is_wanted).map(|it| it.name));
        let mut comparisons = Vec::new();
        for table in catalog::objects(self.connection, filter).await?.into_iter().filter(is_wanted)
        {
            ours.remove(&table.name);
            let mut comparison = Comparison { table: path(&table.name), ..Comparison::default() };
            self.target.report(format!("comparing {}", comparison.table));
            if let Err(error) = answered(self.compare_table(&table.name, &mut comparison).await)? {
                if is_transient(&error) || error.code == 1317 {
                    return Err(error);
                }
                comparison.error = Some(error.message);
            }
            if let Some(text) = comparison.differences.as_mut().filter(|_| !table.has_snapshots) {
                *text += "; its engine has no snapshots, so stop its writers to be sure";
            }
            self.connection.query(snapshot::RELEASE_TABLES).await?;
            comparisons.push(comparison);
        }
        comparisons.extend(ours.iter().map(|name| Comparison {
            table: path(name),
            differences: Some("the table is only here".into()),
            ..Comparison::default()
        }));
        comparisons.extend(self.differing_programs(filter, &databases).await?);
        self.connection.query("COMMIT").await?;
        self.target.execute(b"COMMIT").await.map(|()| comparisons)
    }

    async fn compare_table(&mut self, table: &TableName, found: &mut Comparison) -> Result<()> {
        let columns = columns::list(self.connection, table).await?;
        let query = columns::select(self.connection, table, columns.iter());
        let documents = columns.iter().filter(|it| it.ty == "json");
        let names = columns.iter().chain(documents).map(|it| it.name.clone()).collect();
        let has_key = columns.iter().any(|it| it.is_key);
        let key = (0..columns.len()).filter(|at| columns[*at].is_key || !has_key).collect();
        let (layout, [mut theirs, mut ours]) = (Layout { names, key }, <[Digest; 2]>::default());
        self.read_theirs(&query, &mut |row| theirs.add(&layout, row)).await?;
        found.theirs = Some(theirs.rows());
        self.target.read(&query, &mut |row| ours.add(&layout, row)).await?;
        found.ours = Some(ours.rows());
        let own = texts(self.target, &columns::query(table)).await?;
        let is_shared = |name: &&String| columns.iter().any(|it| same_name(&it.name, name));
        if let Some(name) = own.iter().filter_map(|row| row.first()).find(|it| !is_shared(it)) {
            found.differences = Some(format!("the column {name} is only here"));
        } else if theirs != ours {
            let mut suspects = Suspects::between(&theirs, &ours, &layout);
            self.read_theirs(&query, &mut |row| suspects.add(&layout, false, row)).await?;
            self.target.read(&query, &mut |row| suspects.add(&layout, true, row)).await?;
            found.differences = Some(suspects.describe(&layout, self.other));
        } else {
            self.compare_definitions(table, &own, found).await?;
        }
        Ok(())
    }

    /// `own` is our answer to SHOW FULL COLUMNS.
    async fn compare_definitions(
        &mut self,
        table: &TableName,
        own: &[Vec<String>],
        found: &mut Comparison,
    ) -> Result<()> {
        let query = format!("SHOW CREATE TABLE {}", path(table));
        let columns = self.connection.query(&columns::query(table)).await?;
        let theirs = self.connection.query(&query).await?.concat();
        let ours = texts(self.target, &query).await?.concat();
        found.differences =
            self.describe(&definitions::parts(&theirs, &columns), &definitions::parts(&ours, own));
        let printed =
            [definitions::printed_parts(&theirs, &columns), definitions::printed_parts(&ours, own)];
        if let ([_, theirs, ..], [_, ours, ..]) = (&theirs[..], &ours[..]) {
            found.caveat = self.compare_rules([theirs, ours], printed).unwrap_or_else(|error| {
                Some(format!("its defaults and checks could not be compared: {}", error.message))
            });
        }
        Ok(())
    }

    /// Equal defaults and checks may be printed in different ways, so a difference is only a caveat.
    fn compare_rules(
        &mut self,
        [theirs, ours]: [&str; 2],
        [mut their_rules, mut our_rules]: [BTreeSet<String>; 2],
    ) -> Result<Option<String>> {
        their_rules.extend(self.target.inspect_rules(&plan::spell_out(self.connection, theirs)?)?);
        our_rules.extend(self.target.inspect_rules(ours.as_bytes())?);
        Ok(self.describe(&their_rules, &our_rules))
    }

    fn describe(&self, theirs: &BTreeSet<String>, ours: &BTreeSet<String>) -> Option<String> {
        let missing = theirs.difference(ours).map(|it| format!("{it} only on the {}", self.other));
        let all = Vec::from_iter(
            missing.chain(ours.difference(theirs).map(|it| format!("{it} only here"))),
        );
        (!all.is_empty()).then(|| all.join("; "))
    }

    async fn read_theirs(&mut self, query: &str, visit: RowVisitor<'_>) -> Result<()> {
        self.connection.begin_query(query).await?;
        while let Some(row) = self.connection.next_row().await? {
            visit(&row);
        }
        Ok(())
    }
}
