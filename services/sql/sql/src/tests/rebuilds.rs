//! Tables that are rebuilt beside writers and across crashes.

use super::builds::until;
use super::{engine, run, session};
use base::random::Random;
use kit::testing::Cluster;
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::{Key, progress_key};
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_query::layout;
use sql_query::schema::{TableId, TableName};
use sql_store::{Direction, Isolation, KeyRange, Mode, Options, Store, View, Wait};
use sql_types::Result;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::sleep;

/// `t` is altered. `w` gets the same writes in the same transactions, and is never altered.
const TABLES: &str = "
    CREATE TABLE w (id INT PRIMARY KEY, u INT NOT NULL, a INT, s VARCHAR(20),
        UNIQUE by_id (id), UNIQUE (u), KEY (a));
    CREATE TABLE t LIKE w;
    INSERT INTO w WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 170)
    SELECT i, 171 - i, i, i FROM n;
    INSERT INTO t SELECT * FROM w";

const CHANGES: [&str; 9] = [
    "MODIFY a INT NOT NULL",
    "ADD c INT DEFAULT 7, ADD KEY (c, a)",
    "DROP PRIMARY KEY, ADD PRIMARY KEY (u)",
    "FORCE",
    "DROP PRIMARY KEY",
    "MODIFY s VARCHAR(30) COLLATE utf8mb4_bin FIRST, MODIFY a DECIMAL(12) NOT NULL",
    "ADD PRIMARY KEY (id DESC)",
    "ADD CHECK (a >= 0)",
    "DROP c, ADD g INT AS (a + 1) STORED, ADD UNIQUE (g, id), MODIFY u BIGINT NOT NULL",
];

const WAITING: &str = "SELECT COUNT(*) FROM information_schema.processlist
    WHERE state = 'Waiting for table metadata lock' AND info LIKE 'ALTER%'";

fn name() -> TableName {
    TableName { database: "d".into(), name: "t".into() }
}

async fn stored(engine: &Arc<Engine>) -> Arc<StoredTable> {
    Arc::clone(engine.newest_catalog().await.unwrap().table(&name()).unwrap())
}

/// The definition, once no rebuild is under way.
async fn settled(engine: &Arc<Engine>) -> Arc<StoredTable> {
    for _ in 0..10_000 {
        match stored(engine).await {
            stored if stored.rebuild.is_none() => return stored,
            _ => sleep(Duration::from_millis(20)).await,
        }
    }
    panic!("the rebuild never ended");
}

/// An engine whose locks are freed soon after its death.
fn impatient_engine(cluster: &Cluster, node: u64) -> Arc<Engine> {
    let context = cluster.context(&crate::SERVICE, node);
    let options = Options { client_timeout: Duration::from_secs(1), ..Options::default() };
    Engine::start(&context, Store::start_with(&context, options), &sql_admin::Admin)
}

/// A statement on the table `#`. Most touch the first and the last rows, and trade their keys.
fn write(random: &mut Random) -> String {
    let mut key =
        || [random.below(8), 166 + random.below(8), random.below(180)][random.below(3) as usize];
    let (id, other) = (key(), key());
    let a = random.below(1000);
    match random.below(6) {
        0 => format!("REPLACE INTO # (id, u, a, s) VALUES ({id}, {other}, {a}, 'r{a}')"),
        1 => format!("INSERT IGNORE INTO # (id, u, a, s) VALUES ({id}, {other}, {a}, 'i')"),
        2 => format!("UPDATE # SET a = a + 1, s = 'u{a}' WHERE id = {id}"),
        3 => format!("UPDATE IGNORE # SET u = {other} WHERE id = {id}"),
        4 => format!("UPDATE IGNORE # SET id = {other} WHERE id = {id}"),
        _ => format!("DELETE FROM # WHERE id = {id}"),
    }
}

/// Returns how many transactions it has committed during rebuilds.
async fn writer(engine: Arc<Engine>, mut random: Random, stop: Arc<AtomicBool>) -> u32 {
    let (mut session, mut count) = (session(&engine).await, 0);
    while !stop.load(Relaxed) {
        let statements = Vec::from_iter((0..random.between(1, 3)).map(|_| write(&mut random)));
        let [t, w] = ["t", "w"].map(|table| statements.join(";").replace('#', table));
        let end = if random.chance(1, 8) { "ROLLBACK" } else { "COMMIT" };
        match run(&mut session, &format!("BEGIN; {t}; {w}; {end}")).await {
            Ok(_) => {
                count += u32::from(session.catalog().table(&name()).unwrap().rebuild.is_some())
            }
            Err(error) => assert!(matches!(error.code, 1213 | 1297), "{t}: {error}"),
        }
        run(&mut session, "ROLLBACK").await.unwrap();
        sleep(Duration::from_millis(random.below(40))).await;
    }
    count
}

