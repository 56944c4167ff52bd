//! The run of one seed.
//!
//! The checker looks after each round, because a later write could hide a fault, for example by
//! deleting an orphan.

use super::checker::check;
use super::cluster::Nodes;
use super::schema::{self, Row, Table, pick};
use super::statements::{BULK_ROWS, Round};
use crate::tests::run;
use base::Random;
use futures_util::future::join_all;
use sql_engine::execution;
use sql_engine::results::Collected;
use sql_engine::session::Session;
use std::collections::BTreeMap;
use std::time::Duration;

const ROUNDS: u64 = 8;
/// The node of each session. On the manager's own node, a call to it takes no time.
const SESSIONS: [usize; 4] = [1, 2, 3, 3];
/// One seed in so many has statements that are large enough for a lease.
const BULK_PERIOD: u64 = 12;

/// What a statement may be refused for: a duplicate, a deadlock, a changed definition, a table that
/// a trigger's caller uses, a foreign key, or a check.
const REFUSALS: [u16; 9] = [1062, 1761, 1213, 1412, 1442, 1451, 1452, 3008, 3819];

/// What the runs have done.
#[derive(Debug, Default)]
pub struct Counts {
    /// Statements in autocommit that have changed rows.
    pub autocommits: u64,
    pub commits: u64,
    pub schema_changes: u64,
    pub bulk_rows: u64,
    pub lock_waits: u64,
    /// The references to a parent that the checker has seen.
    pub children: u64,
    pub errors: BTreeMap<u16, u64>,
}

struct Run<'a> {
    seed: u64,
    random: Random,
    nodes: Nodes,
    tables: Vec<Table>,
    sessions: Vec<Session>,
    /// Those of each table after the last round.
    rows: Vec<Vec<Row>>,
    history: Vec<String>,
    counts: &'a mut Counts,
}

/// A statement that has been run.
struct Answer {
    began: Duration,
    ended: Duration,
    session: usize,
    statement: String,
    is_autocommit: bool,
    /// The number of changed rows.
    result: sql_types::Result<u64>,
}

/// Panics at a fault. Returns the statements with their times and results, and the rows in between.
pub fn run_seed(seed: u64, counts: &mut Counts) -> Vec<String> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let mut run = Run::start(seed, counts).await;
        for _ in 0..ROUNDS {
            run.fill().await;
            run.contend().await;
        }
        if seed.is_multiple_of(BULK_PERIOD) {
            // The other runs are too small and too short for a sample.
            let _no_samples = run.nodes.stop_sampling().await;
            for statement in [Round::bulk_insert(), Round::bulk_delete()] {
                run.beside(|_| vec![statement]).await;
            }
        } else if run.random.chance(1, 4) {
            run.beside(|round| round.schema_change()).await;
        }
        run.counts.lock_waits += run.nodes.lock_waits();
        run.history
    })
}

