//! `balance --check`, reloads and SIGHUP.

use super::{balance, certificate};
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::{http, wait};

#[test]
fn check_reads_the_files_that_a_configuration_names() {
    let folder = Folder::new("balance-check");
    let check = |text: &str| {
        fs::write(folder.join("lb.toml"), text).expect("a file");
        let mut command = Command::new(place::underpin());
        command.current_dir(folder.path()).args(["balance", "--check", "--config", "lb.toml"]);
        let output = command.output().expect("it runs");
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let listener = "[[http]]\nlisten = \"localhost:80\"\nservers = [\"a:1\"]\nbody_max = \"10MB\"";
    let good = format!("access_log = \"a.log\"\n{listener}\n{}", certificate(&folder));
    assert_eq!(check(&good), (true, String::new()));
    assert!(!folder.join("a.log").exists(), "a check creates nothing");
    for (text, expected) in [
        (good.replace("cert.pem", "none.pem"), "none.pem: No such file"),
        (good.replace("key.pem", "cert.pem"), "holds no private key"),
        (good.replace("a.log", "none/a.log"), "existing folder"),
        (format!("api-token-file = \"token\"\n{good}"), "cannot read token"),
        (format!("{good}\n[service.b]\ntls.ca = \"ca.pem\""), "cannot read ca.pem"),
        (good.replace("listen =", "listen\u{a0}="), "no-break"),
        (String::new(), "no listener"),
    ] {
        let (passes, said) = check(&text);
        assert!(!passes && said.contains(expected), "{text}\n{said}");
    }
}

#[test]
fn an_empty_file_is_not_applied_and_sighup_reopens_the_access_log() {
    let folder = Folder::new("balance-reload");
    let (at, log) =
        (SocketAddr::from(([127, 0, 0, 1], place::ports(1))), folder.join("access.log"));
    let config = format!(
        "access-log = {log:?}\n[service.none]\n\
         [[http]]\nlisten = \"{at}\"\nroute = [{{ service = \"none\", answer = \"pac\" }}]"
    );
    let balancer = balance(&folder, &config);
    let logs = |line: &str| {
        wait::until(line, wait::READY, || balancer.log().contains(line).then_some(()));
    };
    let serves = |path: &str| {
        http::get(at, path).expect("the port is open");
        wait::until(path, wait::READY, || {
            fs::read_to_string(&log).ok().filter(|it| it.contains(path))
        })
    };
    fs::write(folder.join("balance.toml"), "").expect("a file");
    logs("was not applied: the configuration has no listener");
    serves("/before");
    fs::write(folder.join("balance.toml"), &config).expect("a file");
    logs("has changed");
    fs::rename(&log, folder.join("access.log.1")).expect("a rotation");
    balancer.signal("HUP");
    logs("balance.toml was reloaded");
    assert!(!serves("/after").contains("/before"));
}
