//! A definer lends its privileges of SQL, and no other right that a program's author lacks.

use super::{engine, run, session};
use kit::testing::Cluster;
use kit::{Caller, UserChange};
use sql_engine::engine::Engine;
use sql_engine::execution::run_event;
use sql_engine::session::Session;
use sql_engine::syntax::program::Kind;
use sql_query::schema::TableName;
use std::sync::Arc;
use std::time::Duration;
use topics::Topics;

const AS_ADMIN: &str = "CREATE DEFINER = `default`";
const SEND: &str = "INSERT INTO underpin_topics.news (_value) VALUES ('x')";
const TAKE_OVER: &str = "ALTER USER `default` IDENTIFIED BY 'x'";

/// A cluster with the topic `news`, an administrator, and `boss`, who has `ALL ON *.*`.
async fn start() -> (Cluster, Session, Session) {
    let cluster = Cluster::new(1);
    let engine = engine(&cluster, 1);
    let topics = Topics::new(engine.store.database());
    topics.catalog().create("news", 1, topics::Config::default()).await.unwrap();
    run(&mut session(&engine).await, "CREATE TABLE t (n INT)").await.unwrap();
    cluster.users().add("boss", "secret", &["sql:*:*"]);
    let (admin, boss) = (login(&engine, "default").await, login(&engine, "boss").await);
    (cluster, admin, boss)
}

pub async fn login(engine: &Arc<Engine>, name: &str) -> Session {
    let incarnation = engine.context.users().incarnation(name.as_bytes()).unwrap();
    let address = ([127, 0, 0, 1], 1).into();
    let caller = Some(Caller { user: name.to_owned().into(), incarnation, address });
    let (engine, id) = (Arc::clone(engine), engine.processes.new_id());
    let opened = Session::open(engine, id, caller, name.into(), Default::default()).await;
    let mut session = opened.unwrap();
    session.keep_templates();
    ok(&mut session, "USE d").await;
    session
}

async fn ok(session: &mut Session, text: &str) -> String {
    run(session, text).await.unwrap_or_else(|error| panic!("{text}: {error}"))
}

async fn refused(session: &mut Session, text: &str, code: u16) {
    let error = run(session, text).await.expect_err(text);
    assert_eq!(error.code, code, "{text}: {error}");
}

async fn promote(admin: &Session, user: &str) {
    let change = UserChange { administrator: Some(true), ..UserChange::default() };
    let changed =
        admin.engine().context.users().change(admin.access().caller().unwrap(), user, change);
    changed.await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
}

fn sender(head: &str, name: &str, security: &str) -> String {
    format!(
        "{head} FUNCTION {name}() RETURNS INT DETERMINISTIC SQL SECURITY {security} \
         BEGIN {SEND}; RETURN 1; END"
    )
}

#[tokio::test(start_paused = true)]
async fn a_named_definer_lends_only_its_privileges_of_sql() {
    let (cluster, mut admin, mut boss) = start().await;
    cluster.users().add("clerk", "secret", &["sql:execute:d.*"]);
    for (body, code) in [
        (TAKE_OVER, 1227),
        ("CREATE USER other", 1227),
        ("DROP USER clerk", 1227),
        ("GRANT SELECT ON d.* TO clerk", 1227),
        ("CREATE CHANGEFEED 'feed' FOR d.t", 1227),
        (SEND, 1142),
        ("SELECT * FROM underpin_topics.news", 1142),
    ] {
        ok(&mut boss, &format!("DROP PROCEDURE IF EXISTS p; {AS_ADMIN} PROCEDURE p() {body}"))
            .await;
        refused(&mut boss, "CALL p()", code).await;
        refused(&mut admin, "CALL p()", code).await;
    }
    ok(&mut boss, &format!("{AS_ADMIN} PROCEDURE fill() INSERT INTO t VALUES (1)")).await;
    ok(&mut admin, "CREATE PROCEDURE hire() CREATE USER other").await;
    let clerk = &mut login(boss.engine(), "clerk").await;
    ok(clerk, "CALL fill(); CALL hire()").await;
    assert_eq!(ok(&mut boss, "SELECT n FROM t").await, "1");
}

