//! SQL with real clients and applications. Their code is in `e2e/sql`.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::files::succeed;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{debian, wait};

const LONG: Duration = Duration::from_secs(300);

#[test]
fn pymysql_and_the_shell_connect_query_and_obey_privileges() {
    let cases = [
        "test_a_definition_is_seen_on_every_node_at_once",
        "test_several_statements_stop_at_the_first_error",
        "test_a_user_has_only_what_was_granted",
        "test_the_port_with_tls_requires_it",
        "test_a_closed_connection_frees_its_locks",
        "test_the_shell_keeps_its_session_between_statements",
        "test_a_foreign_keys_error_names_only_tables_that_the_user_sees",
        "test_a_cascade_does_not_show_the_duplicate_in_a_hidden_table",
        "test_a_view_uses_its_tables_with_the_privileges_of_its_definer",
    ];
    succeed(SqlServers::start(3).pytest("test_server.py").args(["-k", &cases.join(" or ")]));
}

#[test]
fn statements_are_refused_for_a_mysql_replica_only_once_there_is_one() {
    succeed(&mut SqlServers::start(2).pytest("test_followed.py"));
}

#[test]
fn some_scripts_get_the_recorded_answers_of_mysql() {
    let [first, rest @ ..] = [
        "values",
        "functions",
        "transactions",
        "languages",
        "migrations",
        "sys",
        "skipped_ids",
        "iso_dates",
        "json_numbers",
        "refused_forms",
    ]
    .map(|name| format!("test_server.py::test_a_script_is_answered_as_by_mysql[{name}]"));
    succeed(SqlServers::start(1).pytest(&first).args(rest));
}

