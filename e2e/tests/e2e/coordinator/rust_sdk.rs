//! The crate for participants, in MariaDB, PostgreSQL and Underpin.

use client::{Client, Command, Options};
use participant::{
    Barrier, Call, Connection, Coordinator, Dialect, Error, Inbox, Outbox, Outcome, Result, Step,
    StoreBarrier, Table, Xa, http_reply,
};
use serde_json::json;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::thread;
use underpin_e2e::cluster::Servers;
use underpin_e2e::database::Database;
use underpin_e2e::{place, wait};

pub fn check(servers: &Servers, [mariadb, postgres]: &[Database; 2]) {
    let coordinator = Coordinator::new([format!("http://{}", servers.http(0))]);
    let url = mariadb.url();
    in_sql(&mariadb.url(), &coordinator, &mut open_mysql(&url), move || open_mysql(&url));
    let url = postgres.url();
    let connect = move || postgres::Client::connect(&url, postgres::NoTls).unwrap();
    in_sql(&postgres.url(), &coordinator, &mut connect(), connect);
    in_underpin(&mut Client::new(Options::new([servers.address(0).to_string()])));
}

/// The same in MySQL, for a user who has privileges only in one database.
pub fn check_mysql(servers: &Servers, url: &str, administrator_url: &str) {
    let coordinator = Coordinator::new([format!("http://{}", servers.http(0))]);
    let own = url.to_owned();
    in_sql(url, &coordinator, &mut open_mysql(administrator_url), move || open_mysql(&own));
    let refused = Xa::default().recover(&mut open_mysql(url), &coordinator);
    assert!(matches!(refused, Err(Error::Invalid(why)) if why.contains("GRANT XA_RECOVER_ADMIN")));
}

fn open_mysql(url: &str) -> mysql::Conn {
    mysql::Conn::new(format!("{url}?prefer_socket=false").as_str()).unwrap()
}

/// `administrator` may list the prepared branches.
fn in_sql<C: Connection>(
    url: &str,
    coordinator: &Coordinator,
    administrator: &mut C,
    connect: impl Fn() -> C + Clone + Send + Sync + 'static,
) {
    let mut db = connect();
    Barrier::default().create_table(&mut db).unwrap();
    db.run("CREATE TABLE rust_effects (gid VARCHAR(99), op VARCHAR(20))").unwrap();
    the_barrier_filters_calls(&connect);
    xa_leaves_no_orphans(&connect, administrator, coordinator);
    the_inbox_sends_a_compensation(url, &mut db);
    every_mode_runs_through_the_coordinator(&mut db, coordinator, &serve(connect));
}

fn the_barrier_filters_calls<C: Connection>(connect: &(impl Fn() -> C + Sync)) {
    let (barrier, db) = (Barrier::default(), &mut connect());
    let run = |db: &mut C, gid: &str, op: &str| {
        let call = Call::new("tcc", gid, "01", op).unwrap();
        barrier.run(db, &call, |db| effect(db, &call))
    };
    let gid = &Coordinator::new_gid();
    let outcomes = ["try", "try", "cancel", "cancel"].map(|op| run(db, gid, op).unwrap());
    assert_eq!(outcomes[..], [Outcome::Applied, Outcome::Repeated].repeat(2));
    assert_eq!(effects(db, gid), "cancel try");

    // After a deadlock, as after this ROLLBACK, the work's statements must not commit by themselves.
    if db.dialect() == Dialect::MySql {
        let gid = &Coordinator::new_gid();
        let call = Call::new("tcc", gid, "01", "try").unwrap();
        let ended = barrier.run(db, &call, |db| db.run("ROLLBACK").and(effect(db, &call)));
        assert!(matches!(ended, Err(Error::Unavailable(_))), "{ended:?}");
        assert_eq!((run(db, gid, "try"), effects(db, gid)), (Ok(Outcome::Applied), "try".into()));
        assert_eq!(db.rows("SELECT @@autocommit", &[]).unwrap(), [["1"]]);
    }

    // Cancels pile up behind a try that fails.
    let gid = &Coordinator::new_gid();
    let call = Call::new("tcc", gid, "01", "try").unwrap();
    barrier.mark_started(db, &call).unwrap();

    let repeats = thread::scope(|scope| {
        let mut others = Vec::new();
        let failed = barrier.run(db, &call, |db| {
            others.extend((0..4).map(|_| scope.spawn(|| run(&mut connect(), gid, "cancel"))));
            let (mut watcher, waiting) = (connect(), waiting_inserts(db));
            wait::until("the cancels to wait", wait::READY, || {
                (watcher.rows(waiting, &[]).unwrap() == [["4"]]).then_some(())
            });
            effect(db, &call).and(Err(Error::Failure("no money".into())))
        });
        assert!(matches!(failed, Err(Error::Failure(_))));
        let outcomes = others.into_iter().map(|other| other.join().unwrap().unwrap());
        outcomes.filter(|outcome| *outcome == Outcome::Repeated).count()
    });
    assert!(matches!(run(db, gid, "try"), Err(Error::Failure(_))));
    assert_eq!((repeats, effects(db, gid)), (3, String::new()));
    assert_eq!(barrier.was_started(db, &call), Ok(true));

    assert!(matches!(barrier.query_prepared(db, gid), Err(Error::Failure(_))));
    let late = barrier.run(db, &Call::message(gid).unwrap(), |_| Ok(()));
    assert!(matches!(late, Err(Error::Failure(_))));
}

