//! SQL's privileges, compared with those of MySQL 8.4. The matrix is in `e2e/sql/privileges`.

use std::net::TcpStream;
use std::time::Duration;
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{place, wait};

fn compare(mysql_port: Option<u16>) {
    let nodes = SqlServers::start(1);
    let ports = [nodes.ports.start].into_iter().chain(mysql_port).map(|port| port.to_string());
    succeed(nodes.client(place::python()).arg("privileges/compare.py").args(ports));
}

#[test]
fn some_grants_get_the_recorded_answers_of_mysql() {
    compare(None);
}

#[test]
#[ignore = "deep tier"]
fn deep_all_grants_get_the_answers_of_mysql() {
    let mysql = MySql::start(1);
    let connect = || TcpStream::connect(mysql.address).ok();
    wait::until("MySQL to listen", Duration::from_secs(300), connect);
    compare(Some(mysql.address.port()));
}

#[test]
fn rules_that_an_earlier_release_has_stored_keep_their_meaning() {
    let nodes = SqlServers::start(1);
    nodes.query(0, "CREATE DATABASE d; CREATE TABLE d.t (a INT); CREATE VIEW d.v AS TABLE d.t");
    for (user, rule) in [("reader", "%S~sql:select:d.*"), ("everything", "%S~sql:*")] {
        nodes.servers.tell(0, &["user", "set", user, "on", "nopass", rule]);
    }
    let run = |user: &str, statement: &str| {
        let mut client = nodes.client("mariadb");
        client.args(["--no-defaults", "-h127.0.0.1", &format!("-P{}", nodes.ports.start)]);
        let output = client.args(["-u", user, "-Ne", statement]).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let check = |user: &str, is_allowed: bool| {
        wait::until("the user", wait::READY, || run(user, "TABLE d.t").is_empty().then_some(()));
        for statement in ["TABLE d.t FOR UPDATE", "SHOW CREATE VIEW d.v", "EXPLAIN TABLE d.v"] {
            let answer = run(user, statement);
            assert_eq!(!answer.contains("ERROR"), is_allowed, "{user}: {statement}: {answer}");
        }
        let definition = run(user, "SELECT view_definition FROM information_schema.views");
        assert_eq!(definition.contains("SELECT"), is_allowed, "{user}: {definition}");
    };
    check("everything", true);
    check("reader", true);
    nodes.query(0, "GRANT INSERT ON d.t TO reader");
    check("reader", true);
    nodes.query(0, "REVOKE ALL ON *.* FROM reader; GRANT SELECT ON d.* TO reader");
    check("reader", false);
    // The alias belongs to the derived table, which MySQL would refuse with another error.
    let inner = run("reader", "SELECT 1 FROM (SELECT a FROM d.t) x FOR UPDATE OF t");
    assert!(inner.contains("ERROR"), "{inner}");
}
