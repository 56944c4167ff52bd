//! Files with boto3, awscli and rclone. The clients are in `e2e/files`.

mod faults;

use std::process::Command;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::{self, Folder};

#[test]
fn boto3_stores_objects_through_three_nodes() {
    succeed(FileServers::start(3, "").pytest("test_objects.py").args(["-k", "not tls"]));
}

#[test]
fn boto3_stores_objects_over_tls() {
    let folder = Folder::new("files-tls");
    let mut create = Command::new(place::underpin());
    succeed(create.args(["cert", "create", "node", "127.0.0.1"]).current_dir(folder.path()));
    let (certs, address) = (folder.join("certs"), format!("127.0.0.1:{}", place::ports(1)));
    let (certificate, key) = (certs.join("node.pem"), certs.join("node.key"));
    let tls = format!("[tls]\ncertificate = {certificate:?}\nkey = {key:?}\ns3 = {address:?}\n");
    let nodes = FileServers::start(1, &tls);
    let mut tests = nodes.pytest("test_objects.py");
    tests.env("UNDERPIN_S3_TLS", format!("https://{address}")).args(["-k", "tls"]);
    succeed(tests.env("AWS_CA_BUNDLE", certs.join("ca.pem")));
}

#[test]
fn wrong_requests_change_nothing_and_log_nothing() {
    let nodes = FileServers::start(1, "");
    succeed(&mut nodes.pytest("test_bodies.py"));
    let log = nodes.servers.process(0).unwrap().log();
    assert!(!log.contains("ERROR"), "{log}");
}

#[test]
fn buckets_have_versions_rules_and_permissions() {
    let nodes = FileServers::start(1, "lifecycle_interval_ms = 500\n");
    underpin_e2e::resp::ask(nodes.servers.address(0), &["ACL", "SETUSER", "ada", "on"]).unwrap();
    let (id, secret) = nodes.create_key("ada");
    succeed(nodes.pytest("test_buckets.py").env("ADA_KEY", format!("{id}:{secret}")));
}

#[test]
fn awscli_and_rclone_synchronize_a_tree() {
    succeed(&mut FileServers::start(1, "").pytest("test_tools.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_rclone_checks_ten_thousand_files() {
    let nodes = FileServers::start(3, "");
    succeed(nodes.pytest("test_tools.py::test_rclone").env("UNDERPIN_FILES", "10000"));
}
