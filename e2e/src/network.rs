//! Machines at one switch, as network namespaces that lead nowhere else.
//!
//! The client `c` is 10.77.0.1 and holds the switch. The others have an `eth0` each, at 10.77.0.11 with the
//! card 02:00:00:00:00:11, and so on.

use std::ffi::OsStr;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// Namespaces that vanish with their test.
#[derive(Debug)]
pub struct Net {
    prefix: String,
    machines: &'static [&'static str],
}

impl Net {
    /// The client and these machines; `None` for anybody but root.
    pub fn new(machines: &'static [&'static str]) -> Option<Net> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        if !rustix::process::geteuid().is_root() {
            return None;
        }
        let prefix = format!("ub{}-{}", std::process::id(), MADE.fetch_add(1, Relaxed));
        let net = Net { prefix, machines };
        for name in net.names() {
            said(Command::new("ip").args(["netns", "add", &name]));
        }
        net.run("c", "ip link set lo up; ip link add br0 address 02:00:00:00:00:01 up type bridge");
        net.run("c", "ip address add 10.77.0.1/24 dev br0");
        for (n, machine) in (11..).zip(machines) {
            let peer = format!("name eth0 address 02:00:00:00:00:{n} netns {}", net.name(machine));
            net.run("c", &format!("ip link add port{n} master br0 up type veth peer {peer}"));
            let address = format!("ip address add 10.77.0.{n}/24 dev eth0");
            net.run(machine, &format!("{address}; ip link set eth0 up; ip link set lo up"));
        }
        Some(net)
    }

    /// A program on one of them.
    pub fn program(&self, machine: &str, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.name(machine)]).arg(program);
        command
    }

    /// What a shell's line prints there.
    pub fn run(&self, machine: &str, line: &str) -> String {
        said(self.program(machine, "sh").args(["-ec", line]))
    }

    fn name(&self, machine: &str) -> String {
        format!("{}{machine}", self.prefix)
    }

    fn names(&self) -> impl Iterator<Item = String> {
        self.machines.iter().chain(&["c"]).map(|machine| self.name(machine))
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for name in self.names() {
            let _ = Command::new("ip").args(["netns", "del", &name]).status();
        }
    }
}

/// What a program prints, which has to end well.
pub fn said(command: &mut Command) -> String {
    let output = command.output();
    let output = output
        .unwrap_or_else(|error| panic!("{command:?}: {error}; `cargo xtask e2e` installs it"));
    let [out, errors] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}: {}\n{out}{errors}", output.status);
    out.into_owned()
}
