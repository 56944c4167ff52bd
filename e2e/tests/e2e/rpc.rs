//! The RPC API with grpcio, grpc-js and thriftpy2, and the Python package.

use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::cluster::{self, Cluster};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::rpc::RpcServers;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Runs a client program. It finds the nodes in its environment, with the leader first, and it may
/// kill the leader.
fn run(nodes: &RpcServers, command: &mut Command) {
    let leader = cluster::leader(&nodes.servers);
    let list = |addresses: &[SocketAddr]| {
        let mut addresses: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        addresses.rotate_left(leader);
        addresses.join(",")
    };
    command
        .env("UNDERPIN_GRPC", list(&nodes.grpc))
        .env("UNDERPIN_THRIFT", list(&nodes.thrift))
        .env("UNDERPIN_REDIS", list(&nodes.servers.addresses()))
        .env("UNDERPIN_HTTP", nodes.servers.http(leader).to_string())
        .env("UNDERPIN_LEADER_PID", nodes.servers.process(leader).unwrap().id().to_string());
    succeed(command);
}

fn succeed(command: &mut Command) {
    underpin_e2e::files::succeed(command.current_dir(ROOT));
}

fn pytest(tests: &str) -> Command {
    let mut command = Command::new(place::python());
    command.args(place::PYTEST).arg(tests);
    command.env("PYTHONPATH", format!("{ROOT}/sdk/python/src"));
    command
}

#[test]
fn grpcio_uses_every_call_while_the_leader_is_killed() {
    run(&RpcServers::start(3), &mut pytest("e2e/rpc/test_every_call.py::test_grpcio"));
}

#[test]
fn thriftpy2_uses_every_call_while_the_leader_is_killed() {
    run(&RpcServers::start(3), &mut pytest("e2e/rpc/test_every_call.py::test_thriftpy2"));
}

#[test]
fn grpc_js_uses_every_call_while_the_leader_is_killed() {
    run(&RpcServers::start(3), Command::new("node").arg("e2e/rpc/every_call.cjs"));
}

#[test]
fn a_node_without_a_majority_is_unhealthy_and_unavailable() {
    let mut nodes = RpcServers::start(3);
    (1..3).for_each(|node| nodes.servers.kill(node));
    let mut test = pytest("e2e/rpc/test_every_call.py::test_a_node_without_a_majority");
    succeed(test.env("UNDERPIN_GRPC", nodes.grpc[0].to_string()));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_stopping_node_announces_it_and_finishes_its_calls() {
    let nodes = RpcServers::start_with(3, "[limits]\ndrain_s = 3600\n");
    run(&nodes, &mut pytest("e2e/rpc/test_stop.py"));
}

#[test]
fn the_listeners_handle_users_tls_retries_and_bad_input() {
    let folder = Folder::new("rpc-tls");
    let mut create = Command::new(place::underpin());
    create.args(["cert", "create", "node", "127.0.0.1"]).current_dir(folder.path());
    assert!(create.output().unwrap().status.success());
    let (certs, port) = (folder.join("certs"), place::ports(2));
    let settings = format!(
        "[tls]\ncertificate = {:?}\nkey = {:?}\n\
         grpc = \"127.0.0.1:{port}\"\nthrift = \"127.0.0.1:{}\"\n",
        certs.join("node.pem"),
        certs.join("node.key"),
        port + 1
    );
    let mut tests = pytest("e2e/rpc/test_listeners.py");
    tests.env("UNDERPIN_CA", certs.join("ca.pem")).env("UNDERPIN_TLS_PORT", port.to_string());
    run(&RpcServers::start_with(1, &settings), &mut tests);
}

#[test]
fn the_python_package_passes_its_tests() {
    run(&RpcServers::start(3), &mut pytest("sdk/python/tests/rpc"));
}

#[test]
#[ignore = "deep tier: cargo xtask deep"]
fn deep_the_python_package_installs_from_a_wheel_and_from_git() {
    let (folder, nodes) = (Folder::new("python-package"), RpcServers::start(1));
    let wheels = folder.join("wheels");
    let build = ["-m", "pip", "wheel", "--quiet", "--no-deps", "./sdk/python", "--wheel-dir"];
    succeed(Command::new(place::python()).args(build).arg(&wheels));
    let wheel = std::fs::read_dir(wheels).unwrap().next().unwrap().unwrap().path();
    let root = std::fs::canonicalize(ROOT).unwrap();
    let git = format!("git+file://{}#subdirectory=sdk/python", root.display()).replace(' ', "%20");
    for (name, source) in [("wheel", wheel.display().to_string()), ("git", git)] {
        let environment = folder.join(name);
        succeed(Command::new("python3").args(["-m", "venv"]).arg(&environment));
        succeed(Command::new(environment.join("bin/pip")).args(["install", "--quiet", &source]));
        let program = "import os, underpin, underpin.aio\n\
                       assert underpin.Client(os.environ['UNDERPIN_GRPC']).counter('n').add() > 0";
        run(&nodes, Command::new(environment.join("bin/python")).args(["-c", program]));
    }
}
