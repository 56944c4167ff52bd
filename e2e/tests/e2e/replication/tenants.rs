//! Applications move in one after the other, with their accounts, while the earlier ones go on.

use super::READ_ONLY;
use super::migration::command;
use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const TWO: &str = "CREATE DATABASE two;\nCREATE TABLE two.t (n INT PRIMARY KEY, b LONGBLOB)";
const ONE: &str = "CREATE DATABASE one;\nCREATE TABLE one.t (n INT AUTO_INCREMENT PRIMARY KEY)";
const DENIED: u16 = 1045;

pub fn login(server: SocketAddr, user: &str, password: &str) -> Result<Client, u16> {
    let options = OptsBuilder::new().ip_or_hostname(Some("127.0.0.1")).tcp_port(server.port());
    match Conn::new(options.user(Some(user)).pass(Some(password)).prefer_socket(false)) {
        Ok(conn) => Ok(Client(conn)),
        Err(mysql::Error::MySqlError(error)) => Err(error.code),
        Err(other) => panic!("{user}: {other}"),
    }
}

/// Runs an import until it follows, and returns what it has said.
fn follow(underpin: &Underpin, source: SocketAddr, flags: &[&str]) -> String {
    follow_url(underpin, &format!("mysql://root@{source}"), flags)
}

pub fn follow_url(underpin: &Underpin, url: &str, flags: &[&str]) -> String {
    let (folder, mut import) = (Folder::new("import"), Command::new(place::underpin()));
    import.args(["import", url, "--follow"]).args(flags);
    import.args(["--endpoint", &underpin.nodes.servers.address(0).to_string()]);
    let mut import = Process::start(&mut import, &folder.join("log"));
    wait::until("the import to follow", PATIENCE, || {
        assert!(import.ended().is_none(), "{}", import.log());
        import.log().contains("following;").then_some(())
    });
    import.log() + &std::fs::read_to_string(folder.join("log.out")).unwrap()
}

/// Runs `work` while a client writes to the database `one`, and fails if that gets an error.
fn while_one_writes(mut writer: Client, work: impl FnOnce()) {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(SeqCst) {
                writer.run("BEGIN;\nINSERT INTO one.t VALUES ()");
                std::thread::sleep(std::time::Duration::from_millis(50));
                writer.run("COMMIT");
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_done.store(true, SeqCst);
        result.unwrap();
    });
}

fn await_rows(client: &mut Client, table: &str, count: usize) {
    let question = format!("SELECT COUNT(*) FROM {table}");
    wait::until(table, PATIENCE, || (client.value(&question) == count.to_string()).then_some(()));
}

pub fn refusal(client: &mut Client, statement: &str) -> String {
    client.0.query_drop(statement).unwrap_err().to_string()
}

#[test]
fn only_the_followed_databases_are_read_only() {
    let (origin, underpin) = (Underpin::start(1), Underpin::start(1));
    let (mut source, mut client) = (origin.client(0), underpin.client(0));
    source.run(TWO);
    source.run("CREATE EVENT two.daily ON SCHEDULE EVERY 1 DAY DO DO 1");
    client.run(ONE);
    while_one_writes(underpin.client(0), || {
        follow(&underpin, origin.addresses[0], &["--only", "two"]);
        source.run("INSERT INTO two.t (n) VALUES (1)");
        await_rows(&mut client, "two.t", 1);
        for statement in [
            "INSERT INTO two.t (n) VALUES (2)",
            "UPDATE two.t, one.t SET two.t.n = 5",
            "CREATE TABLE two.u (n INT)",
            "TRUNCATE two.t",
            "RENAME TABLE two.t TO one.u",
            "CREATE PROCEDURE two.p() DO 1",
            "ALTER DATABASE two COLLATE utf8mb4_bin",
            "DROP DATABASE two",
        ] {
            assert_eq!(client.error(statement), READ_ONLY, "{statement}");
        }
        client.run("CREATE DATABASE three;\nCREATE TABLE three.t AS SELECT * FROM two.t");
        let said = refusal(&mut client, "SWITCHOVER");
        assert!(said.contains("Stop the programs") && said.contains("PROMOTE REPLICA"), "{said}");
        client.run("PROMOTE REPLICA;\nINSERT INTO two.t (n) VALUES (2)");
        assert_eq!(client.value("SELECT status FROM information_schema.events"), "ENABLED");
        client.run("DROP DATABASE two");

        // Without a filter, all is protected but what the cluster had before.
        follow(&underpin, origin.addresses[0], &[]);
        source.run("CREATE DATABASE later;\nCREATE TABLE later.t (n INT)");
        source.run("INSERT INTO two.t (n) VALUES (3)");
        await_rows(&mut client, "two.t", 2);
        assert_eq!(client.error("INSERT INTO later.t VALUES (1)"), READ_ONLY);
        // A cluster's accounts are checked too, although they cannot be copied.
        source.run("CREATE USER app IDENTIFIED BY 'a';\nGRANT INSERT ON later.* TO app");
        let (passed, said) = command(&underpin, &["sql", "switchover"]);
        assert!(!passed && said.contains("GRANT INSERT ON `later`.* TO `app`@`%`;"), "{said}");
        client.run("CREATE USER app ACCOUNT LOCK");
        client.run("DELETE FROM three.t;\nSWITCHOVER;\nINSERT INTO later.t VALUES (1)");
    });
    assert_eq!(source.value("SELECT @@super_read_only"), "1");
}