#[test]
#[ignore = "deep tier"]
fn deep_pymysql_and_the_command_line_clients_work_on_three_nodes() {
    let nodes = SqlServers::start(3);
    succeed(nodes.pytest("test_server.py").args(["test_statistics.py", "-k", "not test_deep_"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_samples_are_near_the_truth_and_digests_are_bounded() {
    succeed(SqlServers::start(1).pytest("test_statistics.py").args(["-k", "test_deep_"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_digests_warn_of_a_dead_node() {
    let mut nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE d");
    nodes.servers.kill(2);
    let read = "DO (SELECT COUNT(*) FROM performance_schema.events_statements_summary_by_digest);
        SHOW WARNINGS";
    let warnings = wait::until("an answer", LONG, || nodes.try_query(0, read).ok());
    assert!(warnings.contains("its statements are missing"), "{warnings}");
}

#[test]
#[ignore = "deep tier"]
fn deep_the_shell_loads_dumps_and_scripts() {
    succeed(&mut SqlServers::start(1).pytest("test_shell.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_alembic_knex_and_sequelize_migrate_and_query() {
    let nodes = SqlServers::start(1);
    succeed(&mut nodes.pytest("test_alembic.py"));
    succeed(nodes.client("node").arg("node_clients.cjs"));
}

#[test]
fn the_tab_shows_tables_and_runs_statements() {
    let nodes = SqlServers::start(1);
    let page = format!("http://{}", nodes.servers.http(0));
    succeed(nodes.client(place::python()).args(["../browser/sql.py", &page]));
}

#[test]
fn a_restored_backup_has_the_tables_and_goes_on_counting() {
    let nodes = SqlServers::start(1);
    nodes.query(
        0,
        "CREATE DATABASE d; USE d;
         CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a TEXT, UNIQUE (a(5)));
         CREATE VIEW v AS SELECT * FROM t;
         INSERT INTO t (a) VALUES ('one'), ('two');
         XA START 'x'; UPDATE t SET a = 'three' WHERE id = 2; XA END 'x'; XA PREPARE 'x'",
    );
    let backup = nodes.servers.home(0).join("sql.backup");
    let backup = backup.to_str().unwrap();
    nodes.servers.tell(0, &["backup", backup, "--without-tree"]);
    let restored = SqlServers::start(1);
    restored.query(0, "SHOW DATABASES; SELECT @@version_comment");
    restored.servers.tell(0, &["restore", backup, "--without-tree"]);
    wait::until("the restored table", LONG, || restored.try_query(0, "SELECT * FROM d.t").ok());
    assert!(
        restored.try_query(0, "SELECT * FROM d.t FOR UPDATE NOWAIT").unwrap_err().contains("3572")
    );
    restored.query(0, "XA COMMIT 'x'");
    let read =
        "INSERT INTO d.t (a) VALUES ('four'); SELECT a FROM d.v ORDER BY id; CHECK TABLE d.t";
    assert_eq!(restored.query(0, read), "one\nthree\nfour\nd.t\tcheck\tstatus\tOK\n");
    assert!(
        restored.try_query(0, "INSERT INTO d.t (a) VALUES ('ONE')").unwrap_err().contains("1062")
    );
}

#[test]
#[ignore = "deep tier"]
fn deep_transfers_and_index_builds_survive_killed_nodes_and_splits() {
    let (mut nodes, folder) = (SqlServers::start(3), Folder::new("bank"));
    let mut bank = nodes.client(place::python());
    let mut bank = Process::start_reading(bank.arg("bank.py"), &folder.join("log"), Stdio::piped());
    let progress = |bank: &mut Process| {
        let lines = bank.out().lines().count();
        wait::until("more transfers", LONG, || {
            assert!(bank.ended().is_none(), "{}", bank.log());
            (bank.out().lines().count() >= lines + 2).then_some(())
        });
    };
    for (round, node) in [0, 1, 2, 0, 1, 2].into_iter().enumerate() {
        progress(&mut bank);
        nodes.split_sql_shard(node, round);
        nodes.servers.kill(node);
        progress(&mut bank);
        Cluster::start(&mut nodes.servers, node);
        cluster::ready(&nodes.servers);
    }
    nodes.servers.kill_all();
    (0..3).for_each(|node| Cluster::start(&mut nodes.servers, node));
    progress(&mut bank);
    wait::until("all splits", LONG, || (nodes.sql_shards(0).len() == 7).then_some(()));
    progress(&mut bank);
    bank.end_input();
    assert!(bank.wait(LONG).success(), "{}", bank.log());
    println!("{}", bank.out().lines().last().unwrap_or_default());
}

#[test]
#[ignore = "deep tier"]
fn deep_django_migrates_and_serves_its_admin_site() {
    succeed(&mut SqlServers::start(1).pytest("test_django.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_prepared_branch_keeps_its_locks_while_nodes_are_killed() {
    let mut nodes = SqlServers::start(3);
    nodes.query(
        0,
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, a INT, UNIQUE (a));
         XA START 'x'; INSERT INTO d.t VALUES (1, 7); XA END 'x'; XA PREPARE 'x'",
    );
    let check = |nodes: &SqlServers, node: usize| {
        let listed = wait::until("SQL", LONG, || nodes.try_query(node, "XA RECOVER").ok());
        assert_eq!(listed, "1\t1\t0\tx\n");
        let competing = "SET innodb_lock_wait_timeout = 1; INSERT INTO d.t VALUES (2, 7)";
        let waited =
            || nodes.try_query(node, competing).unwrap_err().contains("1205").then_some(());
        wait::until("a lock wait", LONG, waited);
    };
    for node in 0..3 {
        nodes.servers.kill(node);
        check(&nodes, (node + 1) % 3);
        Cluster::start(&mut nodes.servers, node);
        cluster::ready(&nodes.servers);
    }
    nodes.servers.kill_all();
    (0..3).for_each(|node| Cluster::start(&mut nodes.servers, node));
    check(&nodes, 2);
    let committed = nodes.query(2, "XA COMMIT 'x'; XA RECOVER; SELECT * FROM d.t FOR UPDATE");
    assert_eq!(committed, "1\t7\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_mysqlclient_and_connector_python_write_and_read() {
    let drivers = python_drivers();
    succeed(SqlServers::start(1).pytest("test_drivers.py").env("PYTHONPATH", drivers));
}

#[test]
#[ignore = "deep tier"]
fn deep_djangos_own_tests_pass() {
    let (drivers, source) = (python_drivers(), place::target().join("django-5.2.20"));
    if !source.exists() {
        let words = ["-m", "pip", "download", "--no-deps", "--no-binary=django", "django==5.2.20"];
        succeed(Command::new(place::python()).args(words).current_dir(place::target()));
        let words = ["xf", "django-5.2.20.tar.gz"];
        succeed(Command::new("tar").args(words).current_dir(place::target()));
    }
    let folders = [("PYTHONPATH", drivers), ("UNDERPIN_DJANGO", source)];
    succeed(SqlServers::start(1).pytest("test_django_suite.py").envs(folders));
}

#[test]
#[ignore = "deep tier"]
fn deep_typeorm_migrates_and_queries() {
    let folder = place::target().join("deep-typeorm");
    if !folder.join("node_modules/typeorm").exists() {
        let words = ["install", "--no-audit", "typeorm@1.1.4", "mysql2@3", "--prefix"];
        succeed(Command::new("npm").args(words).arg(&folder));
    }
    let (nodes, modules) = (SqlServers::start(1), folder.join("node_modules"));
    succeed(nodes.client("node").arg("typeorm.cjs").env("NODE_PATH", modules));
}

/// It needs Debian's packages php-cli and php-mysql.
#[test]
#[ignore = "deep tier"]
fn deep_wordpress_installs_and_publishes() {
    let folder = debian::unpacked("wordpress", &["wordpress", "wordpress-theme-twentytwentythree"]);
    succeed(SqlServers::start(1).pytest("test_wordpress.py").env("UNDERPIN_WORDPRESS", folder));
}

#[test]
#[ignore = "deep tier"]
fn deep_airflow_runs_all_its_migrations_and_a_dag() {
    let folder = place::target().join("deep-airflow");
    if !folder.join("bin/airflow").exists() {
        succeed(Command::new(place::python()).args(["-m", "venv"]).arg(&folder));
        let packages = ["apache-airflow-core==3.4.1", "aiomysql", "mysqlclient==2.3.2"];
        succeed(Command::new(folder.join("bin/pip")).arg("install").args(packages));
    }
    succeed(SqlServers::start(1).pytest("test_airflow.py").env("UNDERPIN_AIRFLOW", folder));
}

/// It needs Debian's package sysbench.
#[test]
#[ignore = "deep tier"]
fn deep_sysbench_runs_its_workloads() {
    let nodes = SqlServers::start(3);
    nodes.query(0, "CREATE DATABASE sbtest");
    let ports = Vec::from_iter(nodes.ports.clone().map(|port| port.to_string())).join(",");
    let sysbench = |workload: &str, verb: &str| {
        let address =
            ["--mysql-host=127.0.0.1", &format!("--mysql-port={ports}"), "--mysql-user=root"];
        let size = ["--table-size=2000", "--threads=4", "--events=100", "--time=0"];
        succeed(Command::new("sysbench").arg(workload).args(address).args(size).arg(verb));
    };
    sysbench("oltp_read_write", "prepare");
    for workload in ["oltp_point_select", "oltp_read_write", "oltp_update_index", "oltp_insert"] {
        sysbench(workload, "run");
    }
    let checked = nodes.query(0, "SELECT COUNT(*) FROM sbtest.sbtest1; CHECK TABLE sbtest.sbtest1");
    assert_eq!(checked, "2100\nsbtest.sbtest1\tcheck\tstatus\tOK\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_mysqls_own_clients_dump_and_load() {
    let nodes = SqlServers::start(1);
    let dump = "test_server.py::test_a_dump_loads_and_dumps_the_same";
    succeed(nodes.pytest(dump).env("UNDERPIN_MYSQL_BIN", mysql_programs()));
}

/// Building mysqlclient needs Debian's packages libmariadb-dev and pkg-config.
fn python_drivers() -> PathBuf {
    let folder = place::target().join("deep-mysql-drivers");
    if !folder.join("MySQLdb").exists() {
        let packages = ["mysqlclient==2.3.2", "mysql-connector-python==26.10.0"];
        let mut pip = Command::new(place::python());
        succeed(pip.args(["-m", "pip", "install", "--target"]).arg(&folder).args(packages));
    }
    folder
}

fn mysql_programs() -> PathBuf {
    let folder = place::target().join("deep-mysql-client");
    if !folder.join("bin/mysqldump").exists() {
        let words = ["create", "-y", "-c", "conda-forge", "mysql-client=8.4", "-p"];
        succeed(Command::new("micromamba").args(words).arg(&folder));
    }
    folder.join("bin")
}
