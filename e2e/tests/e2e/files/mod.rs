//! Files with boto3, awscli and rclone. The clients are in `e2e/files`.

mod faults;
mod features;
mod growth;
mod mount;
mod operations;
mod scale;

use std::process::Command;
use underpin_e2e::files::{FileServers, succeed};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::wait;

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
#[ignore = "deep tier"]
fn deep_wrong_requests_change_nothing_and_log_nothing() {
    let nodes = FileServers::start(1, "");
    succeed(&mut nodes.pytest("test_bodies.py"));
    let log = nodes.servers.process(0).unwrap().log();
    assert!(!log.contains("ERROR"), "{log}");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_wrong_signature_is_audited() {
    let nodes = FileServers::start(1, "[audit]\nfile = 'audit.log'\n");
    // Starting the node has sent a wrong signature for a key of `default`.
    wait::until("the audit log", wait::READY, || {
        let audit = std::fs::read_to_string(nodes.servers.home(0).join("audit.log")).ok()?;
        audit.lines().find(|it| it.contains("\"auth\"") && it.contains("\"default\"")).map(drop)
    });
}

#[test]
fn buckets_have_versions_rules_and_permissions() {
    let nodes = FileServers::start(1, "lifecycle_interval_ms = 500\n");
    underpin_e2e::resp::ask_patiently(nodes.servers.address(0), &["ACL", "SETUSER", "ada", "on"]);
    let (id, secret) = nodes.create_key("ada");
    succeed(nodes.pytest("test_buckets.py").env("ADA_KEY", format!("{id}:{secret}")));
}

#[test]
#[ignore = "deep tier"]
fn deep_versions_keep_their_order_and_no_part_of_a_request_is_dropped() {
    succeed(FileServers::start(1, "").pytest("test_documents.py").arg("test_headers.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_quota_holds_on_every_route_that_writes() {
    let nodes = FileServers::start(3, "");
    let rules = ["ACL", "SETUSER", "tenant", "on", ">secret", "+info", "%S~files:*:test-*"];
    underpin_e2e::resp::ask_patiently(nodes.servers.address(0), &rules);
    let (id, secret) = nodes.create_key("tenant");
    succeed(nodes.pytest("test_quotas.py").env("TENANT_KEY", format!("{id}:{secret}")));
}

#[test]
fn encryption_storage_classes_and_lifecycle_rules_are_read_back() {
    let settings = "disk_encryption = 'aes256'\nlifecycle_interval_ms = 500\n";
    succeed(&mut FileServers::start(1, settings).pytest("test_labels.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_opentofu_manages_a_bucket_and_keeps_its_state_in_another() {
    let tofu = underpin_e2e::files::tofu();
    let nodes = FileServers::start(1, "disk_encryption = 'aes256'\n");
    succeed(nodes.pytest("test_tofu.py").env("UNDERPIN_TOFU", tofu));
}

#[test]
#[ignore = "deep tier"]
fn deep_rclone_synchronizes_a_tree() {
    succeed(&mut FileServers::start(1, "").pytest("test_tools.py::test_rclone"));
}

#[test]
#[ignore = "deep tier"]
fn deep_awscli_synchronizes_a_tree() {
    succeed(&mut FileServers::start(1, "").pytest("test_tools.py::test_awscli"));
}

#[test]
#[ignore = "deep tier"]
fn deep_programs_use_a_mounted_bucket() {
    if std::fs::File::open("/dev/fuse").is_err() {
        return println!("skipped: this machine has no FUSE");
    }
    succeed(FileServers::start(1, "").pytest("test_mount.py").arg("test_mount_locks.py"));
}

#[test]
#[ignore = "deep tier"]
fn deep_the_tab_uploads_browses_and_downloads() {
    succeed(FileServers::start(1, "").pytest("test_tab.py").env("PYTHONPATH", "../browser"));
}

#[test]
#[ignore = "deep tier"]
fn deep_random_requests_get_the_same_answers_as_from_minio() {
    let minio = underpin_e2e::files::minio();
    let programs = [("UNDERPIN_MC", minio.with_file_name("mc")), ("UNDERPIN_MINIO", minio)];
    succeed(FileServers::start(1, "").pytest("test_minio.py").envs(programs));
}
