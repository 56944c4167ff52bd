//! A connection without a socket, with a catalog in memory.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use sql_store::{Isolation, Store, Transaction};
use sql_types::{Context, Error, Result, SqlMode, TimeZone, Type, Value, Warning};
use underpin_sql_query::schema::{Statistics, Table, TableName};
use underpin_sql_query::statistics::Effort;
use underpin_sql_query::syntax::Grammar;
use underpin_sql_query::{
    Environment, Outcome, Privilege, Relation, ResultColumn, Session, Settings, TableWriter,
    VariableScope,
};

pub struct Connection {
    pub store: Store,
    pub state: State,
    pub isolation: Isolation,
    pub mode: SqlMode,
    pub zone: TimeZone,
    /// Whether secondary indexes are created invisible.
    pub hides_indexes: bool,
    open: Option<Transaction>,
}

#[derive(Default)]
pub struct State {
    pub catalog: Arc<Mutex<BTreeMap<String, Relation>>>,
    pub settings: Settings,
    pub denied: Vec<(Privilege, &'static str)>,
    pub cancelled: bool,
    pub changes: Vec<String>,
    pub statistics: HashMap<String, Arc<Statistics>>,
    variables: HashMap<String, (Value, Type)>,
}

#[derive(Default)]
pub struct Answer {
    pub columns: Option<Vec<ResultColumn>>,
    pub rows: Vec<String>,
    pub outcome: Outcome,
    pub warnings: Vec<Warning>,
}

impl Connection {
    pub fn new() -> Connection {
        Connection::on(Store::local(kit::testing::database()), State::default())
    }

    /// Returns a second connection to the same database.
    pub fn another(&self) -> Connection {
        let state = State { catalog: self.state.catalog.clone(), ..State::default() };
        Connection::on(self.store.clone(), state)
    }

    pub fn on(store: Store, state: State) -> Connection {
        let (isolation, mode) = (Isolation::RepeatableRead, SqlMode::default());
        let zone = TimeZone::default();
        Connection { store, state, isolation, mode, zone, hides_indexes: false, open: None }
    }

    /// Runs statements that must succeed, and returns the rows of the last.
    pub async fn ok(&mut self, statements: &str) -> String {
        let mut rows = Vec::new();
        for sql in statements.split("; ") {
            rows = self.run(sql, &[]).await.unwrap_or_else(|error| panic!("{sql}: {error}")).rows;
        }
        rows.join(", ")
    }

    /// Returns the number of a statement's error, or 0.
    pub async fn code(&mut self, sql: &str) -> u16 {
        self.run(sql, &[]).await.err().map_or(0, |error| error.code)
    }

    /// Checks that each statement reads at most so many rows, and returns the answers.
    pub async fn check_reads(&mut self, cases: &[(&str, u64)]) -> Vec<Vec<String>> {
        let (mut answers, mut faults) = (Vec::new(), String::new());
        for (sql, most) in cases {
            let Answer { mut rows, outcome, .. } = self.run(sql, &[]).await.unwrap();
            if outcome.rows_examined > *most {
                let plan = self.ok(&format!("EXPLAIN FORMAT=TREE {sql}")).await;
                faults += &format!("\n{sql} read {} rows\n{plan}", outcome.rows_examined);
            }
            if !sql.contains("ORDER BY") {
                rows.sort();
            }
            answers.push(rows);
        }
        assert!(faults.is_empty(), "with {} analyzed tables{faults}", self.state.statistics.len());
        answers
    }

    pub fn table(&self, name: &str) -> Arc<Table> {
        match &self.state.catalog.lock().unwrap()[name] {
            Relation::Table(table) => table.clone(),
            _ => panic!("{name} is not a table"),
        }
    }

    pub async fn run(&mut self, sql: &str, parameters: &[Value]) -> Result<Answer> {
        if sql.starts_with("CREATE ") {
            let mut catalog = self.state.catalog.lock().unwrap();
            let (name, relation) =
                crate::definition::create(sql, catalog.len(), self.hides_indexes);
            catalog.insert(name, relation);
        } else if let Some(mode) = sql.strip_prefix("SET sql_mode = ") {
            self.mode = SqlMode::parse(mode.trim_matches('\''))?;
        } else if sql == "BEGIN" {
            self.open = Some(self.store.begin(self.isolation));
        } else if sql == "COMMIT" {
            self.open.take().unwrap().commit().await.map_err(underpin_sql_query::store_error)?;
        } else {
            let transaction = self.open.clone().unwrap_or_else(|| self.store.begin(self.isolation));
            let savepoint = transaction.begin_statement();
            let answer = self.execute(sql, parameters, &transaction).await;
            if answer.is_err() {
                transaction.rollback_to(savepoint);
            }
            if self.open.is_none() {
                transaction.commit().await.map_err(underpin_sql_query::store_error)?;
            }
            return answer;
        }
        Ok(Answer::default())
    }