#[test]
fn the_report_passes_views_that_can_be_copied() {
    let (origin, underpin) = (Underpin::start(1), Underpin::start(1));
    origin.client(0).run(&format!(
        "{ONE};\n{TWO};\nCREATE VIEW one.plain AS SELECT n FROM one.t;
        CREATE VIEW two.nested AS SELECT n FROM one.plain JOIN two.t USING (n)"
    ));
    let url = format!("mysql://root@{}", origin.addresses[0]);
    let (passed, said) = command(&underpin, &["import", &url, "--check"]);
    assert!(passed, "{said}");
    let (passed, said) = command(&underpin, &["import", &url, "--check", "--only", "two"]);
    assert!(!passed && said.contains("the view two.nested is not copied"), "{said}");
}

#[test]
#[ignore = "deep tier"]
fn deep_two_applications_move_from_one_mysql_with_their_accounts() {
    let mysql = MySql::start(1);
    let underpin = Underpin::start(1);
    let (mut source, mut admin, here) =
        (Client::connect(mysql.address), underpin.client(0), underpin.addresses[0]);
    source.run(&format!(
        "{ONE};\n{TWO};\nCREATE DATABASE stays;\nCREATE TABLE stays.t (n INT);
        CREATE USER one IDENTIFIED BY 'first', two@'127.0.0.%' IDENTIFIED BY 'second';
        CREATE USER both_ IDENTIFIED BY 'b', taken IDENTIFIED BY 't', other IDENTIFIED BY 'o', open;
        CREATE USER locked IDENTIFIED BY 'l' ACCOUNT LOCK;\nCREATE ROLE reading;
        CREATE PROCEDURE two.p() SELECT 7;
        GRANT ALL ON one.* TO one;\nGRANT SELECT ON one.* TO both_;\nGRANT ALL ON stays.* TO other;
        GRANT SELECT, INSERT ON `%o%`.* TO two@'127.0.0.%';\nGRANT PROCESS ON *.* TO two@'127.0.0.%';
        GRANT EXECUTE ON PROCEDURE two.p TO two@'127.0.0.%';\nGRANT SELECT ON two.t TO reading;
        GRANT reading TO both_;\nSET DEFAULT ROLE reading TO both_;
        GRANT SELECT ON two.* TO taken, open, locked"
    ));
    admin.run("CREATE USER taken IDENTIFIED BY 'mine'");
    let said = follow(&underpin, mysql.address, &["--only", "one", "--accounts"]);
    assert!(said.contains("copied 3 accounts"), "{said}");
    admin.run("DROP USER two@'127.0.0.%'");
    assert!(refusal(&mut admin, "SWITCHOVER").contains("`two`@`127.0.0.%` uses these databases"));
    admin.run("CREATE USER two@'127.0.0.%' ACCOUNT LOCK;\nSWITCHOVER;\nDROP USER two@'127.0.0.%'");
    assert_eq!(source.error("INSERT INTO one.t VALUES ()"), 3989);
    assert_eq!(login(here, "one", "wrong").err(), Some(DENIED));

    while_one_writes(login(here, "one", "first").unwrap(), || {
        let url = format!("mysql://root@{}", mysql.address);
        source.run(
            "INSERT INTO two.t VALUES (41, REPEAT('x', 17 << 20)), (42, REPEAT('y', 5000000))",
        );
        for flags in [&["--check"][..], &[]] {
            let (passed, said) =
                command(&underpin, &[&["import", &url, "--only", "two"], flags].concat());
            assert!(!passed && said.contains("two.t has the row (n=41) of 17825"), "{said}");
            assert!(!said.contains("n=42") && !said.contains("both sides"), "{said}");
            assert!(said.contains("`two`@`127.0.0.%` uses these databases; --accounts"), "{said}");
        }
        source.run("DELETE FROM two.t WHERE n = 41");
        let said = follow(&underpin, mysql.address, &["--only", "two", "--accounts"]);
        for line in ["copied 4 accounts", "PROCESS", "`taken`@`%`: an account of", "no password"] {
            assert!(said.contains(line), "{line}: {said}");
        }
        let mut two = login(here, "two", "second").unwrap();
        assert_eq!(two.error("INSERT INTO two.t (n) VALUES (1)"), READ_ONLY);

        source.run("ALTER USER taken, open ACCOUNT LOCK");

        // An open transaction holds the switchover up, and is not lost.
        let mut old = login(mysql.address, "two", "second").unwrap();
        old.run("BEGIN;\nINSERT INTO two.t (n) VALUES (1)");
        std::thread::scope(|scope| {
            let switchover = scope.spawn(|| admin.run("SWITCHOVER"));
            let waiting =
                "SELECT 1 FROM performance_schema.processlist WHERE info LIKE 'ALTER DATA%'";
            wait::until("the switchover", PATIENCE, || {
                source.run("INSERT INTO stays.t VALUES (1)");
                (switchover.is_finished() || !source.rows(waiting).is_empty()).then_some(())
            });
            old.run("COMMIT");
        });
        assert_eq!(old.error("INSERT INTO two.t (n) VALUES (2)"), 3989);
        source.run("INSERT INTO stays.t VALUES (2)");
        two.run("INSERT INTO two.t (n) VALUES (2)");
        assert_eq!(two.value("SELECT GROUP_CONCAT(n ORDER BY n) FROM two.t"), "1,2,42");
        assert_eq!(two.value("CALL two.p()"), "7");
        assert_eq!([two.error("DELETE FROM two.t"), two.error("TABLE one.t")], [1142; 2]);
    });
    login(here, "both_", "b").unwrap().run("TABLE one.t;\nSELECT n FROM two.t");
    assert_eq!(login(here, "taken", "mine").unwrap().error("SELECT n FROM two.t"), 1142);
    let refused = [("taken", "t"), ("other", "o"), ("open", ""), ("locked", "l")];
    let refused = refused.map(|(user, password)| login(here, user, password).err());
    assert_eq!(refused, [DENIED, DENIED, DENIED, 3118].map(Some));
    assert_eq!(second_passwords(here), second_passwords(mysql.address));
}