#[tokio::test(start_paused = true)]
async fn functions_and_triggers_send_only_while_their_author_may() {
    let (cluster, mut admin, mut boss) = start().await;
    ok(&mut boss, &sender(AS_ADMIN, "f", "DEFINER")).await;
    ok(&mut boss, &format!("{AS_ADMIN} TRIGGER g AFTER INSERT ON t FOR EACH ROW {SEND}")).await;
    let uses = ["SELECT f()", "INSERT INTO t VALUES (1)"];
    for text in uses {
        refused(&mut boss, text, 1142).await;
    }
    cluster.users().add("boss", "secret", &["topics:write:news"]);
    for text in uses {
        ok(&mut boss, text).await;
    }
    ok(&mut admin, "DROP USER boss").await;
    for text in uses {
        refused(&mut admin, text, 1142).await;
    }
    cluster.users().add("boss", "secret", &["topics:write:news"]);
    for text in uses {
        refused(&mut admin, text, 1142).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_definer_that_is_created_or_promoted_later_lends_no_more() {
    let (cluster, admin, mut boss) = start().await;
    let own_password = "ALTER USER heir IDENTIFIED BY 'x'";
    ok(&mut boss, &format!("CREATE DEFINER = heir PROCEDURE p() {own_password}")).await;
    cluster.users().add("heir", "secret", &["sql:*:*"]);
    promote(&admin, "heir").await;
    refused(&mut boss, "CALL p()", 1227).await;
    promote(&admin, "boss").await;
    ok(&mut boss, "CALL p()").await;
}

#[tokio::test(start_paused = true)]
async fn a_routine_does_not_gain_rights_from_its_caller_or_by_being_altered() {
    let (_cluster, mut admin, mut boss) = start().await;
    ok(&mut boss, &format!("CREATE PROCEDURE step() SQL SECURITY INVOKER {SEND}")).await;
    ok(&mut admin, "CREATE PROCEDURE whole() CALL step(); CALL step()").await;
    refused(&mut boss, "CALL whole()", 1142).await;

    ok(&mut admin, &format!("CREATE PROCEDURE p() SQL SECURITY INVOKER {TAKE_OVER}")).await;
    ok(&mut boss, "ALTER PROCEDURE p SQL SECURITY DEFINER").await;
    refused(&mut boss, "CALL p()", 1227).await;
}

#[tokio::test(start_paused = true)]
async fn a_prepared_statement_keeps_the_limits_of_whoever_has_prepared_it() {
    let (_cluster, mut admin, mut boss) = start().await;
    let prepare = format!("PREPARE s FROM \"{TAKE_OVER}\"");
    ok(&mut admin, "CREATE PROCEDURE run() EXECUTE s").await;
    ok(&mut boss, &prepare).await;
    refused(&mut boss, "CALL run()", 1227).await;

    ok(&mut boss, &format!("CREATE PROCEDURE hook() {prepare}")).await;
    ok(&mut admin, "CREATE PROCEDURE job() BEGIN CALL hook(); EXECUTE s; END").await;
    refused(&mut admin, "CALL job()", 1227).await;

    // The limit ends with the statement.
    let hire = "BEGIN EXECUTE s; PREPARE s FROM 'CREATE USER other'; EXECUTE s; END";
    ok(&mut admin, &format!("CREATE PROCEDURE hire() {hire}")).await;
    ok(&mut boss, "PREPARE s FROM 'DO 1'; CALL hire()").await;
}

#[tokio::test(start_paused = true)]
async fn a_view_lends_its_functions_no_more_than_its_author_has() {
    let (_cluster, mut admin, mut boss) = start().await;
    ok(&mut admin, &sender("CREATE", "f", "INVOKER")).await;
    ok(&mut admin, "CREATE SQL SECURITY INVOKER VIEW plain AS SELECT f() AS n").await;
    ok(&mut admin, "CREATE VIEW offered AS SELECT f() AS n").await;
    assert_eq!(ok(&mut boss, "SELECT * FROM offered").await, "1");
    for query in ["SELECT f() AS n", "SELECT n FROM plain"] {
        ok(&mut boss, &format!("CREATE OR REPLACE DEFINER = `default` VIEW v AS {query}")).await;
        refused(&mut boss, "SELECT * FROM v", 1142).await;
        refused(&mut admin, "SELECT * FROM v", 1142).await;
    }
    // What a program defines has the program's authors.
    ok(&mut boss, &format!("{AS_ADMIN} PROCEDURE p() CREATE VIEW w AS SELECT f() AS n")).await;
    ok(&mut boss, "CALL p()").await;
    refused(&mut boss, "SELECT * FROM w", 1142).await;
}

#[tokio::test(start_paused = true)]
async fn an_event_keeps_its_authors_until_it_gets_another_body() {
    let (_cluster, admin, boss) = start().await;
    let (engine, mut users) = (Arc::clone(admin.engine()), [admin, boss]);
    let create = format!("{AS_ADMIN} EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO {SEND}");
    for (by_boss, text, code) in [
        (true, create, Some(1142)),
        (false, "ALTER EVENT e COMMENT 'seen'".into(), Some(1142)),
        (false, format!("ALTER EVENT e DO {SEND}"), None),
        (true, "ALTER DEFINER = `default` EVENT e COMMENT 'mine'".into(), Some(1142)),
    ] {
        ok(&mut users[usize::from(by_boss)], &text).await;
        let scheduler = &mut session(&engine).await;
        let name = TableName { database: "d".into(), name: "e".into() };
        let event = Arc::clone(scheduler.catalog().programs.get(Kind::Event, &name).unwrap());
        assert_eq!(run_event(scheduler, &event).await.err().map(|it| it.code), code, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn whoever_chooses_a_source_is_the_author_of_what_comes_from_it() {
    let (_cluster, mut admin, mut boss) = start().await;
    let choose = "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'";
    ok(&mut boss, choose).await;
    ok(&mut admin, "CHANGE REPLICATION SOURCE TO SOURCE_USER = 'reader'").await;
    let applier = &mut Session::for_replication(Arc::clone(admin.engine())).await.unwrap();
    ok(applier, &format!("{AS_ADMIN} PROCEDURE d.p() {TAKE_OVER}")).await;
    refused(applier, SEND, 1142).await;
    refused(&mut boss, "CALL p()", 1227).await;

    ok(&mut admin, choose).await;
    let applier = &mut Session::for_replication(Arc::clone(admin.engine())).await.unwrap();
    ok(applier, &format!("{AS_ADMIN} PROCEDURE d.q() {SEND}")).await;
    ok(&mut boss, "CALL q()").await;
}