fn xa_leaves_no_orphans<C: Connection>(
    connect: &impl Fn() -> C,
    administrator: &mut C,
    coordinator: &Coordinator,
) {
    let (xa, db) = (Xa::default(), &mut connect());
    let call = |gid: &str, op| Call::new("xa", gid, "01", op).unwrap();
    let prepare = |gid: &str| {
        let call = call(gid, "action");
        xa.prepare(connect(), &call, |db| effect(db, &call))
    };
    let gid = &Coordinator::new_gid();
    assert!(xa.finish(db, &call(gid, "commit")).is_err());
    assert_eq!(xa.finish(db, &call(gid, "rollback")), Ok(()));
    assert!(matches!(prepare(gid), Err(Error::Failure(_))));

    // These branches were never registered, so only recovery can finish them.
    for (result, expected) in [(Ok(()), "action"), (Err(Error::Failure("no".into())), "")] {
        let gid = &format!("{}:'\\é", Coordinator::new_gid());
        let run = coordinator.xa(gid, |_| {
            assert_eq!([prepare(gid), prepare(gid)], [Ok(Outcome::Applied), Ok(Outcome::Repeated)]);
            assert_eq!(xa.recover(administrator, coordinator)?.undecided, [call(gid, "action")]);
            result.clone()
        });
        assert_eq!(run, result);
        let found =
            wait::until("recovery", wait::READY, || xa.recover(administrator, coordinator).ok());
        assert_eq!(
            (found.committed.len(), found.rolled_back.len()),
            (run.iter().len(), 1 - run.iter().len())
        );
        assert_eq!(effects(db, gid), expected);
    }
}

fn the_inbox_sends_a_compensation<C: Connection>(url: &str, db: &mut C) {
    let mut init = std::process::Command::new(place::underpin());
    super::succeed(init.args(["outbox", "init", "--table", "rust_outbox", "--database", url]));
    let (inbox, outbox) = (Inbox::default(), Outbox::new(Table::new("rust_outbox").unwrap()));
    inbox.create_table(db).unwrap();
    let call = Call::message(&Coordinator::new_gid()).unwrap();
    for expected in [Outcome::Applied, Outcome::Repeated] {
        let outcome = inbox.handle_or_compensate(
            db,
            call.gid(),
            |db| effect(db, &call).and(Err(Error::Failure("closed".into()))),
            |db, reason| outbox.add(db, "refund", "bob", reason).map(drop),
        );
        assert_eq!((outcome, effects(db, call.gid())), (Ok(expected), String::new()));
        let rows = db.rows("SELECT topic, payload FROM rust_outbox", &[]).unwrap();
        assert_eq!(rows, [["refund", "closed"]]);
    }
}