    async fn execute(
        &mut self,
        sql: &str,
        parameters: &[Value],
        transaction: &Transaction,
    ) -> Result<Answer> {
        let mut cx = Context::new(1_700_000_000_000_000, 1);
        (cx.mode, cx.zone) = (self.mode, self.zone.clone());
        let plan = underpin_sql_query::parse_in(sql.as_bytes(), cx.mode, Grammar::MySql)?.plan(
            &mut self.state,
            &cx,
            parameters,
        )?;
        let environment = Environment { session: &mut self.state, transaction, context: &mut cx };
        let mut rows: Vec<Vec<Value>> = Vec::new();
        let outcome = plan.execute(environment, parameters, &mut rows).await?;
        let line = |row: Vec<Value>| {
            let cells = row.iter().zip(plan.columns().unwrap()).map(|(value, column)| {
                assert!(column.ty.nullable || !value.is_null(), "{sql}: NULL in {}", column.name);
                let shown = value.display(&column.ty, &cx).unwrap_or("NULL".into());
                String::from_utf8_lossy(&shown).into_owned()
            });
            cells.collect::<Vec<_>>().join("|")
        };
        let rows = rows.into_iter().map(line).collect();
        Ok(Answer {
            columns: plan.columns().map(<[_]>::to_vec),
            rows,
            outcome,
            warnings: cx.take_warnings(),
        })
    }

    /// Collects the statistics of every table.
    pub async fn analyze(&mut self) {
        for table in self.state.tables() {
            let (context, transaction) =
                (&mut Context::default(), &self.store.begin(self.isolation));
            let name = table.name.name.clone();
            let writer = TableWriter::new(table, &mut self.state, context).unwrap();
            let environment = Environment { session: &mut self.state, transaction, context };
            let analysis = writer.analyze(environment, Effort::Requested, &[]).await.unwrap();
            self.state.statistics.insert(name, Arc::new(analysis.statistics));
        }
    }

    /// Checks that every index agrees with its table.
    pub async fn verify(&mut self) {
        for table in self.state.tables() {
            let (context, transaction) =
                (&mut Context::default(), &self.store.begin(self.isolation));
            let writer = TableWriter::new(table, &mut self.state, context).unwrap();
            let faults =
                writer.verify(Environment { session: &mut self.state, transaction, context });
            assert_eq!(faults.await.unwrap(), Vec::<String>::new());
        }
    }
}

impl State {
    fn tables(&self) -> Vec<Arc<Table>> {
        let table =
            |it: &Relation| if let Relation::Table(it) = it { Some(it.clone()) } else { None };
        self.catalog.lock().unwrap().values().filter_map(table).collect()
    }
}

impl Session for State {
    fn database(&self) -> Option<&str> {
        Some("d")
    }

    fn settings(&self) -> Settings {
        self.settings.clone()
    }

    fn relation(&mut self, name: &TableName) -> Result<Option<Relation>> {
        Ok(self.catalog.lock().unwrap().get(&name.name).cloned())
    }

    fn statistics(&mut self, table: &Table) -> Option<Arc<Statistics>> {
        self.statistics.get(&table.name.name).cloned()
    }

    fn children(&mut self, parent: &TableName) -> Vec<Arc<Table>> {
        self.tables()
            .into_iter()
            .filter(|table| table.foreign_keys.iter().any(|key| key.parent == *parent))
            .collect()
    }

    fn check_privilege(&mut self, privilege: Privilege, table: &TableName) -> Result<()> {
        match self.denied.iter().any(|denied| *denied == (privilege, &table.name)) {
            true => Err(Error::new(1142, "denied")),
            false => Ok(()),
        }
    }

    fn virtual_rows<'a>(
        &'a mut self,
        _: &'a Table,
        _: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>> {
        unreachable!("this catalog has no virtual tables")
    }

    fn system_variable(&mut self, _: VariableScope, name: &str) -> Result<Value> {
        Err(Error::new(1193, name))
    }

    fn user_variable(&self, name: &str) -> Option<(Value, Type)> {
        self.variables.get(name).cloned()
    }

    fn set_user_variable(&mut self, name: &str, value: Value, ty: Type) {
        self.variables.insert(name.into(), (value, ty));
    }

    fn function_type(&self, _: &str, _: &[Type]) -> Option<Result<Type>> {
        None
    }

    fn call<'a>(&'a mut self, name: &'a str, _: &'a [Value]) -> BoxFuture<'a, Result<Value>> {
        unreachable!("{name} has no type")
    }

    fn snowflake_id(&mut self) -> BoxFuture<'_, Result<u64>> {
        unreachable!("no column has Snowflake ids")
    }

    fn check_cancelled(&self) -> Result<()> {
        if self.cancelled { Err(Error::interrupted()) } else { Ok(()) }
    }

    fn row_changed(
        &mut self,
        _: &Transaction,
        table: &Arc<Table>,
        before: Option<&[Value]>,
        after: Option<&[Value]>,
    ) -> Result<()> {
        let first = |row: Option<&[Value]>| {
            row.map_or("-".into(), |row| row[0].to_text(&Context::default()))
        };
        self.changes.push(format!("{} {} {}", table.name.name, first(before), first(after)));
        Ok(())
    }
}
