//! Two balancers and one address, in network namespaces of their own.
//!
//! ```text
//! c: the client, and a cluster of one   10.77.0.1 ─┬─ 10.77.0.11   balancer a
//!                                                  └─ 10.77.0.12   balancer b
//!                                       10.77.0.100 is a's or b's
//! ```

use std::process::Stdio;
use std::time::{Duration, Instant};
use underpin_e2e::network::Net;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::wait;

const SHARED: &str = "10.77.0.100";

/// Whether a machine has the shared address.
fn has(net: &Net, machine: &str) -> bool {
    net.run(machine, "ip address show dev eth0").contains(SHARED)
}

/// Which balancer the client reaches at the shared address: each redirects to its own name.
fn reached(net: &Net) -> Option<String> {
    let mut curl = net.program("c", "curl");
    curl.args(["-s", "--max-time", "1", "-w", "%{redirect_url}"]);
    let output = curl.arg(format!("http://{SHARED}:8080/")).output().expect("curl runs");
    let url = String::from_utf8_lossy(&output.stdout).into_owned();
    Some(url.strip_prefix("http://")?.split(':').next()?.to_owned())
}

/// A balancer in the namespace `name`, which stands ready for the shared address.
fn balancer(net: &Net, folder: &Folder, name: &str) -> Process {
    let config = folder.join(&format!("{name}.toml"));
    let text = format!(
        "[[address]]\naddress = \"{SHARED}\"\ninterface = \"eth0\"\nlease = \"5s\"\n\
         [service.me]\nservers = [\"{name}:80\"]\n\
         [[http]]\nlisten = \"{SHARED}:8080\"\n\
         [[http.route]]\nservice = \"me\"\nanswer = \"redirect\""
    );
    std::fs::write(&config, text).expect("a file");
    let mut command = net.program(name, place::underpin());
    command.args(["balance", "--endpoint", "10.77.0.1:6379", "--config"]).arg(config);
    let process = Process::start(&mut command, &folder.join(&format!("{name}.log")));
    wait::until(name, wait::READY, || process.log().contains("is up").then_some(()));
    process
}

/// Waits until the client reaches `name` at the address; nobody else may have it by then.
fn moves_to(net: &Net, name: &str, other: &str, within: Duration) -> Duration {
    let began = Instant::now();
    wait::until(&format!("the address to be at {name}"), within, || {
        assert!(!(has(net, name) && has(net, other)), "both have the address");
        (reached(net)? == name).then_some(())
    });
    began.elapsed()
}

#[test]
#[ignore = "deep tier"]
fn deep_an_address_moves_when_its_balancer_stalls_or_stops() {
    let Some(net) = Net::new(&["a", "b"]) else {
        println!("not tried: it needs root, to make networks of its own");
        return;
    };
    let folder = Folder::new("address");
    let underpin = place::underpin();
    let mut dev = net.program("c", underpin);
    let _dev = Process::start(dev.args(["dev", "--nodes", "1"]), &folder.join("dev.log"));
    // The cluster listens on loopback only; a balancer leads there.
    let lead = folder.join("lead.toml");
    let text = "[[tcp]]\nlisten = \"10.77.0.1:6379\"\nservers = [\"127.0.0.1:6379\"]";
    std::fs::write(&lead, text).expect("a file");
    let mut command = net.program("c", underpin);
    command.args(["balance", "--config"]).arg(lead);
    let _lead = Process::start(&mut command, &folder.join("lead.log"));
    wait::until("the cluster", wait::READY, || {
        let mut ask = net.program("c", underpin);
        ask.args(["kv", "put", "a", "b", "--endpoint", "10.77.0.1:6379"]);
        let asked = ask.stdout(Stdio::null()).stderr(Stdio::null()).status();
        asked.expect("it runs").success().then_some(())
    });
    let a = balancer(&net, &folder, "a");
    moves_to(&net, "a", "b", wait::READY);
    let b = balancer(&net, &folder, "b");
    assert_eq!(reached(&net).as_deref(), Some("a"), "who has it keeps it");
    // One that is frozen can't give anything away; the kernel does.
    a.signal("STOP");
    let stalled = moves_to(&net, "b", "a", Duration::from_secs(15));
    a.signal("CONT");
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(reached(&net).as_deref(), Some("b"), "who comes back stands in line");
    b.signal("TERM");
    let stopped = moves_to(&net, "a", "b", Duration::from_secs(15));
    println!(
        "moved {stalled:?} after its balancer stalled, {stopped:?} after it was asked to stop"
    );
    assert!(
        stopped < stalled,
        "a balancer that stops hands its address over before its lease expires"
    );
}