async fn check(session: &mut Session, context: &str) {
    run(session, "START TRANSACTION WITH CONSISTENT SNAPSHOT").await.unwrap();
    let query = |table| format!("SELECT id, u, a, s FROM {table} ORDER BY id");
    let expected = run(session, &query("w")).await.unwrap();
    assert_eq!(run(session, &query("t")).await.unwrap(), expected, "{context}");
    assert_eq!(run(session, "CHECK TABLE t").await.unwrap(), "d.t check status OK", "{context}");
}

/// Waits until the store has no keys of tables but the rows and indexes of those in the catalog.
async fn check_no_leftovers(engine: &Arc<Engine>) {
    let catalog = engine.newest_catalog().await.unwrap();
    let ranges = Vec::from_iter(catalog.tables().map(|it| layout::copy_ranges(it.table.id).0));
    for _ in 0..100 {
        let txn = engine.store.begin(Isolation::ReadCommitted);
        let keys = txn.scan(KeyRange::of_prefix(b"t"), Direction::Forward, View::Newest);
        let keys = keys.collect().await.unwrap();
        if keys.iter().all(|(key, _)| ranges.iter().any(|range| range.contains(key))) {
            return;
        }
        sleep(Duration::from_secs(10)).await;
    }
    panic!("a rebuild has left data behind");
}

/// `SQL_REBUILD_SEEDS` sets how many seeds are run.
#[test]
#[ignore = "deep tier"]
fn deep_rebuilds_keep_every_row_and_index_entry_while_their_nodes_are_killed() {
    let seeds = std::env::var("SQL_REBUILD_SEEDS").map_or(1, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().start_paused(true).build().unwrap().block_on(campaign(seed));
    }
}

async fn campaign(seed: u64) {
    let (cluster, mut random) = (Cluster::new(3), Random::new(seed));
    let mut engines = Vec::from_iter((1..=3).map(|node| impatient_engine(&cluster, node)));
    // The first node that is used keeps the locks. With an odd seed, that is the one that dies.
    run(&mut session(&engines[2 * (seed as usize % 2)]).await, TABLES).await.unwrap();
    cluster.network().set_faults(Duration::from_millis(4), 0);
    let (mut observer, stop) = (session(&engines[0]).await, Arc::new(AtomicBool::new(false)));
    let writers = [0, 0, 1].map(|node| {
        let work = writer(Arc::clone(&engines[node]), random.fork(), Arc::clone(&stop));
        engines[node].store.database().spawn(work)
    });
    let mut resumed = 0;
    for change in CHANGES {
        let (before, context) = (stored(&engines[0]).await, format!("seed {seed}, {change}"));
        let mut kills = random.chance(3, 4);
        while settled(&engines[0]).await.last_rebuild == before.last_rebuild {
            let mut client = session(&engines[2]).await;
            let work = async move { run(&mut client, &format!("ALTER TABLE t {change}")).await };
            let statement = engines[2].store.database().spawn(work);
            if !std::mem::take(&mut kills) {
                statement.await.expect(&context);
                continue;
            }
            sleep(Duration::from_millis(random.below(250))).await;
            cluster.stop(3);
            cluster.start(3);
            engines[2] = impatient_engine(&cluster, 3);
            if stored(&engines[0]).await.rebuild.is_some() {
                resumed += 1;
                let after = settled(&engines[0]).await;
                assert_ne!(after.last_rebuild, before.last_rebuild, "{context}: it was given up");
            }
        }
        check(&mut observer, &context).await;
    }
    stop.store(true, Relaxed);
    let during: u32 = futures_util::future::join_all(writers).await.into_iter().sum();
    assert!(during > 0 && (resumed > 0 || seed > 0), "seed {seed}: {during}, {resumed} resumed");
    check(&mut observer, "at the end").await;
    let wrong = run(&mut observer, "SELECT COUNT(*) FROM t WHERE g <> a + 1").await;
    assert_eq!(wrong.unwrap(), "0");
    check_no_leftovers(&engines[0]).await;
}

/// Starts a statement, and returns when it has read all rows and waits for `writer`'s transaction.
async fn stalled(
    engine: &Arc<Engine>,
    writer: &mut Session,
    statement: String,
) -> handle::Task<Result<String>> {
    let (mut client, mut observer) = (session(engine).await, session(writer.engine()).await);
    // The rebuild gets the next table id, and begins by locking its progress.
    let gate = writer.engine().store.begin(Isolation::ReadCommitted);
    let id = TableId(gate.next_ids(b"catalog: table ids", 1).await.unwrap() + 1);
    gate.lock(&[progress_key(id)], Mode::Exclusive, Wait::No).await.unwrap();
    let task = engine.store.database().spawn(async move { run(&mut client, &statement).await });
    while stored(writer.engine()).await.rebuild.is_none() {
        sleep(Duration::from_millis(10)).await;
    }
    run(writer, "BEGIN; DELETE FROM t WHERE id = 0").await.unwrap();
    gate.rollback().await;
    until(&mut observer, WAITING, "1").await;
    task
}