/// What each change of an account's passwords answers, and which of them log in after it.
fn second_passwords(server: SocketAddr) -> Vec<String> {
    let mut admin = Client::connect(server);
    admin.run("CREATE USER rotating");
    let changes = [
        "ALTER USER rotating IDENTIFIED BY 'a' RETAIN CURRENT PASSWORD",
        "ALTER USER rotating IDENTIFIED BY 'a'",
        "ALTER USER rotating IDENTIFIED BY 'b' RETAIN CURRENT PASSWORD",
        "ALTER USER rotating IDENTIFIED BY 'c'",
        "SET PASSWORD FOR rotating = 'd' RETAIN CURRENT PASSWORD",
        "ALTER USER rotating IDENTIFIED BY '' RETAIN CURRENT PASSWORD",
        "ALTER USER rotating DISCARD OLD PASSWORD",
        "ALTER USER rotating DISCARD OLD PASSWORD",
        "ALTER USER rotating IDENTIFIED WITH caching_sha2_password AS 'no hash'",
    ];
    let change = |(number, statement): (usize, &&str)| {
        let code = match admin.0.query_drop(statement) {
            Err(mysql::Error::MySqlError(error)) => error.code,
            done => done.map(|()| 0).unwrap(),
        };
        // An account without a password takes any here.
        let tried = ["a", "b", "c", "d"].into_iter().filter(|_| number > 0);
        let valid = String::from_iter(tried.filter(|it| login(server, "rotating", it).is_ok()));
        format!("{statement}: {code} {valid}")
    };
    changes.iter().enumerate().map(change).collect()
}

#[test]
#[ignore = "deep tier"]
fn deep_an_application_moves_from_a_shared_mariadb_with_its_account() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut admin) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "{ONE};\n{TWO};\nCREATE USER two IDENTIFIED BY 'second';\nCREATE ROLE writing;
        CREATE USER locked IDENTIFIED BY 'l' ACCOUNT LOCK;\nGRANT SELECT ON two.* TO two, locked;
        GRANT ALL ON two.* TO writing;\nGRANT writing TO two;\nSET DEFAULT ROLE writing FOR two"
    ));
    let said = follow(&underpin, maria.address, &["--only", "two", "--accounts"]);
    assert!(said.contains("copied 3 accounts") && said.contains("8.0.22"), "{said}");
    assert!(refusal(&mut admin, "SWITCHOVER").contains("locking their accounts"));
    source.run("INSERT INTO two.t (n) VALUES (1)");
    assert_eq!(text(&admin.rows("COMPARE WITH REPLICATION SOURCE")[0][3]), "same");
    admin.run("PROMOTE REPLICA");
    let here = underpin.addresses[0];
    assert_eq!(login(here, "two", "wrong").err(), Some(DENIED));
    assert_eq!(login(here, "locked", "l").err(), Some(3118));
    let mut two = login(here, "two", "second").unwrap();
    two.run("INSERT INTO two.t (n) VALUES (2)");
    assert_eq!(two.value("SELECT COUNT(*) FROM two.t"), "2");
    source.run("INSERT INTO one.t VALUES ()");
}
