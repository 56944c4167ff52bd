//! Generated statements on Underpin and MySQL 8.4. The generator is in `e2e/mysql_differential`.

use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::Duration;
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

/// `SQL_STATEMENTS` sets how many statements are sent.
#[test]
#[ignore = "deep tier"]
fn deep_generated_statements_get_the_answers_of_mysql() {
    let (folder, port) = (Folder::new("differential"), place::ports(1));
    let _mysql = start_mysql(&folder, port);
    let nodes = SqlServers::start(1);
    let mut comparison = nodes.client(place::python());
    comparison.arg("../mysql_differential/main.py");
    comparison.args([port, nodes.ports.start].map(|port| port.to_string()));
    comparison.arg(format!("--statements={}", place::number("SQL_STATEMENTS", 100_000)));
    assert!(comparison.status().unwrap().success(), "the output lists the differences");
}

/// `SQL_ROUNDS` sets how many sets of tables are made, and `SQL_STATEMENTS` how many run on each.
#[test]
#[ignore = "deep tier"]
fn deep_generated_queries_get_the_answers_of_mysql_with_every_plan_while_shards_move() {
    let (folder, port) = (Folder::new("plans"), place::ports(1));
    let _mysql = start_mysql(&folder, port);
    let nodes = SqlServers::start(3);
    let mut comparison = nodes.client(place::python());
    comparison.args(["../mysql_differential/plans.py", &port.to_string()]);
    comparison.args(nodes.ports.clone().map(|port| port.to_string()));
    // Only a scan of over 512 rows is sent to the nodes that hold them.
    comparison.arg("--rows=2500");
    comparison.arg(format!("--split-through={}", nodes.servers.address(0)));
    comparison.arg(format!("--rounds={}", place::number("SQL_ROUNDS", 8)));
    comparison.arg(format!("--statements={}", place::number("SQL_STATEMENTS", 1_000)));
    assert!(comparison.status().unwrap().success(), "the output lists the differences");
}

fn start_mysql(folder: &Folder, port: u16) -> Process {
    let installed = place::target().join("deep-mysql-8.4");
    if !installed.join("bin/mysqld").exists() {
        let words = ["create", "-y", "-c", "conda-forge", "mysql-server=8.4", "mysql-client=8.4"];
        succeed(Command::new("micromamba").args(words).arg("-p").arg(&installed));
    }
    let server = || {
        let mut command = Command::new(installed.join("bin/mysqld"));
        command.args(["--no-defaults", "--user=root", "--character-set-server=utf8mb4"]);
        command.arg("--collation-server=utf8mb4_0900_ai_ci");
        command.env("TMPDIR", folder.path());
        command.arg(format!("--datadir={}", folder.join("data").display()));
        command
    };
    succeed(server().arg("--initialize-insecure"));
    let mut command = server();
    command.args(["--bind-address=127.0.0.1", &format!("--port={port}"), "--socket=mysql.sock"]);
    command.args(["--mysqlx=OFF", "--skip-log-bin", "--innodb-flush-log-at-trx-commit=0"]);
    command.args(["--local-infile", "--default-time-zone=+00:00"]);
    let process = Process::start(&mut command, &folder.join("log"));
    let connect = || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok();
    wait::until("MySQL to listen", Duration::from_secs(300), connect);
    process
}
