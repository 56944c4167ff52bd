//! The packages, and the pytest plugin that the wheel has. The checks are in `e2e/package`,
//! `sdk/python/tests/testing` and `examples/shop`.

use std::path::{Path, PathBuf};
use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Adds the arguments of pytest to a command that starts Python.
fn pytest(folder: &str, mut command: Command) -> Command {
    command.args(place::PYTEST);
    command.current_dir(root().join(folder)).env("PYTHONDONTWRITEBYTECODE", "1");
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command
}

/// With the plugin from the source tree.
fn with_plugin(folder: &str) -> Command {
    let mut command = pytest(folder, Command::new(place::python()));
    command.env("PYTHONPATH", root().join("sdk/python/src")).env("UNDERPIN_BIN", place::underpin());
    command.env("PYTEST_PLUGINS", "underpin.testing.plugin");
    command
}

#[test]
fn the_shop_is_reset_between_its_tests() {
    succeed(with_plugin("examples/shop").args(["-k", "order"]));
}

#[test]
#[ignore = "deep tier"]
fn deep_the_plugin_resets_every_service_and_causes_faults() {
    succeed(&mut with_plugin("sdk/python/tests/testing"));
}

/// `UNDERPIN_STATIC_BIN` names the binary to package. Without it, this makes a release build.
#[test]
#[ignore = "deep tier"]
fn deep_the_wheel_and_the_image_serve_stock_clients() {
    let binary = std::env::var("UNDERPIN_STATIC_BIN").unwrap_or_else(|_| "--quick".into());
    succeed(Command::new(env!("CARGO")).args(["xtask", "package", &binary]).current_dir(root()));
    let mut isolated = Command::new("unshare");
    isolated.args(["--net", "--mount"]).arg(place::python());
    let runs = [(Command::new(place::python()), "test_wheel.py"), (isolated, "test_image.py")];
    for (python, file) in runs {
        succeed(pytest("e2e/package", python).arg(file).env("UNDERPIN_PACKAGES", place::target()));
    }
}
