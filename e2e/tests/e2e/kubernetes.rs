//! The scripts of the Kubernetes manifest, run by real processes. Each pod is a directory, and its
//! DNS name and ports become loopback ports.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::{http, wait};

const MANIFEST: &str = include_str!("../../../packaging/kubernetes/underpin.yaml");
/// A pod's processes run in its directory. The real path might need quotes, or contain `/data/`.
const ROOT: &str = "/proc/self/cwd";
const PORTS: [u16; 9] = [6379, 2181, 7400, 7480, 9092, 3306, 9000, 8081, 9190];

struct StatefulSet {
    pods: [Option<Process>; 3],
    first_port: u16,
    folder: Folder,
}

impl StatefulSet {
    fn create() -> StatefulSet {
        let (first_port, folder) =
            (place::ports(3 * PORTS.len() as u16), Folder::new("kubernetes"));
        let set = StatefulSet { pods: [None, None, None], first_port, folder };
        for pod in 0..3 {
            for directory in ["etc/underpin", "run/underpin", "data"] {
                fs::create_dir_all(set.root(pod).join(directory)).unwrap();
            }
            for name in ["underpin.toml", "cli", "run"] {
                let lines = MANIFEST.lines().skip_while(|line| *line != format!("  {name}: |"));
                let lines = lines.skip(1).take_while(|it| it.is_empty() || it.starts_with("    "));
                let text = set.localized(pod, &lines.collect::<Vec<_>>().join("\n"));
                fs::write(set.root(pod).join("etc/underpin").join(name), text).unwrap();
            }
            for name in ["secret", "key", "password"] {
                fs::write(set.root(pod).join("run/underpin").join(name), name.repeat(16)).unwrap();
            }
        }
        set
    }

    fn root(&self, pod: usize) -> PathBuf {
        self.folder.join(&format!("underpin-{pod}"))
    }

    fn address(&self, pod: usize, port: u16) -> SocketAddr {
        let offset = pod * PORTS.len() + PORTS.iter().position(|it| *it == port).unwrap();
        SocketAddr::from(([127, 0, 0, 1], self.first_port + offset as u16))
    }

    /// Replaces the paths and addresses in a text of the manifest by those of this machine.
    fn localized(&self, pod: usize, text: &str) -> String {
        let mut text = text.to_owned();
        for port in PORTS {
            let others = (0..3).map(|other| (format!("underpin-{other}.underpin"), other));
            let own = ["127.0.0.1", "0.0.0.0", "$HOSTNAME.underpin"].map(|it| (it.to_owned(), pod));
            for (host, of) in own.into_iter().chain(others) {
                text = text.replace(&format!("{host}:{port}"), &self.address(of, port).to_string());
            }
        }
        ["/etc/underpin", "/run/underpin", "/data/"]
            .iter()
            .fold(text, |text, path| text.replace(path, &format!("{ROOT}{path}")))
    }

    fn command(&self, pod: usize, line: &str) -> Command {
        let directory = place::underpin().parent().unwrap().display();
        let mut command = Command::new("sh");
        command.args(self.localized(pod, line).strip_prefix("sh ").unwrap().split(' '));
        command.current_dir(self.root(pod));
        command.env_clear().env("PATH", format!("{directory}:/usr/bin:/bin"));
        command.env("HOSTNAME", format!("underpin-{pod}"));
        command.env("POD_NAMESPACE", "default");
        command.env("UNDERPIN_CLUSTER__ID", "ab".repeat(16));
        command
    }

    fn start(&mut self, pod: usize) {
        let mut command = self.command(pod, "sh /etc/underpin/run");
        self.pods[pod] = Some(Process::start(&mut command, &self.root(pod).join("log")));
    }

    fn stop(&mut self, pod: usize) {
        if let Some(mut process) = self.pods[pod].take() {
            process.signal("TERM");
            wait::within(wait::READY, || process.ended());
        }
    }

    fn lose_volume(&mut self, pod: usize) {
        self.stop(pod);
        fs::remove_dir_all(self.root(pod).join("data/node")).unwrap();
        fs::remove_file(self.root(pod).join("log")).unwrap();
    }

    /// `kubectl exec`, until it succeeds.
    fn exec(&self, pod: usize, line: &str) -> String {
        let mut said = String::new();
        let done = wait::within(wait::READY, || {
            let output = self.command(pod, line).output().unwrap();
            said = String::from_utf8_lossy(&output.stderr).into_owned();
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        });
        done.unwrap_or_else(|| panic!("{line}: {said}"))
    }

    fn probe(&self, pod: usize, path: &str) -> bool {
        http::get(self.address(pod, 7480), path).is_ok_and(|answer| answer.contains("200 OK"))
    }

    fn wait_until_ready(&self) {
        let all = || (0..3).all(|pod| self.probe(pod, "/readyz")).then_some(());
        let logs = || self.pods.iter().flatten().map(Process::log).collect::<String>();
        assert!(wait::within(wait::READY, all).is_some(), "{}", logs());
        wait::until("every node to register", wait::READY, || {
            let status = self.exec(0, "sh /etc/underpin/cli status -o json");
            (!status.contains(r#""incarnation":"0000000000000000""#)).then_some(())
        });
    }

    /// Waits until a pod says that it will not format its volume.
    fn expect_waiting(&self, pod: usize) {
        let log = || self.pods[pod].as_ref().unwrap().log();
        let says = || log().contains("`underpin recover`").then_some(());
        assert!(wait::within(wait::READY, says).is_some(), "{}", log());
        assert!(self.probe(pod, "/livez") && !self.probe(pod, "/readyz"));
        assert!(!self.root(pod).join("data/node").exists());
    }
}

impl Drop for StatefulSet {
    fn drop(&mut self) {
        (0..3).for_each(|pod| self.stop(pod));
    }
}

/// The command that the manifest's comment gives for `verb`.
fn documented(verb: &str) -> &'static str {
    let line = MANIFEST.lines().find(|line| line.contains("kubectl exec") && line.contains(verb));
    line.and_then(|line| line.split_once(" -- ")).expect("a documented command").1
}

#[test]
#[ignore = "deep tier"]
fn deep_pods_with_lost_volumes_wait_for_the_documented_repair() {
    let mut set = StatefulSet::create();
    (0..3).for_each(|pod| set.start(pod));
    set.wait_until_ready();
    set.exec(0, "sh /etc/underpin/cli kv put order 17");

    set.lose_volume(1);
    set.start(1);
    set.expect_waiting(1);
    set.exec(1, documented("replace"));
    set.wait_until_ready();

    // The pod that still has the data restarts too, and so has no quorum.
    set.lose_volume(1);
    set.lose_volume(2);
    set.stop(0);
    [1, 2, 0].into_iter().for_each(|pod| set.start(pod));
    (1..3).for_each(|pod| set.expect_waiting(pod));
    set.exec(0, documented("recover"));
    (1..3).for_each(|pod| drop(set.exec(pod, documented("replace"))));
    set.wait_until_ready();
    assert_eq!(set.exec(2, "sh /etc/underpin/cli kv get order").trim(), "17");
}
