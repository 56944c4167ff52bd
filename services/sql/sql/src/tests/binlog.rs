//! The binlog's limit, its readers, and purges.

use super::{run, session};
use kit::testing::Cluster;
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_engine::settings::BINLOG_BYTES_MAX;
use sql_replication::source::{COM_BINLOG_DUMP, Dump, DumpSettings, Extent};
use sql_store::Store;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const LIMIT: u64 = 100_000;
const MINUTE: Duration = Duration::from_secs(60);

fn engine(cluster: &Cluster, node: u64, limit: u64) -> Arc<Engine> {
    let limit = limit.to_string();
    let settings = kit::testing::settings_with(&crate::SERVICE, &[(BINLOG_BYTES_MAX, &limit)]);
    let context = cluster.context_with(&crate::SERVICE, node, settings);
    let engine = Engine::start(&context, Store::start(&context), &sql_admin::Admin);
    sql_admin::replication::binlog::start(&engine);
    engine
}

/// Commits so many transactions of about 10,000 bytes.
async fn write(session: &mut Session, count: usize) {
    run(session, "CREATE TABLE IF NOT EXISTS t (b TEXT)").await.unwrap();
    for _ in 0..count {
        run(session, "INSERT INTO t VALUES (REPEAT('x', 9700))").await.unwrap();
    }
}

async fn extent(engine: &Engine) -> Extent {
    Extent::read(&engine.store, None).await.unwrap()
}

/// Reads all of the binlog as the replica 7, and disconnects.
async fn replicate(engine: &Engine) {
    let request = [&[4, 0, 0, 0, 0, 0][..], &7_u32.to_le_bytes()].concat();
    let settings = DumpSettings {
        host: "10.0.0.7".into(),
        heartbeat: None,
        checksum: Some("CRC32".into()),
        runs_assertions: false,
        executed: Default::default(),
    };
    let (identity, request) = (engine.identity().await.unwrap(), (COM_BINLOG_DUMP, request.into()));
    let mut dump = Dump::begin(&engine.store, identity, request, settings).await.unwrap();
    while let Ok(events) = tokio::time::timeout(MINUTE, dump.next()).await {
        events.unwrap();
    }
}

fn problems(engine: &Engine) -> String {
    Vec::from_iter(engine.context.problems().into_iter().map(|it| it.what)).join("; ")
}

#[tokio::test(start_paused = true)]
async fn the_limit_drops_what_a_replica_needs_only_after_every_node_has_warned() {
    let cluster = Cluster::new(2);
    let engines = [1, 2].map(|node| engine(&cluster, node, LIMIT));
    let (engine, mut session) = (&engines[0], session(&engines[1]).await);
    write(&mut session, 30).await;
    sleep(MINUTE).await;
    assert!((LIMIT * 3 / 4..=LIMIT).contains(&extent(engine).await.bytes()));

    replicate(engine).await;
    write(&mut session, 3).await;
    sleep(2 * MINUTE).await;
    let readers = run(&mut session, "SHOW BINLOG READERS").await.unwrap();
    assert!(readers.starts_with("replica 7 10.0.0.7 ok "), "{readers}");
    assert_eq!(problems(engine), "");

    write(&mut session, 20).await;
    sleep(2 * MINUTE).await;
    for said in engines.iter().map(|it| problems(it)) {
        assert!(
            said.contains("may soon drop transactions that the replica 7 at 10.0.0.7"),
            "{said}"
        );
    }
    assert!(extent(engine).await.bytes() > 2 * LIMIT);

    sleep(10 * MINUTE).await;
    assert!(extent(engine).await.bytes() <= LIMIT);
    assert!(problems(engine).contains("has dropped transactions that the replica 7"));
    let readers = run(&mut session, "SHOW BINLOG READERS").await.unwrap();
    assert!(readers.starts_with("replica 7 10.0.0.7 lost 100 "), "{readers}");

    assert_eq!(run(&mut session, "DROP BINLOG READER 8").await.unwrap_err().code, 1210);
    run(&mut session, "DROP BINLOG READER 7").await.unwrap();
    sleep(MINUTE).await;
    assert_eq!(engines.map(|it| problems(&it)), ["", ""]);
}

#[tokio::test(start_paused = true)]
async fn a_purge_takes_any_time_and_names_the_readers_that_it_leaves_behind() {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1, 0);
    let mut session = session(&engine).await;
    // No publisher runs here, so the changefeed stays where it begins.
    write(&mut session, 2).await;
    run(&mut session, "CREATE CHANGEFEED 'feed' FOR d.t").await.unwrap();
    write(&mut session, 1).await;
    sleep(MINUTE).await;
    let kept = extent(&engine).await.end.sequence;
    write(&mut session, 2).await;
    let place = extent(&engine).await.place(&engine.store, kept).await.unwrap().unwrap();
    let seconds = place.time.unwrap().as_secs();

    run(&mut session, "PURGE BINARY LOGS BEFORE '1960-01-01'").await.unwrap();
    for wrong in ["NULL", "'soon'", "0"] {
        let error = run(&mut session, &format!("PURGE BINARY LOGS BEFORE {wrong}")).await;
        assert_eq!(error.unwrap_err().code, 1525, "{wrong}");
    }
    assert_eq!(extent(&engine).await.first.sequence, 1);

    let script = format!(
        "SET time_zone = '+05:00', timestamp = {seconds} + 3600;
         PURGE BINARY LOGS BEFORE NOW() - INTERVAL 1 HOUR; SHOW WARNINGS"
    );
    let warnings = run(&mut session, &script).await.unwrap();
    assert!(warnings.contains("that the changefeed 'feed' has not read"), "{warnings}");
    assert_eq!(extent(&engine).await.first.sequence, kept);

    run(&mut session, "PURGE BINARY LOGS BEFORE NOW()").await.unwrap();
    assert_eq!(extent(&engine).await.bytes(), 0);
}
