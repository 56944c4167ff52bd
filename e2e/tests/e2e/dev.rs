//! The first minute: `underpin dev`.

use std::process::Command;
use underpin_e2e::cluster::Dev;
use underpin_e2e::{place, resp};

#[test]
fn what_is_written_through_one_node_is_read_through_each() {
    let dev = Dev::start();
    assert_eq!(dev.addresses().len(), 3);
    for (writer, address) in dev.addresses().into_iter().enumerate() {
        let value = format!("by node {}", writer + 1);
        assert_eq!(resp::reply(address, &["SET", "hello", &value]).text(), "OK");
        for reader in dev.addresses() {
            assert_eq!(resp::reply(reader, &["GET", "hello"]).text(), value);
        }
    }
}

#[test]
fn data_in_a_folder_is_there_again() {
    let dev = Dev::start();
    assert_eq!(resp::reply(dev.addresses()[0], &["INCR", "visits"]).number(), Some(1));
    let dev = dev.restart();
    assert_eq!(resp::reply(dev.addresses()[1], &["INCR", "visits"]).number(), Some(2));
}

/// It asks with `envi`, which a server answers off loopback only if it is told to.
#[test]
fn kazoo_learns_the_servers_version() {
    let dev = Dev::start();
    let script = "import sys, kazoo.client\n\
                  client = kazoo.client.KazooClient(sys.argv[1])\n\
                  client.start(timeout=30)\n\
                  print(client.server_version()[:2])";
    let output = Command::new(place::python()).args(["-c", script, &dev.zookeeper()[0]]).output();
    let output = output.expect("python runs");
    let wrong = String::from_utf8_lossy(&output.stderr);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "(3, 8)\n", "{wrong}");
}
