//! The deployment guide and the Helm chart. The checks are in the programs of `e2e/deployment`.

use std::path::PathBuf;
use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

fn pytest(program: &str) -> Command {
    let mut command = Command::new(place::python());
    command.args(place::PYTEST).arg(program);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/deployment"));
    command.env("UNDERPIN_BIN", place::underpin()).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

/// The directory with Helm, Kubernetes and etcd from conda-forge, which the first call installs.
fn kubernetes() -> PathBuf {
    let folder = place::target().join("deep-kubernetes");
    if !folder.join("bin/helm").exists() {
        let mut install = Command::new("micromamba");
        install.args(["create", "-y", "-c", "conda-forge", "-p"]).arg(&folder);
        succeed(install.args([
            "kubernetes-helm",
            "kubernetes-server",
            "kubernetes-client",
            "etcd",
        ]));
    }
    folder.join("bin")
}

#[test]
#[ignore = "deep tier"]
fn deep_the_deployment_guide_leads_to_a_cluster_that_loses_no_write() {
    succeed(pytest("test_machines.py").arg("-s"));
}

#[test]
#[ignore = "deep tier"]
fn deep_the_helm_chart_is_installed_upgraded_and_repaired() {
    succeed(pytest("test_chart.py").env("UNDERPIN_KUBERNETES", kubernetes()));
}