impl<'a> Run<'a> {
    async fn start(seed: u64, counts: &'a mut Counts) -> Run<'a> {
        let mut random = Random::new(seed);
        let nodes = Nodes::start(random.fork(), seed.is_multiple_of(BULK_PERIOD));
        let (tables, mut sessions) = (schema::generate(&mut random), Vec::new());
        let mut history = vec![schema::definition(&tables)];
        for node in SESSIONS {
            let levels = ["READ COMMITTED", "REPEATABLE READ", "REPEATABLE READ", "SERIALIZABLE"];
            let level = pick(&mut random, &levels);
            history.push(format!("session {} is on node {node}, with {level}", sessions.len()));
            let mut session = nodes.session(node).await;
            let set = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
            run(&mut session, &set).await.unwrap();
            sessions.push(session);
        }
        let created = run(&mut sessions[0], &history[0]).await;
        created.unwrap_or_else(|error| panic!("seed {seed}: {error} in\n{}", history[0]));
        let rows = vec![Vec::new(); tables.len()];
        Run { seed, random, nodes, tables, sessions, rows, history, counts }
    }

    /// Gives rows to the tables that have few.
    async fn fill(&mut self) {
        for table in 0..self.tables.len() {
            if self.rows[table].len() < 2 {
                let statement = Round::new(&self.tables, &self.rows, &mut self.random).fill(table);
                self.play(vec![vec![statement]]).await;
            }
        }
    }

    async fn contend(&mut self) {
        let is_race = self.random.chance(2, 3);
        let mut round = Round::new(&self.tables, &self.rows, &mut self.random);
        let scripts = match is_race {
            true => round.race(SESSIONS.len()),
            false => SESSIONS.map(|_| round.work()).into(),
        };
        self.play(scripts).await;
    }

    /// Lets the other sessions write while the last one runs long statements.
    async fn beside(&mut self, long: impl FnOnce(&mut Round<'_>) -> Vec<String>) {
        let mut round = Round::new(&self.tables, &self.rows, &mut self.random);
        let others = (1..SESSIONS.len()).map(|_| (0..3).flat_map(|_| round.work()).collect());
        let mut scripts = Vec::from_iter(others);
        scripts.push(long(&mut round));
        self.play(scripts).await;
    }

    /// Runs a script in each session, all at once, and checks what they leave.
    async fn play(&mut self, scripts: Vec<Vec<String>>) {
        let sessions = self.sessions.iter_mut().zip(scripts).enumerate();
        let running = sessions.map(|(at, (session, script))| run_script(at, session, script));
        let mut answers = Vec::from_iter(join_all(running).await.into_iter().flatten());
        answers.sort_by_key(|answer| answer.ended);
        self.history.extend(answers.iter().map(Answer::line));
        answers.iter().for_each(|answer| self.count(answer));
        let checked = check(&self.nodes.engines[0], &self.tables).await;
        self.rows = checked.unwrap_or_else(|fault| self.fail(&fault));
        for (at, (table, rows)) in self.tables.iter().zip(&self.rows).enumerate() {
            let shown = format!("{:?}", &rows[..rows.len().min(20)]).replace("Some", "");
            self.history.push(format!("t{at} has {} rows: {shown}", rows.len()));
            for key in &table.foreign {
                let refers = |row: &&Row| key.columns.iter().all(|&at| row[at].is_some());
                self.counts.children += rows.iter().filter(refers).count() as u64;
            }
        }
    }

    fn count(&mut self, Answer { statement, is_autocommit, result, .. }: &Answer) {
        match result {
            Err(error) if !REFUSALS.contains(&error.code) => self.fail(&error.to_string()),
            Err(error) => *self.counts.errors.entry(error.code).or_default() += 1,
            Ok(_) if statement == "COMMIT" => self.counts.commits += 1,
            Ok(_) if statement.starts_with("ALTER") => self.counts.schema_changes += 1,
            Ok(rows @ BULK_ROWS..) => self.counts.bulk_rows += rows,
            Ok(rows) => self.counts.autocommits += u64::from(*is_autocommit && *rows > 0),
        }
    }

    fn fail(&self, fault: &str) -> ! {
        panic!("{}\nUNDERPIN_SEED={} repeats this: {fault}", self.history.join("\n"), self.seed)
    }
}

impl Answer {
    fn line(&self) -> String {
        let Answer { began, ended, session, statement, result, .. } = self;
        let result = result.as_ref().map_err(|error| error.code);
        format!("{began:?} to {ended:?}, session {session}: {statement:.300} -> {result:?}")
    }
}

async fn run_script(at: usize, session: &mut Session, script: Vec<String>) -> Vec<Answer> {
    let (db, mut answers) = (session.engine().store.database().clone(), Vec::new());
    let mut script = script.into_iter();
    while let Some(statement) = script.next() {
        db.sleep(Duration::ZERO).await;
        let (began, is_autocommit) = (db.now(), session.transactions.open().is_none());
        let mut collected = Collected::default();
        let result = execution::collect(session, statement.as_bytes(), &mut collected).await;
        // A deadlock has ended the transaction, and a failed schema change leaves nothing to undo.
        if result.is_err() && session.transactions.open().is_none() {
            if !is_autocommit {
                script.find(|it| it == "COMMIT" || it == "ROLLBACK");
            } else if statement.starts_with("ALTER") {
                script.next();
            }
        }
        let result = result.map(|()| collected.outcome.affected_rows);
        answers.push(Answer {
            began,
            ended: db.now(),
            session: at,
            statement,
            is_autocommit,
            result,
        });
    }
    answers
}
