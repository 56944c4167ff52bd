//! Accounts, the catalogs about them, and the tools and applications of Debian that use them.

use std::path::PathBuf;
use underpin_e2e::cluster::Cluster;
use underpin_e2e::files::succeed;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{debian, wait};

#[test]
fn roles_hosts_and_options_hold_on_all_ports() {
    succeed(&mut SqlServers::start(1).pytest("test_accounts.py"));
}

#[test]
fn hosts_are_enforced_unless_the_setting_says_otherwise() {
    let (enforce, ignore) = ("# the default", "account_hosts = \"ignore\"");
    let mut nodes = SqlServers::start_with(1, &format!("[sql]\n{enforce}\n"));
    let config = nodes.servers.home(0).join("underpin.toml");
    let restart = |nodes: &mut SqlServers, from: &str, to: &str| {
        let text = std::fs::read_to_string(&config).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(&config, text.replace(from, to)).unwrap();
        nodes.servers.kill(0);
        Cluster::start(&mut nodes.servers, 0);
        let serves = || nodes.try_query(0, "SELECT 1").ok();
        wait::until("SQL", wait::READY, serves);
    };
    let runs = |nodes: &SqlServers, user: &str, statement: &str| {
        let mut client = nodes.client("mariadb");
        client.args(["--no-defaults", "-h127.0.0.1", &format!("-P{}", nodes.ports.start)]);
        client.args(["-u", user, "-e", statement]).output().unwrap().status.success()
    };
    let logs_in = |nodes: &SqlServers, user: &str| runs(nodes, user, "DO 1");
    nodes.query(0, "CREATE USER early@'10.%'");
    restart(&mut nodes, enforce, ignore);
    let warnings =
        nodes.query(0, "CREATE USER late@'10.%'; SHOW WARNINGS; GRANT PROCESS ON *.* TO late");
    assert!(warnings.contains("is ignored"), "{warnings}");
    assert_eq!([logs_in(&nodes, "early"), logs_in(&nodes, "late")], [false, true]);
    nodes.query(0, "CREATE DATABASE own; GRANT ALL ON own.* TO late");
    assert!(runs(&nodes, "late", "CREATE PROCEDURE own.p() SELECT 1"));
    restart(&mut nodes, ignore, enforce);
    assert!(!logs_in(&nodes, "late"));
    assert_eq!(nodes.query(0, "CALL own.p()"), "1\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_phpmyadmin_the_exporter_and_pt_show_grants_work() {
    let packages = unpacked();
    succeed(SqlServers::start(1).pytest("test_tools.py").env("UNDERPIN_DEBIAN", packages));
}

#[test]
#[ignore = "deep tier"]
fn deep_roundcube_powerdns_and_bacula_install_and_work() {
    let packages = unpacked();
    succeed(SqlServers::start(1).pytest("test_applications.py").env("UNDERPIN_DEBIAN", packages));
}

/// The folder with the packages of `applications/packages.txt`.
fn unpacked() -> PathBuf {
    let packages = include_str!("../../sql/applications/packages.txt").lines();
    debian::unpacked("sql-applications", &Vec::from_iter(packages))
}