#[tokio::test(start_paused = true)]
async fn a_row_that_the_new_definition_forbids_fails_the_statement_and_not_its_writer() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let mut writer = session(&engine).await;
    run(&mut writer, TABLES).await.unwrap();
    let definition = run(&mut writer, "SHOW CREATE TABLE t").await.unwrap();
    for (change, value, code) in [
        ("MODIFY a INT NOT NULL", "NULL", 1138),
        ("MODIFY a TINYINT UNSIGNED", "256", 1264),
        ("ADD c INT, ADD UNIQUE (a)", "170", 1062),
        ("DROP PRIMARY KEY, ADD PRIMARY KEY (a)", "170", 1062),
        ("ADD CHECK (a > 0)", "0", 3819),
        ("ADD CHECK (a > 0), FORCE", "0", 3819),
    ] {
        let statement = stalled(&engine, &mut writer, format!("ALTER TABLE t {change}")).await;
        run(&mut writer, &format!("UPDATE t SET a = {value} WHERE id = 1; COMMIT")).await.unwrap();
        assert_eq!(statement.await.unwrap_err().code, code, "{change}");
        assert_eq!(run(&mut writer, "SHOW CREATE TABLE t").await.unwrap(), definition);
        run(&mut writer, "UPDATE t SET a = 1 WHERE id = 1").await.unwrap();
        check(&mut writer, change).await;
    }
    check_no_leftovers(&engine).await;
}

#[tokio::test(start_paused = true)]
async fn rows_may_trade_unique_values_and_cascades_and_ids_are_carried_over() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let mut writer = session(&engine).await;
    let tables = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE t (id INT AUTO_INCREMENT UNIQUE, u INT PRIMARY KEY, p INT,
            FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO t (u, p) WITH RECURSIVE n (i) AS
            (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 800) SELECT i, 1 + (i > 798) FROM n";
    run(&mut writer, tables).await.unwrap();
    let change = "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id), ADD UNIQUE (u)";
    let statement = stalled(&engine, &mut writer, change.into()).await;
    // The first row of the log takes the id of a row in a later batch.
    let writes = "DELETE FROM p WHERE id = 2; UPDATE t SET id = -id; UPDATE t SET id = 799 + id;
        INSERT INTO t VALUES (5000, 0, 1); DELETE FROM t WHERE id = 5000; COMMIT";
    run(&mut writer, writes).await.unwrap();
    statement.await.unwrap();
    let rows = "INSERT INTO t (u, p) VALUES (0, 1);
        SELECT COUNT(*), SUM(id + u = 799), MAX(id) FROM t";
    assert_eq!(run(&mut writer, rows).await.unwrap(), "799 798 5001");
    assert_eq!(run(&mut writer, "CHECK TABLE t").await.unwrap(), "d.t check status OK");
}

#[tokio::test(start_paused = true)]
async fn a_killed_statement_returns_at_once_and_is_not_finished_by_another_node() {
    let cluster = Cluster::new(2);
    let (first, second) = (engine(&cluster, 1), engine(&cluster, 2));
    let (mut writer, mut admin) = (session(&first).await, session(&first).await);
    run(&mut writer, TABLES).await.unwrap();
    let before = stored(&first).await;
    let statement = stalled(&second, &mut writer, "ALTER TABLE t MODIFY a BIGINT".into()).await;
    let find = "SELECT id FROM information_schema.processlist WHERE info LIKE 'ALTER%'";
    let id = run(&mut admin, find).await.unwrap();
    run(&mut admin, &format!("KILL QUERY {id}")).await.unwrap();
    assert_eq!(statement.await.unwrap_err().code, 1317);
    cluster.stop(2);
    run(&mut writer, "UPDATE t SET a = -a; UPDATE w SET a = -a; COMMIT").await.unwrap();
    assert_eq!(settled(&first).await.table.id, before.table.id);
    check(&mut writer, "after KILL").await;
    check_no_leftovers(&first).await;
}

#[tokio::test(start_paused = true)]
async fn a_definition_has_a_format_of_its_own_during_a_rebuild() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let mut writer = session(&engine).await;
    run(&mut writer, TABLES).await.unwrap();
    let format = async || {
        let txn = engine.store.begin(Isolation::ReadCommitted);
        txn.get(&Key::Object(name()).bytes(), View::Newest).await.unwrap().unwrap()[0]
    };
    let statement = stalled(&engine, &mut writer, "ALTER TABLE t FORCE, LOCK=NONE".into()).await;
    assert_eq!(format().await, 2);
    run(&mut writer, "COMMIT").await.unwrap();
    statement.await.unwrap();
    assert_eq!(format().await, 1);
}