fn every_mode_runs_through_the_coordinator<C: Connection>(db: &mut C, to: &Coordinator, url: &str) {
    let steps = [Step { action: url.into(), compensate: url.into(), payload: json!({}) }];
    let to = to.clone().with_option("branch_headers", json!({"x-token": "t 密"}));
    let gids = [(); 4].map(|()| Coordinator::new_gid());
    to.saga(&gids[0], &steps).unwrap();
    to.tcc(&gids[1], |branches| branches.tcc(url, url, url, &json!({}))).unwrap();
    to.xa(&gids[2], |branches| branches.xa(url, &json!({}))).unwrap();
    let local = |call: &Call| Barrier::default().run(db, call, |db| effect(db, call));
    to.message(&gids[3], &steps, url, local).unwrap();
    for (gid, expected) in gids.iter().zip(["action", "confirm try", "action", "action msg"]) {
        wait::until(gid, wait::READY, || to.status(gid).unwrap().filter(|is| is == "succeed"));
        assert_eq!(effects(db, gid), expected);
    }
}

fn in_underpin(client: &mut Client) {
    client.call(&Command::write(["SET", "bob", "30"])).unwrap();
    let barrier = StoreBarrier::default();
    let mut run = |gid, op| {
        barrier.run(client, &Call::new("saga", gid, "01", op).unwrap(), |txn| {
            if txn.get("bob")?.as_deref() != Some(b"30") {
                return Err(Error::Failure("no money".into()));
            }
            txn.write(Command::write(["DECRBY", "bob", "30"]));
            Ok(())
        })
    };
    assert_eq!(run("a", "compensate"), Ok(Outcome::NothingToUndo));
    assert!(matches!(run("a", "action"), Err(Error::Failure(_))));
    assert_eq!(
        [run("b", "action"), run("b", "action")],
        [Ok(Outcome::Applied), Ok(Outcome::Repeated)]
    );
    assert_eq!(run("c", "action"), Err(Error::Failure("no money".into())));
    assert_eq!(run("c", "compensate"), Ok(Outcome::NothingToUndo));
    assert!(matches!(barrier.query_prepared(client, "d"), Err(Error::Failure(_))));
}

/// A participant that records each operation as an effect. It returns its URL.
fn serve<C: Connection>(connect: impl Fn() -> C + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/branch", listener.local_addr().unwrap());
    let missing = |name| Err(Error::Failure(format!("the call has no {name}")));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let lines = reader.by_ref().lines().map_while(|line| line.ok());
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let words: Vec<&str> =
                head.iter().take(1).flat_map(|l| l.split([' ', '?', '&'])).collect();
            let parameter =
                |name: &str| words.iter().find_map(|w| w.strip_prefix(&format!("{name}=")));
            let Ok(call) = Call::from_query(parameter) else { continue };
            let has = |name, end| parameter(name).is_some_and(|value| value.ends_with(end));
            let result = match (call.trans_type(), call.op()) {
                _ if !head.iter().any(|line| line == "x-token: t 密") => missing("x-token"),
                ("tcc", "try") | ("xa", "action") if !has("dtm", "dtmsvr") => missing("dtm"),
                ("xa", "action") if !has("phase2_url", "branch") => missing("phase2_url"),
                ("xa", "action") => {
                    Xa::default().prepare(connect(), &call, |db| effect(db, &call)).map(drop)
                }
                ("xa", _) => Xa::default().finish(&mut connect(), &call),
                _ => {
                    Barrier::default().run(&mut connect(), &call, |db| effect(db, &call)).map(drop)
                }
            };
            let (status, body) = http_reply(&result);
            let length = body.len();
            let head =
                format!("HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {length}");
            drop(write!(&stream, "{head}\r\n\r\n{body}"));
            // Reading to the end keeps the close from resetting the connection.
            drop(reader.read_to_end(&mut Vec::new()));
        }
    });
    url
}

fn waiting_inserts(db: &impl Connection) -> &'static str {
    match db.dialect() {
        Dialect::MySql => {
            "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'INSERT%'"
        }
        Dialect::Postgres => "SELECT COUNT(*) FROM pg_locks WHERE NOT granted",
    }
}

fn effect(db: &mut impl Connection, call: &Call) -> Result<()> {
    db.change("INSERT INTO rust_effects VALUES (?, ?)", &[call.gid(), call.op()]).map(drop)
}

fn effects(db: &mut impl Connection, gid: &str) -> String {
    db.rows("SELECT op FROM rust_effects WHERE gid = ? ORDER BY op", &[gid])
        .unwrap()
        .concat()
        .join(" ")
}
